import { expect } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import type { LogNode } from "../../../src/node/node.ts";
import type { AppendAck } from "../../../src/replica/appends/append-api.ts";
import { HistoryReader } from "../../../src/features/keys/history/read-history.ts";
import { KeyReads, readNewest } from "../../../src/features/keys/read-newest.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import { frameRecords } from "../../../src/wire/records/frame-records.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { type ClusterOptions, SmallCluster } from "../../support/small-cluster.ts";

/** Starts three nodes with `key.index`, compression and a remote store. */
export function startIndexed(
  seed: number,
  settings: Partial<LogSettings> = {},
  options: ClusterOptions = {},
): Promise<SmallCluster> {
  const features = { compression: true, remoteStorage: true, ...options };
  return SmallCluster.started(seed, { keyIndex: true, ...settings }, features);
}

export function keyFilesOf({ disk }: SimHost): readonly string[] {
  return disk.files().filter((path) => path.includes("/keys/"));
}

export async function changeSettings(
  cluster: SmallCluster,
  changes: Partial<LogSettings>,
): Promise<void> {
  await cluster.result((await cluster.leadingLog()).replica().settings.change(changes));
}

/** Waits until every running node has indexed all that is committed. */
export async function untilIndexed(cluster: SmallCluster): Promise<void> {
  await cluster.agreed();
  await cluster.until("all keys are indexed", () =>
    cluster.openLogs.every((log) => log.replica().keys.position >= log.status().highWatermark),
  );
}

/** Starts all nodes again, so that they have no block of a key file in memory. */
export async function restartAll(cluster: SmallCluster, between?: () => void): Promise<void> {
  const { hosts } = cluster.simulation;
  for (const host of hosts) cluster.simulation.kill(host);
  between?.();
  for (const host of hosts) cluster.simulation.start(host);
  const isUp = () => cluster.nodes.length === 3 && cluster.openLogs.every((log) => log.healthy);
  await cluster.until("all take part", isUp);
  await cluster.agreed();
  if (cluster.openLogs.some((log) => log.replica().keys.history)) await untilIndexed(cluster);
}

/** Reads the newest record of a key from what the node has. */
export async function newestOf(cluster: SmallCluster, node: LogNode, key: string) {
  const reads = new KeyReads(cluster.host(node.nodeId).process.scheduler);
  const reading = readNewest(node.defaultLog.replica(), reads, Buffer.from(key), "local", {});
  return (await cluster.result(reading)).frame;
}

function keyReader(cluster: SmallCluster, node: LogNode, key: string): HistoryReader {
  const reads = new KeyReads(cluster.host(node.nodeId).process.scheduler);
  return new HistoryReader(node.defaultLog.replica(), reads, Buffer.from(key), {});
}

/** Returns the offsets of a key's records, which it reads in small pages through the index. */
export async function historyOf(
  cluster: SmallCluster,
  node: LogNode,
  key: string,
): Promise<number[]> {
  const reader = keyReader(cluster, node, key);
  const { highWatermark, logStartOffset } = node.defaultLog.status();
  const offsets: number[] = [];
  for (let from = logStartOffset; from < highWatermark;) {
    const page = await cluster.result(reader.page(from, 1000));
    if (page === undefined) await untilIndexed(cluster);
    offsets.push(...(page?.frames ?? []).flatMap(frameRecords).map(({ offset }) => offset));
    from = page?.end ?? from;
  }
  return offsets;
}

/** Compares the history and the newest record of each key with the log, on every node. */
export async function expectRightIndex(cluster: SmallCluster): Promise<void> {
  await untilIndexed(cluster);
  for (const node of cluster.nodes) {
    const records = await cluster.records(node);
    for (const key of new Set(["absent", "k0", ...records.flatMap((one) => one.key ?? [])])) {
      const offsets = records.filter((one) => one.key === key).map(({ offset }) => offset);
      expect(await historyOf(cluster, node, key), `${key} on ${node.nodeId}`).toEqual(offsets);
      const newest = await newestOf(cluster, node, key);
      expect(newest?.header.baseOffset).toBe(offsets.at(-1));
    }
  }
}

/** Appends a batch with one record for each key. The condition is on the first key. */
export function put(
  node: LogNode,
  keys: readonly string[],
  ifOffset?: number | null,
): Promise<AppendAck | LogError> {
  const records = keys.map((key) => ({
    key: Buffer.from(key),
    value: Buffer.from("v"),
    headers: [],
  }));
  const lastKeyOffset = typeof ifOffset === "number" ? Offset(ifOffset) : ifOffset;
  const batch = {
    payload: encodeRecordBatch(records),
    recordCount: keys.length,
    producer: undefined,
    expect: { lastKeyOffset },
  };
  return new Promise((settle) => node.defaultLog.replica().proposals.append(batch, settle));
}

export function outcomeOf(result: AppendAck | LogError): number | string {
  return result instanceof LogError ? `${result.code} ${result.actualOffset}` : result.offset;
}
