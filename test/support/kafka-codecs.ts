import zlib from "node:zlib";
import { snappyCompress } from "hysnappy";
import type { Codec } from "../../src/kafka/records/batches.ts";
import { xxhash32 } from "../../src/kafka/records/xxhash32.ts";

export interface Compressor {
  readonly name: string;
  readonly codec: Codec;
  compress(this: void, bytes: Uint8Array): Uint8Array;
}

/** Each form in which clients compress. */
export const COMPRESSORS: readonly Compressor[] = [
  { name: "gzip", codec: "gzip", compress: (bytes) => zlib.gzipSync(bytes) },
  { name: "raw snappy", codec: "snappy", compress: (bytes) => rawSnappy(bytes) },
  { name: "Java's snappy", codec: "snappy", compress: (bytes) => javaSnappy(bytes) },
  { name: "lz4", codec: "lz4", compress: (bytes) => lz4Frame(bytes) },
  { name: "zstd", codec: "zstd", compress: (bytes) => zlib.zstdCompressSync(bytes) },
];

function rawSnappy(bytes: Uint8Array): Uint8Array {
  return bytes.length === 0 ? Uint8Array.of(0) : snappyCompress(bytes);
}

export function javaSnappy(bytes: Uint8Array, blockBytes = 32 << 10): Buffer {
  const blocks = pieces(bytes, blockBytes).map(rawSnappy);
  return Buffer.concat([
    Buffer.from("82534e41505059000000000100000001", "hex"),
    ...blocks.flatMap((block) => [littleEndian(block.length).reverse(), block]),
  ]);
}

/** Makes a frame of independent blocks, with the checksums of the blocks and of the content. */
export function lz4Frame(bytes: Uint8Array, blockBytes = 64 << 10): Buffer {
  const descriptor = Uint8Array.of(0x74, 0x40);
  const blocks = pieces(bytes, blockBytes).map(lz4Block);
  return Buffer.concat([
    littleEndian(0x184d2204),
    descriptor,
    Uint8Array.of(xxhash32(descriptor) >>> 8),
    ...blocks.flatMap((each) => [littleEndian(each.length), each, littleEndian(xxhash32(each))]),
    littleEndian(0),
    littleEndian(xxhash32(bytes)),
  ]);
}

/** Finds only runs of one byte, which is enough to make matches of every length. */
function lz4Block(bytes: Uint8Array): Uint8Array {
  const parts: Uint8Array[] = [];
  const rest = (length: number): Uint8Array => {
    if (length < 15) return new Uint8Array(0);
    const more = new Uint8Array(Math.floor((length - 15) / 255) + 1).fill(255);
    return more.fill((length - 15) % 255, -1);
  };

  let start = 0;
  const addLiterals = (end: number, match: number): void => {
    const token = Math.min(15, end - start) * 16 + Math.min(15, match);
    parts.push(Uint8Array.of(token), rest(end - start), bytes.subarray(start, end));
  };

  for (let at = 1; at < bytes.length; at++) {
    let end = at;
    while (end < bytes.length && bytes[end] === bytes[at - 1]) end++;
    if (end - at < 4) continue;

    addLiterals(at, end - at - 4);
    parts.push(Uint8Array.of(1, 0), rest(end - at - 4));
    start = end;
    at = end;
  }

  addLiterals(bytes.length, 0);
  return Buffer.concat(parts);
}

function pieces(bytes: Uint8Array, size: number): Uint8Array[] {
  const length = Math.ceil(bytes.length / size);
  return Array.from({ length }, (_, at) => bytes.subarray(at * size, (at + 1) * size));
}

function littleEndian(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}
