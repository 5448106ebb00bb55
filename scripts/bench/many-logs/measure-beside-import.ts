import { runScript } from "../child.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Running, type Subject } from "../peers/subjects.ts";
import type { ImportStep, Period } from "./import-load.ts";

const WARM_UP_MS = 2000;

const ROWS = [
  { key: "p50Ms", what: "delivery beside an import, p50", unit: "ms", better: "lower", goal: 8 },
  { key: "p99Ms", what: "delivery beside an import, p99", unit: "ms", better: "lower", goal: 8 },
  { key: "rate", what: "the import meanwhile", unit: "MB/s", better: "higher", goal: 0.8 },
] as const;

type Measured = Readonly<Record<(typeof ROWS)[number]["key"], Figure["rounds"][number]>>;

interface Options extends Pick<BenchOptions, "names" | "directory" | "rounds" | "seconds"> {
  readonly nodeFlags: (name: string) => readonly string[];
}

async function measureCluster({ target }: Running, seconds: number): Promise<Measured> {
  const run = (step: ImportStep): Promise<readonly number[]> =>
    runScript("many-logs/import-load", [JSON.stringify(target), JSON.stringify(step)], []);
  const nextPeriod = (): Period => {
    const fromMs = Date.now() + WARM_UP_MS;
    return { fromMs, untilMs: fromMs + seconds * 1000 };
  };
  const [bulk = NaN, quiet = NaN] = await run({ kind: "create" });
  const runImport = (period: Period) => run({ kind: "import", log: bulk, period });
  const deliver = (period: Period) => run({ kind: "deliver", log: quiet, period });
  // This comes first, because Balsa holds an import back once another log has had records.
  const [rateAlone = NaN] = await runImport(nextPeriod());
  const both = nextPeriod();
  const [[rate = NaN], [p50 = NaN, p99 = NaN]] = await Promise.all([
    runImport(both),
    deliver(both),
  ]);
  const [p50Alone = NaN, p99Alone = NaN] = await deliver(nextPeriod());
  return {
    p50Ms: { value: p50, against: p50Alone },
    p99Ms: { value: p99, against: p99Alone },
    rate: { value: rate, against: rateAlone },
  };
}

/** Measures a quiet log and an import, alone and together. From `others`, only NATS is measured. */
export async function measureBesideImport(
  others: readonly Subject[],
  options: Options,
): Promise<readonly Figure[]> {
  if (!options.names.has("logs-import")) return [];
  const nats = others.filter(({ name }) => name.startsWith("NATS"));
  const systems = await measureInTurn([BALSA, ...nats], options, (nodes) =>
    measureCluster(nodes, options.seconds),
  );
  return systems.flatMap(({ name, rounds }) =>
    ROWS.map(({ key, what, unit, better, goal }) => ({
      name: "logs-import",
      what: `${name}: ${what}`,
      unit,
      better,
      ...(name === BALSA.name && { goal }),
      against: "alone",
      rounds: rounds.map((round) => round[key]),
    })),
  );
}
