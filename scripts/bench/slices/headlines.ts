import type { BenchmarkName } from "../benchmarks.ts";
import { type Figure, judge, medianRound, numberText, rangeText } from "../figure.ts";
import { CONTESTS, type Reading, READINGS } from "./contests.ts";

/** The contests of the first table in docs/reference/performance.md. */
export const HEADLINES: readonly BenchmarkName[] = [
  "append-rate",
  "warm-append",
  "large-append",
  "cold-append",
  "logs-paced",
  "conditional-appends",
  "empty-jobs",
];

/** Returns a Markdown table with the main figure of each comparison, and its CPU time. */
export function headlineTable(figures: readonly Figure[]): string {
  const rows = CONTESTS.flatMap(({ what, peers, readings: [first = "p50Ms"] }) =>
    peers.flatMap((peer) => {
      const find = (reading: Reading): Figure | undefined =>
        figures.find((one) => one.what === `${what}, ${READINGS[reading].what}, beside ${peer}`);
      const [main, cpu] = [find(first), find("cpuUs")];
      if (main === undefined || cpu === undefined) return [];
      const [ours, theirs] = valuesOf(main).map((value) => `${value} ${main.unit}`);
      const cpuTimes = `${valuesOf(cpu).join(" and ")} µs`;
      return [[what, ours, `${peer} ${theirs}`, ratioText(main), cpuTimes, ratioText(cpu)]];
    }),
  );
  const head = [
    "load",
    "Balsa",
    "other system",
    "ratio (range)",
    "CPU for each",
    "CPU ratio (range)",
  ];
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

function valuesOf(figure: Figure): string[] {
  const { value, against = NaN } = medianRound(figure);
  return [value, against].map((one) => numberText(Number(one.toPrecision(3))).replaceAll(",", " "));
}

function ratioText(figure: Figure): string {
  const ratio = judge(medianRound(figure)).toFixed(2);
  return figure.rounds.length < 2 ? ratio : `${ratio} (${rangeText(figure)})`;
}
