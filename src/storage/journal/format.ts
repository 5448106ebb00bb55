import { crc32 } from "node:zlib";
import { readU64, viewOf, writeU64 } from "../../common/frame.ts";
import type { LogId } from "../../common/log-id.ts";
import { byteLengthOf } from "../disk/file-system.ts";

/*
 * The journal is a ring of slots. Each write fills the next slots with one record, which holds the
 * groups of several logs. A slot has two equal copies. A torn write was never acknowledged, and if
 * one copy becomes corrupt, the other remains. So the journal, unlike a segment with its index
 * entries, needs no second write to prove that the first was durable
 * (docs/internals/crash-safety.md).
 *
 * A copy has 4 KiB. It begins with its own header, so no bytes of a user can be taken for one:
 *
 *   0 magic "BALSAJN2"     8 crc u32 of all later bytes   12 id u32
 *  16 sequence u64        24 oldest u64                   32 slots u32
 *  36 recordBytes u32     40 part u32                     44 nextSlots u32
 *  48 this part of the record, and zeros to the end
 *
 * An empty record may announce an erasure instead. Earlier releases do not look at these bytes:
 *
 *  48 from u64            56 to u64
 *
 * A group in a record:
 *
 *   0 length u32 of the frames   4 prevChain u32   8 idLength u8   9 the log's id, then the frames
 */
const MAGIC = Buffer.from("BALSAJN2");
const CRC_AT = 8;
const ID_AT = 12;
const SEQUENCE_AT = 16;
const OLDEST_AT = 24;
const SLOTS_AT = 32;
const RECORD_BYTES_AT = 36;
const PART_AT = 40;
const NEXT_SLOTS_AT = 44;
export const SLOT_HEADER_BYTES = 48;
const ERASES_FROM_AT = 48;
const ERASES_TO_AT = 56;
export const JOURNAL_COPY_BYTES = 4096;
export const SLOT_BYTES = 2 * JOURNAL_COPY_BYTES;
/** The bytes of a record that fit into one slot. */
export const PART_BYTES = JOURNAL_COPY_BYTES - SLOT_HEADER_BYTES;
/**
 * One half of an unused slot (each slot stores its data twice). A new journal is filled with this
 * pattern, so that zeros indicate corruption rather than an unused slot.
 */
export const BLANK_COPY: Buffer = Buffer.alloc(JOURNAL_COPY_BYTES, "BALSAJN-");

/**
 * A journal record has at most this many slots, about 128 KiB. A longer write would delay the
 * appends that wait behind it.
 */
const MAX_RECORD_SLOTS = 32;
/**
 * In a small journal, the size limit of a journal record is lowered, so that the journal holds at
 * least this many records.
 */
const MIN_RECORDS = 8;

const PREV_CHAIN_AT = 4;
const ID_LENGTH_AT = 8;
const LOG_ID_AT = 9;

/** The slots with the sequence numbers from..to-1. */
export interface SlotRange {
  readonly from: number;
  readonly to: number;
}

export interface SlotHeader {
  /** The random number by which hard states name this journal. */
  readonly id: number;
  /** The number of slots that were written before this one. */
  readonly sequence: number;
  /** The first slot that may hold entries that are in no segment. A record begins there. */
  readonly oldest: number;
  /** The number of slots in the file. */
  readonly slots: number;
  readonly recordBytes: number;
  /** The number of slots of the same record before this one. */
  readonly part: number;
  /**
   * The most slots that the next journal record may have. It tells recovery how many slots a torn
   * write can have affected. Earlier releases write 0.
   */
  readonly nextSlots: number;
  /**
   * The slots that are about to be overwritten, to remove deleted entries from the disk. An empty
   * journal record with this field is written before the overwriting begins. It tells recovery that
   * a crash may have torn these slots.
   */
  readonly erases?: SlotRange | undefined;
}

/** Consecutive frames of one log. */
export interface Group {
  readonly logId: LogId;
  /** The chain of the entry before the first frame. */
  readonly prevChain: number;
  readonly chunks: readonly Uint8Array[];
}

/** Returns the positions of the two copies of the slot with this sequence number. */
export function copiesOf(
  { slots }: Pick<SlotHeader, "slots">,
  sequence: number,
): readonly [number, number] {
  const first = (sequence % slots) * SLOT_BYTES;
  return [first, first + JOURNAL_COPY_BYTES];
}

/**
 * Returns the most slots that one journal record may have. This limit is part of the file format,
 * because it tells recovery how far a torn write may reach.
 */
export function maxRecordSlots(slots: number): number {
  return Math.min(MAX_RECORD_SLOTS, Math.floor(slots / MIN_RECORDS));
}

/** A record without groups has a slot too. */
export function slotsFor(recordBytes: number): number {
  return Math.max(1, Math.ceil(recordBytes / PART_BYTES));
}

/** The bytes that a group takes in a record. Ids of logs are ASCII. */
export function groupBytes(logId: LogId, frameBytes: number): number {
  return LOG_ID_AT + logId.length + frameBytes;
}

/** Writes a record to the beginning of `into`, and returns its length. */
export function encodeGroups(into: Buffer, groups: readonly Group[]): number {
  let at = 0;
  for (const { logId, prevChain, chunks } of groups) {
    into.writeUInt32LE(byteLengthOf(chunks), at);
    into.writeUInt32LE(prevChain, at + PREV_CHAIN_AT);
    into.writeUInt8(logId.length, at + ID_LENGTH_AT);
    at += LOG_ID_AT + into.write(logId, at + LOG_ID_AT, "latin1");

    for (const chunk of chunks) {
      into.set(chunk, at);
      at += chunk.length;
    }
  }
  return at;
}

/** A group as it was read. Its frames are not verified yet. */
export interface DecodedGroup extends Omit<Group, "chunks"> {
  readonly bytes: Uint8Array;
  /** Where the frames begin in the record. */
  readonly start: number;
}

/** Returns undefined if the lengths of the groups do not add up to the record. */
export function decodeGroups(record: Buffer): readonly DecodedGroup[] | undefined {
  const groups: DecodedGroup[] = [];
  for (let at = 0; at < record.length;) {
    if (at + LOG_ID_AT > record.length) return undefined;
    const start = at + LOG_ID_AT + record.readUInt8(at + ID_LENGTH_AT);
    const end = start + record.readUInt32LE(at);
    if (end > record.length) return undefined;

    const logId = record.toString("latin1", at + LOG_ID_AT, start);
    const prevChain = record.readUInt32LE(at + PREV_CHAIN_AT);
    groups.push({ logId, prevChain, bytes: record.subarray(start, end), start });
    at = end;
  }
  return groups;
}

/** Fills both copies of `slot` with the header and with the part of `record` that it names. */
export function encodeSlot(slot: Buffer, header: SlotHeader, record: Buffer): void {
  const view = viewOf(slot);

  slot.set(MAGIC, 0);
  view.setUint32(ID_AT, header.id, true);
  writeU64(view, SEQUENCE_AT, header.sequence);
  writeU64(view, OLDEST_AT, header.oldest);
  view.setUint32(SLOTS_AT, header.slots, true);
  view.setUint32(RECORD_BYTES_AT, header.recordBytes, true);
  view.setUint32(PART_AT, header.part, true);
  view.setUint32(NEXT_SLOTS_AT, header.nextSlots, true);

  const from = header.part * PART_BYTES;
  const to = Math.min(from + PART_BYTES, header.recordBytes);
  const copied = record.copy(slot, SLOT_HEADER_BYTES, from, to);
  slot.fill(0, SLOT_HEADER_BYTES + copied, JOURNAL_COPY_BYTES);

  if (header.erases !== undefined) {
    writeU64(view, ERASES_FROM_AT, header.erases.from);
    writeU64(view, ERASES_TO_AT, header.erases.to);
  }

  view.setUint32(CRC_AT, crcOf(slot), true);
  slot.copyWithin(JOURNAL_COPY_BYTES, 0, JOURNAL_COPY_BYTES);
}

/** Decodes one copy of a slot. Returns undefined if it was never written, is torn or is corrupt. */
export function decodeSlotHeader(copy: Uint8Array): SlotHeader | undefined {
  if (copy.length < JOURNAL_COPY_BYTES || !MAGIC.equals(copy.subarray(0, MAGIC.length))) {
    return undefined;
  }
  const view = viewOf(copy);
  if (view.getUint32(CRC_AT, true) !== crcOf(copy)) return undefined;

  return {
    id: view.getUint32(ID_AT, true),
    sequence: readU64(view, SEQUENCE_AT),
    oldest: readU64(view, OLDEST_AT),
    slots: view.getUint32(SLOTS_AT, true),
    recordBytes: view.getUint32(RECORD_BYTES_AT, true),
    part: view.getUint32(PART_AT, true),
    nextSlots: view.getUint32(NEXT_SLOTS_AT, true),
    erases: erasureIn(view),
  };
}

function erasureIn(view: DataView): SlotRange | undefined {
  if (view.getUint32(RECORD_BYTES_AT, true) > 0) return undefined;
  const range = { from: readU64(view, ERASES_FROM_AT), to: readU64(view, ERASES_TO_AT) };
  return range.from < range.to ? range : undefined;
}

/**
 * Whether the bytes look like one of the two copies of a journal slot, which means that most bytes
 * of the magic number are intact. A copy with a flipped bit still passes this test. A copy that
 * other data has overwritten does not.
 */
export function resemblesCopy(copy: Uint8Array): boolean {
  return MAGIC.filter((byte, at) => copy[at] === byte).length > MAGIC.length / 2;
}

function crcOf(copy: Uint8Array): number {
  return crc32(copy.subarray(ID_AT, JOURNAL_COPY_BYTES));
}
