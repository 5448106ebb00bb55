import { setTimeout as sleep } from "node:timers/promises";
import { runScript } from "../child.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Running, type Subject } from "../peers/subjects.ts";
import type { Step } from "./logs-load.ts";

const LOGS = 100;
/** The nodes are killed this long after the logs were created. */
const SETTLE_MS = 6000;

const ROWS = [
  { key: "createMs", what: "create them, and append to each", goal: 1.5 },
  { key: "restartMs", what: "all nodes restarted, until all take appends", goal: 0.6 },
  { key: "restartCpuMs", what: "the nodes' CPU time for that start", goal: 3.5 },
] as const;

export const CREATION = `${LOGS} logs: ${ROWS[0].what}`;

type Measured = Readonly<Record<(typeof ROWS)[number]["key"], number>>;

interface Options extends Pick<BenchOptions, "names" | "directory" | "rounds"> {
  readonly nodeFlags: (name: string) => readonly string[];
}

async function measureCluster(nodes: Running): Promise<Measured> {
  const run = (step: Step): Promise<readonly number[]> =>
    runScript("many-logs/logs-load", [JSON.stringify(nodes.target), JSON.stringify(step)], []);
  const [createMs = NaN] = await run({ kind: "create-at-once", logs: LOGS });
  await sleep(SETTLE_MS);
  const startMs = await nodes.restartAll();
  await run({ kind: "touch", logs: LOGS });
  const restartMs = performance.now() - startMs;
  return { createMs, restartMs, restartCpuMs: cpuTimesUs(nodes.pids) / 1000 };
}

/** Measures how soon 100 logs take appends. From `others`, only NATS is measured. */
export async function measureLogsStart(
  others: readonly Subject[],
  options: Options,
): Promise<readonly Figure[]> {
  if (!options.names.has("logs-start")) return [];
  const peers = others.filter(({ name }) => name.startsWith("NATS"));
  const [balsa, nats] = await measureInTurn([BALSA, ...peers], options, measureCluster);
  return ROWS.map(({ key, what, goal }) => ({
    name: "logs-start",
    what: `${LOGS} logs: ${what}`,
    unit: "ms",
    better: "lower",
    // The goal is a ratio, so it does not apply without NATS.
    ...(nats !== undefined && { goal, against: nats.name }),
    rounds: (balsa?.rounds ?? []).map((own, round) => ({
      value: own[key],
      ...(nats !== undefined && { against: nats.rounds[round]?.[key] ?? NaN }),
    })),
  }));
}
