/**
 * Codecs for the two messages that replicate every entry. They are much faster than protobufjs.
 * Where they return undefined, protobufjs does the work.
 */
import { varintSize, writeVarint } from "./protobuf.ts";
import type { AppendEntriesRequest, AppendEntriesResponse } from "../messages/raft-messages.ts";
import { readCounter, readString, isPlain, NO_BYTES, uint32, plainDecoder } from "./fields.ts";

/** Tags of `AppendEntriesRequest`: field number << 3 | wire type. */
const ENTRIES_TAGS = {
  term: 0x08,
  leaderId: 0x12,
  prevLogIndex: 0x18,
  prevLogTerm: 0x20,
  prevChain: 0x28,
  leaderCommit: 0x30,
  readRound: 0x38,
  frames: 0x42,
  logTimeMs: 0x48,
} as const;

/** The fields that come from the core. */
type EntriesHead = Omit<AppendEntriesRequest, "frames" | "prevChain" | "logTimeMs" | "traced">;

/**
 * Encodes an AppendEntries with its frames. protobufjs would need the chunks in one piece first:
 * one more copy of everything that is replicated.
 */
export function encodeAppendEntries(
  message: EntriesHead,
  frames: readonly Uint8Array[],
  prevChain: number,
  clockMs = 0,
): Buffer {
  const numbers: readonly (readonly [tag: number, value: number])[] = [
    [ENTRIES_TAGS.term, message.term],
    [ENTRIES_TAGS.prevLogIndex, message.prevLogIndex],
    [ENTRIES_TAGS.prevLogTerm, message.prevLogTerm],
    [ENTRIES_TAGS.prevChain, prevChain],
    [ENTRIES_TAGS.leaderCommit, message.leaderCommit],
    [ENTRIES_TAGS.readRound, message.readRound],
  ];

  const leaderIdBytes = Buffer.byteLength(message.leaderId);
  const frameBytes = frames.reduce((sum, chunk) => sum + chunk.length, 0);
  let size = 1 + varintSize(leaderIdBytes) + leaderIdBytes;
  for (const [, value] of numbers) size += 1 + varintSize(value);
  if (frameBytes > 0) size += 1 + varintSize(frameBytes) + frameBytes;
  if (clockMs > 0) size += 1 + varintSize(clockMs);

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const [tag, value] of numbers) {
    bytes[at] = tag;
    at = writeVarint(bytes, at + 1, value);
    if (tag !== ENTRIES_TAGS.term) continue;
    bytes[at] = ENTRIES_TAGS.leaderId;
    at = writeVarint(bytes, at + 1, leaderIdBytes);
    at += bytes.write(message.leaderId, at, leaderIdBytes, "utf8");
  }

  if (frameBytes > 0) {
    bytes[at] = ENTRIES_TAGS.frames;
    at = writeVarint(bytes, at + 1, frameBytes);
    for (const chunk of frames) {
      bytes.set(chunk, at);
      at += chunk.length;
    }
  }

  if (clockMs > 0) {
    bytes[at] = ENTRIES_TAGS.logTimeMs;
    writeVarint(bytes, at + 1, clockMs);
  }
  return bytes;
}

/** Decodes a request that has no traced entries. The frames of the result are a view of `bytes`. */
export const decodePlainEntries = plainDecoder((reader): AppendEntriesRequest | undefined => {
  const message = {
    term: 0,
    leaderId: "",
    prevLogIndex: 0,
    prevLogTerm: 0,
    prevChain: 0,
    leaderCommit: 0,
    readRound: 0,
    frames: NO_BYTES,
    logTimeMs: 0,
    traced: [],
  };

  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === ENTRIES_TAGS.term) message.term = readCounter(reader);
    else if (tag === ENTRIES_TAGS.leaderId) message.leaderId = readString(reader);
    else if (tag === ENTRIES_TAGS.prevLogIndex) message.prevLogIndex = readCounter(reader);
    else if (tag === ENTRIES_TAGS.prevLogTerm) message.prevLogTerm = readCounter(reader);
    else if (tag === ENTRIES_TAGS.prevChain) message.prevChain = uint32(reader);
    else if (tag === ENTRIES_TAGS.leaderCommit) message.leaderCommit = readCounter(reader);
    else if (tag === ENTRIES_TAGS.readRound) message.readRound = readCounter(reader);
    else if (tag === ENTRIES_TAGS.frames) message.frames = reader.view();
    else if (tag === ENTRIES_TAGS.logTimeMs) message.logTimeMs = readCounter(reader);
    else return undefined;
  }
  return message;
});

const RESULT_TERM = 0x08;
const MATCH_INDEX = 0x10;
const READ_ROUND = 0x18;
const DISK_LOW = 0x28;
const WALL_MS = 0x38;
const READERS_WAIT = 0x40;

/**
 * Encodes the usual AppendEntries response quickly. Returns undefined if the response reports a
 * conflict, a corrupt entry, or a reason why the follower is unfit to lead.
 */
export function encodePlainResult(message: AppendEntriesResponse): Buffer | undefined {
  const { term, matchIndex, readRound, conflict, diskLow, firstFaulty, wallMs, readersWait } =
    message;
  if (conflict !== null || firstFaulty !== undefined || message.unfitness !== undefined) {
    return undefined;
  }
  if (!isPlain(term) || !isPlain(matchIndex)) return undefined;
  if (!isPlain(readRound) || !isPlain(wallMs)) return undefined;

  const numbers = varintSize(term) + varintSize(matchIndex) + varintSize(readRound);
  const readersBytes = readersWait === undefined ? 0 : 2;
  const bytes = Buffer.allocUnsafe(5 + numbers + 1 + varintSize(wallMs) + readersBytes);

  bytes[0] = RESULT_TERM;
  let at = writeVarint(bytes, 1, term);
  bytes[at] = MATCH_INDEX;
  at = writeVarint(bytes, at + 1, matchIndex);
  bytes[at] = READ_ROUND;
  at = writeVarint(bytes, at + 1, readRound);
  bytes[at] = DISK_LOW;
  at = writeVarint(bytes, at + 1, diskLow ? 1 : 0);
  bytes[at] = WALL_MS;
  at = writeVarint(bytes, at + 1, wallMs);

  if (readersWait === undefined) return bytes;
  bytes[at] = READERS_WAIT;
  bytes[at + 1] = readersWait ? 1 : 0;
  return bytes;
}

export const decodePlainResult = plainDecoder((reader): AppendEntriesResponse | undefined => {
  const message = {
    term: 0,
    matchIndex: 0,
    readRound: 0,
    conflict: null,
    diskLow: false,
    wallMs: 0,
    readersWait: undefined as boolean | undefined,
  };

  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === RESULT_TERM) message.term = readCounter(reader);
    else if (tag === MATCH_INDEX) message.matchIndex = readCounter(reader);
    else if (tag === READ_ROUND) message.readRound = readCounter(reader);
    else if (tag === DISK_LOW) message.diskLow = uint32(reader) !== 0;
    else if (tag === WALL_MS) message.wallMs = readCounter(reader);
    else if (tag === READERS_WAIT) message.readersWait = uint32(reader) !== 0;
    else return undefined;
  }
  return message;
});
