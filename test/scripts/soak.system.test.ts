// @module-tag release-only
import { describe, expect, it } from "vitest";
import { LOOPS } from "../../scripts/soak/loops.ts";
import { type Loop, soak } from "../../scripts/soak/measure.ts";
import { Rig } from "../../scripts/soak/rig.ts";
import { IS_SECOND_TIER } from "../support/seed.ts";

const named = (name: string) => LOOPS.find((loop) => loop.name === name) as Loop;

describe("The soak", () => {
  it.each(LOOPS)("runs the loop $name", async (loop) => {
    await using rig = new Rig();
    const run = await loop.start(rig);
    // Measuring the heap costs more than these rounds. The tests below measure it.
    const rounds = async () => {
      for (let round = 0; round < 8; round++) await run(round);
    };
    await expect(rounds()).resolves.toBeUndefined();
  });

  it("finds a callback that each round leaves on a promise that never settles", async () => {
    const never = new Promise<void>(() => {});
    const leaking: Loop = {
      name: "leaking",
      async start(rig) {
        const round = await named("get").start(rig);
        return (at) => {
          const kept = Array.from({ length: 25_000 }, () => at);
          void never.then(() => kept);
          return round(at);
        };
      },
    };
    expect((await soak(leaking, 100)).isFlat).toBe(false);
    // The next tests also show that a loop without a leak counts as flat.
    if (IS_SECOND_TIER) expect((await soak(named("get"), 100)).isFlat).toBe(true);
  });

  it.each([
    ["append", 3000],
    ["events", 16_000],
  ])("finds no leak in the loop %s in %i rounds", async (name, rounds) => {
    expect(await soak(named(name), rounds)).toMatchObject({ isFlat: true });
  });
});
