import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../../src/common/brand.ts";
import { DEFAULT_LOG } from "../../../src/common/log-id.ts";
import type { Membership } from "../../../src/common/membership.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import type { LogEnds } from "../../../src/raft/index.ts";
import { ClosedLog } from "../../../src/node/named-logs/closed-log.ts";
import { LOGS_PATH } from "../../../src/testing/sim/cluster/sim-log.ts";
import type { SimulationOptions } from "../../../src/testing/sim/options.ts";
import { stopCleanly } from "../../../src/testing/sim/matrix/cluster-image.ts";
import type { Handshake } from "../../../src/transport/peer-transport.ts";
import { gathered, putBack } from "../../backups/rescue/copied-directories.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const OLD = ["n2", "n3"];
const SEGMENTS = /\.(?:log|index)$/;

/** Sets n2 and n3 back to before one record of each log, and leaves all nodes stopped. */
async function setBack({ idleMs = 8000 } = {}) {
  const cluster = await SmallCluster.started(5);
  const ids = [DEFAULT_LOG.id];
  for (const name of ["orders", "bills", "mails"]) ids.push(await cluster.create(name));
  await cluster.simulation.runFor(3000);
  const copy = gathered(OLD.map((nodeId) => cluster.host(nodeId)));

  for (const id of ids) await cluster.appendTo(id, "kept");
  const hasAll = (id: string) => {
    const [own, ...others] = cluster.nodes.map((node) => node.logById(id).status().raft);
    return others.every((other) => other?.lastIndex === own?.durableIndex);
  };
  await cluster.until("n1 has synced the records", () => ids.every(hasAll));
  await cluster.simulation.runFor(idleMs);

  cluster.stop();
  for (const nodeId of OLD) putBack(copy, cluster.host(nodeId));
  return { cluster, ids };
}

function start(cluster: SmallCluster, ...nodeIds: readonly string[]): void {
  for (const nodeId of nodeIds) cluster.simulation.start(cluster.host(nodeId));
}

function slowReads(cluster: SmallCluster, path: RegExp, delayMs: number, times = 1): void {
  cluster.host("n1").disk.fault({ operation: "read", path, effect: "slow", delayMs, times });
}

async function expectKept(cluster: SmallCluster, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    await cluster.appendTo(id, "next");
    const log = await cluster.leaderOf(id);
    expect((await cluster.recordsIn(log)).map(({ value }) => value)).toEqual(["kept", "next"]);
  }
}

const problemsOn = (cluster: SmallCluster, nodeId: string) =>
  cluster.host(nodeId).node?.defaultLog.problems() ?? [];

/** Lets n1 answer handshakes, but take no part in the elections of the default log. */
async function muteKeeper(cluster: SmallCluster): Promise<void> {
  const replica = () => cluster.host("n1").node?.find(DEFAULT_LOG.id)?.recoveredReplica;
  await cluster.until("n1 is recovered", () => replica() !== undefined);
  replica()?.core.hold();
}

/** Returns where the entry begins and ends on this node's disk. */
async function placeOf(cluster: SmallCluster, log: LogApi, index: LogIndex) {
  const { file, position, frame } = await cluster.result(log.replica().reader.entry(index));
  const folder = log.id === DEFAULT_LOG.id ? "data" : `${LOGS_PATH}/${log.id}`;
  return { path: `${folder}/log/${file}`, start: position, end: position + frame.length };
}

const lastEntryOf = (cluster: SmallCluster, log: LogApi) =>
  placeOf(cluster, log, log.status().raft!.lastIndex);

function withLearner(present: Membership): Membership {
  const added = { nodeId: "n4", peerAddress: "n4", clientAddress: "n4" };
  return { ...present, learners: ["n4"], nodes: [...(present.nodes ?? []), added] };
}

/**
 * Commits an entry without records and a record together, so that no index entry shows their
 * commit. Returns the index of the first.
 */
async function changeAndAppend(cluster: SmallCluster, leader: LogApi): Promise<LogIndex> {
  const { lastIndex } = leader.status().raft!;
  const changed = leader.replica().settings.change({ retentionMs: 600_000 });
  await cluster.until("it is proposed", () => leader.status().raft!.lastIndex > lastIndex);
  await cluster.appendTo(leader.id, "kept");
  await cluster.result(changed);
  const hasBoth = (log: LogApi) => log.status().raft!.durableIndex > lastIndex + 1;
  await cluster.until("all have both", () => cluster.openLogs.every(hasBoth));
  return LogIndex(lastIndex + 1);
}

/** With this byte corrupt, an entry without records may be a configuration. */
const HEADER_BYTE = 9;
const SLOW_REPAIR = { operation: "write", path: /\.log/, effect: "slow", delayMs: 3000 } as const;

describe("two disks that are set back to copies from the same term", () => {
  it("lose no record of a quiescent log if all nodes start together", async () => {
    const { cluster, ids } = await setBack();
    start(cluster, ...OLD, "n1");
    await expectKept(cluster, ids);
  });

  it("lose none if the third node crashed before it had saved the commits", async () => {
    const { cluster, ids } = await setBack({ idleMs: 0 });
    start(cluster, ...OLD, "n1");
    await expectKept(cluster, ids);
  });

  it("lose none if the third node starts two seconds later", async () => {
    const { cluster, ids } = await setBack();
    start(cluster, ...OLD);
    await cluster.simulation.runFor(2000);
    start(cluster, "n1");
    await expectKept(cluster, ids);
  });

  it.each([
    ["default log", SEGMENTS],
    ["named logs", /\/logs\/.*\.(?:log|index)$/],
  ])("lose none while the third node is slow to recover its %s", async (_what, path) => {
    const { cluster, ids } = await setBack();
    slowReads(cluster, path, 15_000, path === SEGMENTS ? 1 : 3);
    start(cluster, ...OLD, "n1");
    await cluster.simulation.runFor(12_000);

    const problems = cluster
      .host("n2")
      .node?.logById(ids[1] ?? "")
      .problems();
    expect(problems).toMatchObject([{ what: expect.stringContaining("until n1 has recovered") }]);
    await expectKept(cluster, ids);
  });

  it("lose none if the third node needs a repair before it can campaign", async () => {
    const cluster = await SmallCluster.started(3);
    await cluster.agreed();
    const withoutEntry = gathered([cluster.host("n2")]);
    const { settings } = (await cluster.leadingLog()).replica();
    await cluster.result(settings.change({ retentionMs: 600_000 }));
    await cluster.agreed();
    await cluster.simulation.runFor(8000);
    const withEntry = gathered([cluster.host("n3")]);

    const keeper = cluster.host("n1").node!.defaultLog;
    const { path, start: position } = await lastEntryOf(cluster, keeper);
    const { lastIndex } = keeper.status().raft!;
    await cluster.appendTo(DEFAULT_LOG.id, "kept");
    await cluster.until("n1 has it", () => keeper.status().raft!.durableIndex > lastIndex);
    cluster.stop();
    putBack(withoutEntry, cluster.host("n2"));
    putBack(withEntry, cluster.host("n3"));
    cluster.host("n1").disk.flip(path, position + HEADER_BYTE);

    // The only intact copy of the entry comes late, and is slow to be written.
    start(cluster, "n1", "n2");
    await cluster.simulation.runFor(2000);
    expect(cluster.host("n1").node?.defaultLog.status().corruption).toBeDefined();
    cluster.host("n1").disk.fault({ ...SLOW_REPAIR, times: 1 });
    start(cluster, "n3");
    await expectKept(cluster, [DEFAULT_LOG.id]);
  });

  it("lose none if only a first repair names the member that has the next entry", async () => {
    const options = { nodes: 4, founders: 3, segmentBytes: 1 << 16 };
    const cluster = await new SmallCluster(3, {}, options).startFounders();
    const leader = await cluster.leadingLog();
    const keeper = cluster.host(leader.status().raft!.nodeId);
    const old = cluster.simulation.running.filter((host) => host !== keeper);
    await cluster.simulation.runFor(2000);
    const { lastIndex } = leader.status().raft!;
    start(cluster, "n4");
    await cluster.changeMembers(withLearner);
    await cluster.simulation.runFor(3000);
    const copy = gathered(old);

    const changed = await changeAndAppend(cluster, leader);
    const places = [];
    for (let index = lastIndex + 1; index <= changed; index++) {
      places.push(await placeOf(cluster, leader, LogIndex(index)));
    }
    cluster.stop();
    // This start moves the entries to the segment from the journal, which would repair them.
    await cluster.restarted(keeper);
    await stopCleanly(cluster.simulation);
    for (const host of old) putBack(copy, host);
    for (const place of places) keeper.disk.flip(place.path, place.start + HEADER_BYTE);

    for (const host of [...old, cluster.host("n4")]) await cluster.restarted(host);
    keeper.disk.fault({ ...SLOW_REPAIR, delayMs: 2200, times: places.length });
    start(cluster, keeper.nodeId);
    await expectKept(cluster, [DEFAULT_LOG.id]);
  });

  it("lose none while the others repair their own copies from the remote store", async () => {
    const remote = { remoteStorageEnable: true };
    const cluster = await SmallCluster.started(3, remote, { remoteStorage: true });
    const leader = await cluster.leadingLog();
    const keeper = cluster.host(leader.status().raft!.nodeId);
    const old = cluster.simulation.hosts.filter((host) => host !== keeper);
    const { maintenance, settings } = leader.replica();
    await cluster.simulation.runFor(2000);
    await cluster.result(settings.change({ retentionMs: 900_000 }));
    const { path, start: position } = await lastEntryOf(cluster, leader);
    // A checkpoint lists only the uploads that have ended, so it takes a second one.
    for (const value of ["uploaded", "listed"]) {
      await cluster.appendTo(leader.id, value);
      await cluster.result(maintenance.roll());
      await cluster.simulation.runFor(4000);
    }
    const copy = gathered(old);

    await cluster.appendTo(leader.id, "kept");
    cluster.stop();
    for (const host of old) putBack(copy, host);
    for (const { disk } of cluster.simulation.hosts) disk.flip(path, position + HEADER_BYTE);
    // Without its checkpoints, the third node does not know that the store has the entry.
    const checkpoints = keeper.disk.files().filter((file) => file.endsWith(".checkpoint"));
    for (const file of checkpoints) keeper.disk.remove(file);

    for (const host of old) {
      await cluster.restarted(host);
      host.disk.fault({ ...SLOW_REPAIR, times: 1 });
    }
    start(cluster, keeper.nodeId);
    expect(await cluster.appendTo(leader.id, "next")).toBe(3);
  });

  it("elect nobody after the third node has died, until it returns", async () => {
    const { cluster, ids } = await heardAndGone();
    const roles = cluster.nodes.map(({ defaultLog }) => defaultLog.status().raft?.role);
    expect(roles).toEqual(["preCandidate", "preCandidate"]);
    expect(problemsOn(cluster, "n2")).toMatchObject([
      { kind: "voteWithheld", what: expect.stringContaining("n1 has committed entry") },
    ]);

    start(cluster, "n1");
    await expectKept(cluster, ids);
    expect(problemsOn(cluster, "n2")).toEqual([]);
  });

  it("go on without the records if the operator restarts them", async () => {
    const { cluster } = await heardAndGone();
    cluster.stop();
    start(cluster, ...OLD);
    expect(await cluster.appendTo(DEFAULT_LOG.id, "other")).toBe(0);
  });

  /** Both old disks meet n1, which then dies before it is elected. */
  async function heardAndGone() {
    const { cluster, ids } = await setBack();
    const { simulation } = cluster;
    start(cluster, ...OLD);
    await simulation.runFor(500);
    start(cluster, "n1");
    await muteKeeper(cluster);
    await simulation.runFor(2000);
    simulation.kill(cluster.host("n1"));
    await simulation.runFor(70_000);
    return { cluster, ids: ids.slice(0, 1) };
  }
});

describe("a cluster whose disks are intact", () => {
  async function stopped(options: Partial<SimulationOptions> = {}) {
    const cluster = await SmallCluster.started(5, {}, options);
    const ids = [DEFAULT_LOG.id, await cluster.create("orders")];
    for (const id of ids) await cluster.appendTo(id, "kept");
    await cluster.simulation.runFor(1000);
    cluster.stop();
    return { cluster, ids };
  }

  /** Returns the simulated time that the logs need to take appends again. */
  async function recoveryMs(cluster: SmallCluster, ids: readonly string[]): Promise<number> {
    const fromMs = cluster.simulation.time.nowMs;
    await expectKept(cluster, ids);
    return cluster.simulation.time.nowMs - fromMs;
  }

  it("waits for nothing if all nodes start", async () => {
    const { cluster, ids } = await stopped();
    start(cluster, "n1", ...OLD);
    expect(await recoveryMs(cluster, ids)).toBeLessThan(2000);
  });

  it("waits only briefly for a node that is down", async () => {
    const { cluster, ids } = await stopped();
    start(cluster, ...OLD);
    expect(await recoveryMs(cluster, ids)).toBeLessThan(6000);
  });

  it("does not wait for a node that has closed the log", async () => {
    const { cluster, ids } = await stopped();
    const { disk } = cluster.host("n1");
    disk.fault({ operation: "read", path: /\/logs\/.*\.index$/, effect: "fail", code: "EIO" });
    start(cluster, "n1", ...OLD);
    expect(await recoveryMs(cluster, ids)).toBeLessThan(6000);
    expect(cluster.host("n1").node?.logs()[1]).toBeInstanceOf(ClosedLog);
  });

  it("waits at most a minute for a node whose recovery hangs", async () => {
    const { cluster, ids } = await stopped();
    slowReads(cluster, SEGMENTS, 600_000);
    start(cluster, "n1", ...OLD);
    await cluster.simulation.runFor(60_000);
    expect(await recoveryMs(cluster, ids)).toBeLessThan(6000);
  });

  it.each(["default", "named"])(
    "does not wait for a longer %s log whose node can never campaign",
    async (kind) => {
      const cluster = await SmallCluster.started(5);
      const id = kind === "named" ? await cluster.create("orders") : DEFAULT_LOG.id;
      await cluster.appendTo(id, "kept");
      await cluster.simulation.runFor(1000);

      const log = await cluster.leaderOf(id);
      const { nodeId } = log.status().raft!;
      const { path, end } = await lastEntryOf(cluster, log);
      const others = cluster.simulation.hosts.filter((host) => host.nodeId !== nodeId);
      for (const host of others) cluster.simulation.kill(host);
      const { settings } = log.replica();
      settings.change({ retentionMs: 600_000 }).catch(() => {});
      await cluster.simulation.runFor(3000);
      await stopCleanly(cluster.simulation);
      cluster.host(nodeId).disk.flip(path, end + HEADER_BYTE);

      // The others first hear of the longer log while its node still hopes for a repair.
      start(cluster, nodeId);
      const restarted = () => cluster.host(nodeId).node?.find(id)?.status();
      await cluster.until("it asks in vain", () => restarted()?.corruption !== undefined);
      start(cluster, ...others.map((host) => host.nodeId));
      expect(await recoveryMs(cluster, [id])).toBeLessThan(3000);
    },
  );

  const FAR = { index: LogIndex(900), term: Term(9) };
  const NEAR = { index: LogIndex(1), term: Term(1) };

  it.each<[string, Partial<Handshake> & { ends: LogEnds }, number]>([
    ["has a longer log, but never wins", { ends: { last: FAR, committed: NEAR } }, 14_000],
    ["says something impossible", { ends: { last: NEAR, committed: FAR } }, 4000],
    [
      "is an old copy that has led alone",
      { ends: { last: FAR, committed: FAR }, standing: "stranger" },
      4000,
    ],
  ])("elects a leader beside a node that %s", async (_what, claim, limitMs) => {
    let isWrong = false;
    const { cluster, ids } = await stopped({
      deps: (_nodeId, deps) => {
        const { transport } = deps;
        const meet = transport.meet.bind(transport);
        transport.meet = async (peer, ...rest) => ({
          ...(await meet(peer, ...rest)),
          ...(isWrong && peer === "n1" && claim),
        });
        return deps;
      },
    });

    isWrong = true;
    start(cluster, "n1", ...OLD);
    await muteKeeper(cluster);
    expect(await recoveryMs(cluster, ids.slice(0, 1))).toBeLessThan(limitMs);
  });
});
