import { describe, expect, it } from "vitest";
import { yieldToEventLoop } from "../../../src/sim/virtual-time.ts";
import { HAPPENINGS } from "./happenings.ts";
import { playYear } from "./play.ts";

const MIN_SEEDS = 20;
/** More seeds run while a step or fault has not happened, up to this number. */
const MAX_SEEDS = 60;

describe("an operator's year", () => {
  it("keeps every promise, and has every step and fault", async () => {
    const missed = new Set(HAPPENINGS);
    for (let seed = 1; seed <= (missed.size > 0 ? MAX_SEEDS : MIN_SEEDS); seed++) {
      const { failure, happened } = await playYear(seed);
      if (failure !== undefined) expect.fail(failure);
      for (const what of happened) missed.delete(what);
      await yieldToEventLoop();
    }
    expect([...missed]).toEqual([]);
  });

  it("backs up a restored log whose first object has no records and is gone", async () => {
    expect((await playYear(800135)).failure).toBeUndefined();
  });

  it("is the same for the same seed", async () => {
    expect(await playYear(4)).toEqual(await playYear(4));
  });
});
