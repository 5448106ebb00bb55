import type { LogIndex, Term } from "../common/brand.ts";
import type { AppendEntries, AppendEntriesResult } from "../raft/index.ts";
import { encodeAppendEntries } from "../wire/codecs/append-entries.ts";
import { raftService } from "../wire/protos.ts";
import type {
  AppendEntriesRequest,
  AppendEntriesResponse,
  TracedEntry,
} from "../wire/messages/raft-messages.ts";
import { unlessZero } from "./call-codec.ts";
import type { PeerMessage } from "./peer-transport.ts";

/** Converts a request from the wire without copying its frames. */
export function fromAppendEntriesRequest(request: AppendEntriesRequest): PeerMessage {
  const message: AppendEntries = {
    type: "AppendEntries",
    term: request.term as Term,
    leaderId: request.leaderId,
    prevLogIndex: request.prevLogIndex as LogIndex,
    prevLogTerm: request.prevLogTerm as Term,
    // `receiveFrames` fills this field when it has checked the frames.
    entries: [],
    leaderCommit: request.leaderCommit as LogIndex,
    readRound: request.readRound,
  };

  const frames = request.frames.length === 0 ? [] : [request.frames];
  const { prevChain, logTimeMs, traced } = request;
  const whole = { message, frames, prevChain, clockMs: unlessZero(logTimeMs) };
  return traced.length === 0 ? whole : { ...whole, traced };
}

export function toAppendEntriesResponse(
  result: AppendEntriesResult,
  wallMs = 0,
): AppendEntriesResponse {
  const { term, matchIndex, readRound, conflict, diskLow, firstFaulty, readersWait } = result;
  const whole = {
    term,
    matchIndex,
    readRound,
    conflict: conflict ?? null,
    diskLow,
    wallMs,
    readersWait,
    unfitness: result.unfitness,
  };
  return firstFaulty === undefined ? whole : { ...whole, firstFaulty };
}

export function fromAppendEntriesResponse(response: AppendEntriesResponse): PeerMessage {
  const { term, matchIndex, readRound, conflict, diskLow, firstFaulty } = response;
  const message: AppendEntriesResult = {
    type: "AppendEntriesResult",
    term: term as Term,
    matchIndex: matchIndex as LogIndex,
    conflict:
      conflict === null
        ? undefined
        : {
            prevLogIndex: conflict.prevLogIndex as LogIndex,
            conflictTerm: conflict.conflictTerm as Term | undefined,
            conflictIndex: conflict.conflictIndex as LogIndex,
          },
    readRound,
    diskLow,
    readersWait: response.readersWait || undefined,
    unfitness: response.unfitness,
    ...(firstFaulty === undefined ? {} : { firstFaulty: firstFaulty as LogIndex }),
  };
  return { message, frames: [], prevChain: 0, clockMs: unlessZero(response.wallMs) };
}

interface Encoded {
  readonly message: AppendEntries;
  readonly frames: readonly Uint8Array[];
  readonly prevChain: number;
  readonly clockMs: number | undefined;
  readonly bytes: Buffer;
}

/**
 * Encodes the messages of a leader. Followers that keep up receive identical messages one after the
 * other, so the encoder reuses the bytes of the last message.
 */
export class AppendEntriesEncoder {
  #last: Encoded | undefined;

  encode({ frames, prevChain, clockMs, traced }: PeerMessage, message: AppendEntries): Buffer {
    const last = this.#last;
    const beside = last?.prevChain === prevChain && last.clockMs === clockMs;
    if (last !== undefined && beside && isSame(last, message, frames)) return last.bytes;
    const untraced = encodeAppendEntries(message, frames, prevChain, clockMs);
    const bytes = traced?.length ? Buffer.concat([untraced, encodeTraced(traced)]) : untraced;
    this.#last = { message, frames, prevChain, clockMs, bytes };
    return bytes;
  }
}

/** Encodes only the `traced` field. Protobuf lets the caller append it to the other fields. */
function encodeTraced(traced: readonly TracedEntry[]): Buffer {
  return raftService().AppendEntries.requestSerialize({
    traced,
  } as unknown as AppendEntriesRequest);
}

function isSame(last: Encoded, message: AppendEntries, frames: readonly Uint8Array[]): boolean {
  const { term, leaderId, prevLogIndex, prevLogTerm, leaderCommit, readRound } = last.message;
  return (
    message.prevLogIndex === prevLogIndex &&
    message.prevLogTerm === prevLogTerm &&
    message.leaderCommit === leaderCommit &&
    message.term === term &&
    message.readRound === readRound &&
    message.leaderId === leaderId &&
    frames.length === last.frames.length &&
    frames.every((chunk, at) => isSameMemory(chunk, last.frames[at]))
  );
}

/** A leader never changes an entry of its own term, so the same memory holds the same bytes. */
function isSameMemory(chunk: Uint8Array, other: Uint8Array | undefined): boolean {
  return (
    chunk.buffer === other?.buffer &&
    chunk.byteOffset === other.byteOffset &&
    chunk.length === other.length
  );
}
