import { isUtf8 } from "node:buffer";
import type { ProducerStamp } from "../../common/frame.ts";
import { exactHeaders, headersToStore } from "./header-map.ts";
import type { BatchRecord } from "./record-batch.ts";

/** This file converts records to the lines of text that the command line and HTTP use. */

/** Bytes in JSON are a string if they are valid UTF-8, and otherwise base64. */
type JsonBytes = string | { readonly base64: string };

/** The fields of a record that its JSON form shows. */
interface PrintedRecord {
  readonly offset: number;
  readonly term: number;
  readonly index: number;
  readonly timestamp: number;
  readonly createTime?: number | undefined;
  readonly key: string | Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: ReadonlyMap<string, string>;
  readonly producer: ProducerStamp | undefined;
}

/** Returns a record as a JSON object. The names of the fields are stable. */
export function recordJson(record: PrintedRecord) {
  const { offset, term, index, timestamp, createTime, key, value, headers, producer } = record;
  return {
    offset,
    term,
    index,
    timestamp,
    createTime,
    key: key === null || typeof key === "string" ? key : bytesJson(key),
    value: value === null ? null : bytesJson(value),
    // JSON leaves out the fields that are undefined.
    headers: headers.size === 0 ? undefined : Object.fromEntries(headers),
    exactHeaders: exactHeaders(headers)?.map((one) => [one.name, bytesJson(one.value)] as const),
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
  readonly createTime?: number | undefined;
}

const NO_HEADERS: BatchRecord["headers"] = [];

export function batchRecordOf({ key, value, headers, createTime }: RecordInput): BatchRecord {
  if (headers === undefined) return { key, value, headers: NO_HEADERS, createTime };
  return { key, value, headers: headersToStore(headers), createTime };
}
