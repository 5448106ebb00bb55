import { describe, expect, it } from "vitest";
import type { FrameHeader } from "../../../src/common/frame.ts";
import { MAX_REQUEST_NAMES, REQUEST_NAME_MS } from "../../../src/common/limits.ts";
import { ProducerFences } from "../../../src/replica/appends/producer-fences.ts";
import { requestEntries } from "../../../src/features/groups/request-names.ts";
import { PositionTable, namesFields, namesOfFields } from "../../../src/statemachine/positions.ts";

class Requests {
  table = new PositionTable();
  index = 1;
  nowMs = 0;

  /** Opens a name, and appends one record unless the name has it. Returns the opened name. */
  post(hash: string, holder = 1) {
    const { index, nowMs, table } = this;
    const entries = requestEntries(table, { hash, holder, index, nowMs });
    for (const entry of entries) table.apply(entry, nowMs);
    this.index += entries.length + 1;

    const opened = table.find("request", hash);
    const producer = { id: opened.id, epoch: opened.epoch, sequence: 0 };
    const header = { baseOffset: 0, index, term: 1, producer, recordCount: 1, timestamp: nowMs };
    if (opened.next === 0) table.appended(header as FrameHeader);
    return opened;
  }
}

describe("The name of a request", () => {
  it("is remembered for its time, also through a checkpoint, and only for the same request", () => {
    const requests = new Requests();
    requests.post("a");
    requests.table = namesOfFields(JSON.parse(JSON.stringify(namesFields(requests.table))));
    requests.nowMs += REQUEST_NAME_MS;

    expect(() => requests.post("a", 2)).toThrow("belongs to another request");
    expect(requests.post("a").next).toBe(1);

    requests.nowMs += REQUEST_NAME_MS + 1;
    expect(requests.post("a", 2).next).toBe(0);
  });

  it("keeps its first number of partitions and its request, though it has no records", () => {
    let table = new PositionTable();
    const open = (partitions: number, holder = 1) => {
      const opening = { hash: "a", holder, index: partitions, nowMs: 0, partitions };
      for (const entry of requestEntries(table, opening)) table.apply(entry, 0);
      table = namesOfFields(JSON.parse(JSON.stringify(namesFields(table))));
      return table.find("request", "a").progress?.steps.at(-1).partitions;
    };

    expect([open(1), open(2), open(3)]).toEqual([undefined, 2, 2]);
    expect(() => open(4, 2)).toThrow("belongs to another request");
  });

  it("is deleted by a later one once it has expired", () => {
    const requests = new Requests();
    for (const hash of ["a", "b"]) requests.post(hash);

    requests.nowMs += REQUEST_NAME_MS + 1;
    requests.post("c");

    expect(requests.table.all().map(({ hash }) => hash)).toEqual(["c"]);
  });

  it("replaces only the oldest one in a full table, and uses up no epochs", () => {
    const requests = new Requests();

    for (let at = 0; at <= MAX_REQUEST_NAMES; at++) requests.post(String(at));

    expect([requests.table.size, requests.table.lastEpoch]).toEqual([MAX_REQUEST_NAMES, 1]);
    expect([requests.post("1").next, requests.post("0").next]).toEqual([1, 0]);
  });

  it("never takes the id of a name that has not expired", () => {
    const requests = new Requests();
    requests.post("a");

    requests.index = 1 + 2 ** 24;
    const refusal = expect.objectContaining({ code: "BACKPRESSURE", outcome: "failed" });
    expect(() => requests.post("b")).toThrow(refusal);

    requests.index++;
    expect([requests.post("b").next, requests.post("a").next]).toEqual([0, 1]);
  });

  it("gets a higher epoch if its id was used in an earlier round", () => {
    const requests = new Requests();
    const first = requests.post("a");

    requests.index = 1 + 2 ** 24;
    requests.nowMs += REQUEST_NAME_MS + 1;
    const second = requests.post("b");

    expect(second).toMatchObject({ id: first.id, epoch: first.epoch + 1, next: 0, latest: [] });
    expect(requests.table.find("request", "a")).toBeUndefined();
  });

  it("takes no stream's place among the producers that a leader remembers", () => {
    const fences = new ProducerFences();
    const { id } = new Requests().post("a");
    fences.open(7, 1);

    for (let at = 0; at <= 100_000; at++) fences.open(id + at, 1);

    expect(fences.check({ id: 7, epoch: 1, sequence: 0 })).toBeUndefined();
  });
});
