/** Does one step, and prints its figures. usage: logs-load TARGET_JSON STEP_JSON */
import { LoadMeter, type LoadResult } from "../load.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { appendInTurn } from "./in-turn-load.ts";
import {
  appenders,
  createLogs,
  openLogsClient,
  RECORD_BYTES,
  type Spread,
  strictAppenders,
} from "./logs-client.ts";

export type Step =
  | { readonly kind: "create"; readonly logs: number }
  /** Creates all logs at once, appends to each, and prints the milliseconds that this took. */
  | { readonly kind: "create-at-once"; readonly logs: number }
  /** Prints the appends per second for each spread. */
  | { readonly kind: "rates"; readonly spreads: readonly Spread[]; readonly seconds: number }
  | InTurn
  /** Appends one record to each log. */
  | { readonly kind: "touch"; readonly logs: number }
  /** Kills the leader of log 0, and prints a {@link Failover}. `pids`: those of n1, n2 and n3. */
  | { readonly kind: "failover"; readonly logs: number; readonly pids: readonly number[] };

/** Sends each append to the next log of a spread. Prints a {@link LoadResult} for each spread. */
interface InTurn {
  readonly kind: "in-turn";
  readonly spreads: readonly Spread[];
  readonly seconds: number;
  readonly perSecond: number;
}

export interface Failover {
  readonly killed: string;
  /** The time until every log has acknowledged an append. */
  readonly ms: number;
}

const IN_FLIGHT = 1000;
/** The first rate needs a longer warm-up, for the JIT compilers. */
const FIRST_WARM_UP_SECONDS = 5;

const [target = "{}", json = "{}"] = process.argv.slice(2);
const step = JSON.parse(json) as Step;
const client = await openLogsClient(JSON.parse(target) as PeerTarget);

async function rate(spread: Spread, seconds: number, warmUpSeconds: number): Promise<number> {
  const all = await appenders(client, spread);
  const load = { inFlight: IN_FLIGHT, recordsPerAppend: 1, recordBytes: RECORD_BYTES };
  const meter = new LoadMeter({ ...load, seconds, warmUpSeconds });
  const keepOneInFlight = async (append: () => Promise<unknown>): Promise<void> => {
    while (!meter.ended) {
      const sentMs = performance.now();
      await append();
      meter.acknowledged(sentMs);
    }
  };
  const each = Array.from({ length: IN_FLIGHT / all.length });
  await Promise.all(all.flatMap((append) => each.map(() => keepOneInFlight(append))));
  return meter.result().recordsPerSecond;
}

async function inTurn(
  spread: Spread,
  { seconds, perSecond }: InTurn,
  warmUpSeconds: number,
): Promise<LoadResult> {
  const strict = await strictAppenders(client, spread);
  const load = { inFlight: 0, recordsPerAppend: 1, recordBytes: RECORD_BYTES };
  return appendInTurn(strict, { ...load, perSecond, seconds, warmUpSeconds });
}

async function failover(logs: number, pids: readonly number[]): Promise<Failover> {
  const all = await appenders(client, { first: 0, logs });
  const killed = await client.leader();
  const pid = pids[Number(killed?.slice(1)) - 1];
  if (killed === null || pid === undefined) throw new Error("no leader to kill");
  const killedMs = performance.now();
  process.kill(pid, "SIGKILL");
  await Promise.all(all.map((append) => append()));
  return { killed, ms: performance.now() - killedMs };
}

async function createAtOnce(logs: number): Promise<number> {
  const createAndAppend = async (log: number): Promise<unknown> => {
    await whenReady(() => client.create(log));
    return (await client.appender(log))();
  };
  // The first log is not timed: its append only shows that the cluster is ready.
  await createAndAppend(0);
  const startMs = performance.now();
  await Promise.all(Array.from({ length: logs - 1 }, (_, at) => createAndAppend(at + 1)));
  return performance.now() - startMs;
}

const figures: (number | Failover | LoadResult)[] = [];
if (step.kind === "create") await createLogs(client, step.logs);
else if (step.kind === "create-at-once") figures.push(await createAtOnce(step.logs));
else if (step.kind === "touch") await appenders(client, { first: 0, logs: step.logs });
else if (step.kind === "failover") figures.push(await failover(step.logs, step.pids));
else {
  for (const [at, spread] of step.spreads.entries()) {
    const warmUpSeconds = at === 0 ? FIRST_WARM_UP_SECONDS : 1;
    if (step.kind === "rates") figures.push(await rate(spread, step.seconds, warmUpSeconds));
    else figures.push(await inTurn(spread, step, warmUpSeconds));
  }
}
console.log(JSON.stringify(figures));
process.exit(0);
