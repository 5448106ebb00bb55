// @module-tag release-only
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { ALL_MUTANTS, findMutant } from "../../scripts/mutants/all-mutants.ts";
import { Control } from "../../scripts/mutants/control.ts";
import { hunt } from "../../scripts/mutants/hunt.ts";
import type { Mutant } from "../../scripts/mutants/mutant.ts";
import { staleEdits } from "../../scripts/mutants/plant.ts";
import { runSeeds } from "../../scripts/mutants/run-seeds.ts";
import type { SeedReport } from "../../scripts/mutants/seed-report.ts";
import { MutantBuilder } from "../../scripts/mutants/builder.ts";
import { byTier } from "../support/seed.ts";

const SOURCE = join(import.meta.dirname, "../../src");

/** These bugs show within the first seeds. The limit only ends a search that finds nothing. */
const BUDGET_SECONDS = 900;

function named(name: string): Mutant {
  const found = findMutant(name);
  if (found === undefined) throw new Error(`no mutant is called ${name}`);
  return found;
}

const harmless: Mutant = {
  name: "harmless",
  title: "a comment",
  source: "none",
  breaks: "Nothing.",
  simulation: { faultsMs: 2000 },
  edits: [
    {
      file: "common/membership.ts",
      find: "export function majorityOf",
      replace: "// Counted once more.\nexport function majorityOf",
    },
  ],
};

const stale: Mutant = {
  ...harmless,
  name: "stale",
  edits: [{ file: "raft/state.ts", find: "is not there", replace: "nor here" }],
};

const ill: Mutant = {
  ...harmless,
  name: "ill",
  edits: [{ file: "common/membership.ts", find: "Math.floor(", replace: "Math.flor(" }],
};

describe("the list of planted bugs", () => {
  it("has unique names and ids, and a sentence about what breaks", () => {
    for (const mutant of ALL_MUTANTS) {
      expect(findMutant(mutant.name)).toBe(mutant);
      expect(findMutant(mutant.id ?? mutant.name)).toBe(mutant);
    }
    expect(findMutant("m35")?.name).toBe("transfer-to-lagging-follower");
    for (const { breaks } of ALL_MUTANTS) expect(breaks).toMatch(/^[A-Z].*\.$/);
  });

  it("reports an edit that no longer fits", () => {
    expect(staleEdits(SOURCE, stale.edits)).toEqual([
      'raft/state.ts: 0 places instead of one look like "is not there"',
    ]);
    const [edit] = stale.edits;
    if (edit === undefined) throw new Error("the stale mutant has an edit");
    expect(staleEdits(SOURCE, [{ ...edit, find: "state" }])[0]).toMatch(
      /^raft\/state.ts: \d+ places instead of one look like "state"$/,
    );
  });
});

describe("a search for a planted bug", () => {
  // Checking the types costs more than finding most bugs.
  const builder = new MutantBuilder({ checksTypes: false });
  const guilty: SeedReport[] = [];
  let control: Control;
  let unchanged: string;

  beforeAll(async () => {
    const built = await builder.build();
    if (built.kind === "stale") throw new Error(built.reasons.join("\n"));
    unchanged = built.seedRun;
    control = new Control(unchanged, (report) => guilty.push(report));
  });

  afterAll(() => builder.close());

  const huntFor = (mutant: Mutant, budgetSeconds: number, firstSeed = 1) =>
    hunt(mutant, { builder, control, firstSeed, budgetSeconds });

  // Each search begins at a seed that has found its bug before, and continues if that seed fails
  // to. In the first tier, `test/testing/sim/checkers` shows with planted violations that each
  // check fails.
  it.each([
    ["unfit-leader-stays", /progress/, 1],
    ...byTier([], [
      ["import-hole", /imports|aborted/, 20],
      ["wrong-cluster", /right-cluster|lost/, 3],
      ["starved-heartbeat", /finished-work/, 4],
      ["kafka-false-duplicate", /lost|divergence/, 1],
      ["kafka-false-out-of-range", /delivery/, 1],
      ["stream-stays-paused", /progress/, 1],
    ] as const),
  ] as const)("finds %s by the right check", async (name, check, seed) => {
    const outcome = await huntFor(named(name), BUDGET_SECONDS, seed);
    const found = outcome.kind === "found" ? outcome.report.found : [];
    expect(found.map((finding) => finding.name).join()).toMatch(check);
  });

  it("finds nothing where there is no bug", async () => {
    const outcome = await huntFor(harmless, 1);
    expect(guilty).toEqual([]);
    expect(outcome).toMatchObject({ kind: "missed" });
    expect(outcome.seeds).toBeGreaterThan(0);
  });

  it("does not run a bug that no longer fits or does not compile", async () => {
    expect(await huntFor(stale, 5)).toMatchObject({ kind: "stale", seeds: 0 });
    const checking = new MutantBuilder();
    onTestFinished(() => checking.close());
    const outcome = await hunt(ill, { builder: checking, control, firstSeed: 1, budgetSeconds: 5 });
    expect(outcome).toMatchObject({ kind: "stale", seeds: 0 });
    if (outcome.kind === "stale") expect(outcome.reasons[0]).toContain("flor");
  });

  it("ignores a finding that the unchanged source has too", async () => {
    const bug = await builder.build(named("sent-counts-as-stored"));
    if (bug.kind === "stale") throw new Error(bug.reasons.join("\n"));
    const { guilty: report } = await runSeeds(bug.seedRun, {
      firstSeed: 1,
      budgetSeconds: BUDGET_SECONDS,
    });
    if (report === undefined) throw new Error("sent-counts-as-stored is found in no seed");
    expect(report.found.map(({ name }) => name).join()).toMatch(/durability|leader-completeness/);
    const failed: SeedReport[] = [];
    const alike = new Control(bug.seedRun, (seed) => failed.push(seed));
    expect(await alike.evidence(report, undefined)).toEqual([]);
    expect(failed.map(({ seed }) => seed)).toEqual([report.seed]);
    builder.clear(named("sent-counts-as-stored"));
  });
});
