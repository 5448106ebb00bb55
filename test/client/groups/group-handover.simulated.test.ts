import { describe, expect, it, onTestFinished, vi } from "vitest";
import { redirectWarnings, warn } from "../../../src/client/client-warnings.ts";
import { Lease } from "../../../src/client/groups/lease.ts";
import { TailIterator } from "../../../src/client/reading/tail.ts";
import { TimeSlice } from "../../../src/client/time-slice.ts";
import type { Group, GroupOptions, LogRecord } from "../../../src/index.ts";
import type { Program } from "../../../src/testing/simulated/program.ts";
import { breakPartition } from "../../support/broken-partition.ts";
import { never } from "../queues/queue-rig.ts";
import { codec, partitionsOf, start, upTo, values } from "./topic-rig.ts";

function collectWarnings(): string[] & Disposable {
  const [usual, warnings] = [warn, [] as string[]];
  redirectWarnings((text) => warnings.push(text));
  return Object.assign(warnings, { [Symbol.dispose]: () => redirectWarnings(usual) });
}

describe("A handover", () => {
  it.each(["work", "work with onRevoked", "loop"])("passes a hung %s", async (kind) => {
    await using setting = await start(4);
    const { cluster, fill, seen, work } = setting;
    using warnings = collectWarnings();
    await fill("a", 1, 1);
    const revoked: number[] = [];
    const onRevoked = kind === "work" ? undefined : (one: number) => void revoked.push(one);

    const hung = cluster.start("hung", async (client) => {
      const group = client.log("rides").group("g", { autoCommit: true });
      if (kind !== "loop") return await group.work(never, { onRevoked });
      for await (const _ of group) await never();
    });
    await cluster.sleep(500);
    await fill("b", 1);
    const other = work();
    await cluster.sleep(3000);
    expect([partitionsOf(other), values(seen)]).toEqual([
      [1, 3],
      ["b1.0", "b3.0"],
    ]);
    expect(revoked.toSorted((a, b) => a - b)).toEqual(kind.endsWith("onRevoked") ? [1, 3] : []);

    await cluster.sleep(20_000);
    const stall =
      'log rides@0: the group "g" is held up: its handler for offset 0 has not returned';
    expect([...warnings]).toEqual(
      kind === "loop" ? [] : [`${stall} for 10 s`, `${stall} for 20 s`],
    );
    hung.crash();
  });

  it("of six partitions waits for at most one slow handler and one onRevoked", async () => {
    await using setting = await start(12);
    const { cluster, fill, rides, work } = setting;
    using warnings = collectWarnings();
    await fill("a", 5);
    const slow = () => cluster.sleep(2000);
    void rides.group("g").work(slow, { onRevoked: slow });
    await cluster.sleep(500);

    const other = work();
    await cluster.sleep(5500);
    expect([other.partitions.length, ...warnings]).toEqual([6]);
  });

  it("lets no commit in onRevoked pass the running handler of another partition", async () => {
    await using setting = await start(2);
    const { cluster, fill, positions, rides, work } = setting;
    await fill("a", 1, 1);
    const group = rides.group("g");
    void group.work(() => cluster.sleep(5000), { onRevoked: () => group.commit() });
    await cluster.sleep(500);

    const other = work();
    await cluster.until(() => other.partitions.length === 1);
    expect(await positions()).toEqual([0, 0]);
  });

  it("waits for a loop that is about to commit what it has collected", async () => {
    await using setting = await start(2);
    const { cluster, client, positions, rides, seen, work } = setting;
    const group = rides.group("g", { autoCommit: false });
    const looping = (async () => {
      const collected: LogRecord[] = [];
      for await (const record of group) {
        if (collected.push(record) < 2) continue;
        await cluster.sleep(5000);
        return await group.commit(collected);
      }
    })();
    for (const name of ["rides@1", "rides@0"]) await client.log(name).producer().append("a");

    work();
    await looping;
    expect([await positions(), seen]).toEqual([[1, 1], []]);
  });
});

describe("A member whose lease may have ended", () => {
  /** Starts a member that handles a record every 100 ms, and notes its callbacks. */
  async function member(options: GroupOptions<string> = {}) {
    const setting = await start(1);
    const { cluster, fill } = setting;
    await fill("a", 200);
    const warnings = collectWarnings();
    onTestFinished(warnings[Symbol.dispose]);
    const events: (string | number)[] = [];

    const program = cluster.start("member", (client) => {
      const group: Group<string> = client.log("rides").group("g", { codec, ...options });
      const handler = ({ offset }: LogRecord<string>) => {
        events.push(offset);
        return cluster.sleep(100);
      };
      const onRevoked = () => events.push("revoked") && group.commit();
      return group.work(handler, { onRevoked });
    }) as Program<void>;
    await cluster.sleep(1050);
    const cut = (isCut: boolean) => (program.current.link.isCut = () => isCut);
    return { ...setting, cut, events, program };
  }

  it("has heard of that, and has stopped, when another member begins", async () => {
    await using setting = await member({ leaseMs: 1000 });
    const { cluster, cut, events, seen, work } = setting;
    work();

    cut(true);
    await cluster.until(() => seen.length > 0);
    await cluster.sleep(100);
    const atTakeover = [...events];
    await cluster.sleep(20_000);

    expect(atTakeover.at(-1)).toBe("revoked");
    expect(events).toEqual(atTakeover);
  });

  it("goes on after a long outage, and repeats nothing if no other member was active", async () => {
    await using setting = await member();
    const { cluster, cut, events } = setting;

    cut(true);
    await cluster.sleep(70_000);
    cut(false);
    await cluster.until(() => events.includes(199));

    expect(events.filter((event) => event !== "revoked")).toEqual(upTo(200));
    expect(events).toHaveLength(201);
  });

  it("repeats the uncommitted records if the program commits by itself", async () => {
    await using setting = await member({ autoCommit: false });
    const { cluster, cut, events } = setting;

    cut(true);
    await cluster.sleep(70_000);
    cut(false);
    await cluster.until(() => events.includes(199));

    expect(events.slice(events.indexOf("revoked") + 1)).toEqual(upTo(200));
  });

  it("begins no handler after a pause in which it was replaced", async () => {
    await using setting = await member();
    const { cluster, events, program, seen, work } = setting;
    work();

    program.current.process.pause();
    const before = [...events];
    await cluster.until(() => seen.length > 0);
    program.current.process.resume();
    await cluster.sleep(1000);

    expect(events).toEqual([...before, "revoked"]);
  });

  it("keeps its partition after a pause in which it was not replaced", async () => {
    await using setting = await member();
    const { cluster, events, program } = setting;

    program.current.process.pause();
    await cluster.sleep(3500);
    program.current.process.resume();
    await cluster.until(() => events.includes(20));

    expect(events).not.toContain("revoked");
  });

  it("hears of that after a pause in which it has lost its link", async () => {
    await using setting = await member();
    const { cluster, cut, events, program } = setting;

    program.current.process.pause();
    cut(true);
    const before = [...events];
    await cluster.sleep(60_000);
    program.current.process.resume();
    await cluster.sleep(3100);

    expect(events).toEqual([...before, "revoked"]);
  });

  it("warns if every answer of the leader comes too late", async () => {
    await using setting = await start(1);
    const { cluster, fill, work } = setting;
    using warnings = collectWarnings();
    using _ = vi.spyOn(Lease.prototype, "renew").mockReturnValue();
    await fill("a", 1);

    work({ leaseMs: 100 });
    await cluster.sleep(30_000);
    expect([...warnings]).toEqual([expect.stringContaining("raise leaseMs")]);
  });
});

describe("Handlers that block the event loop", () => {
  it("let it run between two partitions, so that heartbeats are sent", async () => {
    await using setting = await start(4);
    const { cluster, fill, rides } = setting;
    await fill("a", 1);
    using _isOver = vi.spyOn(TimeSlice.prototype, "isOver", "get").mockReturnValue(true);
    using _next = vi.spyOn(TimeSlice.prototype, "next").mockImplementation(() => cluster.sleep(1));
    const times: number[] = [];

    void rides.group("g").work(async () => {
      // The other partitions line up behind the first handler.
      if (times.length === 0) await cluster.sleep(500);
      times.push(cluster.nowMs);
    });
    await cluster.until(() => times.length === 4);
    expect(new Set(times).size).toBe(4);
  });
});

describe("A member of a topic with a corrupt partition", () => {
  it("works on the others, warns once, and fails only if all are corrupt", async () => {
    await using setting = await start(2);
    const { cluster, fill, rides, seen } = setting;
    using warnings = collectWarnings();
    const appended = await fill("a", 1);

    using broken = breakPartition("rides", 0, "CORRUPT");
    void rides.group("g", { codec }).work((record) => void seen.push(record));
    await cluster.sleep(10_000);
    expect([values(seen), warnings.length]).toEqual([["a1.0"], 1]);
    const alone = setting.client.log("rides@0").group("h");
    await expect(alone.work(() => {})).rejects.toMatchObject({ code: "CORRUPT" });

    broken.mockRestore();
    await cluster.until(() => seen.length === 2);
    expect(values(seen)).toEqual(appended);
  });
});

describe("A member with a backlog of large batches", () => {
  it("takes the budget from a hung partition, which reads its records again", async () => {
    await using setting = await start(3);
    const { client, cluster } = setting;
    const batch = upTo(30_000).map(() => "");
    for (const one of upTo(3)) await client.log(`rides@${one}`).producer().appendBatch(batch);
    using reads = vi.spyOn(TailIterator.prototype, "arrays");
    const offsets: number[][] = [[], [], []];
    const blocked = Promise.withResolvers<void>();
    let hung: number | undefined;

    const handler = async (records: LogRecord[]) => {
      const { partition } = records[0] as LogRecord;
      if ((hung ??= partition) === partition) await blocked.promise;
      offsets[partition]?.push(...records.map(({ offset }) => offset));
    };
    const options = { concurrency: 2, position: () => undefined };
    void client.log("rides").group("g").workBatches(handler, options);
    await cluster.until(() => offsets.filter(({ length }) => length >= 30_000).length === 2);
    expect(reads).toHaveBeenCalledTimes(3);

    blocked.resolve();
    await cluster.until(() => offsets.every(({ length }) => length >= 30_000));
    expect(offsets.map((all) => all.every((offset, nth) => offset === nth))).not.toContain(false);
    expect(reads).toHaveBeenCalledTimes(4);
  });
});
