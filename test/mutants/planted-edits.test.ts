import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { ALL_MUTANTS } from "../../scripts/mutants/all-mutants.ts";
import { staleEdits } from "../../scripts/mutants/plant.ts";

const SOURCE = fileURLToPath(new URL("../../src", import.meta.url));

// Planted bugs quote the source. This is a short test, so that a rename fails it early.
describe("a planted bug", () => {
  it.each(ALL_MUTANTS)("fits the source: $name", (mutant) => {
    expect(staleEdits(SOURCE, mutant.edits)).toEqual([]);
  });
});
