import * as fc from "fast-check";

/** These bytes make lengths and counts empty, negative or huge. */
const edgeByte = fc.oneof(fc.constantFrom(0, 1, 0x7f, 0x80, 0xfe, 0xff), fc.nat(255));

const edit = fc.record({
  place: fc.nat(),
  removed: fc.constantFrom(0, 1, 2, 4, "as many", "as many", "as many", "the rest" as const),
  added: fc.array(edgeByte, { maxLength: 4 }),
});

/** Draws a function that returns a copy of its bytes with a few replaced, added or removed. */
export const mutation: fc.Arbitrary<(bytes: Uint8Array) => Buffer> = fc
  .array(edit, { minLength: 1, maxLength: 3 })
  .map((edits) => (bytes) => {
    let result = Buffer.from(bytes);
    for (const { place, removed, added } of edits) {
      const at = place % (result.length + 1);
      const rest = removed === "the rest" ? result.length : added.length;
      const end = at + (typeof removed === "number" ? removed : rest);
      result = Buffer.concat([result.subarray(0, at), Buffer.from(added), result.subarray(end)]);
    }
    return result;
  });
