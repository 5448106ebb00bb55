/**
 * The codec for batches of the named logs that hold only AppendEntries and their answers, as nearly
 * all batches do. It writes the same bytes as protobufjs, much faster. Where it returns undefined,
 * protobufjs does the work.
 */
import type { WireKind, WireLogBatch, WireLogMessage } from "../messages/raft-messages.ts";
import { NO_BYTES, uint32, plainDecoder } from "./fields.ts";
import { type ProtoReader, varintSize, writeBytes, writeVarint } from "./protobuf.ts";

/** Tags: field number << 3 | wire type. */
const MESSAGES = 0x0a;
const LOG_ID = 0x0a;
const KIND = 0x10;
const BODY = 0x1a;
const CALL_ID = 0x20;

/** The kinds that this codec knows, at the positions of their numbers. */
const KINDS: readonly WireKind[] = [
  "KIND_UNSPECIFIED",
  "APPEND_ENTRIES_REQUEST",
  "APPEND_ENTRIES_RESPONSE",
];

/** The four tags of a message, its kind, and its call id of 0. */
const FIXED_BYTES = 6;

export function encodePlainBatch({ messages }: WireLogBatch): Buffer | undefined {
  let size = 0;
  for (const message of messages) {
    if (!KINDS.includes(message.kind) || message.callId !== 0) return undefined;
    size += 1 + withLength(sizeOf(message));
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const message of messages) {
    const { logId, kind, body } = message;
    bytes[at] = MESSAGES;
    at = writeVarint(bytes, at + 1, sizeOf(message));
    bytes[at] = LOG_ID;
    at = writeVarint(bytes, at + 1, Buffer.byteLength(logId));
    at += bytes.write(logId, at);
    bytes[at++] = KIND;
    bytes[at++] = KINDS.indexOf(kind);
    bytes[at] = BODY;
    at = writeBytes(bytes, writeVarint(bytes, at + 1, body.length), body);
    bytes[at++] = CALL_ID;
    bytes[at++] = 0;
  }
  return bytes;
}

function sizeOf({ logId, body }: WireLogMessage): number {
  return FIXED_BYTES + withLength(Buffer.byteLength(logId)) + withLength(body.length);
}

function withLength(bytes: number): number {
  return varintSize(bytes) + bytes;
}

/** The bodies of the result are views of `bytes`. */
export const decodePlainBatch = plainDecoder((reader, bytes: Buffer): WireLogBatch | undefined => {
  const messages: WireLogMessage[] = [];
  while (reader.at < reader.end) {
    if (reader.tag() !== MESSAGES) return undefined;
    const message = decodeMessage(bytes, reader);
    if (message === undefined) return undefined;
    messages.push(message);
  }
  return { messages };
});

function decodeMessage(bytes: Buffer, reader: ProtoReader): WireLogMessage | undefined {
  const end = reader.length() + reader.at;
  let logId = "";
  let kind: WireKind | undefined = "KIND_UNSPECIFIED";
  let body = NO_BYTES;
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === LOG_ID) {
      const length = reader.length();
      logId = bytes.toString("utf8", reader.at, reader.at + length);
      reader.at += length;
    } else if (tag === KIND) kind = KINDS[uint32(reader)];
    else if (tag === BODY) body = reader.view();
    else if (tag !== CALL_ID || uint32(reader) !== 0) return undefined;
  }
  return reader.at === end && kind !== undefined ? { logId, kind, body, callId: 0 } : undefined;
}
