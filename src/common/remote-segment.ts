import type { LogIndex, Offset } from "./brand.ts";
import { isCount } from "./json-fields.ts";
import { DEFAULT_LOG, isLogId, type LogId } from "./log-id.ts";

/**
 * A sealed segment in the remote store, whose object was read back and compared with the file. The
 * log has one entry for each such segment, so all nodes know the same ones.
 */
export interface RemoteSegment {
  /** Name of the object: `<folder of the log>/<first index>-<random>`. */
  readonly object: string;
  readonly baseOffset: Offset;
  readonly nextOffset: Offset;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** Size of the sealed file. The object is longer: index entries follow. */
  readonly bytes: number;
  /**
   * The total size of the segment's Raft entries that carry no user records. Undefined if the
   * segment was uploaded before the cluster was upgraded to version 9.
   */
  readonly nonDataBytes?: number | undefined;
  /** The SHA-256 of the sealed file, in hex. */
  readonly sha256: string;
}

const OBJECT_NAME = /^[\w-]{1,64}\/(?:([\w-]+)\/)?\d{20}-[0-9a-f]{16}$/;

const COUNTS = [
  "baseOffset",
  "bytes",
  "firstIndex",
  "firstTimestamp",
  "lastIndex",
  "lastTimestamp",
  "nextOffset",
] as const satisfies readonly (keyof RemoteSegment)[];

/**
 * Returns the folder of a log's objects: `<cluster id>`, or `<cluster id>/<log id>` for a named
 * log.
 */
export function objectFolder(clusterId: string, logId: LogId): string {
  return logId === DEFAULT_LOG.id ? clusterId : `${clusterId}/${logId}`;
}

/** The first index has 20 digits, so that a listing is in the order of the log. */
export function objectName(folder: string, firstIndex: LogIndex, random: string): string {
  return `${folder}/${String(firstIndex).padStart(20, "0")}-${random}`;
}

/** Returns the first index in the name of an object. */
export function firstIndexOf(object: string): number {
  return Number.parseInt(object.slice(object.lastIndexOf("/") + 1), 10);
}

const KEYS_SUFFIX = ".keys";

/** Returns the name of the object with the key file of a segment, in a log with `key.index`. */
export function keysObjectOf(object: string): string {
  return object + KEYS_SUFFIX;
}

/** Returns the object of the segment to which a name in the store belongs. */
export function segmentObjectOf(name: string): string {
  return name.endsWith(KEYS_SUFFIX) ? name.slice(0, -KEYS_SUFFIX.length) : name;
}

/** An object may be deleted only by the cluster that has written it, and only for its own log. */
export function isObjectOf(folder: string, object: string): boolean {
  return isObjectName(object) && object.slice(0, object.lastIndexOf("/")) === folder;
}

/**
 * Whether `value` is a valid name for an object. Such a name cannot lead out of the store's folder.
 */
export function isObjectName(value: unknown): value is string {
  const found = typeof value === "string" ? OBJECT_NAME.exec(value) : null;
  return found !== null && (found[1] === undefined || isLogId(found[1]));
}

/** The fields of a remote segment, with sorted keys. */
export function remoteSegmentFields(segment: RemoteSegment): Readonly<Record<string, unknown>> {
  const fields: Record<string, unknown> = {};
  for (const key of [...COUNTS, "nonDataBytes", "object", "sha256"] as const) {
    if (segment[key] !== undefined) fields[key] = segment[key];
  }
  return fields;
}

/** Parses a remote segment. Returns undefined if the fields are not valid. */
export function remoteSegmentOf(value: unknown): RemoteSegment | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  const fields = value as Readonly<Record<string, unknown>>;
  const { nonDataBytes = 0, object, sha256 } = fields;
  if (!isObjectName(object) || typeof sha256 !== "string" || !/^[0-9a-f]{64}$/.test(sha256)) {
    return undefined;
  }
  if (!isCount(nonDataBytes) || !COUNTS.every((key) => isCount(fields[key]))) return undefined;
  const segment = remoteSegmentFields(fields as unknown as RemoteSegment);
  const { firstIndex, lastIndex, baseOffset, nextOffset } = fields as unknown as RemoteSegment;
  const rises = lastIndex >= firstIndex && nextOffset >= baseOffset;
  return rises ? (segment as unknown as RemoteSegment) : undefined;
}
