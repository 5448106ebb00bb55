import { failInvariant } from "../../common/assert.ts";
import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  chainFollowsAt,
  checkFrame,
  encodedLength,
  encodeFrameInto,
  type EntryType,
  type Frame,
  FrameBlock,
  type FrameHeader,
  type FrameStamp,
  headerChainAt,
  type PayloadEncryptor,
  payloadOf,
  viewOf,
} from "../../common/frame.ts";
import { FAULT_WORDS } from "../disk/corruption.ts";
import type { LogEnd, LogStart, LogTail, RollSettings, StampInput } from "../types.ts";
import { INDEX_ENTRY_BYTES, INDEX_HEADER_BYTES, type SegmentStart } from "./index-entry.ts";

/** The start of a log that has never had an entry. */
export function logOrigin(chainSeed: number): LogStart {
  return {
    last: { index: 0 as LogIndex, term: 0 as Term },
    nextOffset: 0 as Offset,
    chain: chainSeed,
    timestamp: 0,
  };
}

/** The tail of a log without entries after `start`. Its first entry always starts a segment. */
export function tailBehind(start: LogStart): LogTail {
  return {
    ...start,
    segmentFirstIndex: 0 as LogIndex,
    segmentBytes: 0,
    segmentFirstTimestamp: 0,
    segmentRecords: 0,
    segmentNonDataBytes: 0,
    rollRequested: false,
  };
}

/** Where the first segment after `start` begins. */
export function startBehind({ last, nextOffset, chain }: LogStart): SegmentStart {
  return {
    baseOffset: nextOffset,
    firstIndex: (last.index + 1) as LogIndex,
    prevTerm: last.term,
    prevChain: chain,
  };
}

/**
 * A segment that has no records accepts further entries without records up to this size, however
 * small `segment.bytes` is. Uploading and deleting a segment writes about 1 KiB of such entries. If
 * they filled another segment, log maintenance would never finish.
 */
export const MIN_BYTES_WITHOUT_RECORDS = 4096;

/**
 * A segment ends once its entries without records have this size, however large `segment.bytes` is.
 * A start applies all of them again from the last checkpoint on, and a queue writes very many.
 */
export const MAX_NON_DATA_BYTES = 4 << 20;

/**
 * Whether an entry of `frameBytes` bytes that would get this stamp starts a new segment. Only the
 * leader decides this. Followers obey the frame's `segmentFirstIndex`.
 */
function startsSegment(
  tail: LogTail,
  settings: RollSettings,
  frameBytes: number,
  { index, segmentFirstIndex, timestamp }: FrameStamp,
  recordCount: number,
): boolean {
  if (tail.segmentBytes === 0 || tail.rollRequested) return true;

  const bytes = tail.segmentBytes + frameBytes;
  const records = tail.segmentRecords + recordCount;
  if (records === 0 && bytes <= MIN_BYTES_WITHOUT_RECORDS) return false;
  if (bytes > settings.segmentBytes) return true;

  // The first batch always fits, and so does an entry without records.
  const hasTooMany =
    tail.segmentRecords > 0 && recordCount > 0 && records > (settings.segmentRecords ?? Infinity);
  const indexBytes = INDEX_HEADER_BYTES + (index - segmentFirstIndex + 1) * INDEX_ENTRY_BYTES;
  const isFull =
    hasTooMany ||
    indexBytes > (settings.indexBytes ?? Infinity) ||
    tail.segmentNonDataBytes >= MAX_NON_DATA_BYTES;
  if (isFull && bytes > (settings.minBytes ?? 0)) return true;

  if (settings.segmentMs === undefined) return false;
  return timestamp - tail.segmentFirstTimestamp >= settings.segmentMs;
}

/**
 * A segment also ends when the term passes a multiple of this. Each run of a short program is a
 * term, and reads what the earlier runs have added to the active segment.
 */
export const TERMS_PER_SEGMENT = 256;

function passesTermMark(
  { last, segmentBytes }: LogTail,
  settings: RollSettings,
  term: Term,
): boolean {
  const passes = Math.floor(term / TERMS_PER_SEGMENT) > Math.floor(last.term / TERMS_PER_SEGMENT);
  return passes && segmentBytes > (settings.minBytes ?? 0);
}

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

/**
 * Builds the frames for entries that follow `tail`, and gives each its index, offset, segment,
 * checksums and chain. The timestamp is `nowWallMs`, or the tail's if that is later. It can
 * decrease only at an entry that starts a time period, which always starts a segment too.
 *
 * The frames share one allocation, so they can be written and sent without copying. `encryptor`
 * encrypts only data entries, because every node must read the other entries.
 */
export function stampBlock(
  tail: LogTail,
  settings: RollSettings,
  term: Term,
  nowWallMs: number,
  inputs: readonly StampInput[],
  encryptor?: PayloadEncryptor,
): FrameBlock {
  const encryptorOf = (type: EntryType) => (type === "data" ? encryptor : undefined);

  let byteLength = 0;
  for (const { type, payload } of inputs) byteLength += encodedLength(payload, encryptorOf(type));
  const bytes = Buffer.allocUnsafe(byteLength);
  const view = viewOf(bytes);

  const end: Writable<LogTail> = { ...tail };
  const stamp = firstStamp(tail, term, Math.max(tail.timestamp, nowWallMs));
  let at = 0;

  for (const { type, payload, recordCount, producer } of inputs) {
    const length = encodedLength(payload, encryptorOf(type));
    const startsPeriod = isTimePeriod(type, payload);
    if (startsPeriod) stamp.timestamp = nowWallMs;
    const isDue = startsPeriod || (at === 0 && passesTermMark(tail, settings, term));
    if (isDue || startsSegment(end, settings, length, stamp, recordCount)) {
      stamp.segmentFirstIndex = stamp.index;
      end.segmentBytes = 0;
      end.segmentRecords = 0;
      end.segmentNonDataBytes = 0;
      end.segmentFirstTimestamp = stamp.timestamp;
    }

    stamp.type = type;
    stamp.recordCount = recordCount;
    stamp.producer = producer;
    end.chain = encodeFrameInto(bytes, view, at, stamp, payload, end.chain, encryptorOf(type));

    end.segmentBytes += length;
    end.segmentRecords += recordCount;
    if (recordCount === 0) end.segmentNonDataBytes += length;
    end.rollRequested = isRollRequest(type, payload);

    at += length;
    stamp.index = (stamp.index + 1) as LogIndex;
    stamp.baseOffset = (stamp.baseOffset + recordCount) as typeof stamp.baseOffset;
  }

  return new FrameBlock(bytes, view);
}

/** Returns the stamp of the next entry. The caller reuses this object for the whole group. */
function firstStamp(tail: LogTail, term: Term, timestamp: number): Writable<FrameStamp> {
  return {
    type: "data",
    index: (tail.last.index + 1) as LogIndex,
    term,
    baseOffset: tail.nextOffset,
    segmentFirstIndex: tail.segmentFirstIndex,
    timestamp,
    recordCount: 0,
    producer: undefined,
  };
}

/**
 * Parses `bytes` into frames. Verifies their checksums, the chain from `prevChain` on, and the
 * rules of {@link followFault}.
 * @throws LogError CORRUPT if the bytes are not intact, consecutive frames.
 */
export function parseBlock(bytes: Uint8Array, prevChain: number | undefined): FrameBlock {
  const view = viewOf(bytes);
  let chain = prevChain;
  for (let at = 0; at < bytes.length;) {
    const length = checkFrame(view, at, chain);
    if (typeof length === "string") {
      throw new LogError("CORRUPT", `byte ${at} of received frames: ${FAULT_WORDS[length]}`);
    }
    chain = headerChainAt(view, at);
    at += length;
  }

  const frames = new FrameBlock(bytes, view);
  const fault = frames.count < 2 ? undefined : followFault(endBehind(frames.header(0)), frames, 1);
  if (fault === undefined) return frames;

  const [first, last] = [frames.header(0).index, frames.header(frames.count - 1).index];
  throw new LogError("CORRUPT", `entries ${first} to ${last} do not follow each other: ${fault}`);
}

/** The end of a log whose last entry has this header. */
function endBehind(header: FrameHeader): LogEnd {
  const { index, term, chain, timestamp, segmentFirstIndex } = header;
  const nextOffset = (header.baseOffset + header.recordCount) as Offset;
  return { last: { index, term }, nextOffset, chain, timestamp, segmentFirstIndex };
}

/** Payload of `control: roll`, which ends a segment. */
export const ROLL_REQUEST = new TextEncoder().encode('{"control":"roll"}');

/** Whether the entry after this one must start a segment. */
export function isRollRequest(type: EntryType, payload: Uint8Array): boolean {
  return type === "control" && isSame(payload, ROLL_REQUEST);
}

/**
 * Checks that the frames from `first` to `last` continue a log that ends at `end`. Returns the rule
 * that they break, or undefined if they break none.
 */
export function followFault(
  end: LogEnd,
  frames: FrameBlock,
  first = 0,
  last = frames.count - 1,
): string | undefined {
  const { nextOffset, chain, timestamp, segmentFirstIndex } = end;
  if (!chainFollowsAt(frames.view, frames.start(first), chain)) {
    return "frames continue the tail's chain";
  }

  let { index, term }: { index: number; term: number } = end.last;
  let offset: number = nextOffset;
  let time = timestamp;
  let segment: number = segmentFirstIndex;

  for (let at = first; at <= last; at++) {
    const header = frames.header(at);
    const { recordCount, segmentFirstIndex: ofSegment } = header;
    if (header.index !== index + 1) return "indexes have no gaps";
    if (header.baseOffset !== offset) return "offsets have no gaps";
    if (header.term < term) return "terms never fall";
    if (header.timestamp < time && !timeMayFallAt(frames.frame(at))) {
      return "timestamps fall only where a time period starts";
    }
    if ((header.type === "data") !== recordCount > 0) return "only data has records";
    if (ofSegment !== segment && ofSegment !== index + 1) {
      return "an entry continues or starts a segment";
    }

    index++;
    term = header.term;
    offset += recordCount;
    time = header.timestamp;
    segment = ofSegment;
  }

  return undefined;
}

/** Asserts that appended frames continue the log: index, offset, chain, terms and times. */
export function assertFollows(tail: LogEnd, frames: FrameBlock): void {
  const fault = followFault(tail, frames);
  if (fault !== undefined) failInvariant(fault);
}

/** Payload of `control: time`, the only entry that may be stamped earlier than the one before. */
const TIME_PERIOD = new TextEncoder().encode('{"control":"time"}');

/** Whether the entry starts a time period, and with it a segment. */
export function isTimePeriod(type: EntryType, payload: Uint8Array): boolean {
  return type === "control" && isSame(payload, TIME_PERIOD);
}

function isSame(payload: Uint8Array, other: Uint8Array): boolean {
  return payload.length === other.length && other.every((byte, at) => payload[at] === byte);
}

/** Whether `frame` may be stamped earlier than the entry before it. */
function timeMayFallAt(frame: Frame): boolean {
  const { type, index, segmentFirstIndex } = frame.header;
  return segmentFirstIndex === index && isTimePeriod(type, payloadOf(frame));
}
