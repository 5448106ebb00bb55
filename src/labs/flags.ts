import { parseArgs } from "node:util";
import { EXIT, Failure } from "../cli/failure.ts";
import { nearest } from "../common/text/nearest.ts";
import type { Lab, Run } from "./lab.ts";
import type { Choice, LabInParts } from "./parts.ts";
import type { PageOptions } from "./watch.ts";

const FLAGS = {
  dir: { type: "string" },
  json: { type: "boolean", default: false },
  scenario: { type: "string" },
  seed: { type: "string" },
  part: { type: "string" },
  seeds: { type: "string" },
  "first-seed": { type: "string" },
  open: { type: "boolean", default: false },
  port: { type: "string" },
  kills: { type: "string" },
  unchecked: { type: "string", multiple: true },
  fresh: { type: "boolean", default: false },
  help: { type: "boolean", short: "h", default: false },
} as const;

export type Flags = ReturnType<typeof parse>["values"];

const MAX_SEED = 2 ** 31 - 1;
const MAX_SEEDS = 1_000_000;
const MAX_KILLS = 1000;
const RUN_FLAGS = ["kills", "unchecked", "fresh"];

export interface ClusterOptions {
  /** Without it, the student types commands. */
  readonly kills: number | undefined;
  /** The labs whose working copies run even if they do not pass. */
  readonly unchecked: readonly string[];
  readonly isFresh: boolean;
}

export function badUsage(message: string, hint = "see: npm run lab -- --help"): Failure {
  return new Failure(EXIT.badFlags, "INVALID_ARGUMENT", message, hint);
}

export function unknown(what: string, word: string | undefined, known: readonly string[]): Failure {
  const meant = word && nearest(word, known);
  const hint = meant ? `did you mean ${meant}?` : `there are: ${known.join(", ")}`;
  return badUsage(word === undefined ? `name a ${what}` : `no ${what} is called "${word}"`, hint);
}

function integerOf(flag: string, text: string, max: number, min = 0): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw badUsage(`--${flag} "${text}" is not a whole number from ${min} to ${max}`);
}

export function runOf(lab: Lab, flags: Flags): Run | undefined {
  const { scenario, seed } = flags;
  for (const flag of ["part", "seeds", "first-seed"] as const) {
    if (flags[flag] !== undefined) throw badUsage(`only the labs raft and log take --${flag}`);
  }
  if (scenario === undefined) {
    return seed === undefined ? undefined : integerOf("seed", seed, MAX_SEED);
  }
  if (seed !== undefined) throw badUsage("give --scenario or --seed, not both");
  const names = lab.scenarios.map(({ name }) => name);
  if (!names.includes(scenario)) throw unknown("scenario", scenario, names);
  return scenario;
}

export function parse(args: string[]) {
  try {
    return parseArgs({ args, options: FLAGS, allowPositionals: true });
  } catch (thrown) {
    const { tokens } = parseArgs({ args, options: FLAGS, strict: false, tokens: true });
    const known = Object.keys(FLAGS).map((name) => `--${name}`);
    const wrong = tokens
      .filter((token) => token.kind === "option")
      .find(({ name }) => !(name in FLAGS));
    const meant = wrong && nearest(wrong.rawName, known);
    const message = (thrown as Error).message.replace(/\. To specify.*/s, "");
    throw badUsage(message, meant && `did you mean ${meant}?`);
  }
}

/** `run` shares only --dir with the other commands. */
export function refuseForeignFlags(verb: string, flags: Flags): void {
  for (const [flag, value] of Object.entries(flags)) {
    if (value !== false && flag !== "dir" && RUN_FLAGS.includes(flag) !== (verb === "run")) {
      throw badUsage(`${verb} does not take --${flag}`);
    }
  }
}

export function clusterOptionsOf({ kills, unchecked = [], fresh }: Flags): ClusterOptions {
  const labs = ["raft", "log"];
  for (const name of unchecked) if (!labs.includes(name)) throw unknown("whole lab", name, labs);
  return {
    kills: kills === undefined ? undefined : integerOf("kills", kills, MAX_KILLS, 1),
    unchecked,
    isFresh: fresh,
  };
}

export function pageOf({ open, port }: Flags): PageOptions {
  return { open, port: port === undefined ? undefined : integerOf("port", port, 65_535) };
}

/** Returns the parts and runs of a lab that the flags choose. */
export function choiceOf(lab: LabInParts, flags: Flags): Choice {
  const { part, scenario } = flags;
  const all = Object.keys(lab.scenarios);
  const parts = all.filter((name, at) => [undefined, name, `${at + 1}`].includes(part));
  if (parts.length === 0) throw unknown("part", part, all);

  const firstSeed = integerOf("first-seed", flags["first-seed"] ?? "1", MAX_SEED);
  const seeds = integerOf("seeds", flags.seeds ?? `${lab.seeds}`, MAX_SEEDS);
  if ((scenario ?? flags.seed) === undefined) return { parts, firstSeed, seeds };

  if ((flags.seeds ?? flags["first-seed"]) !== undefined) {
    throw badUsage("--scenario and --seed choose one run", "leave out --seeds and --first-seed");
  }
  const seed = integerOf("seed", flags.seed ?? "1", MAX_SEED + MAX_SEEDS);
  if (scenario === undefined) return { parts, firstSeed, seeds, only: { seed } };

  const owners = parts.filter((name) => lab.scenarios[name]?.includes(scenario));
  const names = parts.flatMap((name) => lab.scenarios[name] ?? []);
  if (owners.length === 0) throw unknown("scenario", scenario, names);
  return { parts: owners, firstSeed, seeds, only: { scenario, seed } };
}

/** Whether the chosen parts and seeds cover the whole lab, so that passing them solves it. */
export function isWhole(lab: LabInParts, { parts, seeds, only }: Choice): boolean {
  const hasAllParts = parts.length === Object.keys(lab.scenarios).length;
  return hasAllParts && seeds >= lab.seeds && only === undefined;
}
