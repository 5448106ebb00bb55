/**
 * Encodes and decodes `createTime`, the timestamp that a producer gives a record, in milliseconds
 * since 1970.
 */
import type { ProtoReader } from "../codecs/protobuf.ts";

/** The tag of `Record.create_time`. */
export const TIME_FIELD = 0x20;
/**
 * The largest absolute value of `createTime`. With this limit, the difference of any two times is
 * still a safe integer after zigzag encoding.
 */
export const MAX_CREATE_TIME = 2 ** 51 - 1;

export function isCreateTime(value: unknown): value is number {
  return Number.isInteger(value) && Math.abs(value as number) <= MAX_CREATE_TIME;
}

/** Zigzag-encodes a signed number for a varint: 0, -1, 1, -2 become 0, 1, 2, 3. */
export function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}

/**
 * Reads a zigzag-encoded varint. A value beyond 2^52 may be rounded. That is harmless, because no
 * valid `createTime` is that large, and neither is the difference between two of them.
 */
export function readSigned(reader: ProtoReader): number {
  const { at: first, bytes } = reader;
  reader.skipVarint();
  let high = 0;
  for (let at = reader.at - 1; at > first; at--) {
    high = high * 0x80 + ((bytes[at] as number) & 0x7f);
  }
  const low = (bytes[first] as number) & 0x7f;
  const half = high * 0x40 + (low >> 1);
  return low & 1 ? -half - 1 : half;
}

/**
 * Reads a `createTime`. For a value out of range it returns undefined rather than throwing, because
 * older nodes stored this field without checking it.
 */
export function readCreateTime(reader: ProtoReader): number | undefined {
  const time = readSigned(reader);
  return Math.abs(time) <= MAX_CREATE_TIME ? time : undefined;
}
