import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePorts } from "../../src/chaos/free-ports.ts";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import { membersOf, stopHealthy, untilSettled, verifyData } from "../support/cluster-state.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import type { Client, MemberSegments } from "../../src/index.ts";
import { type Library, PreviousRelease } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

// The release writes its files in each run, so they are never old enough to expire.
const RELEASE = { commit: "58ebfe4e", clusterVersion: 5 };
/** From this release on, a remote object does not list the earlier ones. */
const WITH_SHORT_LISTS = { commit: "bdace309", clusterVersion: 12 };
const KEYS = 40;
const ROUNDS = 5;
const RECORDS = KEYS * ROUNDS;
const BATCH = 5;
const GROUP_POSITION = 120;

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa-released-"));
  mkdirSync(join(folder, "store"));
  writeFileSync(join(folder, "keys"), "5a".repeat(32));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** A log that is compacted cannot use the remote storage. */
const KINDS = {
  compacted: {
    changes: { cleanupPolicy: "compact", minCleanableDirtyRatio: 0.01 },
    /** The last round has the newest record of each key, tombstones among them. */
    firstOffset: RECORDS - KEYS,
  },
  remote: {
    changes: { remoteStorageEnable: true, localRetentionBytes: 16_384, retentionBytes: 1 << 30 },
    firstOffset: 50,
  },
} as const;

/** Encrypted records do not compress, so each log is either compressed or encrypted. */
const LOGS = [
  { kind: "compacted", stored: "compressed" },
  { kind: "remote", stored: "encrypted" },
  { kind: "compacted", stored: "encrypted" },
  { kind: "remote", stored: "compressed" },
] as const;

type Log = (typeof LOGS)[number];

/** The first tier has each kind and each way of storing, and compaction of encrypted records. */
const TRIED = [
  ...byTier(LOGS.slice(0, 3), LOGS).map((log) => ({ ...RELEASE, ...log })),
  ...byTier([], [{ ...WITH_SHORT_LISTS, ...LOGS[1] }]),
];

describe.each(TRIED)("a log of release $commit, $kind and $stored", (log) => {
  it("opens completely after a kill and from a backup, and is upgraded", async () => {
    const release = new PreviousRelease(log.commit);
    const old = await release.library();
    await using cluster = await nodesIn("nodes", log);
    await cluster.startAll(release.program);
    await using client = await old.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    await fill(client, old, log);
    // The members are stored in the same way in each kind of log.
    const hasTwo = byTier(log === TRIED[0], true);
    if (hasTwo) await changeMembers(client, cluster, release);
    await maintained(client, old, cluster, log);

    const backups = join(folder, "backups");
    const words = [
      "backup",
      "create",
      backups,
      "--endpoints",
      cluster.endpoints.join(),
      "--timeout",
      "4m",
    ];
    await promisify(execFile)(process.execPath, [release.program, ...words]);
    const backedUp = await contentsOf(old, cluster);
    expect(backedUp.records).toHaveLength(RECORDS - KINDS[log.kind].firstOffset);
    expect(backedUp.records.filter(({ value }) => value === null)).toHaveLength(KEYS / 4);
    const members = await rolesOf(client);
    expect(members.map(({ role }) => role)).toEqual(hasTwo ? ["voter", "voter"] : ["voter"]);

    // For half a second, a small append is only in the journal.
    await client.producer().append({ key: "last", value: "before the kill" });
    await Promise.all(cluster.nodeIds.map((id) => cluster.kill(id)));
    for (const [, directory] of cluster.dataDirectories) {
      expect(existsSync(join(directory, "journal"))).toBe(true);
    }
    const last = { offset: RECORDS, key: "last", value: "before the kill" };

    const remote = ["--remote-storage-location", join(folder, "store")];
    await verifyData(cluster, ...remote);
    await cluster.startAll();
    await opensWhole(cluster, log, { ...backedUp, records: [...backedUp.records, last] });
    await using reader = await present.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    expect(await rolesOf(reader)).toEqual(members);
    await stopHealthy(cluster);
    await verifyData(cluster, ...remote);

    await runBalsa("backup", "verify", backups);
    await runBalsa("restore", backups, "--data-dir", join(folder, "restored"), "--nodes", "n1");
    await using restored = await nodesIn("restored", log);
    await restored.startAll();
    await opensWhole(restored, log, backedUp);
    await stopHealthy(restored);
    await verifyData(restored, ...remote);
    expect(readdirSync(join(folder, "store")).length > 0).toBe(log.kind === "remote");
  });
});

function nodesIn(name: string, { stored }: Log): Promise<ProcessCluster> {
  const settings = {
    "remote.storage.location": join(folder, "store"),
    ...(stored === "encrypted"
      ? { "encryption.key.file": join(folder, "keys") }
      : { "log.compression.type": "deflate" }),
  };
  return ProcessCluster.create({ directory: join(folder, name), size: 1, settings });
}

/** Writes a named producer's records with keys, headers and tombstones, a group, and settings. */
async function fill(client: Client, { codecs }: Library, log: Log): Promise<void> {
  const { changes, firstOffset } = KINDS[log.kind];
  // Nodes keep their copies of older segments until a segment from after this change can be
  // deleted.
  await client.admin.changeSettings({ segmentBytes: 4096, ...(log.kind === "remote" && changes) });
  await using producer = client.producer({ name: "import", codec: codecs.text });
  for (let first = 0; first < RECORDS - BATCH; first += BATCH) {
    await producer.appendBatch(batchFrom(first));
  }
  await using group = client.group("billing", { from: "start", autoCommit: false });
  for await (const record of group) {
    if (record.offset < GROUP_POSITION - 1) continue;
    await group.commit(record);
    break;
  }
  if (log.kind === "compacted") await client.admin.changeSettings(changes);
  else await client.admin.trim(firstOffset);
  // A backup ends with the last segment that holds a record.
  await producer.appendBatch(batchFrom(RECORDS - BATCH));
}

function batchFrom(first: number) {
  return Array.from({ length: BATCH }, (_, at) => first + at).map((offset) => ({
    key: `key-${offset % KEYS}`,
    value: offset >= RECORDS - KEYS && offset % 4 === 0 ? null : `${offset} `.repeat(50),
    headers: { source: "shop" },
  }));
}

/** n2 joins and votes, n3 is added and removed, and n1 is the preferred leader. */
async function changeMembers({ admin }: Client, cluster: ProcessCluster, release: PreviousRelease) {
  await admin.preferLeaders(["n1"]);
  const [unusedPort] = await freePorts(1);
  await admin.addMember({ nodeId: "n3", peerAddress: `127.0.0.1:${unusedPort}` });
  await admin.removeMember("n3");
  const peerAddress = await cluster.startNew("n2", release.program);
  await admin.addMember({ nodeId: "n2", peerAddress }, { autoPromote: true });
  await balsaAt(cluster, "wait", "--for", "voter=n2");
}

function hasFeatures({ segments }: MemberSegments, { kind, stored }: Log): boolean {
  const isStoredSo = ({ storedBytes, keyIds }: (typeof segments)[number]) =>
    stored === "compressed" ? storedBytes !== undefined : keyIds.some((id) => id !== "plain");
  return segments.some(({ state }) => state === kind) && segments.some(isStoredSo);
}

/** Resolves when each node has compacted, moved and compressed what the test needs. */
async function maintained(client: Client, old: Library, cluster: ProcessCluster, log: Log) {
  const { firstOffset } = KINDS[log.kind];
  await client.admin.triggerSnapshot();
  for (const member of cluster.nodeIds) {
    await eventually(`${member} has a ${log.kind} log`, async () => {
      const listed = await client.admin.segments({ member });
      if (!hasFeatures(listed, log)) return false;
      const [first] = await recordsOf(old, cluster.node(member).client);
      return first?.offset === firstOffset;
    });
  }
}

/** Returns the records in the copy of one node. */
async function recordsOf({ connect, codecs }: Library, address: string) {
  await using client = await connect({ endpoints: [address], retry: LONG_RETRY });
  const records = [];
  const all = { from: "start", to: "end", consistency: "local", codec: codecs.text } as const;
  for await (const record of client.tail(all)) {
    const { offset, index, term, timestamp, key, value, headers, producer } = record;
    records.push({ offset, index, term, timestamp, key, value, headers: [...headers], producer });
  }
  return records;
}

async function contentsOf(
  library: Library,
  cluster: ProcessCluster,
  address = cluster.endpoints[0],
) {
  await using client = await library.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
  const { producers, groups } = await client.admin.names();
  return {
    records: await recordsOf(library, address ?? ""),
    settings: await client.admin.settings(),
    producers: producers.map(({ id, name, lastSequence }) => ({ id, name, lastSequence })),
    groups: groups.map(({ id, name, nextOffset }) => ({ id, name, nextOffset })),
  };
}

async function rolesOf(client: Client) {
  return (await client.admin.members()).map(({ nodeId, role, peerAddress, preference }) => {
    return { nodeId, role, peerAddress, preference };
  });
}

/**
 * Checks that the current program has `expected` before and after `balsa upgrade`, and that the
 * named producer and the group work.
 */
async function opensWhole(
  cluster: ProcessCluster,
  release: typeof RELEASE,
  expected: object,
): Promise<void> {
  const versions = async () => [
    ...new Set((await membersOf(cluster)).map((n) => n.clusterVersion)),
  ];
  await balsaAt(cluster, "wait", "--for", "healthy");
  await untilSettled(cluster);
  expect(await versions()).toEqual([release.clusterVersion]);
  for (const address of cluster.endpoints) {
    expect(await contentsOf(present, cluster, address)).toMatchObject(expected);
  }
  await balsaAt(cluster, "upgrade");
  await eventually(
    "the newest version",
    async () => (await versions()).join() === `${CLUSTER_VERSION}`,
  );
  expect(await contentsOf(present, cluster)).toMatchObject(expected);

  await using client = await present.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
  await using producer = client.producer({ name: "import" });
  expect(await producer.lastSequence).toBe(RECORDS - 1);
  const { highWatermark } = await client.offsets();
  expect(await producer.append({ key: "next", value: "1" })).toMatchObject({
    offset: highWatermark,
  });
  const { groups } = await client.admin.names();
  expect(groups).toMatchObject([{ name: "billing", nextOffset: GROUP_POSITION }]);
}
