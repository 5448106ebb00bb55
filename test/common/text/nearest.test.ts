import { describe, expect, it } from "vitest";
import { editDistance, nearest } from "../../../src/common/text/nearest.ts";

const KNOWN = ["log.segment.bytes", "log.segment.ms", "listen", "format", "from-node"];

describe("the nearest word", () => {
  it.each([
    ["log.segment.byte", "log.segment.bytes"],
    ["listne", "listen"],
    ["formta", "format"],
    ["form", "format"],
    ["FORMAT", "format"],
  ])("is found for %s: %s", (word, meant) => expect(nearest(word, KNOWN)).toBe(meant));

  it.each(["x", "zebra", "retention.bytes"])("does not exist for %s", (word) =>
    expect(nearest(word, KNOWN)).toBeUndefined(),
  );
});

describe("the distance of two words", () => {
  it("counts a swap of neighbours once", () => expect(editDistance("ab", "ba")).toBe(1));
  it("counts missing characters", () => expect(editDistance("kitten", "sitting")).toBe(3));
});
