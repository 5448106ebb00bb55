import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { WORKER_DEFAULTS } from "../../../src/common/limits.ts";
import { DEFAULT_LOG } from "../../../src/common/log-id.ts";
import { readerControls } from "../../../src/backups/offline-entries.ts";
import { LogInitializer } from "../../../src/replica/appends/log-initializer.ts";
import { StoredConsumers } from "../../../src/features/holds/stored-consumers.ts";
import type { FullReplica } from "../../../src/node/full-replica.ts";
import { leaveFree } from "../../../src/testing/sim/faults/disk-faults.ts";
import { lowBytes, type SimulationOptions } from "../../../src/testing/sim/options.ts";
import { NAME_EXPIRATION_MS } from "../../../src/statemachine/positions.ts";
import { fakePositions } from "../../kafka/groups/fake-positions.ts";
import { decodeStateImage, encodeStateImage } from "../../../src/statemachine/log-state.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import { RawWorker } from "../queues/raw-worker.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { filesOf, logOn, withMutedLogs, withOldPeers } from "../../support/named-logs.ts";

const SOURCE = DEFAULT_LOG.id;
const KEEP = { retentionKeepUnprocessed: true, retentionBytes: 2048 };

/** Starts a cluster whose log `other` stores groups of the default log. */
async function started(records: number, options: Partial<SimulationOptions> = {}) {
  const cluster = await SmallCluster.started(1, {}, options);
  const { simulation } = cluster;
  const other = await cluster.create("other");
  const replicaOf = async (id: string) => (await cluster.leaderOf(id)).replica() as FullReplica;
  const append = async (count: number) => {
    for (let at = 0; at < count; at++) await cluster.append(`${at}`, "x".repeat(2500));
  };
  await append(records);
  return {
    cluster,
    simulation,
    other,
    replicaOf,
    append,
    set: async (changes: Partial<LogSettings>) =>
      cluster.result((await replicaOf(SOURCE)).settings.change(changes)),
    seek: async (group: string, to: number) =>
      cluster.result((await replicaOf(other)).positions.seek(group, Offset(to), SOURCE)),
    settledStart: async () => {
      await simulation.runFor(4000);
      return Math.max(...cluster.starts);
    },
    restart: async () => {
      for (const host of simulation.hosts) simulation.kill(host);
      for (const host of simulation.hosts) await cluster.restarted(host);
    },
  };
}

const AT_VERSION_13: Partial<SimulationOptions> = {
  deps: (_, deps) => withOldPeers(deps, 13, () => true),
};

type Started = Awaited<ReturnType<typeof started>>;

/** Creates a queue in the log `other` that reads the default log, and runs none of its jobs. */
async function createQueue({ cluster, other, replicaOf }: Started, first?: number): Promise<void> {
  const { reader } = await replicaOf(SOURCE);
  const queue = { name: "send", source: SOURCE, byKey: false, reader: () => reader };
  const ignore = () => {};
  const stream = {
    ...{ answer: ignore, send: ignore, waitsForSpace: ignore, isCongested: false },
    ...{ pause: ignore, resume: ignore, end: ignore },
  };
  const options = { ...WORKER_DEFAULTS, name: "", deadLetters: undefined, skipTrimmed: false };
  const joining = (await replicaOf(other)).queues.join(
    { ...queue, id: undefined, window: undefined, first },
    { id: undefined, held: [], options, stream },
  );
  (await cluster.result(joining)).leave(false);
}

/** Restarts the nodes with files of the log `other` that make them close it. */
async function breakOther(
  { cluster, other, simulation }: Started,
  hosts = simulation.hosts,
): Promise<void> {
  for (const host of hosts) {
    simulation.kill(host);
    for (const path of filesOf(host, other).filter((one) => one.includes("hard-state"))) {
      host.disk.patch(path, 0, Buffer.alloc(host.disk.readFile(path).length, 0x5a));
    }
  }
  for (const host of hosts) await cluster.restarted(host);
}

const REMOTE = { remoteStorageEnable: true, localRetentionBytes: 1 };

describe("retention.ms", () => {
  it.each([
    ["local", {}],
    ["remote", REMOTE],
  ])("waits for jobs in %s segments, and reports it, but size does not", async (_, settings) => {
    const options = { nodes: 1, remoteStorage: true };
    const { cluster, replicaOf, set, settledStart, simulation } = await started(5, options);
    await RawWorker.join(cluster, { places: 1 });
    await set({ ...settings, retentionMs: 1000 });
    await simulation.runFor(30_000);
    expect(await settledStart()).toBe(0);
    const { maintenance, reports } = await replicaOf(SOURCE);
    expect(reports.problems()).toMatchObject([{ kind: "retentionHeld" }]);
    const held = maintenance.retentionStatus();
    expect(held.filter(({ reason }) => reason === "unprocessed").at(-1)).toMatchObject({
      goesAtWallMs: undefined,
    });

    await set({ retentionBytes: 6000 });
    expect(await settledStart()).toBe(2);
  });

  it.each([
    ["before", 5],
    ["after", 0],
  ])("takes no job of a new queue if it decides just %s the creation", async (moment, start) => {
    const { cluster, replicaOf, set, settledStart, simulation } = await started(5);
    const { consumers, state, truncation } = await replicaOf(SOURCE);
    const periodic = vi.spyOn(truncation, "checkRetention").mockReturnValue();
    await set({ retentionMs: 1000 });
    await cluster.result((await replicaOf(SOURCE)).maintenance.roll());
    await simulation.runFor(20_000);

    using holding = vi.spyOn(StoredConsumers.prototype, "whileHeld");
    holding.mockImplementationOnce((positions, change) => {
      periodic.mockRestore();
      if (moment === "before") truncation.checkRetention();
      return consumers.whileHeld(positions, (starts) => {
        const creating = change(starts);
        truncation.checkRetention();
        return creating;
      });
    });
    const worker = await RawWorker.join(cluster, { places: 1 });

    expect(await settledStart()).toBe(start);
    expect(worker.ended).toBeUndefined();
    expect(state.queues.all()[0]?.next).toBeGreaterThanOrEqual(start);
  });

  it("waits for a log that no node can read only if a queue there reads this log", async () => {
    const rig = await started(2, { nodes: 1 });
    const { cluster, replicaOf, set, settledStart, simulation } = rig;
    const events = await cluster.create("events");
    await cluster.appendTo(events, "old");
    await createQueue(rig);
    await breakOther(rig);

    await set({ retentionMs: 1000 });
    await cluster.result((await replicaOf(events)).settings.change({ retentionMs: 1000 }));
    await simulation.runFor(40_000);
    const { reports, state } = await replicaOf(events);
    expect([state.logStartOffset, reports.problems()]).toEqual([1, []]);
    expect(await settledStart()).toBe(0);
    const { state: source } = await replicaOf(SOURCE);
    expect(decodeStateImage(encodeStateImage(source.image())).holds).toEqual(source.holds);
  });

  it.each([
    ["was deleted", 2],
    ["was created under retention.keep.unprocessed", 0],
    ["is older than a restore", 0],
  ])("knows whether to wait for a broken log whose queue %s", async (history, start) => {
    const rig = await started(2, { nodes: 1 });
    const { cluster, other, replicaOf, set, settledStart, simulation } = rig;
    await set({ retentionKeepUnprocessed: history.includes("keep") });
    await createQueue(rig);
    await set({ retentionKeepUnprocessed: false });
    if (history === "was deleted") {
      await cluster.result((await replicaOf(other)).queues.command("send", { kind: "delete" }));
      await simulation.runFor(30_000);
    } else if (history.includes("restore")) {
      const { proposals, state } = await replicaOf(SOURCE);
      const renewals = readerControls(state, []).filter((one) => one.control === "consumerLogs");
      await cluster.result(proposals.appendMaintenance(renewals));
    }
    await breakOther(rig);

    await set({ retentionMs: 1000 });
    await simulation.runFor(40_000);
    expect(await settledStart()).toBe(start);
  });

  it("finds the queues that are older than cluster version 14", async () => {
    const rig = await started(2, AT_VERSION_13);
    const { cluster, other, replicaOf, set, settledStart, simulation } = rig;
    await createQueue(rig);
    await set({ retentionMs: 1000 });
    const { proposals, state } = await replicaOf(SOURCE);
    expect([state.clusterVersion, state.holds.queueLogs]).toEqual([13, undefined]);

    await cluster.result(proposals.appendMaintenance([{ control: "version", version: 14 }]));
    expect(state.holds.queueLogs?.complete).toBe(false);
    await simulation.runFor(10_000);
    expect(state.holds.queueLogs).toMatchObject({ complete: true, logs: [{ id: other }] });
    await breakOther(rig);
    await simulation.runFor(40_000);
    expect(await settledStart()).toBe(0);
  });

  it("waits while the leader's copy of a log with its queue is behind", async () => {
    const muted = new Set<string>();
    const rig = await started(2, {
      deps: (nodeId, deps) => (nodeId === "n3" ? withMutedLogs(deps, muted) : deps),
    });
    const { cluster, other, replicaOf, set, settledStart, simulation } = rig;
    await createQueue(rig);
    const leadAt = async (id: string, nodeId: string) =>
      cluster.result((await replicaOf(id)).transfer.request(cluster.host(nodeId).nodeId));
    await leadAt(other, "n1");
    await leadAt(SOURCE, "n3");
    await simulation.runFor(500);

    muted.add(other);
    await cluster.result((await replicaOf(other)).queues.command("send", { kind: "delete" }));
    await set({ retentionMs: 1000 });
    await simulation.runFor(40_000);
    expect(await settledStart()).toBe(0);

    muted.clear();
    await simulation.runFor(10_000);
    expect(await settledStart()).toBe(2);
  });

  it("goes on at another node if the leader has closed a log that may have a queue", async () => {
    const rig = await started(0, AT_VERSION_13);
    const { cluster, replicaOf, simulation } = rig;
    const events = await cluster.create("events");
    await cluster.appendTo(events, "old");
    const host = cluster.host((await cluster.leaderOf(events)).nodeId);
    await breakOther(rig, [host]);
    await simulation.runFor(30_000);
    expect((await cluster.leaderOf(events)).nodeId).toBe(host.nodeId);

    await cluster.result((await replicaOf(events)).settings.change({ retentionMs: 1000 }));
    await simulation.runFor(60_000);
    expect((await replicaOf(events)).state.logStartOffset).toBe(1);
  });

  it("frees a full disk, which keeps a new log from getting its settings", async () => {
    const options = { nodes: 1, maxUncommittedBytes: 8192 };
    const { cluster, set, settledStart, simulation } = await started(60, options);
    await set({ retentionMs: 20_000 });

    // The disk fills up between the creation of the log and its first settings.
    const begin = vi.spyOn(LogInitializer.prototype, "begin").mockReturnValue();
    const created = await cluster.create("new");
    await simulation.runFor(1000);
    // The node first makes some room by itself, so the disk is filled twice.
    for (const host of [...simulation.hosts, ...simulation.hosts]) {
      leaveFree(host, lowBytes(simulation.options) - 1000);
      await simulation.runFor(5000);
    }
    const initializer = begin.mock.contexts[0] as LogInitializer;
    begin.mockRestore();
    initializer.begin();

    await simulation.runFor(60_000);
    expect(await settledStart()).toBe(60);
    expect(await cluster.appendTo(created, "first")).toBe(0);
  });
});

describe("a compaction on a disk that is low", () => {
  it("waits while the node is behind in the log of a queue, and then goes on", async () => {
    const muted = new Set<string>();
    const rig = await started(0, {
      deps: (nodeId, deps) => (nodeId === "n3" ? withMutedLogs(deps, muted) : deps),
    });
    const { cluster, other, replicaOf, set, simulation } = rig;
    const behind = cluster.host("n3");
    const hasSeen = (name: string) =>
      simulation.trace.some(({ event, node }) => event === name && node === behind.nodeId);
    await set({ cleanupPolicy: "compact" });
    await createQueue(rig);
    for (const value of "abc") await cluster.append("key", value);
    for (const id of [SOURCE, other]) {
      await cluster.result((await replicaOf(id)).transfer.request(cluster.host("n1").nodeId));
    }
    await cluster.result((await replicaOf(SOURCE)).maintenance.triggerSnapshot());

    muted.add(other);
    // The node first makes some room by itself, so the disk is filled twice.
    for (let round = 0; round < 2; round++) {
      leaveFree(behind, lowBytes(simulation.options) - 1000);
      await simulation.runFor(15_000);
    }
    expect([hasSeen("disk.low"), hasSeen("compaction.started")]).toEqual([true, false]);

    muted.clear();
    await cluster.result((await replicaOf(other)).queues.command("send", { kind: "delete" }));
    await cluster.until("it has compacted", () => hasSeen("compaction.finished"));
  });

  it.each([
    ["the log of a queue", true],
    ["partition 0", false],
  ])("makes room to catch up with %s if the leader saw no job", async (_, hasQueue) => {
    const muted = new Set<string>();
    const rig = await started(0, {
      maxUncommittedBytes: 8192,
      deps: (nodeId, deps) => (nodeId === "n3" ? withMutedLogs(deps, muted) : deps),
    });
    const { cluster, other, replicaOf, set, simulation } = rig;
    const compact = { cleanupPolicy: "compact" } as const;
    const [first, compacted] = hasQueue ? [] : await cluster.topic("topic", [0, 0], compact);
    const [awaited, source] = [first?.id ?? other, compacted?.id ?? SOURCE];
    if (hasQueue) await set(compact);

    // A partition waits for partition 0 only after a start.
    const behind = cluster.host("n3");
    muted.add(awaited);
    simulation.kill(behind);
    const node = await cluster.restarted(behind);
    const value = "x".repeat(2500);
    for (let at = 0; at < 40; at++) await cluster.appendTo(awaited, value);
    for (let at = 0; at < 80; at++) await cluster.on(compacted).append("key", value);
    if (hasQueue) await createQueue(rig, 80);
    await cluster.result((await replicaOf(source)).transfer.request(cluster.host("n1").nodeId));
    await cluster.result((await replicaOf(source)).maintenance.triggerSnapshot());

    // The free space is too small for the entries that the node lacks.
    while (cluster.traced("disk.low").length === 0) {
      leaveFree(behind, lowBytes(simulation.options) - 1000);
      await simulation.runFor(3000);
    }
    muted.clear();
    const { snapshot } = decodeStateImage(
      encodeStateImage((await replicaOf(source)).state.image()),
    );
    expect(snapshot.passesNoJob).toBe(true);
    await cluster.until(
      "it has caught up",
      () => logOn(node, awaited)?.status().highWatermark === 40,
    );
  });
});

describe("retention.bytes", () => {
  it.each([
    ["local", {}],
    ["remote", REMOTE],
  ])(
    "lets only records push unprocessed ones out of %s segments, also after a start",
    async (_, settings) => {
      const { append, cluster, replicaOf, restart, set, settledStart } = await started(2, {
        nodes: 1,
        remoteStorage: true,
      });
      const { positions } = await replicaOf(SOURCE);
      const { epoch, id } = await cluster.result(positions.open("group", "slow"));
      await set({ ...settings, retentionBytes: 9000 });
      for (let commit = 0; commit < 150; commit++) {
        await cluster.result(positions.move(id, epoch, Offset(0)));
      }
      expect(await settledStart()).toBe(0);
      await restart();
      expect(await settledStart()).toBe(0);
      await append(3);
      expect(await settledStart()).toBe(1);
    },
  );

  it("waits after a start for a group whose log has no leader yet, but not for ever", async () => {
    const muted = new Set<string>();
    const { cluster, other, replicaOf, restart, seek, set, settledStart } = await started(2, {
      deps: (_, deps) => withMutedLogs(deps, muted),
    });
    await seek("slow", 0);
    const { positions } = await replicaOf(SOURCE);
    const { epoch, id } = await cluster.result(positions.open("group", "fast"));
    await set({ retentionBytes: 9000 });
    for (let commit = 0; commit < 100; commit++) {
      await cluster.result(positions.move(id, epoch, Offset(2)));
    }
    expect(await settledStart()).toBe(0);
    muted.add(other);
    await restart();
    expect(await settledStart()).toBe(0);
    await cluster.until("retention goes on", () => cluster.starts.includes(2));
  });
});

describe("retention.keep.unprocessed", () => {
  it("waits for older groups and Kafka groups, until they or their logs are deleted", async () => {
    const { cluster, other, replicaOf, restart, seek, set, settledStart } = await started(12);
    await seek("first", 2);
    await seek("second", 4);
    await set(KEEP);
    expect(await settledStart()).toBe(2);
    const kafka = async () => (await replicaOf(SOURCE)).positions.kafkaGroups;
    await cluster.result((await kafka()).commit("kafka", new Map([[SOURCE, 6]])));
    await restart();
    await cluster.result((await replicaOf(other)).positions.forget("group", "first"));
    expect(await settledStart()).toBe(4);
    await cluster.delete(other);
    expect(await settledStart()).toBe(6);
    await cluster.result((await kafka()).forget("kafka"));
    expect(await settledStart()).toBe(6);
    await set({ retentionKeepUnprocessed: false });
    expect(await settledStart()).toBeGreaterThan(10);
  });

  it("refuses a seek backwards that races with a trim, or keeps its records", async () => {
    const { append, cluster, other, replicaOf, seek, set, settledStart, simulation } =
      await started(0);
    const source = await replicaOf(SOURCE);
    const { nodeId } = await cluster.follower();
    await cluster.result((await replicaOf(other)).transfer.request(nodeId));
    await set(KEEP);
    const { positions } = await replicaOf(other);
    const outcomes = new Set<string>();

    // A positive `lead` is the milliseconds by which the seek precedes three appends. A negative
    // one is the number of those appends that precede the seek.
    for (const lead of [-3, -2, -1, 0, 2, 8, 32, 128]) {
      await seek("group", 1000);
      const start = await settledStart();
      const earlier = Math.max(0, -lead);
      await append(earlier);
      const seeking = positions.seek("group", Offset(start), SOURCE).then(
        () => "moved",
        (thrown: unknown) => LogError.from(thrown).code,
      );
      if (lead > 0) await simulation.runFor(lead);
      await append(3 - earlier);
      const outcome = await cluster.result(seeking);
      expect(outcome).toBe((await settledStart()) === start ? "moved" : "OFFSET_TRIMMED");
      outcomes.add(outcome);
    }

    expect(outcomes).toEqual(new Set(["moved", "OFFSET_TRIMMED"]));
    expect(source.state.holds.consumerLogs?.logs).toMatchObject([{ id: other }]);
  });

  it("waits while its copy of a consumer's log is behind, except after a restore", async () => {
    const { cluster, other, replicaOf, seek, set, settledStart } = await started(6, { nodes: 1 });
    await set(KEEP);
    await seek("group", 1);
    expect(await settledStart()).toBe(1);
    const { proposals, state } = await replicaOf(SOURCE);
    const logs = [{ id: other, index: 1000 }];
    await cluster.result(
      proposals.appendMaintenance([{ control: "consumerLogs", complete: true, logs }]),
    );
    await seek("group", 3);
    expect(await settledStart()).toBe(1);
    expect(decodeStateImage(encodeStateImage(state.image())).holds).toEqual(state.holds);
    const renewals = readerControls(state, []).filter((entry) => entry.control === "consumerLogs");
    await cluster.result(proposals.appendMaintenance(renewals));
    expect(await settledStart()).toBe(3);
  });

  it("acknowledges no new group on a node that has missed the setting", async () => {
    const muted = new Set<string>();
    const { cluster, other, replicaOf, simulation } = await started(0, {
      deps: (nodeId, deps) => (nodeId === "n3" ? withMutedLogs(deps, muted) : deps),
    });
    const leadAt = async (id: string, nodeId: string) => {
      await cluster.result((await replicaOf(id)).transfer.request(cluster.host(nodeId).nodeId));
      return replicaOf(id);
    };
    const source = await leadAt(other, "n1");
    const { positions } = await leadAt(DEFAULT_LOG.id, "n3");
    await simulation.runFor(500);

    muted.add(other);
    await cluster.result(source.settings.change(KEEP));
    const seek = () => cluster.result(positions.seek("late", Offset(0), other));
    await expect(seek()).rejects.toMatchObject({ code: "UNAVAILABLE" });

    muted.clear();
    await simulation.runFor(2000);
    await seek();
    expect(source.state.holds.consumerLogs?.logs).toMatchObject([{ id: DEFAULT_LOG.id }]);
  });

  it("leaves a first Kafka commit in a closed topic to another node", async () => {
    const { cluster, other, replicaOf, simulation } = await started(2);
    const commit = async (offsets: Record<string, number>) => {
      const { kafkaGroups } = (await replicaOf(SOURCE)).positions;
      return cluster.result(kafkaGroups.commit("kafka", new Map(Object.entries(offsets))));
    };
    await commit({ [SOURCE]: 1 });
    await cluster.result((await replicaOf(other)).settings.change(KEEP));

    const host = await cluster.follower();
    simulation.kill(host);
    for (const path of filesOf(host, other).filter((one) => one.includes("hard-state"))) {
      host.disk.patch(path, 0, Buffer.alloc(host.disk.readFile(path).length, 0x5a));
    }
    await cluster.restarted(host);
    await simulation.runFor(2000);

    await cluster.result((await replicaOf(SOURCE)).transfer.request(host.nodeId));
    const both = { [SOURCE]: 2, [other]: 0 };
    await expect(commit(both)).rejects.toMatchObject({ code: "UNAVAILABLE" });
    const { leader, state } = await replicaOf(SOURCE);
    expect(state.positions.all()).toMatchObject([{ next: 2 }]);

    await cluster.until("it has handed over", () => leader.role !== "leader");
    await commit(both);
    expect((await replicaOf(other)).state.holds.consumerLogs?.logs).toMatchObject([{ id: SOURCE }]);
  });

  it("lets the position of a Kafka group expire only in other topics", async () => {
    let aheadMs = 0;
    const { cluster, other, replicaOf, set, simulation } = await started(1, {
      nodes: 1,
      deps: (_, deps) => ({
        ...deps,
        clock: {
          nowMs: () => deps.clock.nowMs() + aheadMs,
          wallMs: () => deps.clock.wallMs() + aheadMs,
        },
      }),
    });

    await set(KEEP);
    await cluster.leaderOf(other);
    const { kafkaGroups } = (await replicaOf(SOURCE)).positions;
    await cluster.result(
      kafkaGroups.commit("kafka", new Map([SOURCE, other].map((id) => [id, 0]))),
    );
    await simulation.runFor(3000);

    aheadMs = 2 * NAME_EXPIRATION_MS;
    await simulation.runFor(3000);
    fakePositions(await replicaOf(SOURCE));
    await cluster.result(kafkaGroups.expire([]));

    expect(await cluster.result(kafkaGroups.positions("kafka"))).toMatchObject([
      { source: SOURCE },
    ]);
  });

  it("reports a lasting hold, and names its encrypted group only with the right", async () => {
    const { replicaOf, seek, set, simulation } = await started(6, { nodes: 1, encryption: true });
    await set({ ...KEEP, cleanupPolicy: "compact,delete", snapshotMaxRecordBytes: 1024 });
    await seek("secret", 2);
    await simulation.runFor(15_000);
    const source = await replicaOf(SOURCE);
    const whyFor = (visible: string) =>
      source.maintenance.retentionStatus(undefined, (log) => log === visible)[0]?.explanation;
    expect(whyFor("other")).toBe('the group "secret" of the log other has not processed offset 2');
    expect(whyFor("default")).toBe("a group has not processed offset 2");
    expect(source.reports.problems()).toMatchObject([{ kind: "retentionHeld" }]);
    await seek("secret", 6);
    await simulation.runFor(3000);
    expect(source.reports.problems()).toEqual([]);
  });

  it("begins a new queue after a trim that was ordered before its hold", async () => {
    const { cluster, replicaOf, set } = await started(6, { nodes: 1 });
    await set(KEEP);
    const { consumers, maintenance } = await replicaOf(SOURCE);
    using holding = vi.spyOn(StoredConsumers.prototype, "whileHeld");
    holding.mockImplementationOnce((positions, change) => {
      void maintenance.trim(Offset(3));
      return consumers.whileHeld(positions, change);
    });
    const worker = await RawWorker.join(cluster);
    await cluster.until("a job has come", () => worker.jobs.length > 0);
    expect(worker.jobs[0]?.id.offset).toBe(3);
  });

  it("frees full disks when a new group processes the backlog", async () => {
    const { cluster, seek, set, simulation } = await started(60, { maxUncommittedBytes: 8192 });
    const count = (name: string) =>
      simulation.events.filter((one) => "event" in one && one.event === name).length;
    await set(KEEP);
    await simulation.runFor(2000);
    for (const host of simulation.hosts) leaveFree(host, lowBytes(simulation.options) - 1000);
    await cluster.until("all disks are full", () => count("disk.low") === 3);
    await seek("group", 0);
    await seek("group", 58);
    await cluster.until("all disks have room", () => count("disk.recovered") === 3);
    expect(cluster.starts).toEqual([58, 58, 58]);
  });
});
