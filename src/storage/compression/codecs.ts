import { createRequire } from "node:module";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import type * as lz4Library from "@platformatic/wasm-utils";
import type { CompressionType } from "../../common/limits.ts";
import { decodeLz4Block } from "../../common/lz4-block.ts";

export type CodecName = Exclude<CompressionType, "none">;

/** Compresses the blocks of a file, each on its own. */
export interface BlockCodec {
  /** A result that is not shorter than `plain` cannot be decompressed, and must be discarded. */
  compress(plain: Uint8Array): Uint8Array;
  /** Never makes more than `plainBytes` bytes. Throws if `stored` is invalid or holds more. */
  decompress(stored: Uint8Array, plainBytes: number): Uint8Array;
}

const DEFLATE: BlockCodec = {
  compress: (plain) => deflateRawSync(plain),
  decompress: (stored, plainBytes) => inflateRawSync(stored, { maxOutputLength: plainBytes }),
};

/**
 * The library writes a frame, which has one block for up to 4 MiB. The frame's header and the
 * block's length come before that block, and an end mark follows it.
 */
const LZ4_BLOCK_START = 11;
const LZ4_END_MARK_BYTES = 4;

/** The library's decoder must not be used, because its output has no limit. */
let lz4Encoder: Pick<typeof lz4Library, "lz4Compress"> | undefined;

const LZ4: BlockCodec = {
  compress(plain) {
    lz4Encoder ??= createRequire(import.meta.url)("@platformatic/wasm-utils") as typeof lz4Library;
    const frame = lz4Encoder.lz4Compress(Buffer.from(plain.buffer, plain.byteOffset, plain.length));
    return frame.subarray(LZ4_BLOCK_START, -LZ4_END_MARK_BYTES);
  },
  decompress(stored, plainBytes) {
    const reserve = (): never => {
      throw new RangeError("the output is too long");
    };
    const output = { bytes: new Uint8Array(plainBytes), length: 0, reserve };
    const fault = decodeLz4Block(stored, output, 0);
    if (fault !== undefined) throw new Error(fault);
    return output.bytes.subarray(0, output.length);
  },
};

export const CODECS: Readonly<Record<CodecName, BlockCodec>> = { deflate: DEFLATE, lz4: LZ4 };
