/** Does one step, and prints its figures. usage: logs-load TARGET_JSON STEP_JSON */
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { appenders, createLogs, openLogsClient } from "./logs-client.ts";

export type Step =
  | { readonly kind: "create"; readonly logs: number }
  /** Creates all logs at once, appends to each, and prints the milliseconds that this took. */
  | { readonly kind: "create-at-once"; readonly logs: number }
  /** Appends one record to each log. */
  | { readonly kind: "touch"; readonly logs: number }
  /** Kills the leader of log 0, and prints a {@link Failover}. `pids`: those of n1, n2 and n3. */
  | { readonly kind: "failover"; readonly logs: number; readonly pids: readonly number[] };

export interface Failover {
  readonly killed: string;
  /** The time until every log has acknowledged an append. */
  readonly ms: number;
}

const [target = "{}", json = "{}"] = process.argv.slice(2);
const step = JSON.parse(json) as Step;
const client = await openLogsClient(JSON.parse(target) as PeerTarget);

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

const figures: (number | Failover)[] = [];
if (step.kind === "create") await createLogs(client, step.logs);
else if (step.kind === "create-at-once") figures.push(await createAtOnce(step.logs));
else if (step.kind === "touch") await appenders(client, { first: 0, logs: step.logs });
else if (step.kind === "failover") figures.push(await failover(step.logs, step.pids));
console.log(JSON.stringify(figures));
process.exit(0);
