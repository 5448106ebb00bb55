/** What the multiplexer needs of a stream between two nodes (docs/internals/wire.md). */
import { MAX_INFLIGHT_BYTES } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import type { Clock, Scheduler, SinceCongested } from "../../common/ports.ts";
import type { Handshake, LogPeerHandler, PeerMessage } from "../peer-transport.ts";
import type { ReplicationSpans } from "../replication-spans.ts";

/** Requests come from the node that opened the stream, answers from the other one. */
export type LogMessage = { readonly logId: LogId } & (
  | { readonly kind: "raft"; readonly message: PeerMessage }
  /** A handshake, or the answer with the same `callId`. */
  | { readonly kind: "meet"; readonly callId: number; readonly handshake: Handshake }
  /** For this log alone, the AppendEntries stream has ended. */
  | { readonly kind: "closed" }
  /** An answer: the log is not open there. */
  | { readonly kind: "unknown" }
);

/** A received message; `invalid` stands for bytes that are none. */
export type ReceivedLogMessage = LogMessage | { readonly logId: LogId; readonly kind: "invalid" };

/** A message that is ready to be written. It shares no memory with its sender. */
export interface Packed {
  readonly bytes: number;
}

/** One end of a stream. */
export interface LogStream<Item extends Packed> {
  pack(message: LogMessage): Item;
  /** Calls `written` when the batch has left this process's memory. */
  write(batch: readonly Item[], written: () => void): void;
  /** Ends the stream. Its listener may be told so at once. */
  abort(): void;
  readonly sinceCongested?: SinceCongested;
}

export interface LogStreamListener {
  received(batch: readonly ReceivedLogMessage[]): void;
  /** The stream has ended, or could not be opened. A second call does nothing. */
  ended(): void;
}

/** The listener of the node that opens the stream. */
export interface OutgoingListener extends LogStreamListener {
  /** The right peer has answered. */
  opened(): void;
}

/** Limits of one stream, for all logs together. */
export interface LogStreamLimits {
  /** A batch is full at this size, and no other is written while as much is unwritten. */
  readonly batchBytes: number;
  /** Messages that wait. Beyond it, the log with the most entries loses them and starts again. */
  readonly waitingBytes: number;
}

export const LOG_STREAM_LIMITS: LogStreamLimits = {
  batchBytes: 256 << 10,
  // The window that all logs share, and the little that each may send beyond it.
  waitingBytes: 2 * MAX_INFLIGHT_BYTES,
};

/** What all streams of a node share. */
export interface LogStreamContext {
  readonly clock: Pick<Clock, "nowMs">;
  readonly scheduler: Scheduler;
  readonly limits: LogStreamLimits;
  /** Absent: entries are not traced. */
  readonly newSpans?: ((log: string | undefined) => ReplicationSpans) | undefined;
  /** The logs that are open here. */
  readonly handlers: ReadonlyMap<LogId, LogPeerHandler>;
}

/** A log that got a message within this time needs no other sign of life. */
export const RECENT_MS = 160;
