import type { SimulationChoice } from "./mutant.ts";
import { runSeeds } from "./run-seeds.ts";
import type { Finding, SeedReport } from "./seed-report.ts";

/**
 * The source without any bug, run beside the mutants. A check that fails here, in any seed, proves
 * nothing about a mutant in the same kind of simulation.
 */
export class Control {
  readonly #unchanged: string;
  readonly #guilty: (report: SeedReport) => void;
  readonly #distrusted = new Map<string, Set<string>>();

  /** `unchanged` is the compiled `seed-run`; `guilty` is called for every seed that fails. */
  constructor(unchanged: string, guilty: (report: SeedReport) => void) {
    this.#unchanged = unchanged;
    this.#guilty = guilty;
  }

  /** Runs seeds for `budgetSeconds`. Checks that fail here are no evidence later. */
  async patrol(simulation: SimulationChoice | undefined, budgetSeconds: number): Promise<void> {
    for (let firstSeed = 1, left = budgetSeconds; left > 0;) {
      const { guilty, cpuSeconds } = await this.#run(simulation, firstSeed, left);
      if (guilty === undefined) return;
      firstSeed = guilty.seed + 1;
      left -= cpuSeconds;
    }
  }

  /** The findings in a mutant's report that only the bug explains. */
  async evidence(
    report: SeedReport,
    simulation: SimulationChoice | undefined,
  ): Promise<readonly Finding[]> {
    const { guilty } = await this.#run(simulation, report.seed, 0);
    if (guilty !== undefined) return [];
    const distrusted = this.#distrustedIn(simulation);
    return report.found.filter((finding) => !distrusted.has(kindOf(finding)));
  }

  async #run(simulation: SimulationChoice | undefined, firstSeed: number, budgetSeconds: number) {
    const run = await runSeeds(this.#unchanged, { firstSeed, budgetSeconds, simulation });
    if (run.guilty === undefined) return run;
    this.#guilty(run.guilty);
    for (const finding of run.guilty.found) this.#distrustedIn(simulation).add(kindOf(finding));
    return run;
  }

  #distrustedIn(simulation: SimulationChoice | undefined): Set<string> {
    const kind = JSON.stringify(simulation ?? {});
    const known = this.#distrusted.get(kind) ?? new Set();
    this.#distrusted.set(kind, known);
    return known;
  }
}

/** Returns the text of a finding without its node, entry and time. */
function kindOf({ check, message }: Finding): string {
  return `${check}: ${message.replaceAll(/\d+/g, "0").slice(0, 60)}`;
}
