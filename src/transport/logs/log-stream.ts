/**
 * This file defines what the multiplexer needs from a stream between two nodes
 * (docs/internals/wire.md).
 */
import { MAX_INFLIGHT_BYTES } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import type { Clock, Scheduler, SinceCongested } from "../../common/platform.ts";
import type { Handshake, LogPeerHandler, PeerMessage } from "../peer-transport.ts";
import type { ReplicationSpans } from "../replication-spans.ts";
import type { Pulses } from "./pulses.ts";

/** Requests come from the node that opened the stream, answers from the other one. */
export type LogMessage = { readonly logId: LogId } & (
  | {
      readonly kind: "raft";
      readonly message: PeerMessage;
      /** An answer has the sender's {@link LogStreamContext.newestLog}. */
      readonly newestLog?: number | undefined;
    }
  /** A handshake, or the answer with the same `callId`. */
  | { readonly kind: "meet"; readonly callId: number; readonly handshake: Handshake }
  /** For this log alone, the AppendEntries stream has ended. */
  | { readonly kind: "closed" }
  /** This answer says that the log is not open on the answering node. */
  | { readonly kind: "unknown" }
  /** The leader of this log has quiesced. */
  | { readonly kind: "quiesce" }
  /** A sign of life of the whole node, or the answer to one, with the sender's wall clock. */
  | { readonly kind: "pulse"; readonly wallMs: number }
);

/** A pulse is about no single log, so its log id is empty. */
export function pulseAt(wallMs: number): LogMessage {
  return { logId: "", kind: "pulse", wallMs: Math.max(0, Math.round(wallMs)) };
}

/** A received message. The kind `invalid` stands for bytes that could not be decoded. */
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
  /** Ends the stream. The stream's listener may be notified before this returns. */
  abort(): void;
  readonly sinceCongested?: SinceCongested;
}

export interface LogStreamListener {
  received(batch: readonly ReceivedLogMessage[]): void;
  /** Called when the stream has ended or could not be opened. A second call does nothing. */
  ended(): void;
}

/** The listener of the node that opens the stream. */
export interface OutgoingListener extends LogStreamListener {
  /** Called when the expected peer has answered, so that the stream is open. */
  opened(): void;
}

/** Limits of one stream, for all logs together. */
export interface LogStreamLimits {
  /** The size at which a batch is full. No batch is written while this much is still unwritten. */
  readonly batchBytes: number;
  /**
   * The limit for waiting messages. Above it, the log with the most waiting entries loses them, and
   * its replication starts again.
   */
  readonly waitingBytes: number;
}

export const LOG_STREAM_LIMITS: LogStreamLimits = {
  batchBytes: 256 << 10,
  // This covers the window that all logs share, and the little that each may send beyond it.
  waitingBytes: 2 * MAX_INFLIGHT_BYTES,
};

/** What all streams of a node share. */
export interface LogStreamContext {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly limits: LogStreamLimits;
  /** If omitted, entries are not traced. */
  readonly newSpans?: ((log: string | undefined) => ReplicationSpans) | undefined;
  /** The logs that are open here. */
  readonly handlers: ReadonlyMap<LogId, LogPeerHandler>;
  readonly pulses: Pulses;
  /** The highest sequence number of a log that was open here, or that an answer has reported. */
  newestLog: number;
}

/** A log that got a message within this time needs no other sign of life. */
export const RECENT_MS = 160;
