import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { offsetText } from "../../src/view/numbers.ts";
import { localTimeText } from "../../src/view/page/local-time.ts";
import { boundIn, placeMistake } from "../../src/view/record-place.ts";
import { hexLines, indentedJson, plainText, visible } from "../../src/view/value-formats.ts";

describe("a value on the page", () => {
  it("keeps the numbers, escapes and repeated names of its JSON", () => {
    const json = String.raw`{"id":12345678901234567890, "id":[1.0,1e3,{},[]],"a":"\u00e4\\\", {"}`;
    expect(indentedJson(json, 1000).text).toBe(String.raw`{
  "id": 12345678901234567890,
  "id": [
    1.0,
    1e3,
    {},
    []
  ],
  "a": "\u00e4\\\", {"
}`);
  });

  it("is indented as JSON.stringify indents it", async () => {
    const same = fc.property(fc.jsonValue(), (value) => {
      const { text } = indentedJson(JSON.stringify(value), Number.POSITIVE_INFINITY);
      expect(text).toBe(visible(JSON.stringify(value, undefined, 2)));
    });
    await fc.assert(same, { seed: 1 });
  });

  it("shows control characters and direction marks by their numbers", () => {
    expect(visible("a\u202Eb\u200F\u001B\n")).toBe("a⟨U+202E⟩b⟨U+200F⟩⟨U+001B⟩\n");
  });

  it("says whether it is whole, and is never cut inside a character", () => {
    expect(plainText("a😀", 2)).toEqual({ text: "a", isWhole: false });
    expect(indentedJson("[1,2]", 5).isWhole).toBe(false);
    const bytes = new Uint8Array([0x41, 0, 0xff]);
    expect(hexLines(bytes, 2, 1)).toEqual({ text: "000000  41 00  A.\n", isWhole: false });
    expect(hexLines(bytes, 2, 100).isWhole).toBe(true);
  });
});

describe("the place that a user types", () => {
  it("is an offset, or a time that is in UTC unless it has a zone", () => {
    const time = Date.UTC(2026, 2, 1, 14, 30);
    expect(boundIn(" 15 ")).toEqual({ from: 15 });
    for (const text of ["2026-03-01 14:30", "@2026-03-01T15:30:00.000+01:00"]) {
      expect(boundIn(text)).toEqual({ time });
    }
    for (const text of ["2026-02-31", "14:30", "-5", "end", "2026-03-01 25:00"]) {
      expect(boundIn(text)).toBeUndefined();
    }
  });

  it.each(["UTC", "America/St_Johns", "Asia/Tokyo"])("is what a row prints in %s", (zone) => {
    vi.stubEnv("TZ", zone);
    onTestFinished(() => void vi.unstubAllEnvs());
    const time = Date.UTC(2026, 2, 1, 14, 30, 7);

    for (const from of [0, 49_999, 2e10]) expect(boundIn(offsetText(from))).toEqual({ from });
    for (const text of ["2026-03-01 14:30:07.000", "2026-03-01T14:30:07.000Z"]) {
      expect(boundIn(text)).toEqual({ time });
    }
    expect(boundIn(localTimeText(time))).toEqual({ time });
  });

  it("is refused with the cause if it is an index, or a time without its day", () => {
    expect(placeMistake("#39", "offset")).toMatch(/^"#39" is the index of an entry/);
    expect(placeMistake("14:30:07.000", "either")).toMatch(/has no day: write 2026/);
  });
});
