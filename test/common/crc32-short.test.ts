import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { crc32Short } from "../../src/common/crc32.ts";
import { viewOf } from "../../src/common/frame.ts";

describe("crc32Short", () => {
  it("returns the checksum of zlib for every length, position and seed", async () => {
    const seed = fc.integer({ min: 0, max: 0xffff_ffff });
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 120 }), fc.nat(120), seed, (bytes, cut, start) => {
        const at = Math.min(cut, bytes.length);
        const length = bytes.length - at;
        // zlib ignores the seed for empty input, which Balsa never checksums.
        fc.pre(length > 0);
        expect(crc32Short(viewOf(bytes), at, length, start)).toBe(crc32(bytes.subarray(at), start));
      }),
      { numRuns: 2_000 },
    );
  });
});
