import { BENCHMARK_NAMES } from "./benchmarks.ts";
import { failoverFigures, failoverLine, type Kill } from "./failover.ts";
import { type Figure, figureTable } from "./figure.ts";
import type { Machine } from "./machine.ts";

/** The report that `--out` writes and `--json` prints. */
export interface BenchReport {
  readonly machine: Machine;
  readonly node: string;
  readonly settings: Readonly<Record<string, string | number>>;
  /** All figures that have a goal or a comparison. */
  readonly figures: readonly Figure[];
  readonly kills: readonly Kill[];
  /** A line for each row that could not be measured. */
  readonly gaps?: readonly string[];
}

/** All figures, in the order of `BENCHMARKS`. */
export function allFigures(kills: readonly Kill[], others: readonly Figure[]): readonly Figure[] {
  const place = ({ name }: Figure): number => BENCHMARK_NAMES.findIndex((one) => one === name);
  return [...(kills.length === 0 ? [] : failoverFigures(kills)), ...others].toSorted(
    (a, b) => place(a) - place(b),
  );
}

export function printReport(report: BenchReport): string {
  const { machine, node, settings, figures, kills, gaps = [] } = report;
  const listed = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  return [
    `${machine.cpu}, ${machine.cores} cores, ${machine.memoryGib} GiB, Linux ${machine.kernel}, ` +
      `${machine.fileSystem}, Node ${node}`,
    `fdatasync ${machine.fdatasyncMs} ms (growing file), ` +
      `${machine.fdatasyncPreallocatedMs} ms (preallocated)`,
    listed.join(" "),
    ...(figures.length === 0 ? [] : ["", ...figureTable(figures)]),
    ...(kills.length === 0 ? [] : ["", failoverLine(kills)]),
    ...(gaps.length === 0 ? [] : ["", ...gaps]),
  ].join("\n");
}
