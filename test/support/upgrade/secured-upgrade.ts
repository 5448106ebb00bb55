// The rolling upgrade of a cluster that has everything turned on.
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { NamedFinding } from "../../../src/cli/health/finding.ts";
import { CLUSTER_VERSION } from "../../../src/common/cluster-version.ts";
import * as present from "../../../src/index.ts";
import type { Client, Job, MemberSegments } from "../../../src/index.ts";
import { BALSA, type ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import { balsa } from "../../cli/run-balsa.ts";
import { balsaAt, flagsToReach } from "../cluster-commands.ts";
import { copyOf, stopHealthy, verifyData } from "../cluster-state.ts";
import { versionsOf } from "../cluster-versions.ts";
import { PreviousRelease } from "../previous-release.ts";
import { LAST_RELEASE } from "../samples/releases.ts";
import { temporaryFolder } from "../temporary-folder.ts";
import { eventually } from "../until.ts";
import { RESULT_LOGS } from "./processors.ts";
import { addKey, connectTo, post, securedCluster, storeOf, TOKEN } from "./secured-cluster.ts";
import { LOADED_LOGS, PARTITIONS, UpgradeLoad } from "./upgrade-load.ts";

/** A log that the old release compresses before it gets a key. */
const ARCHIVE = "archive";
const ARCHIVED = Array.from({ length: 100 }, (_, at) => `${at} `.repeat(100));
const HELD = /retention keeps .* the queue "indexing" .* has a parked job at offset 0/;
/** A topic for the appends over HTTPS. */
const HOOKS = "hooks";
/** `balsa check` takes much CPU time, and some of its warnings come only after 30 seconds. */
const CHECK_EVERY_MS = 3000;

type Segment = MemberSegments["segments"][number];

const IS = {
  compressed: ({ storedBytes }: Segment) => storedBytes !== undefined,
  encrypted: ({ keyIds }: Segment) => keyIds.some((id) => id !== "plain"),
  remote: ({ state }: Segment) => state === "remote",
};

export async function upgradeSecuredCluster(): Promise<void> {
  const previous = new PreviousRelease();
  const library = await previous.library();
  await using cluster = await securedCluster(temporaryFolder(), previous.program);
  await cluster.startAll(previous.program);
  await using client = await connectTo(cluster, library);

  // Encrypted records do not shrink, so the archive is written before the nodes get their key.
  await writeArchive(cluster, client);
  await cluster.stop();
  addKey(cluster);
  await cluster.startAll(previous.program);
  await client.logs.create(HOOKS, {}, { partitions: 2 });

  {
    await using load = await UpgradeLoad.start(cluster, library);
    await eventually("the old release has encrypted and remote segments", async () => {
      await load.progress();
      return hasSegments(cluster, client, PARTITIONS[0], [IS.encrypted, IS.remote]);
    });

    const restart = async (nodeId: string, program = BALSA) => {
      await load.during(() => cluster.kill(nodeId, "SIGTERM"));
      cluster.start(nodeId, program);
      await caughtUp(cluster);
      // The restarted node leads, so that each release serves the state that the other has left.
      await Promise.all(LOADED_LOGS.map((log) => lead(client, log, nodeId)));
      await load.progress();
    };
    for (const nodeId of cluster.nodeIds) await restart(nodeId);
    await restart("n2", previous.program);
    await Promise.all([
      hasSameRecords(cluster, "n2", "n1"),
      postsBeforeUpgrade(cluster, client, { oldNode: "n2", newNode: "n1" }),
    ]);
    await restart("n2");

    await load.during(() => raiseVersion(cluster));
    await Promise.all([load.progress(), postsAfterUpgrade(cluster)]);
    await checkReportsConsumers(cluster);
    await load.upgradeProcessors();
    await load.progress();

    await load.finish();
    await caughtUp(cluster);
    console.log(JSON.stringify(load.figures));
    await load.check();
  }

  // The parked job has kept all records, although they are beyond the retention.
  expect(await hasSegments(cluster, client, ARCHIVE, [IS.compressed])).toBe(true);
  for (const nodeId of cluster.nodeIds) {
    const { records } = await copyOf(cluster, nodeId, ARCHIVE);
    expect(records.map(({ value }) => value)).toEqual(ARCHIVED);
  }
  await untilCheckSays(
    cluster,
    "nothing about the topic's readers",
    (findings) =>
      findings.some((what) => HELD.test(what)) &&
      !findings.some((what) => what.includes("does not read")),
  );

  await stopHealthy(cluster);
  await verifyData(cluster, "--remote-storage-location", storeOf(cluster));
  cluster.start("n2", previous.program);
  expect(await cluster.process("n2").exitCode()).toBe(8);
  expect(cluster.output("n2")).toContain("a newer version wrote it");
}

async function caughtUp(cluster: ProcessCluster): Promise<void> {
  await balsaAt(cluster, "wait", "--for", "caught-up");
}

async function raiseVersion(cluster: ProcessCluster): Promise<void> {
  const versions = async () => [...new Set(await versionsOf(cluster, LOADED_LOGS))];
  expect(await versions()).toEqual([LAST_RELEASE.clusterVersion]);
  expect(await balsaAt(cluster, "upgrade")).toContain(`cluster version ${CLUSTER_VERSION}`);
  await eventually("every log on every node has reached the newest version", async () =>
    (await versions()).every((version) => version === CLUSTER_VERSION),
  );
}

/** Checks that a node reads old segments as another one does, which may be a little behind. */
async function hasSameRecords(cluster: ProcessCluster, nodeId: string, other: string) {
  // The entries of the queue make its log shrink with lz4, although the records are encrypted.
  for (const log of [PARTITIONS[0], RESULT_LOGS.queue]) {
    const own = (await copyOf(cluster, nodeId, log)).records;
    const others = (await copyOf(cluster, other, log)).records;
    expect(own.length).toBeGreaterThan(0);
    expect(own.slice(0, others.length)).toEqual(others.slice(0, own.length));
  }
}

/** Leaves compressed segments, whose first record is a parked job. */
async function writeArchive(cluster: ProcessCluster, client: Client): Promise<void> {
  const archive = await client.logs.create(ARCHIVE);
  await using producer = archive.producer();
  for (let at = 0; at < ARCHIVED.length; at += 20) {
    await producer.appendBatch(ARCHIVED.slice(at, at + 20).map((value) => ({ value })));
  }

  const failed = new AbortController();
  const handler = ({ offset }: Job) =>
    offset === 0 ? Promise.reject(new Error("bad")) : undefined;
  const options = { maxAttempts: 1, onFailure: () => failed.abort(), signal: failed.signal };
  await archive.queue("indexing").work(handler, options);
  await eventually("lz4 on every node", () =>
    hasSegments(cluster, client, ARCHIVE, [IS.compressed]),
  );
}

/** Returns whether each node has a segment of each of these kinds. */
async function hasSegments(
  { nodeIds }: ProcessCluster,
  client: Client,
  log: string,
  kinds: readonly ((segment: Segment) => boolean)[],
): Promise<boolean> {
  const all = await Promise.all(
    nodeIds.map((member) => client.log(log).admin.segments({ member })),
  );
  return all.every(({ segments }) => kinds.every((isOfKind) => segments.some(isOfKind)));
}

/** A transfer fails if the node is too slow to win its election. */
async function lead(client: Client, log: string, nodeId: string): Promise<void> {
  await eventually(`${nodeId} leads ${log}`, () =>
    client
      .log(log)
      .admin.transferLeadership(nodeId)
      .catch((error: { readonly code?: string }) => {
        if (error.code !== "ABORTED" && error.code !== "TIMEOUT") throw error;
      }),
  );
}

/** An old leader cannot learn who has shown a certificate to a follower. A token reaches it. */
async function postsBeforeUpgrade(
  cluster: ProcessCluster,
  client: Client,
  { newNode, oldNode }: { readonly newNode: string; readonly oldNode: string },
): Promise<void> {
  const path = `/logs/${HOOKS}/records?key=a`;
  const postUnder = (leader: string, status: number, headers = {}) =>
    // On a busy machine, the leader may change again before the request arrives.
    eventually(`the status ${status} while ${leader} leads`, async () => {
      for (const partition of [0, 1]) await lead(client, `${HOOKS}@${partition}`, leader);
      const answer = await post(cluster, newNode, path, "early", headers);
      return answer.status === status;
    });

  await postUnder(oldNode, 503);
  await postUnder(oldNode, 200, { authorization: `Bearer ${TOKEN}` });
  await postUnder(newNode, 200);
  await postUnder(newNode, 400, { "idempotency-key": "too early" });
}

/** Each node gets the same request, whose keys belong to both partitions. */
async function postsAfterUpgrade(cluster: ProcessCluster): Promise<void> {
  const keys = ["a", "b", "c", "d", "e", "f"];
  const body = keys.map((key) => JSON.stringify({ key, value: `late ${key}` })).join("\n");
  const headers = { "content-type": "application/x-ndjson", "idempotency-key": "once" };
  for (const nodeId of cluster.nodeIds) {
    await eventually(`${nodeId} takes the request`, async () => {
      const path = `/logs/${HOOKS}/records?atomic=false`;
      const { status } = await post(cluster, nodeId, path, body, headers);
      return status === 200;
    });
  }

  const late = async (log: string) =>
    (await copyOf(cluster, "n1", log)).records
      .map(({ value }) => value)
      .filter((value) => value !== "early");
  await caughtUp(cluster);
  const stored = [await late(`${HOOKS}@0`), await late(`${HOOKS}@1`)];
  expect(stored).not.toContainEqual([]);
  expect(stored.flat().toSorted()).toEqual(keys.map((key) => `late ${key}`));
}

async function findingsOf(cluster: ProcessCluster): Promise<readonly string[]> {
  const { stdout } = await balsa(["check", "--json", "--timeout", "1m", ...flagsToReach(cluster)]);
  const findings = (JSON.parse(String(stdout)) as NamedFinding[]).filter(
    ({ level }) => level !== "ok",
  );
  return findings.map(({ what }) => what);
}

/** `check` reports the old programs that read only partition 0, and the job that holds its log. */
async function checkReportsConsumers(cluster: ProcessCluster): Promise<void> {
  await using client = await connectTo(cluster, present);
  const archive = client.log(ARCHIVE);
  await archive.admin.changeSettings({ retentionMs: 1000 }, { confirmDeletion: true });

  // The warning does not name a consumer of another log, because not every caller may see that.
  const wanted = [
    /a queue of another log does not read/,
    /a group of another log does not read/,
    HELD,
  ];
  await untilCheckSays(cluster, "who is in the way", (findings) =>
    wanted.every((pattern) => findings.some((what) => pattern.test(what))),
  );
}

async function untilCheckSays(
  cluster: ProcessCluster,
  what: string,
  isSaid: (findings: readonly string[]) => boolean,
): Promise<void> {
  await eventually(`check says ${what}`, async () => {
    if (isSaid(await findingsOf(cluster))) return true;
    await sleep(CHECK_EVERY_MS);
    return false;
  });
}
