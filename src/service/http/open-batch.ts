import { encodeRecordBatch, type NewRecord } from "../../wire/records/record-batch.ts";

/** This many records and headers may wait as objects. */
const MAX_OBJECTS = 64;

/**
 * The records of a request that are not appended yet. They are encoded as they come, because a
 * request counts with its bytes, and an empty line as objects takes 200 times as much.
 */
export class OpenBatch {
  recordCount = 0;
  /** The sum of the records' sizes. */
  bytes = 0;
  hasKeys = false;
  #encoded: Uint8Array[] = [];
  #records: NewRecord[] = [];
  #sizes: number[] = [];
  #objects = 0;

  add(record: NewRecord, size: number): void {
    this.recordCount++;
    this.bytes += size;
    this.hasKeys ||= record.key !== undefined && record.key !== null;
    this.#records.push(record);
    this.#sizes.push(size);
    this.#objects += 1 + record.headers.length;
    if (this.#objects >= MAX_OBJECTS) this.#encode();
  }

  /** Returns the encoded batch, and begins the next one. */
  take(): Uint8Array {
    if (this.#records.length > 0) this.#encode();
    const parts = this.#encoded;
    [this.#encoded, this.recordCount, this.bytes, this.hasKeys] = [[], 0, 0, false];
    return parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts);
  }

  /** Takes back what is left of a batch whose append has failed. */
  restore(encoded: Uint8Array, recordCount: number): void {
    [this.#encoded, this.recordCount] = [[encoded], recordCount];
  }

  #encode(): void {
    this.#encoded.push(encodeRecordBatch(this.#records, this.#sizes));
    [this.#records, this.#sizes, this.#objects] = [[], [], 0];
  }
}
