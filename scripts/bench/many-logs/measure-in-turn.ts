import type { BenchmarkName } from "../benchmarks.ts";
import { runScript } from "../child.ts";
import type { Figure } from "../figure.ts";
import { shareOfCore } from "../idle.ts";
import type { LoadResult } from "../load.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Running, type Subject } from "../peers/subjects.ts";
import { memoryOf, resetPeak } from "../scale/process-figures.ts";
import type { Spread } from "./logs-client.ts";
import type { Step } from "./logs-load.ts";
import { balsaWithSlowSyncs, SYNC_DELAY_MS } from "./slow-syncs.ts";

const ALL: Spread = { first: 0, logs: 100 };
const PER_SECOND = 1000;
const ONE: Spread = { first: 1, logs: 1 };
const IDLE = { settleMs: 8000, measuredMs: 5000 };
const MEMORY_GOAL_MIB = 170;

interface Options extends Pick<BenchOptions, "names" | "directory" | "rounds" | "seconds"> {
  /** Flags for Node in Balsa's processes: the nodes, and the clients. */
  readonly nodeFlags: (name: string) => readonly string[];
}

/** The results of one cluster. */
interface Measured {
  /** The results of the same load when it is spread over all logs, and when it goes to one log. */
  all?: LoadResult | undefined;
  one?: LoadResult | undefined;
  /** The highest memory use of any node under the two loads. */
  peakMib?: number;
  /** The CPU use of the three idle nodes together, in percent of a core. */
  idleShare?: number;
}

async function measureCluster(
  { target, pids }: Running,
  names: readonly BenchmarkName[],
  { seconds, nodeFlags }: Options,
): Promise<Measured> {
  const run = (step: Step, flags: readonly string[] = []): Promise<readonly LoadResult[]> =>
    runScript("many-logs/logs-load", [JSON.stringify(target), JSON.stringify(step)], flags);
  await run({ kind: "create", logs: ALL.logs });
  if (names.includes("logs-idle-cpu")) return { idleShare: await shareOfCore(pids, IDLE) };
  for (const pid of pids) resetPeak(pid);
  const step: Step = { kind: "in-turn", spreads: [ALL, ONE], seconds, perSecond: PER_SECOND };
  const [all, one] = await run(step, nodeFlags("client-logs-slow-syncs"));
  return { all, one, peakMib: Math.max(...pids.map((pid) => memoryOf(pid).peakMib)) };
}

type Reading = (measured: Measured) => number | undefined;

interface Row extends Pick<Figure, "name" | "what" | "unit"> {
  readonly goal: number;
  readonly value: Reading;
  /** NATS in the same round, or the same cluster when only one log gets appends. */
  readonly against?: "NATS" | Reading;
}

const PERCENTILES = ["p50", "p99"] as const;

const ROWS: readonly Row[] = [
  {
    name: "logs-idle-cpu",
    what: "three idle nodes with 100 logs, share of a core",
    unit: "%",
    goal: 1,
    value: ({ idleShare }) => idleShare,
    against: "NATS",
  },
  ...PERCENTILES.map(
    (percentile): Row => ({
      name: "logs-slow-syncs",
      what: `${PER_SECOND} a second over 100 logs, syncs of ${SYNC_DELAY_MS} ms, ${percentile}`,
      unit: "ms",
      goal: 2,
      value: ({ all }) => all?.[`${percentile}Ms`],
      against: ({ one }) => one?.[`${percentile}Ms`],
    }),
  ),
  {
    name: "logs-slow-syncs",
    what: "the highest memory of a node",
    unit: "MiB",
    goal: MEMORY_GOAL_MIB,
    value: ({ peakMib }) => peakMib,
  },
];

interface Rounds {
  readonly name: string;
  readonly rounds: readonly Measured[];
}

function figureOf(row: Row, balsa: Rounds | undefined, nats: Rounds | undefined): Figure {
  const { name, what, unit, goal, value, against } = row;
  const figure = { name, what, unit, better: "lower" } as const;
  const read = (reading: Reading, system: Rounds | undefined): readonly number[] =>
    system?.rounds.map((round) => reading(round) ?? NaN) ?? [];
  const beside = (others: readonly number[]): Figure["rounds"] =>
    read(value, balsa).map((own, round) => ({ value: own, against: others[round] ?? NaN }));
  const alone = read(value, balsa).map((own) => ({ value: own }));
  if (against === undefined) return { ...figure, goal, rounds: alone };
  if (against !== "NATS") {
    return { ...figure, goal, against: "to one log", rounds: beside(read(against, balsa)) };
  }
  // The goal is a ratio, so it does not apply without NATS.
  if (nats === undefined) return { ...figure, rounds: alone };
  const rounds = beside(read(value, nats));
  return { ...figure, what: `${what}, beside NATS`, goal, against: nats.name, rounds };
}

/**
 * Measures clusters with 100 logs: while they are idle, and with slow syncs while each append goes
 * to the next log in turn. From `others`, only NATS is measured.
 */
export async function measureLogsInTurn(
  others: readonly Subject[],
  options: Options,
): Promise<readonly Figure[]> {
  const measure = async (subjects: readonly Subject[], rows: readonly Row[]) => {
    if (rows.length === 0) return [];
    const names = rows.map(({ name }) => name);
    const [balsa, nats] = await measureInTurn(subjects, options, (nodes) =>
      measureCluster(nodes, names, options),
    );
    return rows.map((row) => figureOf(row, balsa, nats));
  };
  const rows = ROWS.filter(({ name }) => options.names.has(name));
  const slowRows = rows.filter(({ name }) => name === "logs-slow-syncs");
  const usualRows = rows.filter((row) => !slowRows.includes(row));
  // This comes first, so that a missing compiler is reported before minutes have passed.
  const slow = slowRows.length > 0 ? [balsaWithSlowSyncs(options.directory)] : [];
  const nats = others.filter(({ name }) => name.startsWith("NATS"));
  return [...(await measure([BALSA, ...nats], usualRows)), ...(await measure(slow, slowRows))];
}
