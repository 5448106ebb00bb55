import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { readText } from "../../../src/wire/codecs/short-text.ts";
import { exactHeaders, mapHeaders, readHeaders } from "../../../src/wire/records/header-map.ts";
import {
  decodeBatchWith,
  decodeRecordBatch,
  encodeRecordBatch,
  type NewHeader,
} from "../../../src/wire/records/record-batch.ts";
import { encodeAsStockClient } from "./batches.ts";

const text = fc.oneof(
  fc.string({ maxLength: 30 }),
  fc.string({ unit: "grapheme" }),
  fc.constantFrom("", "tag", "é", "\uFEFFtag", "\uFFFD", "x".repeat(200)),
);
const bytes = fc.oneof(text, fc.uint8Array({ maxLength: 30 })).map((one) => Buffer.from(one));

function recordWith<H extends NewHeader>(headers: readonly H[]) {
  return { key: undefined, value: Buffer.from("v"), headers };
}

describe("The texts of headers", () => {
  it("are decoded as by a TextDecoder that keeps the byte order mark", async () => {
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
    await fc.assert(
      fc.property(bytes, (one) => {
        const padded = Buffer.concat([Buffer.of(0xc3), one, Buffer.of(0xa9)]);
        expect(readText(padded, 1, 1 + one.length)).toBe(decoder.decode(one));
      }),
      { numRuns: 2000 },
    );
  });

  it("are encoded as a stock client encodes their bytes", async () => {
    await fc.assert(
      fc.property(fc.array(fc.record({ name: text, value: text })), (headers) => {
        const asBytes = headers.map(({ name, value }) => ({ name, value: Buffer.from(value) }));
        const expected = Buffer.from(encodeAsStockClient([recordWith(asBytes)]));
        expect(encodeRecordBatch([recordWith(headers)])).toEqual(expected);
      }),
    );
  });

  it("give the same maps from a batch as from its decoded headers", async () => {
    const headers = fc.array(fc.record({ name: text, value: bytes }), { maxLength: 5 });
    const shown = (map: ReadonlyMap<string, string>) => [[...map], exactHeaders(map)];
    await fc.assert(
      fc.property(fc.array(headers, { minLength: 1 }), (lists) => {
        const batch = encodeRecordBatch(lists.map(recordWith));
        const direct = decodeBatchWith(batch, "CORRUPT", mapHeaders);
        expect(direct.map((one) => shown(one.headers))).toEqual(
          lists.map((list) => shown(readHeaders(list))),
        );
        expect(decodeRecordBatch(batch).map((one) => one.headers)).toEqual(lists);
      }),
    );
  });

  it("are decoded once if the records repeat them", () => {
    const record = recordWith([{ name: "content-type", value: "text/plain" }]);
    const batch = encodeRecordBatch(Array.from({ length: 100 }, () => record));

    const decodings = vi.spyOn(Buffer.prototype, "toString");
    decodeBatchWith(batch, "CORRUPT", mapHeaders);
    const calls = decodings.mock.calls.length;
    decodings.mockRestore();

    expect(calls).toBeLessThanOrEqual(2);
  });
});
