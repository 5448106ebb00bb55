// Reads all that a cluster stores. The same code runs with the client of every release.
import * as present from "../../../src/index.ts";
import { storedName } from "../../../src/common/stored-name.ts";
import type { Client, Log } from "../../../src/index.ts";
import type { Library } from "../previous-release.ts";
import { has, type Release } from "./releases.ts";

/** These are plain JSON, so that a sample can store them. */
export interface LogContents {
  readonly offsets: { readonly logStartOffset: number; readonly highWatermark: number };
  readonly records: readonly StoredRecord[];
  readonly settings: object;
  readonly names?: object;
  readonly queues?: readonly StoredQueue[];
}

export interface StoredRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
}

export interface StoredQueue {
  readonly id: number;
  readonly jobs: readonly { readonly state: string }[];
}

export interface StoredMember {
  readonly nodeId: string;
  readonly peerAddress: string;
}

/** The contents of each log, by its name. */
export type Contents = Readonly<Record<string, LogContents>>;

/** Reads every log. `release` wrote the data, and `library` has made `client`. */
export async function contentsOf(
  client: Client,
  library: Library,
  release: Release,
): Promise<Contents> {
  const logs = has(release, "logs") ? await client.logs.list() : [{ name: "default" }];
  const names = logs.map(({ name }) => storedName(name));
  const namesPartitions = library === present || has(release, "partitionZero");
  const contents: Record<string, unknown> = {};
  for (const name of names) {
    const log = logOf(client, name, namesPartitions ? names : []);
    const { logStartOffset, highWatermark } = await log.offsets();
    contents[name] = {
      offsets: { logStartOffset, highWatermark },
      records: await recordsOf(log, library),
      settings: await log.admin.settings(),
      names: has(release, "names") ? await namesOf(log, release) : undefined,
      queues: has(release, "queues") ? await queuesOf(log) : undefined,
    };
  }
  return asJson(contents) as Contents;
}

/** Returns a log. If `names` shows that it begins a topic, it is named as a partition. */
export function logOf(client: Client, name: string, names: readonly string[] = []): Log | Client {
  // The clients of the first releases have no method `log`.
  if (name === "default") return client;
  return client.log(names.includes(`${name}@1`) ? `${name}@0` : name);
}

/** With `local`, the records are from the copy of the node that the client was given. */
export async function recordsOf(
  log: Log | Client,
  { codecs }: Pick<Library, "codecs">,
  only: { readonly consistency?: "local" } = {},
): Promise<readonly StoredRecord[]> {
  const records = [];
  for await (const record of log.tail({ from: "start", to: "end", codec: codecs.text, ...only })) {
    const { offset, index, term, timestamp, createTime, key, value, producer } = record;
    const headers = [...record.headers];
    records.push({ offset, index, term, timestamp, createTime, key, value, headers, producer });
  }
  return asJson(records) as StoredRecord[];
}

export async function membersOf({ admin }: Client): Promise<readonly StoredMember[]> {
  const members = (await admin.members()).map((one) =>
    pick(one, "nodeId", "role", "peerAddress", "preference"),
  );
  return asJson(members) as StoredMember[];
}

async function namesOf({ admin }: Log | Client, release: Release): Promise<object> {
  const { producers, groups, kafkaGroups } = await admin.names();
  // The samples list each stored position, as earlier clients did.
  const positionsOf = (all: typeof groups) =>
    all
      .flatMap((group) => group.partitions ?? group)
      .filter(({ notStarted }) => notStarted !== true)
      .toSorted((one, other) => one.id - other.id)
      .map((one) => ({ ...one, ...(one.source && { source: storedName(one.source) }) }))
      .map((one) => pick(one, "id", "name", "nextOffset", "source", "usedTimestamp"));
  return {
    producers: producers.map((one) => pick(one, "id", "name", "lastSequence", "usedTimestamp")),
    groups: positionsOf(groups),
    kafkaGroups: has(release, "queues") ? positionsOf(kafkaGroups) : undefined,
  };
}

async function queuesOf({ admin }: Log | Client): Promise<readonly object[]> {
  const queues = [];
  for (const { name = "" } of await admin.queues()) {
    const queue = await admin.describeQueue(name);
    queues.push({
      ...pick(queue, "id", "name", "source", "order", "window", "rate", "paused", "nextOffset"),
      jobs: queue.jobs.map((job) =>
        pick(job, "offset", "state", "attempt", "dueTimestamp", "lastError"),
      ),
    });
  }
  return queues;
}

function pick<T extends object>(from: T, ...keys: readonly (keyof T)[]): object {
  return Object.fromEntries(keys.map((key) => [key, from[key]]));
}

function asJson(value: unknown): unknown {
  const text = JSON.stringify(value, function (this: Record<string, unknown>, key, converted) {
    const original = this[key];
    return original instanceof Uint8Array ? Buffer.from(original).toString("hex") : converted;
  });
  return JSON.parse(text);
}
