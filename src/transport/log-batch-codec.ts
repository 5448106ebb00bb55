/** A message on the stream that named logs share. Its body is encoded as for the default log. */
import { unreachable } from "../common/assert.ts";
import { MAX_APPEND_ENTRIES_BYTES } from "../common/limits.ts";
import { isLogId } from "../common/log-id.ts";
import { accept } from "../wire/call-network.ts";
import { raftService } from "../wire/protos.ts";
import type { WireLogBatch, WireLogMessage } from "../wire/messages/raft-messages.ts";
import {
  type AppendEntriesEncoder,
  fromAppendEntriesRequest,
  fromAppendEntriesResponse,
  toAppendEntriesResponse,
} from "./append-entries-codec.ts";
import {
  fromReadIndexRequest,
  fromReadIndexResponse,
  fromRequestVoteRequest,
  fromRequestVoteResponse,
  fromTimeoutNowRequest,
  fromWireHandshake,
  toReadIndexResponse,
  toWireHandshake,
  withoutFrames,
} from "./call-codec.ts";
import {
  type LogMessage,
  type Packed,
  pulseAt,
  type ReceivedLogMessage,
} from "./logs/log-stream.ts";
import type { PeerMessage } from "./peer-transport.ts";

export type PackedLogMessage = WireLogMessage & Packed;

type Content = Pick<WireLogMessage, "kind" | "body">;

/** The approximate size of a message's fields other than the body. */
const ENVELOPE_BYTES = 32;
const NO_BYTES = Buffer.alloc(0);

export function packLogMessage(
  message: LogMessage,
  encoder: AppendEntriesEncoder,
): PackedLogMessage {
  const { kind, body } = contentOf(message, encoder);
  const callId = message.kind === "meet" ? message.callId : 0;
  const packed = { logId: message.logId, kind, body, callId, bytes: body.length + ENVELOPE_BYTES };
  if (message.kind === "raft" && message.newestLog !== undefined) {
    return { ...packed, newestLog: message.newestLog };
  }
  return message.kind === "pulse" ? { ...packed, wallMs: message.wallMs } : packed;
}

function contentOf(message: LogMessage, encoder: AppendEntriesEncoder): Content {
  switch (message.kind) {
    case "raft":
      return raftContentOf(message.message, encoder);
    case "meet": {
      const body = raftService().Meet.requestSerialize(toWireHandshake(message.handshake));
      return { kind: "MEETING", body };
    }
    case "closed":
      return { kind: "CLOSED", body: NO_BYTES };
    case "unknown":
      return { kind: "UNKNOWN_LOG", body: NO_BYTES };
    case "quiesce":
      return { kind: "REST", body: NO_BYTES };
    case "pulse":
      return { kind: "PULSE", body: NO_BYTES };
    default:
      return unreachable(message);
  }
}

function raftContentOf(whole: PeerMessage, encoder: AppendEntriesEncoder): Content {
  const { AppendEntries, ReadIndex, RequestVote, TimeoutNow } = raftService();
  const { message, clockMs: wallMs = 0 } = whole;
  switch (message.type) {
    case "AppendEntries":
      return { kind: "APPEND_ENTRIES_REQUEST", body: encoder.encode(whole, message) };
    case "AppendEntriesResult": {
      const body = AppendEntries.responseSerialize(toAppendEntriesResponse(message, wallMs));
      return { kind: "APPEND_ENTRIES_RESPONSE", body };
    }
    case "RequestVote":
      return { kind: "REQUEST_VOTE_REQUEST", body: RequestVote.requestSerialize(message) };
    case "RequestVoteResult": {
      const body = RequestVote.responseSerialize({ ...message, wallMs });
      return { kind: "REQUEST_VOTE_RESPONSE", body };
    }
    case "TimeoutNow":
      return { kind: "TIMEOUT_NOW_REQUEST", body: TimeoutNow.requestSerialize(message) };
    case "ReadIndex":
      return { kind: "READ_INDEX_REQUEST", body: ReadIndex.requestSerialize(message) };
    case "ReadIndexResult": {
      const body = ReadIndex.responseSerialize(toReadIndexResponse(message));
      return { kind: "READ_INDEX_RESPONSE", body };
    }
    default:
      return unreachable(message);
  }
}

/** Decodes a batch. It skips messages without a valid log id, and kinds that it does not know. */
export function unpackLogBatch({ messages }: WireLogBatch): ReceivedLogMessage[] {
  let bytes = 0;
  return messages.flatMap((wire): ReceivedLogMessage | [] => {
    if (wire.kind === "PULSE") return pulseAt(wire.wallMs ?? 0);
    if (!isLogId(wire.logId)) return [];

    // Each body may have long lists. A sender ends its batch far below this size.
    if (bytes > MAX_APPEND_ENTRIES_BYTES) return { logId: wire.logId, kind: "invalid" };
    bytes += wire.body.length;
    try {
      return unpack(wire) ?? [];
    } catch {
      return { logId: wire.logId, kind: "invalid" };
    }
  });
}

/** @throws when the body is not what its kind says */
function unpack(wire: WireLogMessage): LogMessage | undefined {
  const { logId, kind, callId, body, newestLog } = wire;
  if (kind === "CLOSED") return { logId, kind: "closed" };
  if (kind === "UNKNOWN_LOG") return { logId, kind: "unknown" };
  if (kind === "REST") return { logId, kind: "quiesce" };

  // The library's decoder makes views of the Buffer that it is given.
  const bytes = body as Buffer;
  if (kind === "MEETING") {
    const handshake = fromWireHandshake(accept(raftService().Meet.requestDeserialize(bytes)));
    return { logId, kind: "meet", callId, handshake };
  }

  const message = unpackRaft(kind, bytes);
  return message && { logId, kind: "raft", message, newestLog };
}

function unpackRaft(kind: Content["kind"], body: Buffer): PeerMessage | undefined {
  const { AppendEntries, ReadIndex, RequestVote, TimeoutNow } = raftService();
  switch (kind) {
    case "APPEND_ENTRIES_REQUEST":
      return fromAppendEntriesRequest(accept(AppendEntries.requestDeserialize(body)));
    case "APPEND_ENTRIES_RESPONSE":
      return fromAppendEntriesResponse(AppendEntries.responseDeserialize(body));
    case "REQUEST_VOTE_REQUEST":
      return withoutFrames(fromRequestVoteRequest(accept(RequestVote.requestDeserialize(body))));
    case "REQUEST_VOTE_RESPONSE":
      return fromRequestVoteResponse(RequestVote.responseDeserialize(body));
    case "TIMEOUT_NOW_REQUEST":
      return withoutFrames(fromTimeoutNowRequest(accept(TimeoutNow.requestDeserialize(body))));
    case "READ_INDEX_REQUEST":
      return withoutFrames(fromReadIndexRequest(accept(ReadIndex.requestDeserialize(body))));
    case "READ_INDEX_RESPONSE":
      return fromReadIndexResponse(ReadIndex.responseDeserialize(body));
    case "KIND_UNSPECIFIED":
    case "MEETING":
    case "CLOSED":
    case "UNKNOWN_LOG":
    case "REST":
    case "PULSE":
    default:
      return undefined;
  }
}
