import { describe, it } from "vitest";
import { byTier } from "../../support/seed.ts";
import { sweep } from "./sweep.ts";

describe("a simulation that draws its features", () => {
  it("violates no check under every fault", async () => {
    await sweep({ faults: "everything", seeds: byTier(2, 30) });
  });

  it.each([1, 5])("violates no check with %i founders and one log", async (nodes) => {
    await sweep({
      faults: "one-log",
      nodes,
      seeds: byTier(1, 4),
      maxFaultsMs: byTier(8000, Infinity),
    });
  });
});
