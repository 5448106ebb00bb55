import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import { stopHealthy, verifyData } from "../support/cluster-state.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import type { Client, Log } from "../../src/index.ts";
import { versionsOf } from "../support/cluster-versions.ts";
import { type Library, PreviousRelease } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const COMMIT = "daa994e0";
const RELEASED_VERSION = 7;
const NAMES = ["bills", "default", "orders", "prices", "renewed"];
const ORDERS = 100;
const BILLED = 60;
const PRICES = 10;

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa-released-logs-"));
  mkdirSync(join(folder, "store"));
  writeFileSync(join(folder, "keys"), "5a".repeat(32));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** `queues-data.long.test.ts` has encrypted named logs, and `data.long.test.ts` remote ones. */
const STORED = byTier(["compressed"], ["compressed", "encrypted"]);

describe.each(STORED)(`named logs of release ${COMMIT}, %s`, (stored) => {
  it("open completely after a kill and from a backup, and their group continues", async () => {
    const release = new PreviousRelease(COMMIT);
    const old = await release.library();
    await using cluster = await nodesIn("nodes", stored);
    await cluster.startAll(release.program);
    await using client = await old.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    await fill(client, old);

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
    const counts = backedUp.map(({ name, records }) => [name, records.length]);
    expect(Object.fromEntries(counts)).toEqual({
      bills: BILLED,
      default: 1,
      orders: ORDERS,
      prices: PRICES,
      renewed: 1,
    });

    // A small append is only in the journal of its log, for half a second.
    const producers = NAMES.map((name) => client.log(name).producer());
    await Promise.all(
      producers.map((one) => one.append({ key: "last", value: "before the kill" })),
    );
    await cluster.kill("n1");
    const last = { key: "last", value: "before the kill" };
    const killed = backedUp.map((log) => ({ ...log, records: [...log.records, last] }));

    const remote = ["--remote-storage-location", join(folder, "store")];
    await verifyData(cluster, ...remote);
    await cluster.startAll();
    await opensWhole(cluster, killed);
    await stopHealthy(cluster);
    await verifyData(cluster, ...remote);

    await runBalsa("backup", "verify", backups);
    await runBalsa("restore", backups, "--data-dir", join(folder, "restored"), "--nodes", "n1");
    await using restored = await nodesIn("restored", stored);
    await restored.startAll();
    await opensWhole(restored, backedUp);
    await stopHealthy(restored);
    await verifyData(restored, ...remote);
    expect(readdirSync(join(folder, "store"))).not.toEqual([]);
  });
});

function nodesIn(name: string, stored: string): Promise<ProcessCluster> {
  const settings = {
    "remote.storage.location": join(folder, "store"),
    ...(stored === "encrypted"
      ? { "encryption.key.file": join(folder, "keys") }
      : { "log.compression.type": "deflate" }),
  };
  return ProcessCluster.create({ directory: join(folder, name), size: 1, settings });
}

/** Makes a remote log, a compacted one, a group with a source, and a name that is used twice. */
async function fill(client: Client, { codecs }: Library): Promise<void> {
  const segmentBytes = 4096;
  const remote = { remoteStorageEnable: true, localRetentionBytes: 8192, retentionBytes: 1 << 30 };
  const compact = { cleanupPolicy: "compact", minCleanableDirtyRatio: 0.01 } as const;
  const orders = await client.logs.create("orders", { segmentBytes, ...remote });
  const prices = await client.logs.create("prices", { segmentBytes, ...compact });
  const bills = await client.logs.create("bills", { segmentBytes });
  await (await client.logs.create("renewed")).producer().append({ value: "of the first log" });
  await client.logs.delete("renewed");
  await (await client.logs.create("renewed")).producer().append({ value: "of the second log" });
  await client.producer().append({ value: "of the default log" });

  await using importer = orders.producer({ name: "import", codec: codecs.text });
  await using pricer = prices.producer({ codec: codecs.text });
  for (let first = 0; first < ORDERS; first += PRICES) {
    const batch = Array.from({ length: PRICES }, (_, at) => ({
      key: `item-${at}`,
      value: `${first + at} `.repeat(80),
      headers: { source: "shop" },
    }));
    await Promise.all([importer.appendBatch(batch), pricer.appendBatch(batch)]);
  }

  await using billing = bills.group("billing", { source: "orders", from: "start" });
  for await (const order of billing) {
    await billing.append([{ value: `bill ${order.offset}` }], { commit: order });
    if (order.offset === BILLED - 1) break;
  }

  await prices.admin.triggerSnapshot();
  await eventually("a compacted log and a remote segment", async () => {
    const { segments } = await orders.admin.segments();
    const isRemote = segments.some(({ state }) => state === "remote");
    return isRemote && (await recordsOf(prices)).length === PRICES;
  });
}

async function recordsOf(log: Log) {
  const records = [];
  for await (const record of log.tail({ from: "start", to: "end", codec: present.codecs.text })) {
    const { offset, index, term, timestamp, key, value, headers, producer } = record;
    records.push({ offset, index, term, timestamp, key, value, headers: [...headers], producer });
  }
  return records;
}

async function contentsOf({ connect }: Library, cluster: ProcessCluster) {
  await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
  expect((await client.logs.list()).map(({ name }) => name).toSorted()).toEqual(NAMES);
  const logs = [];
  for (const name of NAMES) {
    const log = client.log(name);
    const { producers, groups } = await log.admin.names();
    logs.push({
      name,
      records: await recordsOf(log),
      settings: await log.admin.settings(),
      producers: producers.map((one) => ({ name: one.name, lastSequence: one.lastSequence })),
      groups: groups.map((one) => ({ name: one.name, nextOffset: one.nextOffset })),
    });
  }
  return logs;
}

/**
 * Checks that the current program has `expected` before and after `balsa upgrade`, and that the
 * names work.
 */
async function opensWhole(cluster: ProcessCluster, expected: readonly object[]): Promise<void> {
  await balsaAt(cluster, "wait", "--for", "healthy");
  expect(await contentsOf(present, cluster)).toMatchObject(expected);
  expect(await versionsOf(cluster, NAMES)).toEqual(NAMES.map(() => RELEASED_VERSION));
  await balsaAt(cluster, "upgrade");
  expect(await versionsOf(cluster, NAMES)).toEqual(NAMES.map(() => CLUSTER_VERSION));
  expect(await contentsOf(present, cluster)).toMatchObject(expected);

  await using client = await present.connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
  await using importer = client.log("orders").producer({ name: "import" });
  expect(await importer.lastSequence).toBe(ORDERS - 1);
  await using billing = client.log("bills").group("billing", { source: "orders" });
  const { value: next } = await billing[Symbol.asyncIterator]().next();
  expect(next?.offset).toBe(BILLED);
}
