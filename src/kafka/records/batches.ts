/**
 * Kafka's record batch of format 2. Numbers in the header are big endian, and those in a record are
 * zigzag varints. A length of -1 means null.
 *
 * ```
 *  0 baseOffset i64 |  8 length i32 | 12 leaderEpoch i32 | 16 magic i8 | 17 crc u32
 * 21 attributes i16 | 23 lastOffsetDelta i32 | 27 baseTimestamp i64 | 35 maxTimestamp i64
 * 43 producerId i64 | 51 producerEpoch i16 | 53 baseSequence i32 | 57 count i32 | 61 records …
 *
 * record = length, attributes i8, timestampDelta, offsetDelta, key, value, count, { name, value }
 * ```
 */
import { crc32c } from "node:zlib";
import { viewOf } from "../../common/frame.ts";
import { type BatchRecord, encodeRecordBatch } from "../../wire/records/record-batch.ts";
import { KafkaError } from "../errors.ts";
import { readInt64, writeInt64 } from "../protocol/fields.ts";
import { readRecords } from "./records.ts";
import { type BatchTime, MAX_RECORD_GROWTH, RecordsWriter } from "./write-records.ts";

// Node's published types lack this function.
declare module "node:zlib" {
  function crc32c(data: NodeJS.ArrayBufferView): number;
}

const HEADER_BYTES = 61;
const PRODUCER_ID_AT = 43;
/** The length counts the bytes from here on. */
const AFTER_LENGTH = 12;
const MAGIC_AT = 16;
const CRC_AT = 17;
/** The checksum covers the bytes from here on. */
const ATTRIBUTES_AT = 21;
const MAGIC = 2;

const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"] as const;
const CODEC_BITS = 0x07;
const LOG_APPEND_TIME = 0x08;
const TRANSACTION_BITS = 0x30;

export type Codec = Exclude<(typeof CODECS)[number], "none">;

/** An idempotent producer, and its number for the first record of a batch. */
export interface KafkaProducer {
  readonly id: number;
  readonly epoch: number;
  readonly sequence: number;
}

/** Records with consecutive offsets. */
export interface KafkaBatch {
  readonly baseOffset: number;
  /** The offset at which a reader continues. A batch without records spans a gap up to it. */
  readonly nextOffset: number;
  /**
   * The timestamp that records without a `createTime` get. In a decoded batch, this field is the
   * batch's highest timestamp.
   */
  readonly timestamp: number;
  readonly producer: KafkaProducer | undefined;
  readonly records: readonly BatchRecord[];
}

/** A batch whose header and checksum are verified, and whose records are not read yet. */
export interface SealedBatch extends Omit<KafkaBatch, "records"> {
  /**
   * The base to which each record's timestamp delta is added. Undefined if the batch uses the log's
   * append time.
   */
  readonly baseTime: number | undefined;
  readonly codec: Codec | undefined;
  readonly recordCount: number;
  readonly body: Uint8Array;
  /** The size of the whole batch. */
  readonly bytes: number;
}

const NO_PRODUCER: KafkaProducer = { id: -1, epoch: -1, sequence: -1 };

/** A batch whose records are still encoded as Balsa stores them. */
export interface StoredBatch extends Omit<KafkaBatch, "records">, BatchTime {
  readonly payload: Uint8Array;
  readonly recordCount: number;
  /** How many of the first records are left out. */
  readonly skip: number;
}

/**
 * Translates batches into Kafka's format, without compression and in one allocation.
 * @throws LogError CORRUPT if a payload is not a batch of `recordCount` records
 */
export function translateBatches(batches: readonly StoredBatch[]): Buffer {
  let room = 0;
  for (const { payload, recordCount } of batches) {
    room += HEADER_BYTES + payload.length + recordCount * MAX_RECORD_GROWTH;
  }
  const bytes = Buffer.allocUnsafe(room);
  let at = 0;
  for (const batch of batches) {
    const records = new RecordsWriter(bytes, at + HEADER_BYTES, batch.payload, batch);
    records.write(batch.recordCount, batch.skip);
    writeHeader(bytes.subarray(at, records.at), batch, records);
    at = records.at;
  }
  return bytes.subarray(0, at);
}

/** Encodes batches from their records. */
export function writeBatches(batches: readonly KafkaBatch[]): Buffer {
  const stored = batches.map(({ records, ...batch }) => {
    const payload = encodeRecordBatch(records);
    return { ...batch, payload, recordCount: records.length, skip: 0, usesCreateTime: true };
  });
  return translateBatches(stored);
}

/** The largest number of offsets that one batch can span. */
const MAX_SPAN = 2 ** 31 - 1;
/** The gzip encoding of an empty input, in hex. */
const EMPTY_GZIP = "1f8b080000000000000303000000000000000000";

/** Encodes a batch without records, which makes a consumer skip from `from` to `nextOffset`. */
export function emptyBatch(from: number, nextOffset: number, codec: "none" | "gzip"): Buffer {
  const baseOffset = Math.max(from, nextOffset - MAX_SPAN);
  const header = writeBatches([
    { baseOffset, nextOffset, timestamp: -1, producer: undefined, records: [] },
  ]);
  if (codec === "none") return header;
  const bytes = Buffer.concat([header, Buffer.from(EMPTY_GZIP, "hex")]);
  bytes.writeInt16BE(LOG_APPEND_TIME | CODECS.indexOf(codec), ATTRIBUTES_AT);
  seal(bytes);
  return bytes;
}

/**
 * Returns as many batches from the start of `batches` as fit into `maxBytes`. The first `least`
 * batches are returned even if they do not fit.
 */
export function firstBatches(
  batches: Buffer,
  maxBytes: number,
  least: number,
): { readonly count: number; readonly bytes: Buffer } {
  let [at, count] = [0, 0];
  for (; at < batches.length; count++) {
    const end = at + AFTER_LENGTH + batches.readInt32BE(at + 8);
    if (end > maxBytes && count >= least) break;
    at = end;
  }
  return { count, bytes: batches.subarray(0, at) };
}

/** Writes the header of a batch whose records are in their place. */
function writeHeader(bytes: Buffer, batch: StoredBatch, records: RecordsWriter): void {
  const { baseOffset, nextOffset, producer = NO_PRODUCER } = batch;
  const view = viewOf(bytes);
  writeInt64(bytes, 0, baseOffset);
  view.setInt32(12, -1);
  view.setInt8(MAGIC_AT, MAGIC);
  view.setInt16(ATTRIBUTES_AT, records.hasCreateTime ? 0 : LOG_APPEND_TIME);
  view.setInt32(23, nextOffset - baseOffset - 1);
  writeInt64(bytes, 27, records.baseTime);
  writeInt64(bytes, 35, records.maxTime);
  writeInt64(bytes, 43, producer.id);
  view.setInt16(51, producer.epoch);
  view.setInt32(53, producer.sequence);
  view.setInt32(57, batch.recordCount - batch.skip);
  seal(bytes);
}

/** Writes the length and the checksum of a batch. */
function seal(bytes: Uint8Array): void {
  const view = viewOf(bytes);
  view.setInt32(8, view.byteLength - AFTER_LENGTH);
  view.setUint32(CRC_AT, crc32c(bytes.subarray(ATTRIBUTES_AT)));
}

/**
 * Verifies the batch with which `records` begins.
 * @throws KafkaError
 */
export function openBatch(records: Uint8Array): SealedBatch {
  const bytes = Buffer.from(records.buffer, records.byteOffset, records.length);
  if (bytes.length > MAGIC_AT && bytes[MAGIC_AT] !== MAGIC) {
    throw new KafkaError("UNSUPPORTED_VERSION", "the records have a format of Kafka before 0.11");
  }

  const size = bytes.length < HEADER_BYTES ? 0 : bytes.readInt32BE(8) + AFTER_LENGTH;
  if (size < HEADER_BYTES || size > bytes.length) {
    throw new KafkaError("CORRUPT_MESSAGE", "the batch is cut off");
  }
  if (bytes.readUInt32BE(CRC_AT) !== crc32c(bytes.subarray(ATTRIBUTES_AT, size))) {
    throw new KafkaError("CORRUPT_MESSAGE", "the checksum of the batch is wrong");
  }

  const attributes = bytes.readInt16BE(ATTRIBUTES_AT);
  if ((attributes & TRANSACTION_BITS) !== 0) {
    throw new KafkaError("INVALID_RECORD", "the batch is part of a transaction");
  }
  const codec = CODECS[attributes & CODEC_BITS];
  if (codec === undefined) {
    throw new KafkaError("UNSUPPORTED_COMPRESSION_TYPE", "the batch has an unknown codec");
  }

  const baseOffset = readInt64(bytes, 0);
  return {
    baseOffset,
    nextOffset: baseOffset + bytes.readInt32BE(23) + 1,
    timestamp: readInt64(bytes, 35),
    baseTime: attributes & LOG_APPEND_TIME ? undefined : readInt64(bytes, 27),
    producer: producerOf(bytes),
    codec: codec === "none" ? undefined : codec,
    recordCount: bytes.readInt32BE(57),
    body: bytes.subarray(HEADER_BYTES, size),
    bytes: size,
  };
}

/** Whether the header of a batch has a producer id. The batch need not have been validated. */
export function hasProducerId(bytes: Uint8Array | null): boolean {
  return (bytes?.[PRODUCER_ID_AT] ?? 0xff) < 0x80;
}

function producerOf(bytes: Buffer): KafkaProducer | undefined {
  const id = readInt64(bytes, PRODUCER_ID_AT);
  if (id < 0) return undefined;
  const [epoch, sequence] = [bytes.readInt16BE(51), bytes.readInt32BE(53)];
  if (Number.isSafeInteger(id) && epoch >= 0 && sequence >= 0) return { id, epoch, sequence };
  throw new KafkaError("INVALID_RECORD", "the batch has an impossible producer or sequence");
}

/** Decodes the uncompressed batches of a fetch, as a client does. */
export function readBatches(bytes: Uint8Array): KafkaBatch[] {
  const batches: KafkaBatch[] = [];
  for (let at = 0; at < bytes.length;) {
    const sealed = openBatch(bytes.subarray(at));
    const { baseOffset, nextOffset, timestamp, producer, baseTime, body, recordCount } = sealed;
    const records = recordCount === 0 ? [] : readRecords(body, recordCount, baseTime);
    batches.push({ baseOffset, nextOffset, timestamp, producer, records });
    at += sealed.bytes;
  }
  return batches;
}
