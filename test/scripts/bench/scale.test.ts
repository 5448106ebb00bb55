import { describe, expect, it } from "vitest";
import { shapedEntries } from "../../../scripts/bench/scale/log-shape.ts";
import { seededRandom } from "../../../src/common/ports.ts";

describe("the bench's long logs", () => {
  it("hold batches of 1000, or records whose offsets and times have large gaps", () => {
    const random = seededRandom(7);
    const take = (shape: "batches" | "mixed") => {
      const entries = shapedEntries(shape, () => random.next());
      return Array.from({ length: 300_000 }, () => entries.next().value);
    };
    expect(new Set(take("batches").map(({ records }) => records))).toEqual(new Set([1000]));
    const mixed = take("mixed");
    expect(mixed.some(({ records }) => records === 1)).toBe(true);
    expect(mixed.some(({ records }) => records > 500)).toBe(true);
    expect(mixed.some(({ pauseMs }) => pauseMs > 60_000)).toBe(true);
  });
});
