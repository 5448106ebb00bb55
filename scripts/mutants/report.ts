import type { HuntResult } from "./hunt.ts";
import type { Mutant } from "./mutant.ts";

/** The command that repeats a finding in seconds. */
export function reproduction(outcome: HuntResult): string {
  if (outcome.kind !== "found") return "";
  return `npm run tool -- mutants --only ${outcome.mutant.name} --seed ${outcome.report.seed}`;
}

/** One mutant as an object for `--json`. */
export function asJson(outcome: HuntResult): Readonly<Record<string, unknown>> {
  const { mutant, kind, cpuSeconds, seeds } = outcome;
  const { name, id = name, title, source } = mutant;
  const base = { id, name, title, source, outcome: kind, cpuSeconds: round(cpuSeconds), seeds };
  if (kind === "stale") return { ...base, reasons: outcome.reasons };
  if (kind === "missed") return base;
  const { seed, found } = outcome.report;
  return { ...base, seed, found, reproduce: reproduction(outcome) };
}

/** One mutant as text: which check found it, and how to repeat that. */
export function asText(outcome: HuntResult): string {
  const { mutant, cpuSeconds } = outcome;
  const head = `${mutant.name}: ${mutant.title} (${mutant.source}), ${round(cpuSeconds)} s`;
  return `${head}\n${details(outcome)
    .map((line) => `  ${line}\n`)
    .join("")}`;
}

function details(outcome: HuntResult): readonly string[] {
  switch (outcome.kind) {
    case "found": {
      const [first] = outcome.report.found;
      return [
        `found by ${checksOf(outcome)}: ${first?.message.slice(0, 200)}`,
        `seed ${outcome.report.seed}: ${reproduction(outcome)}`,
      ];
    }
    case "missed":
      return [`MISSED in ${outcome.seeds} seeds`];
    case "stale":
      return outcome.reasons.map((reason) => `STALE: ${reason}`);
  }
}

/** The table of `--markdown`. */
export function asMarkdown(outcomes: readonly HuntResult[]): string {
  return [
    "| name | bug (source) | found by | seed | CPU time |",
    "|---|---|---|---|---|",
    ...outcomes.map(markdownRow),
  ].join("\n");
}

function markdownRow(outcome: HuntResult): string {
  const { mutant, cpuSeconds } = outcome;
  const found = outcome.kind === "found";
  const cells = [
    mutant.name,
    `${mutant.title} (${mutant.source})`,
    found ? checksOf(outcome) : outcome.kind,
    found ? String(outcome.report.seed) : "",
    found ? `${round(cpuSeconds)} s` : "",
  ];
  return `| ${cells.join(" | ")} |`;
}

function checksOf(outcome: Extract<HuntResult, { kind: "found" }>): string {
  return [...new Set(outcome.report.found.map(({ name }) => name))].join(", ");
}

/** The result of a whole run. */
export interface Summary {
  readonly total: number;
  readonly found: number;
  /** The ids of the bugs that were not found, or their names if they have no id. */
  readonly missed: readonly string[];
  readonly missedNames: readonly string[];
  readonly medianCpuSeconds: number;
  readonly mostCpuSeconds: number;
}

export function summaryOf(outcomes: readonly HuntResult[]): Summary {
  const found = outcomes.filter(({ kind }) => kind === "found");
  const missed = outcomes.filter(({ kind }) => kind !== "found").map(({ mutant }) => mutant);
  const seconds = found.map(({ cpuSeconds }) => cpuSeconds).sort((a, b) => a - b);
  return {
    total: outcomes.length,
    found: found.length,
    missed: missed.map(({ id, name }) => id ?? name),
    missedNames: missed.map(({ name }) => name),
    medianCpuSeconds: round(seconds[seconds.length >> 1] ?? 0),
    mostCpuSeconds: round(seconds.at(-1) ?? 0),
  };
}

export function summaryLine(outcomes: readonly HuntResult[]): string {
  const { found, total, missedNames, medianCpuSeconds, mostCpuSeconds } = summaryOf(outcomes);
  const times = `median ${medianCpuSeconds} s, at most ${mostCpuSeconds} s`;
  const missed = missedNames.length === 0 ? "" : `; missed: ${missedNames.join(", ")}`;
  return `found ${found} of ${total} (${times})${missed}`;
}

/** The text of `--list`. */
export function asList(mutants: readonly Mutant[]): string {
  const width = Math.max(...mutants.map(({ name }) => name.length));
  return mutants.map(({ name, title }) => `${name.padEnd(width)}  ${title}`).join("\n");
}

function round(seconds: number): number {
  return Math.round(seconds * 10) / 10;
}
