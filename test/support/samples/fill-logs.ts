// Writes the records of a sample's cluster, with the client of the sample's release.
import type { Client, Log, MemberSegments } from "../../../src/index.ts";
import type { Library } from "../previous-release.ts";
import { eventually } from "../until.ts";
import { recordsOf } from "./contents.ts";
import { has, type Release, type SampleCluster } from "./releases.ts";

export const RECORDS = 200;
export const GROUP_POSITION = 120;
/** The number of records of `orders` that the group of `bills` has processed. */
export const BILLED = 60;

const KEYS = 40;
const BATCH = 5;
const TRIMMED = 50;
const SEGMENT_BYTES = 4096;
const YEAR_MS = 365 * 86_400_000;

const SETTINGS = {
  compacted: {
    cleanupPolicy: "compact",
    minCleanableDirtyRatio: 0.01,
    deleteRetentionMs: YEAR_MS,
  },
  remote: { remoteStorageEnable: true, localRetentionBytes: 16_384, retentionBytes: 1 << 30 },
  trimmed: { retentionBytes: 1 << 30 },
} as const;

export interface Filling {
  readonly client: Client;
  readonly old: Library;
  readonly release: Release;
  readonly cluster: SampleCluster;
}

/** Resolves when each node has compacted, moved and compressed what the sample must have. */
export async function fillLogs(filling: Filling): Promise<void> {
  const { client, cluster, release } = filling;
  await Promise.all([
    fill(client, cluster.kind, filling),
    has(release, "logs") && fillNamedLogs(filling),
  ]);
}

/** Makes a remote log, a compacted one, a group with a source, and a name that is used twice. */
async function fillNamedLogs(filling: Filling): Promise<void> {
  const { logs } = filling.client;
  await (await logs.create("renewed")).producer().append({ value: "of the first log" });
  await logs.delete("renewed");
  await (await logs.create("renewed")).producer().append({ value: "of the second log" });

  const [orders, prices] = [await logs.create("orders"), await logs.create("prices")];
  await Promise.all([fill(orders, "remote", filling), fill(prices, "compacted", filling)]);

  const bills = await logs.create("bills", { segmentBytes: SEGMENT_BYTES });
  await using billing = bills.group("invoicing", {
    source: "orders",
    from: "start",
    autoCommit: true,
  });
  for await (const order of billing) {
    await billing.append([{ value: `bill ${order.offset}` }], { commit: order });
    if (order.offset === BILLED - 1) break;
  }
}

/** Writes a named producer's records with keys, headers and tombstones, a group, and settings. */
async function fill(log: Log | Client, kind: SampleCluster["kind"], filling: Filling) {
  const { old, release } = filling;
  const hasNames = has(release, "names");

  // Nodes keep their copies of older segments until a segment from after this change can be
  // deleted.
  const first = { segmentBytes: SEGMENT_BYTES, ...(kind !== "compacted" && SETTINGS[kind]) };
  await log.admin.changeSettings(first);
  await using producer = log.producer({
    codec: old.codecs.text,
    ...(hasNames && { name: "import" }),
  });
  for (let offset = 0; offset < RECORDS - BATCH; offset += BATCH) {
    await producer.appendBatch(batchFrom(offset));
  }

  if (hasNames) await moveGroup(log);
  // The clients of releases before cluster version 15 do not know this option.
  const confirmed = release.clusterVersion >= 15 ? { confirmDeletion: true } : {};
  if (kind === "compacted") await log.admin.changeSettings(SETTINGS.compacted, confirmed);
  else await log.admin.trim(TRIMMED);

  // A backup ends with the last segment that holds a record.
  await producer.appendBatch(batchFrom(RECORDS - BATCH));
  await log.admin.triggerSnapshot();
  await maintained(log, kind, filling);
}

/** The last round has the newest record of each key, tombstones among them. */
function batchFrom(first: number) {
  return Array.from({ length: BATCH }, (_, at) => first + at).map((offset) => ({
    key: `key-${offset % KEYS}`,
    value: offset >= RECORDS - KEYS && offset % 4 === 0 ? null : `${offset} `.repeat(40),
    headers: { source: "shop" },
  }));
}

async function moveGroup(log: Log | Client): Promise<void> {
  await using group = log.group("billing", { from: "start", autoCommit: false });
  for await (const record of group) {
    if (record.offset < GROUP_POSITION - 1) continue;
    await group.commit(record);
    break;
  }
}

async function maintained(log: Log | Client, kind: SampleCluster["kind"], filling: Filling) {
  const { cluster, old } = filling;
  const isStoredSo = ({ storedBytes, keyIds }: MemberSegments["segments"][number]): boolean => {
    if (cluster.stored === "encrypted") return keyIds.some((id) => id !== "plain");
    return cluster.stored === "plain" || storedBytes !== undefined;
  };

  for (let n = 1; n <= cluster.size; n++) {
    await eventually(`n${n} has a ${kind} log that is ${cluster.stored}`, async () => {
      const { segments } = await log.admin.segments({ member: `n${n}` });
      const isOfKind = kind === "trimmed" || segments.some(({ state }) => state === kind);
      return isOfKind && segments.some(isStoredSo);
    });
  }

  const firstOffset = kind === "compacted" ? RECORDS - KEYS : TRIMMED;
  await eventually(
    `the ${kind} log begins at ${firstOffset}`,
    async () => (await recordsOf(log, old))[0]?.offset === firstOffset,
  );
}
