import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ALL_MUTANTS } from "../../scripts/mutants/all-mutants.ts";
import { MutantBuilder } from "../../scripts/mutants/builder.ts";
import type { Mutant } from "../../scripts/mutants/mutant.ts";
import { staleEdits } from "../../scripts/mutants/plant.ts";

const SOURCE = join(import.meta.dirname, "../../src");

const editsOf = (bugs: readonly Mutant[]) => bugs.flatMap(({ edits }) => edits);

/** Returns a few groups of bugs that can be planted together, because each compilation is slow. */
function groupsOf(bugs: readonly Mutant[]): Mutant[][] {
  const groups: Mutant[][] = [];
  for (const bug of bugs) {
    const files = new Set(bug.edits.map(({ file }) => file));
    const fitting = groups.find((group) => {
      const edits = editsOf([...group, bug]).filter(({ file }) => files.has(file));
      return staleEdits(SOURCE, edits).length === 0;
    });
    if (fitting === undefined) groups.push([bug]);
    else fitting.push(bug);
  }
  return groups;
}

it("compiles every planted bug", { timeout: 900_000 }, async () => {
  const builder = new MutantBuilder();
  onTestFinished(() => builder.close());
  const errorsOf = async (bug: Mutant) => {
    const built = await builder.build(bug);
    return built.kind === "stale" ? built.reasons : [];
  };
  await builder.build();

  const failures: string[] = [];
  for (const group of groupsOf(ALL_MUTANTS)) {
    const together = (await errorsOf({ ...group[0]!, edits: editsOf(group) })).join();

    // Two bugs in one file may disturb each other, so only an error of a single bug counts.
    for (const bug of group) {
      if (!bug.edits.some(({ file }) => together.includes(`src/${file}(`))) continue;
      failures.push(...(await errorsOf(bug)).map((error) => `${bug.name}: ${error}`));
    }
  }
  expect(failures).toEqual([]);
});
