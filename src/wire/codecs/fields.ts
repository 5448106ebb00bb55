/** What the hand-written codecs share. They accept only what protobufjs reads in the same way. */
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import type { ProtoReader } from "./protobuf.ts";

export const MAX_UINT32 = 0xffff_ffff;

/** Other numbers are left to protobufjs, which rounds or wraps them. */
export function isPlain(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

/** protobufjs takes other bytes for longer numbers. */
const MAX_UINT32_BYTES = 5;

export function uint32(reader: ProtoReader): number {
  const { at } = reader;
  const value = reader.varint();
  if (value > MAX_UINT32 || reader.at - at > MAX_UINT32_BYTES) reader.fail("not 32 bits");
  return value;
}

/** Reads a number that will be counted up. */
export function counted(reader: ProtoReader): number {
  const value = reader.varint();
  if (value > MAX_RECEIVED_NUMBER) reader.fail(`a number is beyond ${MAX_RECEIVED_NUMBER}`);
  return value;
}

export const NO_BYTES: Uint8Array = Buffer.alloc(0);

/** Leaves invalid bytes to protobufjs, which describes the error. */
export function attempt<T>(decode: () => T | undefined): T | undefined {
  try {
    return decode();
  } catch {
    return undefined;
  }
}
