import { describe, expect, it } from "vitest";
import { DEFAULT_RUN } from "../../../src/sim/options.ts";
import { runSimulation } from "../../../src/sim/run.ts";

describe("A rescue", () => {
  it("cuts a trimmed log whose records are encrypted (seed 98000383)", async () => {
    const options = { ...DEFAULT_RUN, seed: 98_000_383, faults: "all", past: "always" };
    const { unchecked, violations } = await runSimulation(options);
    expect([...violations, ...unchecked]).toEqual([]);
  });
});
