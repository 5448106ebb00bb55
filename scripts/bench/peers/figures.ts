import { columns, type Figure, median, numberText } from "../figure.ts";

/** The results of one system in one round. */
export interface PeerRound {
  /** The median latency with one append at a time. */
  readonly oneAtATimeMs: number;
  /** CPU time of three nodes for each of these appends. */
  readonly cpuUs: number;
  readonly pipelined: number;
  readonly batches: number;
  /** Share of a core that three idle nodes need. */
  readonly idlePercent: number;
  /** Highest memory of a node so far. */
  readonly peakMib: number;
}

/** One row of the table; Balsa's is the first. */
export interface PeerFigures {
  readonly name: string;
  /** Whether a majority has synced a record when it is acknowledged. */
  readonly syncs: boolean;
  readonly settings: string;
  readonly rounds: readonly PeerRound[];
}

const COLUMNS: readonly (readonly [head: string, key: keyof PeerRound])[] = [
  ["ONE AT A TIME, ms", "oneAtATimeMs"],
  ["ITS CPU, us", "cpuUs"],
  ["1024 IN FLIGHT, /s", "pipelined"],
  ["BATCHES, /s", "batches"],
  ["IDLE, %", "idlePercent"],
  ["MEMORY, MiB", "peakMib"],
];

/** Ratios are taken within one round, so that a machine that slows down favours nobody. */
export function peerLines(figures: readonly PeerFigures[]): readonly string[] {
  const balsa = figures[0]?.rounds ?? [];
  const rows = figures.map(({ name, syncs, rounds }) => [
    name,
    syncs ? "yes" : "NO",
    ...COLUMNS.map(([, key]) => {
      const value = numberText(median(rounds.map((round) => round[key])));
      const ratios = rounds.map((round, at) => (balsa[at]?.[key] ?? Number.NaN) / round[key]);
      const ratio = Number(median(ratios).toPrecision(2));
      // The bare pipeline does nothing when it is idle, so its ratio may not be finite.
      const compared = rounds !== balsa && Number.isFinite(ratio);
      return compared ? `${value} (${ratio})` : value;
    }),
  ]);
  return [
    ...columns([["", "SYNCED", ...COLUMNS.map(([head]) => head)], ...rows]),
    "",
    "In parentheses: Balsa's figure divided by this one. SYNCED: a majority syncs a record before",
    "it is acknowledged. ONE AT A TIME: median latency of an append. CPU and IDLE: three nodes.",
    "BATCHES: records in batches of 1000, 16 in flight. MEMORY: the highest of a node.",
    ...figures.map(({ name, settings }) => `${name}: ${settings}`),
  ];
}

/** Returns the figures with goals against etcd, or none if etcd was not measured. */
export function etcdFigures(figures: readonly PeerFigures[]): readonly Figure[] {
  const balsa = figures[0]?.rounds ?? [];
  return figures
    .filter(({ name }) => name.startsWith("etcd"))
    .map(({ rounds }) => ({
      name: "single-append",
      what: "one append at a time beside etcd, p50",
      unit: "ms",
      better: "lower",
      goal: 0.8,
      against: "etcd",
      rounds: balsa.map(({ oneAtATimeMs: value }, at) => {
        return { value, against: rounds[at]?.oneAtATimeMs ?? Number.NaN };
      }),
    }));
}
