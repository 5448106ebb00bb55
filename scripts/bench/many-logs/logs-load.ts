/** Does one step, and prints its figures. usage: logs-load TARGET_JSON STEP_JSON */
import { repositoryPath } from "../../local-cluster/repository-path.ts";
import { LoadMeter, type LoadResult } from "../load.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { appendInTurn } from "./in-turn-load.ts";
import { type OpenLogsClient, openBalsa } from "./logs-client.ts";

export type Step =
  | { readonly kind: "create"; readonly logs: number }
  /** Prints the appends per second for each spread. */
  | { readonly kind: "rates"; readonly spreads: readonly Spread[]; readonly seconds: number }
  | InTurn
  /** Kills the leader of log 0, and prints a {@link Failover}. `pids`: those of n1, n2 and n3. */
  | { readonly kind: "failover"; readonly logs: number; readonly pids: readonly number[] };

/** Sends each append to the next log of a spread. Prints a {@link LoadResult} for each spread. */
interface InTurn {
  readonly kind: "in-turn";
  readonly spreads: readonly Spread[];
  readonly seconds: number;
  /** Without it, the appends go at the highest rate. */
  readonly perSecond: number | undefined;
}

/** The logs that get appends: `logs` of them, from the number `first` on. */
export interface Spread {
  readonly first: number;
  readonly logs: number;
}

export interface Failover {
  readonly killed: string;
  /** The time until every log has acknowledged an append. */
  readonly ms: number;
}

const IN_FLIGHT = 1000;
const IN_FLIGHT_IN_TURN = 1024;
const CREATED_AT_ONCE = 10;
const RECORD_BYTES = 100;
/** The first rate needs a longer warm-up, for the JIT compilers. */
const FIRST_WARM_UP_SECONDS = 5;

const [target = "{}", json = "{}"] = process.argv.slice(2);
const { client: system, addresses } = JSON.parse(target) as PeerTarget;
const step = JSON.parse(json) as Step;

async function opener(): Promise<OpenLogsClient> {
  if (system === "balsa") return openBalsa;
  const file = repositoryPath("scripts/bench/peers/clients/many-logs.mjs");
  return ((await import(file)) as Record<typeof system, OpenLogsClient>)[system];
}

const open = await opener();
const client = await whenReady(() => open(addresses, Buffer.alloc(RECORD_BYTES, "a")));

/** Creates several logs at a time, because each waits for an election. */
async function create(logs: number): Promise<void> {
  let next = 0;
  const keepCreating = async (): Promise<void> => {
    while (next < logs) {
      const log = next++;
      await whenReady(() => client.create(log));
    }
  };
  await Promise.all(Array.from({ length: CREATED_AT_ONCE }, keepCreating));
}

/** Returns an appender for each log, after each has found its leader. */
async function appenders({ first, logs }: Spread): Promise<readonly (() => Promise<unknown>)[]> {
  const all = await Promise.all(
    Array.from({ length: logs }, (_, at) => client.appender(first + at)),
  );
  await Promise.all(all.map((append) => append()));
  return all;
}

async function rate(spread: Spread, seconds: number, warmUpSeconds: number): Promise<number> {
  const all = await appenders(spread);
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
  const all = await appenders(spread);
  const strict = all.map((append, at) => client.strictAppender?.(spread.first + at) ?? append);
  const load = { inFlight: IN_FLIGHT_IN_TURN, recordsPerAppend: 1, recordBytes: RECORD_BYTES };
  return appendInTurn(strict, { ...load, perSecond, seconds, warmUpSeconds });
}

async function failover(logs: number, pids: readonly number[]): Promise<Failover> {
  const all = await appenders({ first: 0, logs });
  const killed = await client.leader();
  const pid = pids[Number(killed?.slice(1)) - 1];
  if (killed === null || pid === undefined) throw new Error("no leader to kill");
  const killedMs = performance.now();
  process.kill(pid, "SIGKILL");
  await Promise.all(all.map((append) => append()));
  return { killed, ms: performance.now() - killedMs };
}

const figures: (number | Failover | LoadResult)[] = [];
if (step.kind === "create") await create(step.logs);
else if (step.kind === "failover") figures.push(await failover(step.logs, step.pids));
else
  for (const [at, spread] of step.spreads.entries()) {
    const warmUpSeconds = at === 0 ? FIRST_WARM_UP_SECONDS : 1;
    if (step.kind === "rates") figures.push(await rate(spread, step.seconds, warmUpSeconds));
    else figures.push(await inTurn(spread, step, warmUpSeconds));
  }
console.log(JSON.stringify(figures));
process.exit(0);
