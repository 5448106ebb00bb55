import { Control } from "./mutants/control.ts";
import { type Hunt, hunt, type HuntResult } from "./mutants/hunt.ts";
import type { Mutant } from "./mutants/mutant.ts";
import { type MutantsOptions, parseMutantsOptions, USAGE } from "./mutants/options.ts";
import { asJson, asList, asMarkdown, asText, summaryLine, summaryOf } from "./mutants/report.ts";
import { MutantBuilder } from "./mutants/builder.ts";

/** Runs the unchanged source for a while in every requested kind of simulation. */
async function patrolled(options: MutantsOptions, seedRun: string): Promise<Control> {
  const control = new Control(seedRun, ({ seed, found }) =>
    console.error(`without any bug, seed ${seed}: ${found[0]?.name}: ${found[0]?.message}`),
  );
  const simulations = new Map(
    options.mutants.map(({ simulation }) => [JSON.stringify(simulation), simulation]),
  );
  for (const simulation of simulations.values()) {
    await control.patrol(simulation, options.controlSeconds);
  }
  return control;
}

/** Searches for several bugs at a time. Returns the outcomes in the order of the list. */
async function huntAll(options: MutantsOptions, how: Hunt): Promise<readonly HuntResult[]> {
  const { mutants, jobs } = options;
  const outcomes = new Map<Mutant, HuntResult>();
  const left = mutants.values();
  const work = async (): Promise<void> => {
    for (const mutant of left) {
      const outcome = await hunt(mutant, how);
      outcomes.set(mutant, outcome);
      if (options.format === "json") console.log(JSON.stringify(asJson(outcome)));
      else if (options.format === "table") console.log(asText(outcome));
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return mutants.flatMap((mutant) => outcomes.get(mutant) ?? []);
}

async function main(options: MutantsOptions): Promise<void> {
  const { format, firstSeed, budgetSeconds } = options;
  const builder = new MutantBuilder();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => {
      builder.close();
      process.exit(130);
    });
  }
  try {
    const unchanged = await builder.build();
    if (unchanged.kind === "stale") throw new Error("the source does not compile");
    const control = await patrolled(options, unchanged.seedRun);
    const outcomes = await huntAll(options, { builder, control, firstSeed, budgetSeconds });
    const summary = summaryOf(outcomes);
    if (format === "markdown") console.log(asMarkdown(outcomes));
    if (format === "json") console.log(JSON.stringify(summary));
    else console.error(summaryLine(outcomes));
    if (summary.found < summary.total) process.exitCode = 1;
  } finally {
    builder.close();
  }
}

try {
  const options = parseMutantsOptions(process.argv.slice(2), process.env["FUZZ_SEED"]);
  if (options.help) console.log(USAGE);
  else if (options.list) console.log(asList(options.mutants));
  else await main(options);
} catch (thrown) {
  console.error(thrown instanceof Error ? thrown.message : thrown);
  process.exitCode = 2;
}
