import { describe, expect, it, vi } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs, type Log } from "../../../src/index.ts";
import { keysOf, startedTopic } from "./producer-rig.ts";

const KEY = keysOf(20).find((key) => partitionForKey(key, 2) === 1);

const create = (log: Log, value: string, key = KEY) =>
  log
    .view({ codec: codecs.text })
    .put(key, value, { ifOffset: null })
    .then(
      () => "created",
      ({ code }) => code,
    );

/** Starts a topic with one partition, which the leader of the default log does not lead. */
async function started() {
  const rig = await startedTopic({ partitions: 1, settings: { keyIndex: true } });
  const { cluster, run } = rig;
  const { nodeId: first } = await cluster.leader();
  const { nodeId: leader } = await cluster.follower();
  await run(rig.client.log("rides").admin.transferLeadership(leader));

  const connect = (node: string) => run(cluster.program().connect({ endpoints: [node] }));
  const [early, late] = [(await connect(leader)).log("rides"), await connect(first)];
  await run(create(early, "", "other"));
  const [log] = await cluster.logs();
  const { proposals } = (await cluster.leaderOf(log)).replica();
  return { ...rig, early, late, leader, proposals };
}

describe("Of two creators of a key, who know different numbers of partitions,", () => {
  it("one fails if the old append is still in the leader's queue", async () => {
    const { cluster, early, extend, late, proposals, run } = await started();
    proposals.pause();
    const old = create(early, "old");
    await cluster.until("the append waits", () => proposals.pending > 0);
    await extend(2);
    const fresh = create(late.log("rides"), "new");
    await cluster.simulation.runFor(500);
    proposals.resume();

    expect(await run(Promise.all([old, fresh]))).toEqual(["UNAVAILABLE", "created"]);
  });

  it("one fails if the old append is written, but not committed yet", async () => {
    const { cluster, early, extend, late, run } = await started();
    const [log] = await cluster.logs();
    // Reads go on while no disk reports a sync.
    const held: (() => void)[] = [];
    const spies = cluster.replicas(log).map((one) => {
      const { core } = one.replica();
      const post = core.post.bind(core);
      return vi.spyOn(core, "post").mockImplementation((event, ...rest) => {
        if (event.type === "entriesPersisted") held.push(() => post(event, ...rest));
        else post(event, ...rest);
      });
    });
    const old = create(early, "old");
    await cluster.until("the append is written", () => held.length > 0);
    await extend(2);
    const fresh = create(late.log("rides"), "new");
    await cluster.simulation.runFor(200);
    for (const spy of spies) spy.mockRestore();
    for (const release of held) release();

    expect(await run(Promise.all([old, fresh]))).toEqual(["created", "EXPECTATION_FAILED"]);
  });

  it("one fails if the old partition's leader has not heard of the extension", async () => {
    const { cluster, early, late, leader, run } = await started();
    const { network } = cluster.simulation;
    // Only the messages of the default log are lost.
    network.drops = ({ to }) => to === leader;
    await run(late.logs.extend("rides", 2, { confirmMovedKeys: true }));
    expect(await run(create(late.log("rides"), "new"))).toBe("created");

    const old = create(early, "old");
    await cluster.simulation.runFor(500);
    network.drops = () => false;
    expect(await run(old)).toBe("UNAVAILABLE");
    expect(await run(create(early, "old"))).toBe("EXPECTATION_FAILED");
  });
});

describe("A condition on a key", () => {
  it("only waits while its leader learns of another log, and keeps its place", async () => {
    const { cluster, early, late, leader, run } = await started();
    const { network } = cluster.simulation;
    network.drops = ({ to }) => to === leader;
    await run(late.logs.create("other"));
    const producer = early.producer();
    await run(producer.append("plain"));

    const appends = keysOf(4).map((key, at) =>
      producer.append({ key, value: "" }, at % 2 === 0 ? { ifOffset: null } : {}),
    );
    await cluster.simulation.runFor(500);
    network.drops = () => false;
    const acks = await run(Promise.all(appends));
    expect(acks.map(({ offset }) => offset)).toEqual([2, 3, 4, 5]);
  });

  it("needs no leader of the default log", async () => {
    const { cluster, early, late, run } = await started();
    await run(late.logs.create("other"));
    await run(late.logs.delete("other"));
    await cluster.simulation.runFor(1000);
    cluster.simulation.network.drops = () => true;
    await cluster.simulation.runFor(5000);

    expect(await run(create(early, "value"))).toBe("created");
  });

  it("that has missed an extension fails alone, and later appends go on", async () => {
    const { early, extend, run } = await started();
    const producer = early.producer();
    await run(producer.append("plain"));
    await extend(2);

    const outdated = producer.append({ key: KEY, value: "" }, { ifOffset: null });
    const later = [producer.append("a"), producer.append("b")];
    expect(await run(Promise.allSettled([outdated, ...later]))).toMatchObject([
      { reason: { code: "UNAVAILABLE", outcome: "failed" } },
      { status: "fulfilled" },
      { status: "fulfilled" },
    ]);
  });

  it("asks the leaders nothing more once a handle has used the new partitions", async () => {
    const { extend, late, proposals, run } = await started();
    await extend(2);
    using append = vi.spyOn(proposals, "append");
    const rides = late.log("rides");
    const keys = keysOf(40).filter((key) => partitionForKey(key, 2) === 1);
    for (const some of [keys.slice(0, 5), keys.slice(5)]) {
      const outcomes = await run(Promise.all(some.map((key) => create(rides, "", key))));
      expect(new Set(outcomes)).toEqual(new Set(["created"]));
    }
    expect(append).toHaveBeenCalledTimes(2);
  });

  it("probes once for all handles of a client, and again after the next extension", async () => {
    const { extend, late, proposals, run } = await started();
    using append = vi.spyOn(proposals, "append");
    for (const count of [2, 3]) {
      await extend(count);
      append.mockClear();
      const keys = keysOf(20).map((key) => `${count}-${key}`);
      for (const key of keys.filter((one) => partitionForKey(one, count) === 1)) {
        expect(await run(create(late.log("rides"), "", key))).toBe("created");
      }
      expect(append).toHaveBeenCalledTimes(2);
    }
  });

  it("holds if the leader changes during the probes", async () => {
    const { client, cluster, early, extend, late, proposals, run } = await started();
    const { nodeId: next } = await cluster.leader();
    proposals.pause();
    const old = create(early, "old");
    await cluster.until("the append waits", () => proposals.pending === 1);
    await extend(2);
    const fresh = create(late.log("rides"), "new");
    await cluster.until("the probe waits", () => proposals.pending === 2);
    await run(client.log("rides@0").admin.transferLeadership(next));

    expect(await run(Promise.all([old, fresh]))).toEqual(["UNAVAILABLE", "created"]);
  });
});

describe("Pipelined conditions on keys", () => {
  it("all fail as UNAVAILABLE if they have missed an extension", async () => {
    const { early, extend, run } = await started();
    const producer = early.producer();
    await run(producer.append("plain"));
    await extend(2);

    const appends = keysOf(4).map((key) => producer.append({ key, value: "" }, { ifOffset: null }));
    const codes = appends.map((append) => append.catch(({ code }) => code));
    expect(await run(Promise.all(codes))).toEqual(Array(4).fill("UNAVAILABLE"));
    await run(producer.append("later"));
  });

  it("all fail as UNAVAILABLE if the extension finds them in the leader's queue", async () => {
    const { cluster, early, extend, proposals, run } = await started();
    const producer = early.producer();
    await run(producer.append("plain"));
    proposals.pause();
    const appends = keysOf(4).map((key) => producer.append({ key, value: "" }, { ifOffset: null }));
    const codes = appends.map((append) => append.catch(({ code }) => code));
    await cluster.until("the appends wait", () => proposals.pending === 4);
    await extend(2);
    proposals.resume();

    expect(await run(Promise.all(codes))).toEqual(Array(4).fill("UNAVAILABLE"));
    await run(producer.append("later"));
  });

  it("of a named producer only wait while their leader learns of another log", async () => {
    const { cluster, early, late, leader, run } = await started();
    const { network } = cluster.simulation;
    const producer = early.producer({ name: "importer" });
    await run(producer.append("plain"));
    network.drops = ({ to }) => to === leader;
    await run(late.logs.create("other"));
    await run(producer.append("plain"));

    const appends = keysOf(4).map((key) => producer.append({ key, value: "" }, { ifOffset: null }));
    const settled = Promise.all(appends.map((one) => one.then(({ offset }) => offset, String)));
    await cluster.simulation.runFor(500);
    network.drops = () => false;
    expect(await run(settled)).toEqual([3, 4, 5, 6]);
  });
});

describe("A write without a condition", () => {
  it("sends no probes to an extended topic", async () => {
    const { extend, late, proposals, run } = await started();
    await extend(2);
    using append = vi.spyOn(proposals, "append");
    await run(late.log("rides").view({ codec: codecs.text }).put(KEY, "plain"));
    expect(append).not.toHaveBeenCalled();
  });
});
