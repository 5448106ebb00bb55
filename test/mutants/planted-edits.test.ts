import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ALL_MUTANTS } from "../../scripts/mutants/all-mutants.ts";
import type { Mutant } from "../../scripts/mutants/mutant.ts";
import { parseMutantsOptions } from "../../scripts/mutants/options.ts";
import { staleEdits } from "../../scripts/mutants/plant.ts";
import { readTree } from "../support/tidy/source-file.ts";

const ROOT = join(import.meta.dirname, "../..");
const BUG_FILES = readTree(ROOT, "scripts/mutants/bugs");

/** Returns the file and line that define a bug. */
function placeOf({ name }: Mutant): string | undefined {
  const quoted = `"${name}"`;
  const file = BUG_FILES.find(({ text }) => text.includes(quoted));
  return file && `${file.path}:${file.text.slice(0, file.text.indexOf(quoted)).split("\n").length}`;
}

/** Returns a paragraph for each bug that no longer fits the source, and then the next steps. */
function adviceFor(mutants: readonly Mutant[]): string {
  const stale = mutants
    .map((mutant) => ({ mutant, problems: staleEdits(join(ROOT, "src"), mutant.edits) }))
    .filter(({ problems }) => problems.length > 0);
  if (stale.length === 0) return "";

  return [
    "These planted bugs quote source that has changed. Your change may well be right.",
    ...stale.flatMap(({ mutant, problems }) => [
      `  ${placeOf(mutant)} (${mutant.name})`,
      ...problems.map((problem) => `    src/${problem}`),
    ]),
    "Update `file`, `find` and `replace` there, so that they plant the same bug in the new source.",
    "Then check that the bugs are still found:",
    `  npm run tool -- mutants --only ${stale.map(({ mutant }) => mutant.name).join()}`,
    'See "Planted bugs" in CONTRIBUTING.md.',
  ].join("\n");
}

// This is a short test, so that a rename fails it early.
describe("the planted bugs", () => {
  it("quote the source as it is now", () => {
    const advice = adviceFor(ALL_MUTANTS);

    if (advice !== "") expect.fail(advice);
  });

  it("each have a place that a failure can name", () => {
    expect(ALL_MUTANTS.filter((mutant) => placeOf(mutant) === undefined)).toEqual([]);
  });

  it.each([
    ["a quoted line has changed", "raft/state.ts", "0 places instead of one"],
    ["a quoted file has moved", "raft/moved.ts", "there is no such file"],
  ])("say what to edit and what to run when %s", (_, file, problem) => {
    const bug = ALL_MUTANTS[0] as Mutant;

    const advice = adviceFor([{ ...bug, edits: [{ file, find: "is not there", replace: "" }] }]);

    expect(advice).toMatch(/scripts\/mutants\/bugs\/known\.ts:\d+/);
    expect(advice).toContain(`src/${file}: ${problem}`);
    expect(advice).toContain(`mutants --only ${bug.name}`);
  });
});

describe("a sample of the planted bugs", () => {
  const draw = (seed: string) => parseMutantsOptions(["--sample", "12"], seed).mutants;

  it("is the same for the same seed, and another for another seed", () => {
    expect(new Set(draw("7")).size).toBe(12);
    expect(draw("7")).toEqual(draw("7"));
    expect(draw("8")).not.toEqual(draw("7"));
  });
});
