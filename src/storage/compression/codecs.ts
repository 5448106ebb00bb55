import { createRequire } from "node:module";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import type * as lz4Library from "lz4-wasm-nodejs";
import { viewOf } from "../../common/frame.ts";
import type { CompressionType } from "../../common/limits.ts";

export type CodecName = Exclude<CompressionType, "none">;

/** Compresses the blocks of a file, each on its own. */
export interface BlockCodec {
  compress(plain: Uint8Array): Uint8Array;
  /** Never makes more than `plainBytes` bytes. Throws if `stored` is invalid or holds more. */
  decompress(stored: Uint8Array, plainBytes: number): Uint8Array;
}

const DEFLATE: BlockCodec = {
  compress: (plain) => deflateRawSync(plain),
  decompress: (stored, plainBytes) => inflateRawSync(stored, { maxOutputLength: plainBytes }),
};

/** The library begins each block with its plain size, which a file has in its head instead. */
const LZ4_SIZE_BYTES = 4;

let lz4: BlockCodec | undefined;

/** Returns a codec. The library for lz4 is loaded only when a file needs it. */
export function codecNamed(name: CodecName): BlockCodec {
  return name === "deflate" ? DEFLATE : (lz4 ??= loadLz4());
}

function loadLz4(): BlockCodec {
  const library = createRequire(import.meta.url)("lz4-wasm-nodejs") as typeof lz4Library;
  return {
    compress: (plain) => library.compress(plain).subarray(LZ4_SIZE_BYTES),
    decompress(stored, plainBytes) {
      const block = new Uint8Array(LZ4_SIZE_BYTES + stored.length);
      viewOf(block).setUint32(0, plainBytes, true);
      block.set(stored, LZ4_SIZE_BYTES);
      return library.decompress(block);
    },
  };
}
