import * as nodeCrypto from "node:crypto";
import * as nodeZlib from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import * as crypto from "../../../src/view/sandbox/node/crypto.ts";
import * as zlib from "../../../src/view/sandbox/node/zlib.ts";

// A log has the same bytes in a browser only if these functions give the same results there.
describe("the browser's replacements for Node's modules", () => {
  const bytes = fc.uint8Array({ maxLength: 2000, size: "max" });

  it("compute the same CRC-32, also when they continue one", async () => {
    await fc.assert(
      fc.property(bytes, fc.nat(0xffff_ffff), (data, seed) => {
        expect(zlib.crc32(data)).toBe(nodeZlib.crc32(data));
        // Some versions of Node wrongly forget the seed if the input is empty.
        const continued = data.length === 0 ? seed : nodeZlib.crc32(data, seed);
        expect(zlib.crc32(data, seed)).toBe(continued);
      }),
    );
  });

  it("compute the same CRC-32C", async () => {
    await fc.assert(
      fc.property(bytes, (data) => {
        expect(zlib.crc32c(data)).toBe(nodeZlib.crc32c(data));
      }),
    );
  });

  it("compute the same SHA-256 of several pieces, and continue after a copy", async () => {
    await fc.assert(
      fc.property(fc.array(bytes, { maxLength: 4 }), (pieces) => {
        const ours = crypto.createHash("sha256");
        const theirs = nodeCrypto.createHash("sha256");
        for (const piece of pieces) {
          ours.update(piece);
          theirs.update(piece);
        }
        expect(ours.copy().digest("hex")).toBe(theirs.copy().digest("hex"));
        expect([...ours.update("end").digest()]).toEqual([...theirs.update("end").digest()]);
      }),
    );
  });

  it("compress to the same bytes, and read them again", async () => {
    const text = fc.string({ unit: fc.constantFrom("a", "b", "order "), maxLength: 3000 });
    await fc.assert(
      fc.property(text, (words) => {
        const data = new TextEncoder().encode(words);
        const deflated = zlib.deflateRawSync(data);
        expect(Buffer.from(deflated).equals(nodeZlib.deflateRawSync(data))).toBe(true);
        const inflated = zlib.inflateRawSync(deflated, { maxOutputLength: data.length });
        expect(Buffer.from(inflated).equals(data)).toBe(true);
      }),
    );
  });

  it("refuse to inflate beyond the limit", () => {
    const deflated = nodeZlib.deflateRawSync(new Uint8Array(1000));
    expect(() => zlib.inflateRawSync(deflated, { maxOutputLength: 999 })).toThrow(RangeError);
  });
});
