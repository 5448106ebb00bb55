import { RUN_AT_HEADER } from "../../common/run-at.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import { headerMemoryOf } from "../../wire/records/header-limit.ts";
import {
  decodeRecordBatch,
  encodeRecordBatch,
  recordSize,
} from "../../wire/records/record-batch.ts";

/** The memory counted for a record besides its bytes. */
const RECORD_OVERHEAD_BYTES = 256;
/** More headers than these are kept encoded, because as objects they may take 80 times as much. */
const MAX_DECODED_HEADERS = 16;

/** The record of a job, as its queue keeps it. */
export interface KeptRecord extends LogRecord {
  /** All headers, encoded. If this is set, `headers` has only the one that the queue reads. */
  readonly packedHeaders?: Uint8Array;
  /** Set for a stub, which must not be sent: how much more memory the whole record would take. */
  readonly omittedBytes?: number;
}

/** Records by their offsets, in the order in which they were added. */
export class KeptRecords {
  readonly #records = new Map<number, KeptRecord>();
  bytes = 0;
  #omittedBytes = 0;

  /** The memory that the records would take if none of them were a stub. */
  get wholeBytes(): number {
    return this.bytes + this.#omittedBytes;
  }

  offsets(): Iterable<number> {
    return this.#records.keys();
  }

  records(): Iterator<KeptRecord, undefined> {
    return this.#records.values();
  }

  has(offset: number): boolean {
    return this.#records.has(offset);
  }

  add(record: KeptRecord): void {
    this.take(record.offset);
    this.#records.set(record.offset, record);
    this.bytes += memoryOf(record);
    this.#omittedBytes += record.omittedBytes ?? 0;
  }

  take(offset: number): KeptRecord | undefined {
    const record = this.#records.get(offset);
    if (record === undefined) return undefined;
    this.#records.delete(offset);
    this.bytes -= memoryOf(record);
    this.#omittedBytes -= record.omittedBytes ?? 0;
    return record;
  }

  takeAll(): KeptRecord[] {
    const all = [...this.#records.values()];
    this.shrink(0);
    return all;
  }

  /** Forgets the oldest records until the rest takes less than `maxBytes`, or none is left. */
  shrink(maxBytes: number): void {
    for (const offset of this.#records.keys()) {
      if (this.bytes < maxBytes) return;
      this.take(offset);
    }
  }
}

export function bytesOf({ headers, key, value }: LogRecord): number {
  return RECORD_OVERHEAD_BYTES + recordSize({ headers, key, value });
}

export function memoryOf(record: KeptRecord): number {
  return bytesOf(record) + headerMemoryOf(record) + (record.packedHeaders?.length ?? 0);
}

export function packed(record: KeptRecord): KeptRecord {
  const { headers } = record;
  if (headers.length <= MAX_DECODED_HEADERS) return record;
  const packedHeaders = encodeRecordBatch([{ key: undefined, value: undefined, headers }]);
  return { ...record, headers: queueHeadersOf(record), packedHeaders };
}

/** Returns only what a queue needs to open and deal a job. */
export function stubOf(kept: KeptRecord, needsKey: boolean): KeptRecord {
  const { omittedBytes = 0, packedHeaders: _, ...record } = kept;
  const key = needsKey ? record.key : undefined;
  const stub = { ...record, key, value: undefined, headers: queueHeadersOf(record) };
  return { ...stub, omittedBytes: omittedBytes + memoryOf(kept) - memoryOf(stub) };
}

function queueHeadersOf({ headers }: LogRecord): LogRecord["headers"] {
  const runAt = headers.findLast(({ name }) => name === RUN_AT_HEADER);
  return runAt === undefined ? [] : [runAt];
}

export function unpacked(kept: KeptRecord): LogRecord {
  if (kept.packedHeaders === undefined) return kept;
  const { packedHeaders, ...record } = kept;
  return { ...record, headers: decodeRecordBatch(packedHeaders)[0]?.headers ?? [] };
}

/** Copies the bytes of a record, because a view would keep the whole read in memory. */
export function copyOf(original: KeptRecord): KeptRecord {
  const record = packed(original);
  const { headers, key, value } = record;
  return {
    ...record,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map((header) => ({ ...header, value: Buffer.from(header.value) })),
  };
}
