import { describe, expect, it } from "vitest";
import { PageBounds } from "../../../src/storage/log/index-pages.ts";

function bounds(...firsts: readonly number[]): PageBounds {
  const found = new PageBounds(firsts.length);
  for (const offset of firsts) found.add({ offset, timestamp: offset * 10 });
  return found;
}

describe("page bounds", () => {
  it("return the last page that begins at or before the target", () => {
    const found = bounds(5, 9, 9, 20);
    const pages = [4, 5, 8, 9, 19, 20, 99].map((target) => found.pageOf("offset", target));
    expect(pages).toEqual([0, 0, 0, 2, 2, 3, 3]);
    expect(found.pageOf("timestamp", 199)).toBe(2);
  });

  it("return only pages that were added", () => {
    const found = new PageBounds(3);
    expect(found.pageOf("offset", 50)).toBe(0);
    found.add({ offset: 1, timestamp: 1 });
    found.add({ offset: 40, timestamp: 1 });
    expect(found.pageOf("offset", 50)).toBe(1);
  });
});
