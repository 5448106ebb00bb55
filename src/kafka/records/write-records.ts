/**
 * Translates the records of one of Balsa's batches into Kafka's layout, which `batches.ts` shows.
 * It goes from bytes to bytes, because decoded records would keep the garbage collector busy.
 */
import { ProtoReader, varintSize, writeVarint } from "../../wire/codecs/protobuf.ts";
import { readCreateTime, TIME_FIELD, zigzag } from "../../wire/records/create-time.ts";
import { FIRST_FIELD, SECOND_FIELD, THIRD_FIELD } from "../../wire/records/record-batch.ts";

/** Kafka's layout of a record is at most this much longer than Balsa's. */
export const MAX_RECORD_GROWTH = 20;
const ATTRIBUTE_BYTES = 1;
const NULL = -1;

/** How the records of a batch get their timestamps. */
export interface BatchTime {
  /**
   * The time at which the batch was appended. A record gets this timestamp if it has none from its
   * producer, or if `usesCreateTime` is false.
   */
  readonly timestamp: number;
  readonly usesCreateTime: boolean;
}

/**
 * Zigzag-encodes a length. This function is separate from `zigzag` so that it sees only small
 * integers, for which V8 generates faster code.
 */
function zigzagLength(length: number): number {
  return length === NULL ? 1 : 2 * length;
}

/** Where the first two fields of a record or a header are: its key or name, and its value. */
class Pair {
  firstAt = 0;
  firstLength = NULL;
  secondAt = 0;
  secondLength = NULL;
  /**
   * The producer's timestamp, or NaN if there is none. If the field could be undefined, V8 would
   * allocate memory for each number stored in it.
   */
  createTime = Number.NaN;
  /** The last timestamp that was decoded, and the position of its encoded bytes. */
  #lastTime = Number.NaN;
  #lastTimeAt = 0;
  #lastTimeLength = 0;

  /** The size of both fields in Kafka's layout. */
  get size(): number {
    const { firstLength: first, secondLength: second } = this;
    const lengths = varintSize(zigzagLength(first)) + varintSize(zigzagLength(second));
    return lengths + Math.max(0, first) + Math.max(0, second);
  }

  /** Reads the fields up to `end`, and returns how many of them are headers. */
  read(reader: ProtoReader, end: number, absentFirst: number): number {
    let headers = 0;
    this.firstLength = absentFirst;
    this.secondLength = NULL;
    this.createTime = Number.NaN;

    while (reader.at < end) {
      const tag = reader.tag();
      if (tag === FIRST_FIELD) {
        this.firstLength = reader.length();
        this.firstAt = reader.at;
        reader.at += this.firstLength;
      } else if (tag === SECOND_FIELD) {
        this.secondLength = reader.length();
        this.secondAt = reader.at;
        reader.at += this.secondLength;
      } else if (tag === TIME_FIELD) {
        if (!this.#skipRepeatedTime(reader)) this.#readTime(reader);
        this.createTime = this.#lastTime;
      } else {
        if (tag === THIRD_FIELD) headers++;
        reader.skip(tag);
      }
    }

    if (reader.at !== end) reader.fail("a field runs over its record's end");
    return headers;
  }

  /**
   * Skips a timestamp whose bytes equal the previous record's, and returns whether it did. That is
   * the usual case, and comparing is faster than decoding.
   */
  #skipRepeatedTime(reader: ProtoReader): boolean {
    const { at, bytes } = reader;
    const length = this.#lastTimeLength;
    for (let i = 0; i < length; i++) {
      if (bytes[at + i] !== bytes[this.#lastTimeAt + i]) return false;
    }
    reader.at += length;
    return length > 0;
  }

  #readTime(reader: ProtoReader): void {
    this.#lastTimeAt = reader.at;
    this.#lastTime = readCreateTime(reader) ?? Number.NaN;
    this.#lastTimeLength = reader.at - this.#lastTimeAt;
  }
}

/** Writes the records of one batch. */
export class RecordsWriter {
  /** The position after the last record that was written. */
  at: number;
  /** The first and the highest of the timestamps that were written so far. */
  baseTime = Number.NaN;
  maxTime = Number.NaN;
  hasCreateTime = false;
  #count = 0;
  readonly #time: BatchTime;
  readonly #target: Uint8Array;
  readonly #reader: ProtoReader;
  /** A second reader of the batch, which takes the fields that the first one has found. */
  readonly #fields: ProtoReader;
  readonly #record = new Pair();
  readonly #header = new Pair();

  /** @param target has room for the batch and {@link MAX_RECORD_GROWTH} for each of its records */
  constructor(target: Uint8Array, at: number, batch: Uint8Array, time: BatchTime) {
    this.baseTime = this.maxTime = time.timestamp;
    this.#time = time;
    this.at = at;
    this.#target = target;
    this.#reader = new ProtoReader(batch, 0, batch.length, "CORRUPT");
    this.#fields = new ProtoReader(batch, 0, batch.length, "CORRUPT");
  }

  /**
   * Writes all but the first `skip` of the batch's records.
   * @throws LogError CORRUPT unless the bytes are a batch of `total` records
   */
  write(total: number, skip: number): void {
    const reader = this.#reader;
    for (let position = 0; position < total; position++) {
      if (reader.tag() !== FIRST_FIELD) reader.fail("a field is not a record");
      const length = reader.length();
      if (position < skip) reader.at += length;
      else this.#writeRecord(reader.at, reader.at + length);
    }
    if (reader.at !== reader.end) reader.fail(`it has more than ${total} records`);
  }

  #writeRecord(from: number, end: number): void {
    const headers = this.#record.read(this.#reader, end, NULL);
    const timeDelta = this.#time.usesCreateTime ? this.#takeTime() : 0;
    const offsetDelta = zigzagLength(this.#count++);

    let size = ATTRIBUTE_BYTES + varintSize(timeDelta) + varintSize(offsetDelta);
    size += this.#record.size + varintSize(2 * headers);
    if (headers > 0) this.#forHeaders(from, end, (header) => (size += header.size));

    const target = this.#target;
    const at = writeVarint(target, this.at, zigzagLength(size));
    target[at] = 0;
    this.at = writeVarint(
      target,
      writeVarint(target, at + ATTRIBUTE_BYTES, timeDelta),
      offsetDelta,
    );

    this.#writePair(this.#record);
    this.at = writeVarint(target, this.at, zigzagLength(headers));
    if (headers > 0) this.#forHeaders(from, end, (header) => this.#writePair(header));
  }

  /**
   * Returns the current record's timestamp as a zigzag-encoded difference from the batch's first
   * timestamp. Also updates `baseTime` and `maxTime`.
   */
  #takeTime(): number {
    let time = this.#record.createTime;
    if (Number.isNaN(time)) time = this.#time.timestamp;
    else this.hasCreateTime = true;
    if (this.#count === 0) this.baseTime = this.maxTime = time;
    else if (time > this.maxTime) this.maxTime = time;
    return time === this.baseTime ? 0 : zigzag(time - this.baseTime);
  }

  #forHeaders(from: number, end: number, visit: (header: Pair) => void): void {
    const reader = this.#reader;
    for (reader.at = from; reader.at < end;) {
      const tag = reader.tag();
      if (tag !== THIRD_FIELD) {
        reader.skip(tag);
        continue;
      }
      const length = reader.length();
      // Kafka has no header without a name.
      this.#header.read(reader, reader.at + length, 0);
      visit(this.#header);
    }
  }

  #writePair(pair: Pair): void {
    this.#writeField(pair.firstAt, pair.firstLength);
    this.#writeField(pair.secondAt, pair.secondLength);
  }

  #writeField(from: number, length: number): void {
    this.at = writeVarint(this.#target, this.at, zigzagLength(length));
    if (length <= 0) return;
    this.#fields.at = from;
    this.at = this.#fields.copyNext(length, this.#target, this.at);
  }
}
