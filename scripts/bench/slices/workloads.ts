import { connect } from "balsa";
import { Histories } from "../jobs/histories.ts";
import { emptyJobsPerSecond, startJobDelivery } from "../jobs/job-loads.ts";
import { fill, type JobLog } from "../jobs/job-log.ts";
import { appendInTurn } from "../many-logs/in-turn-load.ts";
import { createLogs, openLogsClient, strictAppenders } from "../many-logs/logs-client.ts";
import { scatteredReads, writeNumbered } from "../numbered-records.ts";
import { openPathClient } from "../paths/open-path-client.ts";
import type { KeyedLog, ReadCall, Role } from "../paths/path-client.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { openHttpAppender } from "./http-appender.ts";
import {
  backlogTiming,
  oneAtATime,
  perSecondSince,
  type Timed,
  timed,
  type Timing,
} from "./timing.ts";

export const COLD_APPENDS = 300;
export const CONDITIONS_IN_FLIGHT = 256;
export const STEADY_PER_SECOND = 1000;
/** These workloads do a fixed number of operations per nominal second, however long that takes. */
const PER_SECOND = {
  jobs: 25_000,
  deliveries: 50,
  histories: 25,
  inputs: 400,
  inBatches: 50_000,
  quiet: 30,
};
/** Deliveries are measured at a low rate, which alone would not warm up the JIT compilers. */
const DELIVERY = { pauseMs: 15, warmUps: 2000 };
const RECORDS_WITH_HISTORIES = 300_000;
/** The number of tails that open at the same time. */
const OPENED_AT_ONCE = 100;

/** What a client does in its slices. */
export type Workload =
  /** The first appends to a new cluster, one at a time. A fixed number of them is measured. */
  | { readonly kind: "cold" }
  | { readonly kind: "appends"; readonly inFlight: number; readonly bytes?: number }
  /** Each caller sends one request after the other, each with one record. */
  | { readonly kind: "http"; readonly callers: number; readonly tls: boolean }
  /** Only Balsa takes this and the next load. */
  | {
      readonly kind: "sized";
      readonly bytes: number;
      readonly inFlight: number;
      readonly logs: number;
    }
  /** Small appends with pauses are timed, while another log gets one append after the other. */
  | { readonly kind: "quiet-log"; readonly bytes: number }
  /** Workers with an empty handler work off a backlog. */
  | { readonly kind: "jobs" }
  /** Each append has a new key, and the condition that this key has no record. */
  | { readonly kind: "conditional" }
  /** One append at a time, while other clients follow keys that get no records. */
  | { readonly kind: "beside-tails"; readonly tails: number }
  /** Each append goes to the next log, at a fixed pace unless `inFlight` is given. */
  | { readonly kind: "in-turn"; readonly logs: number; readonly inFlight?: number }
  /** Each append is timed until it is acknowledged and a reader has received it. */
  | { readonly kind: "delivery"; readonly role: Role }
  | { readonly kind: "job-delivery" }
  | { readonly kind: "gets"; readonly role: Role }
  /** One record at a time is read from all over a log. NATS always uses `getMessage`. */
  | { readonly kind: "one-record"; readonly role: Role; readonly call: ReadCall }
  /**
   * A program writes a result for each input, per batch if the system can, otherwise per record.
   */
  | { readonly kind: "pipeline"; readonly inBatches: boolean }
  | { readonly kind: "histories" };

/** The two steps of each slice, which the parent process requests. Only `run` is measured. */
export interface SliceSteps {
  readonly setUp?: (seconds: number) => Promise<void>;
  readonly run: (seconds: number) => Promise<Timing>;
}

/** Connects to a new cluster and prepares it. */
export async function prepare(target: PeerTarget, workload: Workload): Promise<SliceSteps> {
  switch (workload.kind) {
    case "cold": {
      const { append } = await openPathClient(target);
      return { run: () => oneAtATime(COLD_APPENDS, timed(append)) };
    }
    case "appends": {
      const { append } = await openPathClient(target, workload.bytes);
      return loadOf([append], { inFlight: workload.inFlight });
    }
    case "http":
      return overHttp(target, workload.callers);
    case "sized": {
      const sizes = Array.from({ length: workload.logs }, () => workload.bytes);
      return loadOf(await sizedAppenders(target, sizes), { inFlight: workload.inFlight });
    }
    case "quiet-log":
      return quietLog(target, workload.bytes);
    case "jobs":
      return emptyJobs(target);
    case "conditional": {
      const log = await openKeyedLog(target);
      let keys = 0;
      return loadOf([() => log.appendIfNew(`key-${keys++}`)], { inFlight: CONDITIONS_IN_FLIGHT });
    }
    case "beside-tails": {
      const log = await openKeyedLog(target);
      await followQuietKeys(log, workload.tails);
      return loadOf([() => log.append("busy")], { inFlight: 1 });
    }
    case "in-turn":
      return inTurn(target, workload.logs, workload.inFlight);
    case "delivery": {
      const { append, follow } = await openPathClient(target);
      const next = await follow(workload.role);
      return deliveries(timed(() => Promise.all([append(), next()])));
    }
    case "job-delivery":
      return deliveries(await startJobDelivery(await openJobLog(target, false)));
    case "gets":
      return gets(target, workload.role);
    case "one-record":
      return oneRecord(target, workload.role, workload.call);
    case "pipeline":
      return pipeline(target, workload.inBatches);
    case "histories": {
      const log = await Histories.of(await openJobLog(target, true), RECORDS_WITH_HISTORIES);
      return { run: (seconds) => oneAtATime(seconds * PER_SECOND.histories, () => log.nextMs()) };
    }
  }
}

async function overHttp(target: PeerTarget, callers: number): Promise<SliceSteps> {
  const { append, refusals } = await openHttpAppender(target);
  const load = loadOf([append], { inFlight: callers });
  return {
    run: async (seconds) => {
      const before = refusals();
      return { ...(await load.run(seconds)), refusals: refusals() - before };
    },
  };
}

async function inTurn(target: PeerTarget, logs: number, inFlight?: number): Promise<SliceSteps> {
  const client = await openLogsClient(target);
  await createLogs(client, logs);
  const pace =
    inFlight === undefined ? { inFlight: 0, perSecond: STEADY_PER_SECOND } : { inFlight };
  return loadOf(await strictAppenders(client, { first: 0, logs }), pace);
}

/** Creates a log for each size of records, and returns the functions that append one. */
async function sizedAppenders(
  { addresses }: PeerTarget,
  sizes: readonly number[],
): Promise<readonly (() => Promise<unknown>)[]> {
  const { logs } = await connect({ endpoints: addresses });
  const appenders = sizes.map(async (bytes, at) => {
    const producer = (await logs.create(`log-${at}`)).producer();
    const value = Buffer.alloc(bytes, "a");
    return () => producer.append({ value });
  });
  return Promise.all(appenders);
}

async function quietLog(target: PeerTarget, busyBytes: number): Promise<SliceSteps> {
  const appenders = await sizedAppenders(target, [100, busyBytes]);
  const quiet = loadOf(appenders.slice(0, 1), { inFlight: 0, perSecond: PER_SECOND.quiet });
  const busy = loadOf(appenders.slice(1), { inFlight: 1 });
  return {
    run: async (seconds) => (await Promise.all([quiet.run(seconds), busy.run(seconds)]))[0],
  };
}

async function deliveries(deliver: Timed): Promise<SliceSteps> {
  await oneAtATime(DELIVERY.warmUps, deliver);
  return {
    run: (seconds) => oneAtATime(seconds * PER_SECOND.deliveries, deliver, DELIVERY.pauseMs),
  };
}

async function gets(target: PeerTarget, role: Role): Promise<SliceSteps> {
  const { append, getter } = await openPathClient(target);
  if (getter === undefined) throw new Error(`${target.client} has no linearizable read`);
  await append();
  return loadOf([await getter(role)], { inFlight: 1 });
}

async function oneRecord(target: PeerTarget, role: Role, call: ReadCall): Promise<SliceSteps> {
  const { numberedLog } = await openPathClient(target);
  if (numberedLog === undefined) throw new Error(`${target.client} has no read by offset`);

  const log = await numberedLog();
  await writeNumbered(log.appendBatch);
  return loadOf([scatteredReads(await log.reader(role, call))], { inFlight: 1 });
}

async function pipeline(target: PeerTarget, inBatches: boolean): Promise<SliceSteps> {
  const { batchProcessor, processor } = await openPathClient(target);
  const usesBatches = inBatches && batchProcessor !== undefined;
  const writeInputs = usesBatches ? batchProcessor : processor;
  if (writeInputs === undefined) throw new Error(`${target.client} has no pipelines`);
  const perSecond = usesBatches ? PER_SECOND.inBatches : PER_SECOND.inputs;
  let processAll: () => Promise<void>;
  return {
    setUp: async (seconds) => {
      processAll = await writeInputs(seconds * perSecond);
    },
    run: async (seconds) => {
      const [records, startMs] = [seconds * perSecond, performance.now()];
      await processAll();
      return backlogTiming(records, perSecondSince(startMs, records));
    },
  };
}

async function openJobLog(target: PeerTarget, keyIndex: boolean): Promise<JobLog> {
  const { jobLog } = await openPathClient(target);
  if (jobLog === undefined) throw new Error(`${target.client} has no queues`);
  return jobLog(keyIndex);
}

async function emptyJobs(target: PeerTarget): Promise<SliceSteps> {
  const log = await openJobLog(target, false);
  let offsets = { from: 0, to: 0 };
  return {
    setUp: (seconds) => {
      offsets = { from: offsets.to, to: offsets.to + seconds * PER_SECOND.jobs };
      return fill(log, offsets, () => "job");
    },
    run: async () =>
      backlogTiming(offsets.to - offsets.from, await emptyJobsPerSecond(log, offsets)),
  };
}

async function openKeyedLog(target: PeerTarget): Promise<KeyedLog> {
  const { keyedLog } = await openPathClient(target);
  if (keyedLog === undefined) throw new Error(`${target.client} has no log with keys`);
  return keyedLog();
}

/**
 * Each tail receives one record, which proves that it is open, and then waits. A tail that fails,
 * ends or receives another record ends the process, so that no figure is taken without it.
 */
async function followQuietKeys(log: KeyedLog, tails: number): Promise<void> {
  const keys = Array.from({ length: tails }, (_, at) => `quiet-${at}`);
  await Promise.all(keys.map((key) => log.append(key)));
  const follow = async (key: string): Promise<void> => {
    const records = await log.follow(key);
    await records.next();
    void records.next().then(() => {
      throw new Error(`the tail of ${key} did not keep waiting`);
    });
  };
  for (let first = 0; first < tails; first += OPENED_AT_ONCE) {
    await Promise.all(keys.slice(first, first + OPENED_AT_ONCE).map(follow));
  }
}

function loadOf(
  calls: readonly (() => Promise<unknown>)[],
  pace: { readonly inFlight: number; readonly perSecond?: number },
): SliceSteps {
  const run = async (seconds: number): Promise<Timing> => {
    const startMs = performance.now();
    const load = { ...pace, recordsPerAppend: 1, recordBytes: 100, seconds, warmUpSeconds: 0 };
    const { allAppends: operations, p50Ms, p99Ms } = await appendInTurn(calls, load);
    return { operations, perSecond: perSecondSince(startMs, operations), p50Ms, p99Ms };
  };
  return { run };
}
