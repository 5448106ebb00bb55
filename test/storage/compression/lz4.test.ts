import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { viewOf } from "../../../src/common/frame.ts";
import { randomInteger, seededRandom } from "../../../src/common/platform.ts";
import { CODECS } from "../../../src/storage/compression/codecs.ts";
import { compressBlock, inflateBlock } from "../../../src/storage/compression/compressed-file.ts";
import {
  inflatingFileSystem,
  plainBytes,
} from "../../../src/storage/compression/inflating-file-system.ts";
import { rounds } from "../../support/seed.ts";
import { compressOffline, readWhole, sealedSegment } from "./support/compress.ts";

/** Inflates a block whose checksum is right, whatever its bytes are. */
function inflated(stored: Uint8Array, bytes: number): Uint8Array | undefined {
  const blocks = [{ storedBytes: stored.length, crc: crc32(stored) }];
  return inflateBlock({ codec: "lz4", blockBytes: bytes, logicalBytes: bytes, blocks }, 0, stored);
}

describe("a compressed file", () => {
  it.each([
    ["deflate", 1, 0],
    ["lz4", 2, 1],
  ] as const)("with %s has version %i, and reads as the plain one", async (codec, version, id) => {
    const { disk, path, plain } = await sealedSegment();

    await compressOffline(disk, path, codec);

    const stored = Uint8Array.from(disk.readFile(path));
    expect([8, 28].map((at) => viewOf(stored).getUint32(at, true))).toEqual([version, id]);
    expect(await readWhole(inflatingFileSystem(disk.mount()), path)).toEqual(plain);
    expect(plainBytes(stored)).toEqual(plain);
  });
});

describe("a block of lz4", () => {
  it("has the standard block format", () => {
    // Two new bytes, a match of 18 at distance 2, and five more new bytes.
    const block = Buffer.from("\x2eab\x02\x00\x50vwxyz", "latin1");

    expect(Buffer.from(inflated(block, 25) ?? []).toString()).toBe(`${"ab".repeat(10)}vwxyz`);
  });

  it("is corrupt if it holds more or less than its head says", () => {
    const bomb = CODECS.lz4.compress(new Uint8Array(4 << 20));

    expect(inflated(bomb, 1 << 16)).toBeUndefined();
    expect(inflated(CODECS.lz4.compress(new Uint8Array(299)), 300)).toBeUndefined();
  });

  it.each([
    ["has the distance 0", "\x1fA\x00\x00\x01\x50vwxyz"],
    ["begins before the block", "\x1fA\x02\x00\x01\x50vwxyz"],
  ])("is corrupt if a match %s, whatever block was read before", (_, invalid) => {
    const earlier = new TextEncoder().encode("secret, secret, secret, 26");
    expect(inflated(Buffer.from("\x8asecret, \x08\x00\x40, 26", "latin1"), 26)).toEqual(earlier);

    expect(inflated(Buffer.from(invalid, "latin1"), 26)).toBeUndefined();
  });

  it("is read as it was compressed, and is corrupt if it is cut off", async () => {
    const run = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 20 }), fc.nat(600));
    const property = fc.property(fc.array(run, { minLength: 1 }), fc.nat(), (runs, cut) => {
      const plain = Buffer.concat(runs.map(([unit, bytes]) => Buffer.alloc(bytes + 1, unit)));
      const { stored } = compressBlock("lz4", plain);

      expect(plain.equals(inflated(stored, plain.length))).toBe(true);
      const end = cut % Math.min(stored.length, plain.length);
      expect(inflated(stored.subarray(0, end), plain.length)).toBeUndefined();
    });
    await fc.assert(property, { numRuns: rounds(100) });
  });

  // The encoder's frame would have several blocks if it cut its input at one of these sizes.
  it.each([1, 1 << 16, (1 << 16) + 1, (1 << 18) + 1, 1 << 20])(
    "is read as it was written with %i bytes, whether or not they shrink",
    (bytes) => {
      const random = seededRandom(bytes);
      const noise = Buffer.alloc(bytes).map(() => randomInteger(random, 0, 255));
      const halfNoise = Buffer.from(noise).fill("text", bytes >> 1);

      for (const plain of [noise, halfNoise]) {
        const { stored } = compressBlock("lz4", plain);
        expect(stored.length < bytes).toBe(plain === halfNoise && bytes > 1);
        expect(plain.equals(inflated(stored, bytes))).toBe(true);
      }
    },
  );

  it("leaves the decoder working, whatever its bytes are", async () => {
    const { plain } = await sealedSegment();
    const intact = CODECS.lz4.compress(plain);
    const random = seededRandom(1);

    const lengths = new Set<number | undefined>();
    for (let round = 0; round < 2000; round++) {
      const changed = Uint8Array.from(intact);
      changed[randomInteger(random, 0, changed.length - 1)] = randomInteger(random, 0, 255);
      lengths.add(inflated(changed, plain.length)?.length);
    }

    expect(lengths).toEqual(new Set([undefined, plain.length]));
    expect(inflated(intact, plain.length)).toEqual(plain);
  });
});
