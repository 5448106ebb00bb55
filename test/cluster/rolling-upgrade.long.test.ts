import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { BALSA, ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt } from "../support/cluster-commands.ts";
import { copyOf, untilSettled } from "../support/cluster-state.ts";
import { CLUSTER_VERSION, SINCE_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import { SNAPSHOT_DIRECTORY } from "../../src/storage/disk/layout.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { byTier, IS_SECOND_TIER } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";
import { AppendingClients } from "../support/cluster-clients.ts";
import { contradictions, type Copy } from "../support/cluster-history.ts";
import { versionsOf } from "../support/cluster-versions.ts";
import { type Library, PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { Reminders } from "../support/reminders.ts";

const INDEXED = { keyIndex: true };
const COUNTED = { segmentRecords: 5, compactionWindowMs: 1000 };

/** The number of new acknowledgements to wait for before the next node is restarted. */
const PROGRESS = 50;
/**
 * A segment fills within `PROGRESS`, so the older program meets a checkpoint of the new version.
 */
const SEGMENT_BYTES = "12KiB";
/**
 * The load never stops, but is light enough to leave CPU time for the nodes that start. Appends in
 * flight share batches, so `PROGRESS` takes few commits.
 */
const LOAD = { inFlight: 8, pauseMs: byTier(1000, 400) };
const SHORT_PAUSE_MS = 30;

/** Runs `work` under so much load that appends are pending while a node stops or is upgraded. */
async function underLoad<T>(all: readonly AppendingClients[], work: () => Promise<T>): Promise<T> {
  for (const clients of all) clients.pauseMs = SHORT_PAUSE_MS;
  // Wait until every client has finished its last long pause.
  await acknowledgements(all, LOAD.inFlight + 1);
  const result = await work();
  for (const clients of all) clients.pauseMs = LOAD.pauseMs;
  return result;
}

async function acknowledgements(all: readonly AppendingClients[], count: number): Promise<void> {
  const goals = all.map((clients) => ({ clients, goal: clients.acknowledged + count }));
  await eventually(`${count} more acknowledgements`, () =>
    goals.every(({ clients, goal }) => clients.acknowledged >= goal),
  );
}

function progress(...all: readonly AppendingClients[]): Promise<void> {
  return underLoad(all, () => acknowledgements(all, PROGRESS));
}

/** Returns what a client of `library` sees: the first records, the members and the settings. */
async function seenBy({ connect, codecs }: Library, cluster: ProcessCluster) {
  await using client = await connect({ endpoints: cluster.endpoints });
  const records = [];
  for await (const record of client.tail({ from: "start", to: PROGRESS, codec: codecs.text })) {
    records.push({ offset: record.offset, value: record.value });
  }
  expect(records).toHaveLength(PROGRESS);
  const { members } = await client.admin.status();
  const { segmentBytes, retentionMs, cleanupPolicy } = await client.admin.settings();
  const ids = members.map(({ id }) => id).toSorted();
  return { records, ids, segmentBytes, retentionMs, cleanupPolicy };
}

/** A client of each release appends all the time, to old nodes and to new ones. */
async function loadOn(cluster: ProcessCluster, library: Library, log = "default") {
  const load = { ...LOAD, log: log === "default" ? undefined : log };
  const clients = [
    await AppendingClients.start(1, cluster.endpoints, load),
    await AppendingClients.start(1, cluster.endpoints, { ...load, library }),
  ];
  return { log, clients };
}

/** Works off a queue until a job arrives, and returns the offset of that job. */
async function firstJobIn(log: present.Log): Promise<number | undefined> {
  const stop = new AbortController();
  const offsets: number[] = [];
  const handler = ({ offset }: present.Job): void => {
    offsets.push(offset);
    stop.abort();
  };
  await log.queue("first").work(handler, { signal: stop.signal });
  return offsets[0];
}

/** Checks that old nodes refuse a key index and queues, and that a backup works without them. */
async function expectNoQueues(cluster: ProcessCluster, hasNamedLogs: boolean): Promise<void> {
  await using client = await present.connect({ endpoints: cluster.endpoints });
  await expect(client.admin.changeSettings(INDEXED)).rejects.toThrow("too old for key.index");
  for (const log of hasNamedLogs ? [client, client.log("bills")] : [client]) {
    await expect(firstJobIn(log)).rejects.toMatchObject({
      hint: expect.stringContaining("balsa upgrade"),
    });
  }
  if (!hasNamedLogs) return;
  const folder = join(cluster.directory, "backups");
  expect(await balsaAt(cluster, "backup", "create", folder)).toContain("3 logs");
}

/** Checks that the client notices when an old leader ignores the settings of version 13. */
async function expectNoCounting({ admin, logs }: present.Client, clusterVersion: number) {
  const tooOld = "too old for compaction.window.ms";
  await expect(admin.changeSettings(COUNTED)).rejects.toThrow("too old for segment.records");
  await expect(admin.changeSettings({ compactionWindowMs: 1000 })).rejects.toThrow(tooOld);

  // A program may write back the defaults that it has read.
  const { compactionWindowMs, segmentRecords } = await admin.settings();
  await admin.changeSettings({ compactionWindowMs, segmentRecords });

  if (clusterVersion < SINCE_VERSION.logs) return;
  await expect(logs.create("counted", COUNTED)).rejects.toThrow("too old for segment.records");
  await logs.delete("counted");

  // A leader refuses these two as unlimited if it does not know them.
  const ofVersion9 = { maxCompactionLagMs: undefined, maxMessageBytes: undefined };
  const unknown = clusterVersion < 9 && ofVersion9;
  await logs.create("copy", { ...(await admin.settings()), ...unknown });
  await logs.delete("copy");
}

async function needsUpgrade(call: Promise<unknown>): Promise<void> {
  const hint = expect.stringContaining("balsa upgrade");
  await expect(call).rejects.toMatchObject({ code: "INVALID_ARGUMENT", hint });
}

/** An older program ends when it meets such a checkpoint. */
async function hasNewCheckpoint(cluster: ProcessCluster, nodeId: string): Promise<boolean> {
  const folder = join(cluster.node(nodeId).dataDirectory, SNAPSHOT_DIRECTORY);
  // The folder may not exist yet, and the node deletes older checkpoints.
  const names = await readdir(folder).catch((): string[] => []);
  const newest = names.toSorted().findLast((name) => name.endsWith(".checkpoint"));
  const text = newest && (await readFile(join(folder, newest), "latin1").catch(() => ""));
  return text?.includes(`"clusterVersion":${CLUSTER_VERSION}`) ?? false;
}

async function olderProgramEnds(cluster: ProcessCluster, nodeId: string, program: string) {
  cluster.start(nodeId, program);
  const refusal = new RegExp(`${nodeId} .*a newer version wrote it`, "s");
  await eventually("the older program has ended", () =>
    cluster.casualties().some((output) => refusal.test(output)),
  );
}

describe("a cluster of the first release with named logs", () => {
  it("refuses newer features until it is upgraded, and then the older program", async () => {
    const { commit, clusterVersion } = RELEASES[2];
    const { program } = new PreviousRelease(commit);
    // The next test has nodes of two releases in one cluster.
    const size = byTier(1, 3);
    await using cluster = await ProcessCluster.create({ segmentBytes: SEGMENT_BYTES, size });
    await cluster.startAll(program);
    await using client = await present.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const logs = ["default", "bills", "unused"];
    for (const name of logs.slice(1)) await client.logs.create(name);
    const queueLogs = [client, client.log("bills")];
    for (const log of queueLogs) await log.producer().append({ value: "first" });
    await expectNoQueues(cluster, true);

    for (const nodeId of cluster.nodeIds) {
      await cluster.kill(nodeId, "SIGTERM");
      cluster.start(nodeId);
      await balsaAt(cluster, "wait", "--for", "caught-up");
    }
    const versions = () => versionsOf(cluster, logs);
    expect(await versions()).toEqual(logs.flatMap(() => cluster.nodeIds.map(() => clusterVersion)));
    await needsUpgrade(client.admin.changeSettings(INDEXED));
    await needsUpgrade(client.logs.create("keyed", INDEXED));
    for (const log of queueLogs) await needsUpgrade(firstJobIn(log));

    expect(await client.admin.upgrade()).toEqual({ clusterVersion: CLUSTER_VERSION });
    for (const log of queueLogs) expect(await firstJobIn(log)).toBe(0);
    await eventually("every log on every node has reached the newest version", async () =>
      (await versions()).every((version) => version === CLUSTER_VERSION),
    );
    for (let at = 0; at < 4; at++) await client.producer().append({ value: "x".repeat(8000) });
    await eventually("a checkpoint of the new version", () => hasNewCheckpoint(cluster, "n1"));
    await cluster.kill("n1", "SIGTERM");
    await olderProgramEnds(cluster, "n1", program);
  });
});

/** The last release has all features. The test above has what needs an older cluster version. */
const UPGRADED = byTier(RELEASES.slice(-1), RELEASES);

describe.each([...UPGRADED])("a cluster of release $commit", ({ commit, clusterVersion }) => {
  it("is upgraded node by node under load, can go back, and reaches the next version", async () => {
    const previous = new PreviousRelease(commit);
    const library = await previous.library();
    const hasQueues = clusterVersion >= SINCE_VERSION.queues;
    const options = { segmentBytes: SEGMENT_BYTES, kafka: hasQueues };
    await using cluster = await ProcessCluster.create(options);
    await cluster.startAll(previous.program);
    const billed = hasQueues ? new BilledOrders(cluster) : undefined;
    const hasPartitions = clusterVersion >= SINCE_VERSION.partitions;
    const reminders = hasPartitions ? new Reminders(cluster) : undefined;
    const round = (by: Library) => Promise.all([billed?.round(by), reminders?.round(by)]);
    await round(library);
    const hasNamedLogs = clusterVersion >= SINCE_VERSION.logs;
    const loads = [await loadOn(cluster, library)];
    if (hasNamedLogs) {
      await using old = await library.connect({ endpoints: cluster.endpoints });
      for (const name of ["bills", "unused"]) await old.logs.create(name);
      loads.push(await loadOn(cluster, library, "bills"));
    }
    const clients = loads.flatMap((load) => load.clients);
    await progress(...clients);
    const seen = await seenBy(library, cluster);
    expect(await seenBy(present, cluster)).toEqual(seen);
    await using client = await present.connect({ endpoints: cluster.endpoints });
    if (!hasQueues) await expectNoQueues(cluster, hasNamedLogs);

    const canCount = clusterVersion >= SINCE_VERSION.segmentRecords;
    if (!canCount) await expectNoCounting(client, clusterVersion);

    const restart = async (nodeId: string, { program = BALSA, hasRound = false } = {}) => {
      await underLoad(clients, () => cluster.kill(nodeId, "SIGTERM"));
      cluster.start(nodeId, program);
      await balsaAt(cluster, "wait", "--for", "caught-up");
      const by = nodeId === "n2" ? library : present;
      await Promise.all([progress(...clients), (hasRound || IS_SECOND_TIER) && round(by)]);
    };
    // The first tier has a round with three new nodes, and one after the way back.
    for (const nodeId of cluster.nodeIds) await restart(nodeId, { hasRound: nodeId === "n3" });
    // The old release can still read everything, so one node is downgraded and upgraded again.
    await restart("n2", { program: previous.program, hasRound: true });
    if (hasNamedLogs) {
      // Nodes of both releases take part in a deletion and a creation.
      await client.logs.delete("unused");
      await client.logs.create("later");
    }
    await restart("n2");

    const logs = hasNamedLogs ? ["default", "bills", "later"] : ["default"];
    const versions = () => versionsOf(cluster, logs);
    expect(await versions()).toEqual(logs.flatMap(() => cluster.nodeIds.map(() => clusterVersion)));
    if (!hasNamedLogs) await needsUpgrade(client.logs.create("orders"));
    const queueLogs = hasNamedLogs ? [client, client.log("bills")] : [client];
    if (!hasQueues) {
      await needsUpgrade(client.admin.changeSettings(INDEXED));
      await needsUpgrade(client.logs.create("keyed", INDEXED));
      for (const log of queueLogs) await needsUpgrade(firstJobIn(log));
    }
    if (!canCount) {
      await needsUpgrade(client.admin.changeSettings(COUNTED));
      await needsUpgrade(client.logs.create("orders", COUNTED));
    }
    const upgraded = await underLoad(clients, () => client.admin.upgrade());
    expect(upgraded).toEqual({ clusterVersion: CLUSTER_VERSION });
    for (const log of queueLogs) expect(await firstJobIn(log)).toBe(0);
    await eventually("every log on every node has reached the newest version", async () =>
      (await versions()).every((version) => version === CLUSTER_VERSION),
    );
    await progress(...clients);
    expect(await seenBy(library, cluster)).toEqual(seen);

    if (clusterVersion < CLUSTER_VERSION) {
      // Now the older program must not take part: it would not understand the log.
      await eventually("a checkpoint of the new version", () => hasNewCheckpoint(cluster, "n3"));
      await underLoad(clients, () => cluster.kill("n3", "SIGTERM"));
      await olderProgramEnds(cluster, "n3", previous.program);
      await restart("n3");
    }

    // Although another log exists, the older client still uses the default log.
    const orders = await client.logs.create("orders", COUNTED);
    expect(await orders.admin.settings()).toMatchObject(COUNTED);
    expect(await client.admin.changeSettings(COUNTED)).toMatchObject(COUNTED);
    expect(await orders.producer().append({ value: "first" })).toMatchObject({ offset: 0 });
    await progress(...clients);
    expect(await seenBy(library, cluster)).toEqual(seen);
    expect((await orders.offsets()).highWatermark).toBe(1);

    await Promise.all(clients.map((one) => one.stop()));
    await reminders?.finish();
    // `untilSettled` covers only the default log.
    await balsaAt(cluster, "wait", "--for", "caught-up");
    await untilSettled(cluster);
    for (const load of loads) expect(await lost(cluster, load.log, load.clients)).toEqual([]);
  });
});

/** Returns what is wrong with what the clients appended to `log`, in the copy of any node. */
async function lost(
  cluster: ProcessCluster,
  log: string,
  all: readonly AppendingClients[],
): Promise<readonly string[]> {
  const copies: Copy[] = [];
  for (const id of cluster.nodeIds) copies.push(await copyOf(cluster, id, log));
  return contradictions({ appends: all.flatMap(({ appends }) => appends), copies });
}
