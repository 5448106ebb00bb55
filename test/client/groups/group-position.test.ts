import { describe, expect, it } from "vitest";
import { codecs, type Group, type LogError, type LogRecord } from "../../../src/index.ts";
import { codec, start, upTo, values } from "./topic-rig.ts";

const at = ({ logId = "" }: Pick<Group, "logId">, offset: number | bigint | string) => ({
  logId,
  offset,
});

describe("A position of the program", () => {
  it.each([
    [undefined, [0, 1, 2, 3]],
    [null, [0, 1, 2, 3]],
    [1n, [1, 2, 3]],
    ["2", [2, 3]],
    [3, [3]],
  ])("continues a plain log at %s, and moves the group there", async (stored, offsets) => {
    await using setting = await start(1);
    const { cluster, fill, positions, rides } = setting;
    await fill("a", 4);
    await rides.admin.seekGroup("g", { offset: 2 }, { create: true });
    const handled: number[] = [];
    let atFirstRecord: unknown;

    const handler = async ({ offset }: LogRecord) => {
      atFirstRecord ??= await positions();
      handled.push(offset);
    };
    const group = rides.group("g");
    const position = () => (stored === undefined || stored === null ? stored : at(group, stored));
    void group.work(handler, { position });
    await cluster.sleep(1000);
    expect([handled, atFirstRecord]).toEqual([offsets, [offsets[0]]]);
  });

  it.each<[string, (group: Group) => unknown]>([
    ["returned 2, but an offset needs the id of its log", () => 2],
    ["returned the logId null", () => ({ logId: null, offset: 2 })],
    ['returned the offset the string "", which', (group) => at(group, "")],
    ["returned the offset -1, which", (group) => at(group, -1)],
    ["offset 9 is beyond the end", (group) => at(group, 9)],
    ['an offset of the log "other"', () => at({ logId: "other" }, 2)],
  ])("fails the work and moves nothing: %s", async (message, stored) => {
    await using setting = await start(1);
    await setting.fill("a", 4);
    const group = setting.rides.group("g");

    const working = group.work(() => {}, { position: () => stored(group) as never });

    await expect(working).rejects.toThrow(message);
    expect(await setting.positions()).toEqual([0]);
  });

  it("has another logId in the default log, and in a log that was created again", async () => {
    await using setting = await start(1);
    const { client, rides } = setting;
    const idOf = async (group: Group) => {
      const position = () => Promise.reject(new Error(group.logId));
      return await group.work(() => {}, { position }).catch(({ message }: Error) => message);
    };

    const ids = [await idOf(rides.group("g")), await idOf(rides.group("h"))];
    await client.logs.delete("rides");
    ids.push(await idOf((await client.logs.create("rides")).group("g")));
    ids.push(await idOf(client.group("g")));

    expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 0, 2, 3]);
    expect(ids).not.toContain("");
  });

  it("is refused together with from, unless that is the start", async () => {
    await using setting = await start(1);
    const { cluster, fill, rides, seen, work } = setting;
    const options = { position: () => undefined };
    await fill("a", 1);

    const fromEnd = rides.group("g", { from: "end" }).work(() => {}, options);
    await expect(fromEnd).rejects.toThrow("both say where the group begins");
    work({ from: "start" }, options);
    await cluster.until(() => seen.length === 1);
  });

  it("gives each partition one handler at a time, so that a failure skips nothing", async () => {
    await using setting = await start(3);
    const { cluster, fill, rides, seen } = setting;
    const appended = await fill("a", 10);
    const group = rides.group("g", { codec });
    const stored = [0, 0, 0];
    const options = { concurrency: 5, position: (one: number) => at(group, stored[one] ?? 0) };
    let [running, most, hasFailed] = [0, 0, false];

    const handler = async (record: LogRecord<string>) => {
      const fails = record.value === "a1.4" && !hasFailed;
      most = Math.max(most, ++running);
      await cluster.sleep(fails ? 100 : 10).finally(() => running--);
      hasFailed ||= fails;
      if (fails) throw new Error("once");
      seen.push(record);
      stored[record.partition] = record.offset + 1;
    };
    await expect(group.work(handler, options)).rejects.toThrow("once");
    void group.work(handler, options);
    await cluster.sleep(1000);

    expect([most, values(seen)]).toEqual([3, appended]);
  });

  it("is asked again before a partition repeats its uncommitted records", async () => {
    await using setting = await start(2);
    const { cluster, fill, seen, work } = setting;
    const before = await fill("a", 2);
    const position = (one: number) =>
      at(first, seen.filter(({ partition }) => partition === one).length);
    const first: Group<string> = work({ autoCommit: false }, { position });
    await cluster.until(() => seen.length === 4);

    const other = work({ autoCommit: false }, { position });
    await cluster.until(() => other.partitions.length === 1);
    const after = await fill("b", 1);
    await cluster.sleep(1000);
    expect(values(seen)).toEqual([...before, ...after]);
  });

  it("does not fail the commit of a handler in another partition", async () => {
    await using setting = await start(2);
    const { cluster, fill, positions, rides } = setting;
    await fill("a", 20);
    const group = rides.group("g", { autoCommit: false });
    const stop = new AbortController();

    const handler = async ({ offset, partition }: LogRecord) => {
      await group.commit();
      if (partition === 0 && offset === 19) stop.abort();
    };
    const position = (one: number) => cluster.sleep(10 * one).then(() => at(group, 20 * one));
    await group.work(handler, { position, signal: stop.signal });
    expect(await positions()).toEqual([20, 20]);
  });

  it("is asked only after the previous member's onRevoked has returned", async () => {
    await using setting = await start(2);
    const { cluster, work } = setting;
    const calls: string[] = [];
    const join = (name: string) =>
      work(
        {},
        {
          position: (at: number) => void (at === 1 && calls.push(`${name} takes`)),
          onRevoked: async (at: number) => {
            await cluster.sleep(5000);
            if (at === 1) calls.push(`${name} gives`);
          },
        },
      );

    join("old");
    await cluster.sleep(500);
    const young = join("young");
    await cluster.until(() => calls.length === 3);
    await young.close();
    await cluster.until(() => calls.length === 5);
    expect(calls).toEqual(["old takes", "old gives", "young takes", "young gives", "old takes"]);
  });
});

describe("A position of the program before deleted records", () => {
  /** The group has delivered the offsets 0 and 1, and passed over three records of other keys. */
  async function trimmed() {
    const setting = await start(1);
    const { cluster, rides } = setting;
    const keys = ["in", "in", "out", "out", "out"];
    await rides.producer().appendBatch(keys.map((key) => ({ key, value: "v" })));

    const run = async (offset: number) => {
      const group = rides.group("g", { keyPrefix: "in" });
      const handled: number[] = [];
      const options = { position: () => at(group, offset) };
      const working = group.work((record) => void handled.push(record.offset), options);
      const outcome = working.then(() => handled).catch((error: LogError) => error);
      await cluster.sleep(2000);
      await group.close();
      return await outcome;
    };
    await run(0);
    await rides.admin.trim(4);
    return { ...setting, run };
  }

  it("continues where the group stands if only other keys are gone, at every restart", async () => {
    await using setting = await trimmed();
    const { cluster, rides, run } = setting;
    expect(await run(2)).toEqual([]);

    await rides.admin.triggerSnapshot();
    cluster.kill("n1");
    await cluster.restart("n1");
    await rides.producer().append({ key: "in", value: "v" });
    expect(await run(2)).toEqual([5]);
  });

  it("fails if it lacks a delivered record, moves nothing, and advises what works", async () => {
    await using setting = await trimmed();
    const { positions, run } = setting;

    const hint = expect.stringContaining("store the position 4");
    expect(await run(1)).toMatchObject({ code: "OFFSET_TRIMMED", hint });
    expect(await positions()).toEqual([5]);
    expect([await run(2), await run(4)]).toEqual([[], []]);
  });

  it("fails after a seek has skipped records", async () => {
    await using setting = await trimmed();
    const { rides, run } = setting;
    await rides.producer().append({ key: "in", value: "v" });
    await rides.admin.seekGroup("g", "end");

    expect(await run(2)).toMatchObject({ code: "OFFSET_TRIMMED" });
  });
});

describe("A position of the program before an undecodable record", () => {
  it("is advised in place of a seek", async () => {
    await using setting = await start(1);
    const { cluster, rides } = setting;
    await rides.producer().appendBatch(["{", ...upTo(2).map(String)]);
    const group = rides.group("g", { codec: codecs.json() });

    const failing = group.work(() => {}, { position: () => undefined });
    const hint = expect.stringMatching(/^storing the position 1 skips/);
    await expect(failing).rejects.toMatchObject({ hint });

    void group.work(() => {}, { position: () => at(group, 1) });
    await cluster.until(() => group.committed === 3);
  });

  it("gets the record again after onUndecodable, so that a new codec can read it", async () => {
    await using setting = await start(1);
    const { cluster, rides, seen, work } = setting;
    await rides.producer().appendBatch(["1", "{"]);
    const old = rides.group("g", { codec: codecs.json(), onUndecodable: () => {} });
    void old.work(() => {}, { position: () => undefined });
    await cluster.until(() => old.committed === 2);
    await old.close();

    work({}, { position: () => at(old, 1) });
    await cluster.sleep(1000);
    expect(values(seen)).toEqual(["{"]);
  });
});
