import zlib from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { KafkaError } from "../../../src/kafka/errors.ts";
import type { Codec } from "../../../src/kafka/records/batches.ts";
import { decompress } from "../../../src/kafka/records/compression.ts";
import { readRecords } from "../../../src/kafka/records/records.ts";
import { xxhash32 } from "../../../src/kafka/records/xxhash32.ts";
import { COMPRESSORS, javaSnappy, lz4Frame } from "../../support/kafka-codecs.ts";
import { mutation } from "../../support/mutations.ts";
import { rounds } from "../../support/seed.ts";

const LIMIT = 1 << 20;

const runs = fc.array(fc.tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(600)), { maxLength: 6 });
const content = runs.map((all) =>
  Buffer.concat(all.flatMap(([noise, length]) => [noise, Buffer.alloc(length, length)])),
);

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(" ", ""), "hex");

/** Returns the output as a string, or the name of the refusal. */
async function outcome(codec: Codec, bytes: Uint8Array, limit = LIMIT): Promise<string> {
  try {
    return Buffer.from(await decompress(codec, bytes, limit)).toString("latin1");
  } catch (error) {
    if (error instanceof KafkaError) return error.code;
    throw error;
  }
}

describe.each(COMPRESSORS)("$name", ({ codec, compress }) => {
  it("returns what was compressed, and refuses it if the limit is one byte less", async () => {
    const property = fc.property(content, async (bytes) => {
      const compressed = compress(bytes);
      expect(await outcome(codec, compressed, bytes.length)).toBe(bytes.toString("latin1"));
      if (bytes.length > 0) {
        expect(await outcome(codec, compressed, bytes.length - 1)).toBe("MESSAGE_TOO_LARGE");
      }
    });
    await fc.assert(property, { numRuns: rounds(40) });
  });

  it("stays within the limit or refuses, whatever bytes are changed", async () => {
    const property = fc.property(content, mutation, async (bytes, mutate) => {
      const result = await outcome(codec, mutate(compress(bytes)), 4096);
      expect(result.length).toBeLessThanOrEqual(4096);
    });
    await fc.assert(property, { numRuns: rounds(150) });
  });

  it("refuses data that is cut off at any byte", async () => {
    const value = Buffer.from(`first${"x".repeat(41)}last`);
    const compressed = compress(Buffer.concat([hex("70 00 00 00 01 64"), value, hex("00")]));
    const read = async (end: number) =>
      readRecords(await decompress(codec, compressed.subarray(0, end), LIMIT), 1);
    expect(await read(compressed.length)).toHaveLength(1);
    const codes = ["CORRUPT_MESSAGE", "MESSAGE_TOO_LARGE"];
    // Java's header alone is a whole stream without blocks.
    const cuts = [...compressed.keys()].filter((at) => compressed[0] !== 0x82 || at !== 16);
    for (const at of cuts) {
      await expect(read(at), `at ${at}`).rejects.toMatchObject({ code: expect.toBeOneOf(codes) });
    }
  });

  it("refuses a small input with a large output", async () => {
    expect(await outcome(codec, compress(Buffer.alloc(2 * LIMIT)))).toBe("MESSAGE_TOO_LARGE");
  });
});

describe("snappy", () => {
  it.each([
    ["has fewer bytes than it announces", "05 00 41"],
    ["has more bytes than it announces", "01 04 41 42"],
    ["has a literal whose length is negative as 32 bits", "01 fc fa ff ff ff 00"],
    ["repeats bytes from before its start", "05 00 41 01 02"],
    ["repeats bytes from a distance of 0", "05 00 41 01 00"],
    ["has a length of six bytes", "80 80 80 80 80 00"],
  ])("refuses a block that %s", async (_, block) => {
    expect(await outcome("snappy", hex(block))).toBe("CORRUPT_MESSAGE");
  });
});

describe("lz4", () => {
  const lines = Array.from({ length: 6000 }, (_, line) => `record ${line % 7} of the log\n`);

  // The frames are from the program `lz4`. They are deflated here to keep this file short.
  it.each([
    [
      "linked blocks, the size and all checksums",
      "eNpjUfKViHE4cIWRAQSOOwDpz6xFqcn5RSkKBgr5aQolGakKOfnpXCIM8oYiDAzyRiDCGESYgAhTEGEGJPh7GP6P" +
        "cBAaAA6t/bb15veBgcn/YXh6szYAnCBWrHBbD0ozJud+5QMALTnvPA==",
    ],
    [
      "independent blocks and no checksums",
      "eNpjUfKVSHBocmBkYPjMWpSanF+UomCgkJ+mUJKRqpCTn84lwiBvKMLAIG8EIoxBhAmIMAURZkCCv4fh/wgHoQHg" +
        "0BIBhuF3VlCYQcPREBaOIriDT95g+Ibh0wBwCmIAAgBHMO5I",
    ],
  ])("reads a frame of the reference encoder with %s", async (_, deflated) => {
    const frame = zlib.inflateSync(Buffer.from(deflated, "base64"));
    expect(await outcome("lz4", frame)).toBe(lines.join(""));
  });

  it("finds a changed bit anywhere in a frame with checksums", async () => {
    const frame = lz4Frame(Buffer.from(`first${"x".repeat(50)}last`));
    for (const [at, byte] of frame.entries()) {
      expect(await outcome("lz4", frame.with(at, byte ^ 1)), `at ${at}`).toBe("CORRUPT_MESSAGE");
    }
  });

  const frame = (descriptor: string, blocks: string): Buffer => {
    const checksum = Uint8Array.of(xxhash32(hex(descriptor)) >>> 8);
    return Buffer.concat([hex(`04224d18 ${descriptor}`), checksum, hex(`${blocks} 00000000`)]);
  };
  const STORED_A = "01000080 41";
  const REPEAT = "04000000 00 0100 00";

  it.each([
    ["a stored block", frame("6040", STORED_A), "A"],
    ["a match in the linked block before", frame("4040", STORED_A + REPEAT), "AAAAA"],
    ["a match in the independent block before", frame("6040", STORED_A + REPEAT), "CORRUPT"],
    ["a match at a distance of 0", frame("6040", "05000000 10 41 0000 00"), "CORRUPT"],
    ["a wrong size", frame("6840 0200000000000000", STORED_A), "CORRUPT"],
    ["a huge size", frame("6840 ffffffffffffffff", STORED_A), "MESSAGE_TOO_LARGE"],
    ["a wrong checksum of the content", frame("6440", `${STORED_A} 00000000`), "CORRUPT"],
    ["bytes after its end", frame("6040", `${STORED_A} 00000000`), "CORRUPT"],
    ["an unknown version", frame("a040", STORED_A), "CORRUPT"],
    ["a dictionary", frame("6140 01000000", STORED_A), "UNSUPPORTED_COMPRESSION_TYPE"],
  ])("reads or refuses a frame with %s", async (_, bytes, expected) => {
    expect(await outcome("lz4", bytes)).toMatch(new RegExp(`^${expected}(_MESSAGE)?$`));
  });
});

it("lets the event loop run while it decodes very many small blocks", async () => {
  const one = javaSnappy(Buffer.from("a"));
  const block = one.subarray(16);
  const many = Buffer.concat([one, Buffer.alloc(50_000 * block.length, block)]);
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  expect(await decompress("snappy", many, LIMIT)).toHaveLength(50_001);
  expect(hasTurned).toBe(true);
});
