import { runScript } from "../child.ts";
import { type Figure, median } from "../figure.ts";
import { shareOfCore } from "../idle.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Running, type Subject } from "../peers/subjects.ts";
import { memoryOf } from "../scale/process-figures.ts";
import type { Spread } from "./logs-client.ts";
import type { Failover, Step } from "./logs-load.ts";

const LOGS = 100;
const IDLE = { settleMs: 8000, measuredMs: 8000 };
const RATE_SECONDS = 3;
/** The number of kills for a system whose nodes can be restarted. Other systems get one. */
const KILLS = 3;

const FIRST_LOG: Spread = { first: 0, logs: 1 };
const SPREADS: readonly Spread[] = [
  FIRST_LOG,
  { first: 1, logs: 1 },
  { first: 1, logs: 10 },
  { first: 0, logs: LOGS },
];

/** The results of one cluster. A figure that was not requested is NaN, or an empty list. */
interface Measured {
  /** The CPU use of each idle node, in percent of a core. */
  readonly idleShare: number;
  readonly idleMib: number;
  /** The rates, in the order of `SPREADS`. */
  readonly rates: readonly number[];
  readonly failoverMs: number;
}

interface ManyLogsOptions extends Pick<BenchOptions, "names" | "directory" | "rounds"> {
  readonly nodeFlags: (name: string) => readonly string[];
}

async function measureCluster(
  nodes: Running,
  logs: number,
  { names }: ManyLogsOptions,
): Promise<Measured> {
  const run = <Result>(step: Step): Promise<readonly Result[]> =>
    runScript("many-logs/logs-load", [JSON.stringify(nodes.target), JSON.stringify(step)], []);
  await run({ kind: "create", logs });
  const { pids } = nodes;
  const idleShare = names.has("logs-idle") ? (await shareOfCore(pids, IDLE)) / pids.length : NaN;
  const idleMib = Math.max(...pids.map((pid) => memoryOf(pid).rssMib));
  const spreads = logs === 1 ? [FIRST_LOG] : SPREADS;
  const rates = names.has("logs-appends")
    ? await run<number>({ kind: "rates", spreads, seconds: RATE_SECONDS })
    : [];
  const failoversMs: number[] = [];
  while (names.has("logs-failover")) {
    const [failover] = await run<Failover>({ kind: "failover", logs, pids: nodes.pids });
    failoversMs.push(failover?.ms ?? NaN);
    if (failover === undefined || failoversMs.length === KILLS || !nodes.restart) break;
    await nodes.restart(failover.killed);
  }
  return { idleShare, idleMib, rates, failoverMs: median(failoversMs) };
}

/** The results of a system with one log, and with many. */
interface Pair {
  readonly one: Measured;
  readonly many: Measured;
}

interface Row extends Pick<Figure, "name" | "what" | "unit" | "goal"> {
  readonly value: (pair: Pair) => number | undefined;
  /** Reads the figure of the cluster with one log, if the goal is a ratio to that. */
  readonly withOne?: (one: Measured) => number | undefined;
}

const ROWS: readonly Row[] = [
  {
    name: "logs-idle",
    what: "an idle node with 100 logs, share of a core",
    unit: "%",
    goal: 5,
    value: ({ many }) => many.idleShare,
    withOne: ({ idleShare }) => idleShare,
  },
  {
    name: "logs-idle",
    what: "its memory beyond that with one log",
    unit: "MiB",
    goal: 50,
    value: ({ one, many }) => many.idleMib - one.idleMib,
  },
  {
    name: "logs-failover",
    what: "a node killed, until all 100 logs take appends",
    unit: "ms",
    goal: 15,
    value: ({ many }) => many.failoverMs,
    withOne: ({ failoverMs }) => failoverMs,
  },
  ...["the default log", "a named log"].map(
    (log, at): Row => ({
      name: "logs-appends",
      what: `appends to ${log} beside 99 idle ones`,
      unit: "/s",
      goal: 0.9,
      value: ({ many }) => many.rates[at],
      withOne: ({ rates }) => rates[0],
    }),
  ),
  ...[10, LOGS].map(
    (logs): Row => ({
      name: "logs-appends",
      what: `appends spread over ${logs} logs`,
      unit: "/s",
      value: ({ many }) => many.rates[SPREADS.findIndex((spread) => spread.logs === logs)],
      withOne: ({ rates }) => rates[0],
    }),
  ),
];

/** The results of one round: Balsa's, and those of the other systems by name. */
interface Round {
  readonly balsa: Pair;
  readonly peers: ReadonlyMap<string, Pair>;
}

/** Compares Balsa with itself with one log, and with each other system with as many logs. */
function figuresOf(row: Row, rounds: readonly Round[]): readonly Figure[] {
  const { name, what, unit, goal, withOne } = row;
  const valueOf = (pair: Pair | undefined): number => (pair && row.value(pair)) ?? NaN;
  const figure = { name, what, unit, better: unit === "/s" ? "higher" : "lower" } as const;
  const own = {
    ...(withOne && { against: "with one log" }),
    rounds: rounds.map(({ balsa }) => ({
      value: valueOf(balsa),
      ...(withOne && { against: withOne(balsa.one) ?? NaN }),
    })),
  };
  const beside = [...(rounds[0]?.peers.keys() ?? [])].map((peer) => ({
    ...figure,
    what: `${what}, beside ${peer.split(" ")[0]}`,
    against: peer,
    rounds: rounds.map(({ balsa, peers }) => ({
      value: valueOf(balsa),
      against: valueOf(peers.get(peer)),
    })),
  }));
  return [{ ...figure, ...(goal !== undefined && { goal }), ...own }, ...beside];
}

/** Measures many logs; a round takes minutes. From `others`, only NATS is measured. */
export async function measureManyLogs(
  others: readonly Subject[],
  options: ManyLogsOptions,
): Promise<readonly Figure[]> {
  const rows = ROWS.filter(({ name }) => options.names.has(name));
  if (rows.length === 0) return [];
  const measure = async (subject: Subject, logs: number): Promise<Measured> => {
    const [measured] = await measureInTurn([subject], { ...options, rounds: 1 }, (nodes) =>
      measureCluster(nodes, logs, options),
    );
    const [round] = measured?.rounds ?? [];
    if (round === undefined) throw new Error(`${subject.name} was not measured`);
    return round;
  };
  const pairOf = async (subject: Subject): Promise<Pair> => ({
    one: await measure(subject, 1),
    many: await measure(subject, LOGS),
  });
  const rounds: Round[] = [];
  while (rounds.length < options.rounds) {
    const balsa = await pairOf(BALSA);
    const peers = new Map<string, Pair>();
    for (const subject of others.filter(({ name }) => name.startsWith("NATS"))) {
      peers.set(subject.name, await pairOf(subject));
    }
    rounds.push({ balsa, peers });
  }
  return rows.flatMap((row) => figuresOf(row, rounds));
}
