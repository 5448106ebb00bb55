import type { BenchmarkName } from "./benchmarks.ts";
import type { Figure } from "./figure.ts";
import type { Load, Run } from "./load.ts";

type Reading = "recordsPerSecond" | "p50Ms" | "p99Ms" | "p999Ms" | "nodesCpuUs";

/** A load that runs on Balsa and on the ceiling in turn, and the figures that it yields. */
export interface BenchCase {
  readonly name: BenchmarkName;
  readonly load: Omit<Load, "seconds">;
  /** If set, this case runs at half of the median throughput of the named case. */
  readonly atHalfOf?: BenchmarkName;
  /** The figures to report. Their goals apply to the ratio to the ceiling. */
  readonly figures: readonly {
    readonly what: string;
    readonly reads: Reading;
    readonly goal?: number;
  }[];
}

const SINGLE = { recordsPerAppend: 1, recordBytes: 100 };

export const BENCH_CASES: readonly BenchCase[] = [
  {
    name: "own-entries",
    load: { ...SINGLE, inFlight: 1024, ownEntry: true },
    figures: [{ what: "1024 in flight, each an entry of its own", reads: "recordsPerSecond" }],
  },
  {
    name: "single-append",
    // V8 optimises the client's code after some thousand appends.
    load: { ...SINGLE, inFlight: 1, warmUpSeconds: 5 },
    figures: [
      { what: "one append at a time, p50", reads: "p50Ms", goal: 1.35 },
      { what: "one append at a time, CPU of three nodes", reads: "nodesCpuUs", goal: 1.5 },
    ],
  },
  {
    name: "batches",
    load: { inFlight: 16, recordsPerAppend: 1000, recordBytes: 100, ownEntry: true },
    figures: [{ what: "batches of 1000, 16 in flight", reads: "recordsPerSecond", goal: 0.6 }],
  },
  {
    name: "default-producer",
    load: { ...SINGLE, inFlight: 1024 },
    figures: [{ what: "1024 in flight, default producer", reads: "recordsPerSecond", goal: 0.9 }],
  },
  {
    name: "half-load",
    load: { ...SINGLE, inFlight: 0 },
    atHalfOf: "default-producer",
    figures: [
      { what: "half of default-producer's rate, p50", reads: "p50Ms" },
      { what: "half of default-producer's rate, p99", reads: "p99Ms" },
      { what: "half of default-producer's rate, p99.9", reads: "p999Ms" },
    ],
  },
];

/**
 * The ceiling is a bare pipeline that decides nothing: the same transport, the same group commit
 * and the same syncs on three processes.
 */
export type Subject = "balsa" | "ceiling";

/** The runs of one case. */
export interface Measured {
  readonly name: BenchmarkName;
  readonly load: BenchCase["load"];
  readonly rounds: readonly Readonly<Record<Subject, Run>>[];
}

/**
 * Measures a case. The order alternates between rounds, so that a machine that slows down favours
 * neither side.
 */
export async function measureCase(
  { name, load }: BenchCase,
  count: number,
  measure: (subject: Subject) => Promise<Run>,
): Promise<Measured> {
  const rounds: Record<Subject, Run>[] = [];
  for (let at = 0; at < count; at++) {
    if (at % 2 === 0) {
      const ceiling = await measure("ceiling");
      rounds.push({ ceiling, balsa: await measure("balsa") });
    } else {
      const balsa = await measure("balsa");
      rounds.push({ balsa, ceiling: await measure("ceiling") });
    }
  }
  return { name, load, rounds };
}

const UNITS = {
  recordsPerSecond: "/s",
  p50Ms: "ms",
  p99Ms: "ms",
  p999Ms: "ms",
  nodesCpuUs: "us",
} as const;

/** Returns the load of a case. */
export function loadOf(name: BenchmarkName): BenchCase["load"] {
  const found = BENCH_CASES.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no case ${name}`);
  return found.load;
}

export function caseFigures({ name, rounds }: Measured): readonly Figure[] {
  const found = BENCH_CASES.find((one) => one.name === name)?.figures ?? [];
  return found.map(({ what, reads, goal }) => ({
    name,
    what,
    unit: UNITS[reads],
    better: reads === "recordsPerSecond" ? "higher" : "lower",
    ...(goal === undefined ? {} : { goal }),
    against: "ceiling",
    rounds: rounds.map(({ balsa, ceiling }) => ({ value: balsa[reads], against: ceiling[reads] })),
  }));
}
