import { createHash } from "node:crypto";
import { parseArgs } from "node:util";
import { ALL_MUTANTS, findMutant } from "./all-mutants.ts";
import type { Mutant } from "./mutant.ts";

export const USAGE = `usage: npm run tool -- mutants [options]

Plants known bugs, one at a time, into a copy of the source and lets the simulator look for each:
seed after seed until a check fails, and the same seed without the bug is clean.

  --only NAME,NAME  only these
  --sample N        only N of them, drawn from FUZZ_SEED (default 1)
  --list            print the name of each bug and what it does
  --budget N        CPU seconds for each (default 600)
  --seed N          the first seed (default 1)
  --control N       CPU seconds for the source without a bug in each kind of simulation; a check
                    that fails there is no evidence (default 60; 0 with --only or --sample)
  --jobs N          how many at a time (default 1)
  --json            one line of JSON each; the last one is {total, found, missed}
  --markdown        a table in Markdown
  --help            print this

Exit code 1 when one is missed, or does not fit the source any more.`;

export interface MutantsOptions {
  readonly mutants: readonly Mutant[];
  readonly budgetSeconds: number;
  readonly firstSeed: number;
  readonly controlSeconds: number;
  readonly jobs: number;
  readonly format: "table" | "json" | "markdown";
  readonly list: boolean;
  readonly help: boolean;
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isFinite(value) || value <= 0) throw new Error(`--${name} ${text}: not a number`);
  return value;
}

function mutantsNamed(names: string): readonly Mutant[] {
  return names.split(",").map((name) => {
    const found = findMutant(name.trim().toLowerCase());
    if (found !== undefined) return found;
    throw new Error(`--only ${name}: there is no such bug; --list names them`);
  });
}

/** Draws `size` bugs. The same seed draws the same ones. */
function sampleOf(mutants: readonly Mutant[], size: number, seed: string): readonly Mutant[] {
  const rank = ({ name }: Mutant) => createHash("sha256").update(`${seed} ${name}`).digest();
  return mutants.toSorted((a, b) => rank(a).compare(rank(b))).slice(0, Math.ceil(size));
}

/** @throws Error with one clear line */
export function parseMutantsOptions(argv: readonly string[], sampleSeed = "1"): MutantsOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      only: { type: "string" },
      sample: { type: "string" },
      budget: { type: "string", default: "600" },
      seed: { type: "string", default: "1" },
      control: { type: "string" },
      jobs: { type: "string", default: "1" },
      json: { type: "boolean", default: false },
      markdown: { type: "boolean", default: false },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });

  const { only, sample } = values;
  const named = only === undefined ? ALL_MUTANTS : mutantsNamed(only);
  const huntsAll = only === undefined && sample === undefined;

  return {
    mutants: sample === undefined ? named : sampleOf(named, positive("sample", sample), sampleSeed),
    budgetSeconds: positive("budget", values.budget),
    firstSeed: positive("seed", values.seed),
    controlSeconds: Number(values.control ?? (huntsAll ? 60 : 0)),
    jobs: Math.ceil(positive("jobs", values.jobs)),
    format: values.json ? "json" : values.markdown ? "markdown" : "table",
    list: values.list,
    help: values.help,
  };
}
