import { describe, expect, it } from "vitest";
import { SmallCluster } from "../../support/small-cluster.ts";
import type { NodeDependencies } from "../../../src/node/node-dependencies.ts";

const LOGS = 20;
const NODES = 3;

/** Calls `count` with the name of each method that is called on `target` or on a file it opens. */
function counted<T extends object>(target: T, count: (method: string) => void): T {
  return new Proxy(target, {
    get(_, name: string) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => {
        count(name);
        const result = Reflect.apply(member, target, args) as Promise<object>;
        return name === "open" ? result.then((file) => counted(file, count)) : result;
      };
    },
  });
}

/** Starts three nodes that count their work. `costs` returns the counts per log and node. */
async function countingCluster() {
  const none = { fileCalls: 0, flushes: 0, handshakes: 0, elections: 0, timers: 0 };
  let counts = { ...none };
  const deps = (_nodeId: string, plain: NodeDependencies): NodeDependencies => {
    const { fileSystem, scheduler, transport } = plain;
    const open = transport.openLog.bind(transport);
    transport.openLog = (logId, handler) => {
      const channel = open(logId, handler);
      return { ...channel, meet: (...args) => (counts.handshakes++, channel.meet(...args)) };
    };
    return {
      ...plain,
      scheduler: counted(scheduler, (method) => method === "after" && counts.timers++),
      fileSystem: counted(fileSystem, (method) => {
        if (method !== "freeSpace") counts.fileCalls++;
        if (/sync/i.test(method)) counts.flushes++;
      }),
      observe: (unstarted, logRef) => {
        const stepped = plain.observe?.(unstarted, logRef);
        let role = "follower";
        return (event, effects, after) => {
          stepped?.(event, effects, after);
          if (logRef.id !== "" && after.role === "candidate" && role !== "candidate") {
            counts.elections++;
          }
          role = after.role;
        };
      },
    };
  };
  const roomy = { heartbeatIntervalMs: 150, segmentBytes: 1 << 20, journalBytes: 1 << 22 };
  const cluster = await SmallCluster.started(1, {}, { ...roomy, deps });
  const costs = async (work: () => Promise<unknown>) => {
    counts = { ...none };
    await work();
    const each = Object.entries(counts).map(([name, count]) => [name, count / LOGS / NODES]);
    return Object.fromEntries(each) as typeof none;
  };
  const allQuiescent = () =>
    cluster.until("all logs are quiescent", () => {
      const logs = cluster.nodes.flatMap((node) => node.logs());
      return logs.filter((log) => log.status().raft?.quiescent).length === LOGS * NODES;
    });
  const createAll = async () => {
    const { catalogue } = await cluster.leader();
    const created = Array.from({ length: LOGS }, (_, at) => catalogue.create(`log-${at}`, {}));
    await cluster.result(Promise.all(created));
    await allQuiescent();
  };
  return { cluster, costs, allQuiescent, createAll };
}

describe("what one of many logs costs a node", () => {
  it("is one election and few handshakes and file calls, at each start", async () => {
    const { cluster, costs, allQuiescent, createAll } = await countingCluster();
    const { simulation } = cluster;
    const created = await costs(createAll);
    for (const host of simulation.hosts) simulation.kill(host);
    for (const host of simulation.hosts) simulation.start(host);
    const restarted = await costs(allQuiescent);
    for (const { elections } of [created, restarted]) expect(elections * NODES).toBeCloseTo(1);
    expect(created.handshakes).toBeLessThanOrEqual(6);
    expect(restarted.handshakes).toBeLessThanOrEqual(6);
    expect(created.flushes).toBeLessThanOrEqual(36);
    expect(restarted.flushes).toBeLessThanOrEqual(36);
    expect(created.fileCalls).toBeLessThanOrEqual(120);
    // This includes moving the entries out of the journal, and opening files that the pool closed.
    expect(restarted.fileCalls).toBeLessThanOrEqual(180);
  });

  it("is no timer and no handshake while it is quiescent", async () => {
    const { cluster, costs, createAll } = await countingCluster();
    const minute = () => costs(() => cluster.simulation.runFor(60_000));
    const without = await minute();
    await createAll();
    await minute();
    const quiescent = await minute();
    expect(quiescent.handshakes).toBe(0);
    // A timer per log that fired every ten seconds would add six to this count.
    expect(quiescent.timers - without.timers).toBeLessThan(3);
  });
});

describe("logs that are created at the same time", () => {
  it("share entries of the default log, and each call gets its own answer", async () => {
    const cluster = await SmallCluster.started(1);
    await cluster.create("taken");
    const { catalogue, defaultLog } = await cluster.leader();
    const lastIndex = () => defaultLog.replica().state.appliedIndex;
    const before = lastIndex();

    const calls = [
      catalogue.create("a", {}),
      catalogue.create("taken", {}),
      catalogue.create("b", {}, { partitions: 2 }),
      catalogue.create("c", {}, { token: "wrong" }),
      catalogue.create("d", {}),
      catalogue.create("a", {}),
      catalogue.create("e", {}),
    ];
    const answers = calls.map((call) =>
      call.then(
        ({ name }) => name,
        (error: { code: string }) => error.code,
      ),
    );

    expect(await cluster.result(Promise.all(answers))).toEqual([
      "a",
      "LOG_EXISTS",
      "b@0",
      "INVALID_ARGUMENT",
      "d",
      "LOG_EXISTS",
      "e",
    ]);
    const names = defaultLog.replica().state.catalogue.logs.map(({ name }) => name);
    expect(names).toEqual(["taken", "a", "b@0", "b@1", "d", "e"]);
    expect(lastIndex() - before).toBeLessThanOrEqual(3);
  });
});
