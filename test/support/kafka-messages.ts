import { crc32c } from "node:zlib";
import { type Random, randomInteger } from "../../src/common/platform.ts";
import { KafkaError } from "../../src/kafka/errors.ts";
import { type Field, Reader, writeInt64 } from "../../src/kafka/protocol/fields.ts";
import { type Codec, writeBatches } from "../../src/kafka/records/batches.ts";

const HEADER_BYTES = 61;
const CODEC_NUMBERS = { gzip: 1, snappy: 2, lz4: 3, zstd: 4 };

/** Returns a batch that claims `count` records and has a valid checksum, whatever its body is. */
export function batchAround(body: Uint8Array, count: number, codec?: Codec): Buffer {
  const empty = { baseOffset: 0, nextOffset: count, timestamp: 0, producer: undefined };
  const batch = Buffer.concat([writeBatches([{ ...empty, records: [] }]), body]);
  batch.writeInt16BE(codec === undefined ? 0 : CODEC_NUMBERS[codec], 21);
  batch.writeInt32BE(count, 57);
  return withChecksum(batch);
}

export function bodyOf(batch: Buffer): Buffer {
  return batch.subarray(HEADER_BYTES);
}

/** Corrects the length and the checksum of a changed batch, so that its records are read. */
export function withChecksum(batch: Buffer): Buffer {
  if (batch.length < HEADER_BYTES) return batch;
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17);
  return batch;
}

/** Returns a record without a key and a value, which has this many empty headers. */
export function bodyWithHeaders(count: number): Buffer {
  const varint = (value: number): number[] =>
    value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)];
  const start = [0, 0, 0, 1, 1, ...varint(2 * count)];
  const length = varint(2 * (start.length + 2 * count));
  return Buffer.concat([Buffer.from([...length, ...start]), Buffer.alloc(2 * count)]);
}

const WORDS = ["default", "default", "default", "orders", "consumer", "PLAIN", "", "a b", "ü"];
const RECORD = { key: Buffer.from("k"), value: Buffer.from("v"), headers: [] };
const SPAN = { baseOffset: 0, nextOffset: 1, timestamp: 0 };
const BLOBS = [
  writeBatches([{ ...SPAN, producer: undefined, records: [RECORD] }]),
  writeBatches([{ ...SPAN, producer: { id: 7, epoch: 0, sequence: 0 }, records: [RECORD] }]),
  Buffer.from("\0user\0token"),
  Buffer.alloc(0),
];

/** A reader that invents what it is asked for, so that it fills any table without knowing it. */
class InventingReader extends Reader {
  readonly #random: Random;
  #lastSize = 0;

  constructor(random: Random) {
    super(new Uint8Array(8), 50);
    this.#random = random;
  }

  override take(size: number): number {
    const edge = 2 ** (8 * size - 1);
    const rare = [-edge, size === 8 ? edge / 2 : edge - 1, -2, -1, 100, Math.min(10_000, edge / 2)];
    const value = this.#pick(this.#random.next() < 0.2 ? rare : [0, 0, 1, 1, 1, 2]);
    if (size === 8) writeInt64(this.bytes, 0, value);
    else this.bytes.writeIntBE(value, 0, size);
    this.#lastSize = size;
    return 0;
  }

  /** The length of a string has two bytes, and that of other bytes has four. */
  override view(): Buffer {
    return this.#lastSize === 2 ? Buffer.from(this.#pick(WORDS)) : this.#pick(BLOBS);
  }

  #pick<T>(all: readonly T[]): T {
    return all[randomInteger(this.#random, 0, all.length - 1)] as T;
  }
}

/** Returns a random value of a table, in which most names and numbers have a meaning. */
export function inventValue<T>(field: Field<T>, version: number, random: Random): T {
  for (;;) {
    try {
      return field.read(new InventingReader(random), version);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
    }
  }
}
