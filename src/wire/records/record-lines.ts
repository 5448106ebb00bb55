import { isUtf8 } from "node:buffer";
import type { ProducerStamp } from "../../common/frame.ts";
import { asBuffer } from "../codecs/short-text.ts";
import { exactHeaders, headersToStore } from "./header-map.ts";
import type { NewHeader, NewRecord } from "./record-batch.ts";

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
    headers: headers.size === 0 ? undefined : objectOf(headers),
    exactHeaders: exactHeaders(headers)?.map(headerJson),
    producer,
  };
}

/** This is several times as fast as `Object.fromEntries`, which only the name `__proto__` needs. */
function objectOf(headers: ReadonlyMap<string, string>): Record<string, string> {
  if (headers.has("__proto__")) return Object.fromEntries(headers);
  const object: Record<string, string> = {};
  for (const [name, value] of headers) object[name] = value;
  return object;
}

function headerJson({ name, value }: NewHeader): readonly [string, JsonBytes] {
  return [name, typeof value === "string" ? value : bytesJson(value)];
}

export function bytesJson(bytes: Uint8Array): JsonBytes {
  const buffer = asBuffer(bytes);
  return isUtf8(bytes) ? buffer.toString() : { base64: buffer.toString("base64") };
}

/** A record to append. Without a value it is a tombstone. */
export interface RecordInput {
  readonly key: Buffer | undefined;
  readonly value: Buffer | undefined;
  readonly headers: ReadonlyMap<string, string> | undefined;
  readonly createTime?: number | undefined;
}

const NO_HEADERS: NewRecord["headers"] = [];

export function batchRecordOf({ key, value, headers, createTime }: RecordInput): NewRecord {
  if (headers === undefined) return { key, value, headers: NO_HEADERS, createTime };
  return { key, value, headers: headersToStore(headers), createTime };
}
