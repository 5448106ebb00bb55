/**
 * These helpers of the hand-written codecs accept only what protobufjs reads in the same way.
 * Unlike protobufjs, the codecs also write fields with default values, which spares them branches.
 */
import { isUtf8 } from "node:buffer";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { ProtoReader, varintSize, writeBytes, writeVarint } from "./protobuf.ts";
import { textSize, writeText } from "./short-text.ts";

export const MAX_UINT32 = 0xffff_ffff;

/** Whether the hand-written codecs can encode the number. protobufjs rounds or wraps the others. */
export function isPlain(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

export const numberSize = (value: number): number => 1 + varintSize(value);
export const fieldSize = (length: number): number => numberSize(length) + length;

/** The functions `put…` write a field at `at`, and return the position after it. */
export function put(bytes: Buffer, at: number, tag: number, value: number): number {
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}

export function putBytes(bytes: Buffer, at: number, tag: number, value: Uint8Array): number {
  return writeBytes(bytes, put(bytes, at, tag, value.length), value);
}

export function putText(bytes: Buffer, at: number, tag: number, text: string): number {
  const size = textSize(text);
  return writeText(bytes, put(bytes, at, tag, size), text, size);
}

/** A longer encoding of a 32-bit number is left to protobufjs, which reads it differently. */
const MAX_UINT32_BYTES = 5;

export function uint32(reader: ProtoReader): number {
  const { at } = reader;
  const value = reader.varint();
  if (value > MAX_UINT32 || reader.at - at > MAX_UINT32_BYTES) reader.fail("not 32 bits");
  return value;
}

/**
 * Reads a number that the node may increase, and so must be well below the largest safe integer.
 */
export function readCounter(reader: ProtoReader): number {
  const value = reader.varint();
  if (value > MAX_RECEIVED_NUMBER) reader.fail(`a number is beyond ${MAX_RECEIVED_NUMBER}`);
  return value;
}

export function readString(reader: ProtoReader): string {
  const length = reader.length();
  if (length === 0) return "";

  const bytes = reader.viewOfNext(length);
  if (!isUtf8(bytes)) reader.fail("not UTF-8");
  return bytes.toString();
}

export const NO_BYTES: Uint8Array = Buffer.alloc(0);

/**
 * Makes a decoder that returns undefined if `read` throws, so that protobufjs reads the bytes and
 * reports the error.
 */
export function plainDecoder<Message, Bytes extends Uint8Array = Uint8Array>(
  read: (reader: ProtoReader, bytes: Bytes) => Message | undefined,
): (bytes: Bytes) => Message | undefined {
  return (bytes) => {
    try {
      return read(new ProtoReader(bytes, 0, bytes.length, "INVALID_ARGUMENT"), bytes);
    } catch {
      return undefined;
    }
  };
}
