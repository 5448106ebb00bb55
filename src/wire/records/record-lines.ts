import { isUtf8 } from "node:buffer";
import type { ProducerStamp } from "../../common/frame.ts";
import type { BatchRecord } from "./record-batch.ts";

/** Records as lines of text: what the command line and HTTP read and write. */

/** Bytes in JSON: a text if they are UTF-8. */
type JsonBytes = string | { readonly base64: string };

/** A record with what its JSON shows. */
interface PrintedRecord {
  readonly offset: number;
  readonly term: number;
  readonly index: number;
  readonly timestamp: number;
  readonly key: string | Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: ReadonlyMap<string, string>;
  readonly producer: ProducerStamp | undefined;
}

/** A record as a JSON object. Its names are stable. */
export function recordJson(record: PrintedRecord) {
  const { offset, term, index, timestamp, key, value, headers, producer } = record;
  return {
    offset,
    term,
    index,
    timestamp,
    key: key === null || typeof key === "string" ? key : bytesJson(key),
    value: value === null ? null : bytesJson(value),
    // Absent in JSON when they are undefined.
    headers: headers.size === 0 ? undefined : Object.fromEntries(headers),
    producer,
  };
}

export function bytesJson(bytes: Uint8Array): JsonBytes {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(bytes) ? buffer.toString() : { base64: buffer.toString("base64") };
}

/** A record to append. Without a value it is a tombstone. */
export interface RecordInput {
  readonly key: Buffer | undefined;
  readonly value: Buffer | undefined;
  readonly headers: ReadonlyMap<string, string> | undefined;
}

const NO_HEADERS: BatchRecord["headers"] = [];

export function batchRecordOf({ key, value, headers }: RecordInput): BatchRecord {
  if (headers === undefined) return { key, value, headers: NO_HEADERS };
  const written = [...headers].map(([name, text]) => ({
    name,
    value: Buffer.from(text),
  }));
  return { key, value, headers: written };
}
