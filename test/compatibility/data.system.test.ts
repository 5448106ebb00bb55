// The clusters and backups that the releases have written open whole, and go on.
// @module-tag longest
// @module-tag release
import { readdirSync } from "node:fs";
import { describe, expect, it } from "vitest";
import type { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { OLDEST_RUNNING_VERSION } from "../../src/common/cluster-version.ts";
import { exactName } from "../../src/common/partition-name.ts";
import { topicOf } from "../../src/common/topics.ts";
import * as present from "../../src/index.ts";
import { balsa } from "../cli/run-balsa.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { balsaAt, flagsToReach, runBalsa } from "../support/cluster-commands.ts";
import { stopHealthy, verifyData } from "../support/cluster-state.ts";
import { versionsOf } from "../support/cluster-versions.ts";
import { finishOpenJobs } from "../support/open-jobs.ts";
import { Reminders } from "../support/reminders.ts";
import {
  type Contents,
  contentsOf,
  logOf,
  membersOf,
  type StoredMember,
  type StoredQueue,
  recordsOf,
} from "../support/samples/contents.ts";
import { BILLED, GROUP_POSITION, RECORDS } from "../support/samples/fill-logs.ts";
import {
  clustersOf,
  has,
  hasWholeTopics,
  LAST_RELEASE,
  type Release,
  RELEASES,
} from "../support/samples/releases.ts";
import { endsInJournals, type ExpectedCluster, Sample } from "../support/samples/sample.ts";
import { type ExpectedTopics, lagsOf, TOPICS, topicsGoOn } from "../support/samples/topics.ts";
import { byTier } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const CLUSTERS = RELEASES.flatMap((release) =>
  clustersOf(release).map((cluster) => ({ ...release, release, cluster })),
);

/** The first tier opens a node of each cluster version, and of the last release for its version. */
const WITH_ONE_NODE = RELEASES.filter(({ clusterVersion, commit }, at) =>
  clusterVersion === LAST_RELEASE.clusterVersion
    ? commit === LAST_RELEASE.commit
    : clusterVersion !== RELEASES[at - 1]?.clusterVersion,
).map(({ commit }) => commit);
const WITH_THREE_NODES = ["da35ebd", LAST_RELEASE.commit];
/** The first tier restores a backup of each format, and one of the last release. */
const WITH_BACKUPS = ["58ebfe4e", "daa994e0", "727ea1a4", LAST_RELEASE.commit];

const OPENED = CLUSTERS.filter(({ cluster, commit }) =>
  byTier((cluster.size === 1 ? WITH_ONE_NODE : WITH_THREE_NODES).includes(commit), true),
);
const RESTORED = CLUSTERS.filter(({ release }) => has(release, "backups")).filter(
  ({ cluster, commit }) => byTier(cluster.size === 1 && WITH_BACKUPS.includes(commit), true),
);

describe("the data directories of a release", () => {
  it.each(OPENED)("open whole after a kill: $commit, $cluster.name", async (tried) => {
    const { cluster, release } = tried;
    const sample = new Sample(release.commit, cluster.name);
    const { dueTimes, killed, members } = sample.json<ExpectedCluster>(
      cluster.name,
      "expected.json",
    );
    await using nodes = await sample.nodes(cluster);
    const store = sample.path(cluster.name, "store");
    const verify = () => verifyData(nodes, "--remote-storage-location", store);
    expect(await endsInJournals(nodes, release)).toBe(has(release, "journal"));
    expect(readdirSync(store).length > 0).toBe(has(release, "logs") || cluster.kind === "remote");
    await verify();

    await start(nodes);
    if (members !== undefined) await hasMembers(nodes, members);
    await opensWhole(nodes, release, killed);
    await goesOn(nodes, release, { rounds: 2, dueTimes });
    await survivesKill(nodes, release);

    await stopHealthy(nodes);
    await verify();
  });
});

describe("the backup of a release", () => {
  it.each(RESTORED)("is restored whole: $commit, $cluster.name", async ({ cluster, release }) => {
    const sample = new Sample(release.commit, cluster.name);
    const { backedUp = {}, dueTimes } = sample.json<ExpectedCluster>(cluster.name, "expected.json");
    const backups = sample.path(cluster.name, "backups");
    await runBalsa("backup", "verify", backups);
    await runBalsa("restore", backups, "--data-dir", sample.path("restored"), "--nodes", "n1");

    await using nodes = await sample.nodes({ ...cluster, size: 1 }, "restored");
    await start(nodes);
    await opensWhole(nodes, release, afterRestore(backedUp));
    await goesOn(nodes, release, { rounds: 1, dueTimes: dueTimes.slice(0, 1) });
    if (has(release, "logs")) await restoresSingleLogs(nodes, backups, backedUp);

    await stopHealthy(nodes);
    await verifyData(nodes, "--remote-storage-location", sample.path(cluster.name, "store"));
  });
});

describe.each(RELEASES.filter(hasWholeTopics))("the topics of release $commit", (release) => {
  it.each(["topics", "restored"])("open whole and go on: %s", async (folder) => {
    const sample = new Sample(release.commit, TOPICS.name);
    const { contents, lags } = sample.json<ExpectedTopics>(TOPICS.name, "expected.json");
    if (folder === "restored") {
      const backups = sample.path(TOPICS.name, "backups");
      await runBalsa("restore", backups, "--data-dir", sample.path(folder), "--nodes", "n1");
    }

    await using nodes = await sample.nodes(TOPICS, folder);
    await start(nodes);
    await using client = await connectTo(nodes);
    // A log here has several states of a queue, so the new ids do not follow the old ones.
    const restored = afterRestore(contents, () => expect.any(Number) as number);
    await opensWhole(nodes, release, folder === "restored" ? restored : contents);
    expect(await lagsOf(client)).toEqual(lags);
    await topicsGoOn(client, nodes);

    await stopHealthy(nodes);
    await verifyData(nodes);
  });
});

/** Restores logs of the backup once more, into the running cluster and under new names. */
async function restoresSingleLogs(nodes: ProcessCluster, backups: string, expected: Contents) {
  await using client = await connectTo(nodes);
  await client.admin.upgrade();

  const names = Object.keys(expected).filter((name) => name !== "default");
  const topics = names.filter((name) => !name.includes("@"));
  for (const topic of byTier(["orders"], topics)) {
    await balsaAt(nodes, "restore", backups, `--log=${topic}`, `--as=again-${topic}`);
    for (const name of names.filter((one) => topicOf(one) === topic)) {
      const records = await recordsOf(client.log(exactName(`again-${name}`)), present);
      expect(records, name).toMatchObject(expected[name]?.records ?? []);
    }
  }
}

/** A restore cuts off the old workers: each queue gets a new id, and its running jobs wait. */
function afterRestore(contents: Contents, newId = (id: number) => id + 1): Contents {
  const renewed = ({ id, jobs, ...queue }: StoredQueue) => ({
    ...queue,
    id: newId(id),
    jobs: jobs.map((job) => (job.state === "running" ? { ...job, state: "waiting" } : job)),
  });
  const logs = Object.entries(contents).map(([name, log]) => {
    return [name, { ...log, ...(log.queues && { queues: log.queues.map(renewed) }) }] as const;
  });
  return Object.fromEntries(logs);
}

async function start(nodes: ProcessCluster): Promise<void> {
  await nodes.startAll();
  await balsaAt(nodes, "wait", "--for", "caught-up");
}

function connectTo({ endpoints }: Pick<ProcessCluster, "endpoints">): Promise<present.Client> {
  return present.connect({ endpoints, retry: LONG_RETRY });
}

/** The nodes have moved, so only `balsa check` shows the addresses that the log has. */
async function hasMembers(nodes: ProcessCluster, members: readonly StoredMember[]): Promise<void> {
  await using client = await connectTo(nodes);
  const moved = members.map((one) => ({ ...one, peerAddress: nodes.node(one.nodeId).peer }));
  expect(await membersOf(client)).toMatchObject(moved);
  if (members.length === 1) return;

  const { stdout } = await balsa(["check", "--json", ...flagsToReach(nodes)]);
  for (const { peerAddress } of members) expect(String(stdout)).toContain(peerAddress);
}

/** Checks that the cluster has `expected`, and that its leaders have raised every log. */
async function opensWhole(nodes: ProcessCluster, release: Release, expected: Contents) {
  await using client = await connectTo(nodes);
  const names = Object.keys(expected);
  const found = await contentsOf(client, present, release);
  expect(Object.keys(found).toSorted()).toEqual(names.toSorted());
  expect(found).toMatchObject(expected);

  await eventually("every log on every node is raised", async () =>
    (await versionsOf(nodes, names)).every((version) => version >= OLDEST_RUNNING_VERSION),
  );
  if (nodes.nodes.length === 1) return;

  await balsaAt(nodes, "wait", "--for", "caught-up");
  for (const { client: address, nodeId, peer } of nodes.nodes) {
    await client.admin.updateMember({ nodeId, peerAddress: peer });
    await using local = await connectTo({ endpoints: [address] });
    for (const [name, { records }] of Object.entries(expected)) {
      const copy = await recordsOf(logOf(local, name, names), present, { consistency: "local" });
      expect(copy, `${name} on ${nodeId}`).toMatchObject(records);
    }
  }
}

/** Checks that every producer, group and queue continues where the release has left it. */
async function goesOn(
  nodes: ProcessCluster,
  release: Release,
  { dueTimes, rounds }: { readonly rounds: number; readonly dueTimes: readonly number[] },
): Promise<void> {
  await using client = await connectTo(nodes);
  await using producer = client.producer({ name: "import" });
  expect(await producer.lastSequence).toBe(has(release, "names") ? RECORDS - 1 : undefined);
  const { highWatermark } = await client.offsets();
  const ack = await producer.append({ key: "next", value: "1" });
  expect(ack.offset).toBe(highWatermark);

  if (has(release, "names")) {
    await using billing = client.group("billing", { autoCommit: true });
    const records = await recordsOf(client, present);
    const next = records.find(({ offset }) => offset >= GROUP_POSITION);
    expect(await firstOffsetOf(billing)).toBe(next?.offset);
  }
  if (has(release, "logs")) {
    await using invoicing = client
      .log("bills")
      .group("invoicing", { source: "orders", autoCommit: true });
    expect(await firstOffsetOf(invoicing)).toBe(BILLED);
  }

  const reminders = new Reminders(nodes, dueTimes);
  await Promise.all([
    has(release, "queues") && new BilledOrders(nodes, rounds).round(present),
    has(release, "queues") && finishOpenJobs(client),
    has(release, "partitions") && reminders.round(present).then(() => reminders.finish()),
  ]);
}

async function firstOffsetOf(group: present.GroupConsumer): Promise<number | undefined> {
  const { value } = await group[Symbol.asyncIterator]().next();
  return value?.offset;
}

/** Now the files are a mix of what the release and this build have written. */
async function survivesKill(nodes: ProcessCluster, release: Release): Promise<void> {
  await using client = await connectTo(nodes);
  const before = await contentsOf(client, present, release);
  await Promise.all(nodes.nodeIds.map((nodeId) => nodes.kill(nodeId)));
  await start(nodes);
  expect(await contentsOf(client, present, release)).toEqual(before);
}
