import { describe, expect, it, vi } from "vitest";
import { LogBinding } from "../../../src/client/connection/log-binding.ts";
import { codecs, type Group, LogError, type LogRecord } from "../../../src/index.ts";
import { ascending, codec, partitionsOf, start, upTo, values } from "./topic-rig.ts";

describe("The members of a group on a topic", () => {
  it("share the partitions evenly, and hand them over without a repeated record", async () => {
    await using setting = await start(6);
    const { cluster, fill, seen, work } = setting;
    const appended: string[] = [];
    const members: Group<string>[] = [];
    const sizes = async () => {
      for (const round of upTo(4)) {
        appended.push(...(await fill(`${appended.length}/${round}-`, 2)));
        await cluster.sleep(600);
      }
      expect(members.flatMap(partitionsOf).sort(ascending)).toEqual(upTo(6));
      return members.map(({ partitions }) => partitions.length);
    };

    for (const expected of [[6], [3, 3], [2, 2, 2], [2, 2, 1, 1]]) {
      members.push(work());
      expect(await sizes()).toEqual(expected);
    }
    await members.shift()?.close();
    expect(await sizes()).toEqual([2, 2, 2]);
    expect(values(seen)).toEqual(appended.sort());
  });

  it("keep their partitions through a change of leader", async () => {
    await using setting = await start(4, 3);
    const { cluster, work } = setting;
    let revocations = 0;
    const members = upTo(2).map(() => work({}, { onRevoked: () => revocations++ }));
    await cluster.until(() => members.every(({ partitions }) => partitions.length === 2));
    const before = [revocations, members.map(partitionsOf)];

    cluster.kill(await cluster.leader({ log: "rides@1" }));
    await cluster.sleep(10_000);
    expect([revocations, members.map(partitionsOf)]).toEqual(before);
  });

  it("leave a partition with a member that has named only that one", async () => {
    await using setting = await start(2);
    const { client, cluster, work } = setting;
    const single = work({}, {}, client.log("rides@1"));
    await cluster.until(() => single.partitions.length === 1);
    const whole = work();
    await cluster.sleep(3000);
    expect([single, whole].map(partitionsOf)).toEqual([[1], [0]]);

    await single.close();
    await cluster.until(() => whole.partitions.length === 2);
  });

  it("share the partitions of a plain log once it is extended", async () => {
    await using setting = await start(1);
    const { client, cluster, fill, seen, work } = setting;
    const members = upTo(2).map(() => work({ from: "end" }));
    await cluster.sleep(1000);

    await client.logs.extend("rides", 4, { confirmMovedKeys: true });
    const appended = await fill("a", 2, 4);
    await cluster.until(() => members.every(({ partitions }) => partitions.length === 2));
    await cluster.until(() => seen.length >= 8);
    expect(values(seen)).toEqual(appended);
  });
});

describe("A group's start on a topic", () => {
  it("is the end of all partitions for members that begin together", async () => {
    await using setting = await start(4);
    const { cluster, fill, seen, work } = setting;
    await fill("old", 2);
    for (const _ of upTo(3)) work({ from: "end" });
    await cluster.sleep(100);

    const appended = await fill("new", 1);
    await cluster.sleep(3000);
    expect(values(seen)).toEqual(appended);
  });

  it("includes the appends that follow the call", async () => {
    await using setting = await start(3);
    const { client, cluster, fill, seen, work } = setting;
    const producer = client.log("rides@2").producer();
    await producer.append("old");
    await fill("old", 1);

    work({ from: "end" });
    await producer.append("new");
    await cluster.sleep(2000);
    expect(values(seen)).toEqual(["new"]);
  });

  it("is the start of a partition that was added while the group was away", async () => {
    await using setting = await start(2);
    const { client, cluster, fill, seen, work } = setting;
    const first = work({ from: "end" });
    await cluster.until(() => first.partitions.length === 2);
    await first.close();

    await client.logs.extend("rides", 3, { confirmMovedKeys: true });
    const appended = await fill("a", 2, 3);
    work({ from: "end" });
    await cluster.sleep(2000);
    expect(values(seen)).toEqual(appended);
  });

  it("cannot be an offset, unless the group exists", async () => {
    await using setting = await start(2);
    const { cluster, fill, positions, rides, seen, work } = setting;
    await fill("a", 2);
    await expect(rides.group("g", { from: { offset: 1 } }).work(() => {})).rejects.toThrow(
      "has 2 partitions",
    );
    expect(await positions()).toEqual([undefined, undefined]);

    await rides.group("g").seek("start");
    work({ from: { offset: 1 } });
    await cluster.until(() => seen.length === 4);
  });
});

describe("A group's work on a topic", () => {
  it.each([1, 3])("runs %i handlers at once in all partitions together", async (concurrency) => {
    await using setting = await start(4);
    const { cluster, fill, rides } = setting;
    await fill("a", 5);
    let [running, most, ended] = [0, 0, 0];
    const handler = async () => {
      most = Math.max(most, ++running);
      await cluster.sleep(50);
      running--;
      ended++;
    };

    void rides.group("g").work(handler, { concurrency });
    await cluster.until(() => ended === 20);
    expect(most).toBe(concurrency);
  });

  it("commits only what handlers have had, and stops everywhere when one throws", async () => {
    await using setting = await start(3);
    const { cluster, fill, positions, rides } = setting;
    await fill("a", 3);
    const group = rides.group("g", { autoCommit: false });
    let calls = 0;

    const working = group.work(async () => {
      await cluster.sleep(500);
      if (++calls === 3) throw new Error("bad ride");
      await group.commit();
    });
    await expect(working).rejects.toThrow("bad ride");
    expect([calls, (await positions()).sort(ascending)]).toEqual([3, [0, 1, 1]]);
  });

  it("writes each result once, and finds its positions after both logs have grown", async () => {
    await using setting = await start(3);
    const { client, cluster, fill } = setting;
    await client.logs.create("bills", {}, { partitions: 2 });
    const bill = () => {
      const group = client.log("bills").group("g", { source: "rides", codec });
      void group.workBatches((rides) => rides.map(({ value }) => ({ value })));
      return group;
    };
    const billed = (at: number) => client.log(`bills@${at}`).read(0, 100, { codec });

    await fill("a", 1);
    const first = bill();
    await cluster.sleep(1000);
    await first.close();

    await client.logs.extend("bills", 4, { confirmMovedKeys: true });
    await client.logs.extend("rides", 4, { confirmMovedKeys: true });
    await fill("b", 1, 4);
    for (const _ of upTo(2)) bill();
    await cluster.sleep(3000);
    expect((await Promise.all(upTo(4).map(billed))).map(values)).toEqual([
      ["a0.0", "a2.0", "b0.0", "b2.0"],
      ["a1.0", "b1.0"],
      [],
      ["b3.0"],
    ]);
  });

  it("goes on in the other partitions while one has no leader", async () => {
    await using setting = await start(3);
    const { cluster, fill, rides, seen, work } = setting;
    await rides.group("g").seek("end");
    const appended = await fill("a", 1);

    const channel = Reflect.get(LogBinding.prototype, "channel");
    using outage = vi.spyOn(LogBinding.prototype, "channel");
    outage.mockImplementation(function (this: LogBinding, ...args) {
      if (this.key !== "rides@0") return channel.apply(this, args);
      return Promise.reject(new LogError("UNAVAILABLE", "no leader"));
    });
    work({ from: "end" }, {}, rides);
    await cluster.sleep(2000);
    expect(values(seen)).toEqual(appended.slice(1));

    outage.mockRestore();
    await cluster.until(() => seen.length === 3);
  });

  it("advises a seek in the one partition of a source that has a bad record", async () => {
    await using setting = await start(2);
    const bills = await setting.client.logs.create("bills");
    await setting.fill("no JSON", 1, 1);

    const group = bills.group("g", { source: "rides", codec: codecs.json() });
    await expect(group.work(() => {})).rejects.toThrow("`balsa group seek g@0 --to 1 --log bills`");
  });

  it("seeks in the partitions of all members, but not to an offset", async () => {
    await using setting = await start(4);
    const { client, cluster, fill, seen, work } = setting;
    const appended = await fill("a", 2);
    const [one, other] = [work(), work()];
    await cluster.until(() => one.partitions.length === 2 && other.partitions.length === 2);

    await expect(one.seek({ offset: 1 })).rejects.toThrow("has 4 partitions");
    const unused = client.log("rides").group("g");
    await expect(unused.seek({ offset: 0 })).rejects.toThrow("has 4 partitions");
    seen.length = 0;
    await one.seek("start");
    await cluster.sleep(3000);
    expect(values(seen)).toEqual(appended);
  });
});

describe("A group's loop on a topic", () => {
  it("gets arrays of one partition, and an append cannot commit two", async () => {
    await using setting = await start(2);
    const { fill, positions, rides } = setting;
    await fill("a", 3);
    await using group = rides.group("g", { codec, autoCommit: false });

    const arrays: LogRecord<string>[][] = [];
    for await (const records of group.batches()) if (arrays.push(records) === 2) break;
    expect(arrays.map((records) => new Set(records.map((one) => one.partition)).size)).toEqual([
      1, 1,
    ]);
    expect([group.lag, group.committed]).toEqual([6, undefined]);

    await expect(group.append(["sum"], { commit: arrays.flat() })).rejects.toThrow(
      "several partitions",
    );
    await group.commit(arrays.flat());
    expect([group.lag, await positions()]).toEqual([0, [3, 3]]);
  });

  it("finishes neither the record of a break nor those that wait behind it", async () => {
    await using setting = await start(3);
    const { cluster, fill, rides } = setting;
    const appended = await fill("a", 2);
    const done: LogRecord<string>[] = [];

    for (const limit of [2, 4, 6]) {
      await using group = rides.group("g", { codec, autoCommit: true });
      for await (const record of group) {
        await cluster.sleep(300);
        if (done.length === limit) break;
        if (done.push(record) === 6) break;
      }
    }
    expect(values(done)).toEqual(appended);
  });

  it.each(["loop", "work"])("loses nothing if a %s drops what it has collected", async (kind) => {
    await using setting = await start(2);
    const { cluster, fill, rides, seen, work } = setting;
    const before = await fill("a", 2);
    const group = rides.group("g", { codec, autoCommit: false });
    let [collected, generation] = [[] as LogRecord<string>[], 0];

    const collect = async (record: LogRecord<string>) => {
      if (group.generation !== generation) collected = [];
      generation = group.generation;
      collected.push(record);
      if (!record.value?.startsWith("b")) return;
      seen.push(...collected.splice(0));
      await group.commit();
    };
    const loop = async () => {
      for await (const record of group) await collect(record);
    };
    void (kind === "loop" ? loop() : group.work(collect));
    await cluster.until(() => collected.length === 4);

    const other = work();
    await cluster.until(() => other.partitions.length === 1);
    const after = await fill("b", 1);
    await cluster.sleep(1000);
    expect(values(seen)).toEqual([...before, ...after]);
  });
});
