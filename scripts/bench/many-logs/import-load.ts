/** One of the two clients of `measure-beside-import.ts`. It prints its result as JSON. */
import { setTimeout as sleep } from "node:timers/promises";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { percentile } from "../percentile.ts";
import { createLogs, type LogsClient, openLogsClient } from "./logs-client.ts";

export type ImportStep =
  | { readonly kind: "create" }
  /** The load begins at once, and is measured between two times of the wall clock. */
  | { readonly kind: "import" | "deliver"; readonly log: number; readonly period: Period };

export interface Period {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Among four named logs on three nodes, two have the same leader. */
const NAMED_LOGS = [1, 2, 3, 4];
const VALUE_BYTES = 16 << 10;
/** This makes 16 MiB, which is as much as `balsa append` keeps in flight. */
const IN_FLIGHT = 1024;
const PAUSE_MS = 10;

/** Returns two logs with the same leader, because those share the most. */
async function createPair(client: LogsClient): Promise<readonly number[]> {
  await createLogs(client, NAMED_LOGS.length + 1);
  return whenReady(async () => {
    const leaders = await Promise.all(NAMED_LOGS.map((log) => client.leader(log)));
    if (leaders.some((leader) => !leader)) throw new Error("a log has no leader yet");
    const shared = leaders.find((leader, at) => leaders.indexOf(leader) < at);
    return NAMED_LOGS.filter((_, at) => leaders[at] === shared);
  });
}

/** Returns the megabytes a second. */
async function runImport(client: LogsClient, log: number, period: Period): Promise<number> {
  const append = client.strictAppender?.(log) ?? (await client.appender(log));
  let bytes = 0;
  const keepOneInFlight = async (): Promise<void> => {
    for (await append(); Date.now() < period.untilMs; await append()) {
      if (Date.now() >= period.fromMs) bytes += VALUE_BYTES;
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, keepOneInFlight));
  return bytes / (period.untilMs - period.fromMs) / 1000;
}

/** Returns p50 and p99 of the time from an append until another client has the record. */
async function deliver(target: PeerTarget, log: number, period: Period): Promise<number[]> {
  const [writer, reader] = await Promise.all([openLogsClient(target), openLogsClient(target)]);
  const [append, next] = await Promise.all([writer.appender(log), reader.follow(log)]);
  const timesMs: number[] = [];
  while (Date.now() < period.untilMs) {
    const startMs = performance.now();
    const [readMs] = await Promise.all([next().then(() => performance.now()), append()]);
    if (Date.now() >= period.fromMs) timesMs.push(readMs - startMs);
    await sleep(PAUSE_MS);
  }
  return [percentile(timesMs, 0.5), percentile(timesMs, 0.99)];
}

async function run(target: PeerTarget, step: ImportStep): Promise<readonly number[]> {
  if (step.kind === "create") return createPair(await openLogsClient(target));
  if (step.kind === "deliver") return deliver(target, step.log, step.period);
  return [await runImport(await openLogsClient(target, VALUE_BYTES), step.log, step.period)];
}

const [targetJson = "", stepJson = ""] = process.argv.slice(2);
const result = await run(JSON.parse(targetJson) as PeerTarget, JSON.parse(stepJson) as ImportStep);
process.stdout.write(JSON.stringify(result), () => process.exit(0));
