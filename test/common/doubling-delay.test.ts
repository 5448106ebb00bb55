import { describe, expect, it } from "vitest";
import { DoublingDelay } from "../../src/common/doubling-delay.ts";

describe("a doubling delay", () => {
  it("doubles up to its limit, and starts again after a reset", () => {
    const delay = new DoublingDelay(20, 100);
    expect(Array.from({ length: 5 }, () => delay.next())).toEqual([20, 40, 80, 100, 100]);
    delay.reset();
    expect(delay.next()).toBe(20);
  });

  it("skips to its limit when it is exhausted", () => {
    const delay = new DoublingDelay(20, 100);
    delay.exhaust();
    expect(delay.next()).toBe(100);
  });

  it("stays at its limit if the first delay is longer", () => {
    expect(new DoublingDelay(500, 100).next()).toBe(100);
  });
});
