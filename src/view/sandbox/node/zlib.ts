// This replaces the parts of Node's zlib that a node uses, and produces the same bytes.
import { deflateRaw, inflateRaw } from "pako";
import { crc32Short } from "../../../common/crc32.ts";

export function crc32(data: Uint8Array | string, seed = 0): number {
  const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
  const { buffer, byteOffset, length } = bytes;
  return crc32Short(new DataView(buffer, byteOffset, length), 0, length, seed);
}

/** The simulator's Kafka clients send few bytes, so this needs no table. */
export function crc32c(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

/** pako is a port of zlib and compresses to the same bytes; other libraries do not. */
export function deflateRawSync(bytes: Uint8Array): Uint8Array {
  return deflateRaw(bytes);
}

export function inflateRawSync(
  bytes: Uint8Array,
  { maxOutputLength }: { readonly maxOutputLength: number },
): Uint8Array {
  const inflated = inflateRaw(bytes);
  if (inflated.length > maxOutputLength) throw new RangeError("the output is too long");
  return inflated;
}
