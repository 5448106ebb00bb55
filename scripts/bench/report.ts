import { BENCHMARK_NAMES, withId } from "./benchmarks.ts";
import { caseFigures, type Measured } from "./cases.ts";
import { failoverFigures, failoverLine, type Kill } from "./failover.ts";
import { type Figure, figureTable, median, type StoredFigure } from "./figure.ts";
import { growthLines, type GrowthSeries } from "./growth.ts";
import type { Machine } from "./machine.ts";
import type { ScaleFigures } from "./scale/figures.ts";
import { scaleFigures, scaleLines } from "./scale/scale-lines.ts";

/** The report that `--out` writes and `--json` prints. */
export interface BenchReport {
  readonly machine: Machine;
  readonly node: string;
  readonly settings: Readonly<Record<string, string | number>>;
  /** All figures that have a goal or a comparison. */
  readonly figures: readonly StoredFigure[];
  /** Each run of the cases. */
  readonly cases: readonly Measured[];
  readonly kills: readonly Kill[];
  /** The benchmarks of long logs. */
  readonly scale: ScaleFigures;
  readonly growth: readonly GrowthSeries[];
}

/** All figures, in the order of `BENCHMARKS`. */
export function allFigures(
  { cases, kills, scale }: Pick<BenchReport, "cases" | "kills" | "scale">,
  others: readonly Figure[],
): readonly StoredFigure[] {
  const place = ({ name }: Figure): number => BENCHMARK_NAMES.indexOf(name);
  return [
    ...cases.flatMap(caseFigures),
    ...(kills.length === 0 ? [] : failoverFigures(kills)),
    ...scaleFigures(scale),
    ...others,
  ]
    .toSorted((a, b) => place(a) - place(b))
    .map(withId);
}

/** Reports CPU time, which other programs on the machine disturb less than throughput. */
function cpuLines(cases: readonly Measured[]): readonly string[] {
  return cases.map(({ name, rounds }) => {
    const us = (subject: "balsa" | "ceiling", key: "clientCpuUs" | "nodesCpuUs"): string =>
      median(rounds.map((round) => round[subject][key])).toFixed(1);
    return [
      `${name}: CPU for each append, microseconds: client ${us("balsa", "clientCpuUs")},`,
      `three nodes ${us("balsa", "nodesCpuUs")};`,
      `ceiling ${us("ceiling", "clientCpuUs")} and ${us("ceiling", "nodesCpuUs")}.`,
    ].join(" ");
  });
}

export function printReport(report: BenchReport): string {
  const { machine, node, settings, figures, cases, kills, scale, growth } = report;
  const listed = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  const details = [
    ...cpuLines(cases),
    ...(kills.length === 0 ? [] : [failoverLine(kills)]),
    ...scaleLines(scale),
  ];
  return [
    `${machine.cpu}, ${machine.cores} cores, ${machine.memoryGib} GiB, Linux ${machine.kernel}, ` +
      `${machine.fileSystem}, Node ${node}`,
    `fdatasync ${machine.fdatasyncMs} ms (growing file), ` +
      `${machine.fdatasyncPreallocatedMs} ms (preallocated)`,
    listed.join(" "),
    ...(figures.length === 0 ? [] : ["", ...figureTable(figures)]),
    ...(details.length === 0 ? [] : ["", ...details]),
    ...growthLines(growth),
  ].join("\n");
}
