import { describe, expect, it } from "vitest";
import {
  joinedGroups,
  joinedLogs,
  joinedQueues,
} from "../../../../src/view/page/overview/topic-rows.ts";

describe("the overview's row of a topic", () => {
  it("has the health of the worst partition, and adds up only what is known of all", () => {
    const group = { name: "g", level: "ok", lag: 2, isOfKafka: false } as const;
    const groups = joinedGroups(["t@0", "t@1"].map((log) => ({ ...group, log })));
    const logs = [
      { name: "t@1", level: "critical", what: "corrupt", bytes: 1 },
      { name: "t@0", level: "ok", leader: "n1", bytes: 2, records: 5 },
    ] as const;

    const sums = { bytes: 3, records: undefined, lag: 4 };
    const partitions = [{ name: "t@0" }, { name: "t@1", what: "corrupt" }];
    expect(joinedLogs(logs, groups)).toMatchObject([
      { level: "critical", leader: "n1, none", ...sums, partitions },
    ]);
  });

  it("has a group's whole lag, and leaves the finding about one partition in its row", () => {
    const rows = Object.entries({ "t@0": 1, "t@2": 5020, "t@1": 5 }).map(([log, lag]) => {
      const what = `no member for ${lag} records`;
      return { name: "web", level: "warning", isOfKafka: true, log, lag, what } as const;
    });
    const own = { name: "web", level: "ok", isOfKafka: false, log: "t@0", lag: 7 } as const;

    const [kafka, other] = joinedGroups([...rows, own]);
    expect(kafka).toMatchObject({ lag: 5026, what: undefined });
    expect(kafka?.partitions).toMatchObject([
      { log: "t@0", lag: 1, what: "no member for 1 records" },
      { log: "t@1", lag: 5 },
      { log: "t@2", lag: 5020 },
    ]);
    expect(other).toEqual(own);
  });

  it("joins the positions that a queue has for the partitions of its source", () => {
    const queues = ["send@1", "send", "team@1", "team@2"].map((name, id) => {
      return { id, name, level: "ok", log: "results", lag: 3, parked: 1 } as const;
    });

    expect(joinedQueues(queues)).toMatchObject([
      { name: "send", lag: 6, parked: 2, partitions: [{ name: "send" }, { name: "send@1" }] },
      { name: "team@1", lag: 3 },
      { name: "team@2", lag: 3 },
    ]);
  });
});
