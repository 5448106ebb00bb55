import { beforeEach, describe, expect, it, vi } from "vitest";
import { parseFrom } from "../../../src/cli/records/read-position.ts";

// The command tells its user how it has read a time.
beforeEach(() => {
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  return () => stderr.mockRestore();
});

describe("a position", () => {
  it.each([
    ["start", "start"],
    ["end", "end"],
    ["0", { offset: 0 }],
    ["42", { offset: 42 }],
    ["-10", { last: 10 }],
    ["-0", "end"],
    ["@1700000000000", { timestamp: 1_700_000_000_000 }],
    ["@1700000000", { timestamp: 1_700_000_000_000 }],
    ["@2026-01-31T12:00:00Z", { timestamp: Date.UTC(2026, 0, 31, 12) }],
    ["@2026-01-31", { timestamp: Date.UTC(2026, 0, 31) }],
  ])("reads %s", (text, from) => expect(parseFrom("-o", text)).toEqual(from));

  it("refuses an offset as the web UI prints it, which would be a time in 1970", () => {
    expect(() => parseFrom("-o", "@49999")).toThrow("for an offset, write 49999");
    expect(parseFrom("-o", "@0")).toEqual({ timestamp: 0 });
  });

  it("refuses a day that its month does not have", () => {
    expect(() => parseFrom("-o", "@2026-02-29T12:00:00Z")).toThrow("is not a valid position");
    expect(parseFrom("-o", "@2028-02-29")).toEqual({ timestamp: Date.UTC(2028, 1, 29) });
  });

  it.each(["", "begin", "1e3", "+5", "-", "--5", "@", "@soon", "@2026-13-99", "9007199254740993"])(
    "refuses %j",
    (text) => expect(() => parseFrom("-o", text)).toThrow(/^-o: .* is not a valid position$/),
  );
});
