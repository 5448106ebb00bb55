import { LogError } from "../common/errors.ts";
import { MAX_OPEN_JOBS } from "../common/limits.ts";
import { deletedSource } from "../common/log-errors.ts";
import type { LogId } from "../common/log-id.ts";
import { ALL_RIGHTS, grants } from "../runtime/config/rights.ts";
import type { QueueStatus, SourceReader } from "../runtime/replica/queues/queues-api.ts";
import type { JobState, OpenJob } from "../statemachine/queues.ts";
import type { ServerCall } from "../wire/call-network.ts";
import type {
  DeleteQueueRequest,
  DropJobsRequest,
  QueuesRequest,
  QueuesResponse,
  RetryJobsRequest,
  WireChangedJobs,
  WireOpenJob,
  WireQueue,
} from "../wire/messages/log-messages.ts";
import { confirmedLogs, confirmLeader } from "./confirmation.ts";
import type { ServiceContext } from "./context.ts";
import { describeSource, isShown, sourceLog } from "./group-sources.ts";
import { denied } from "./logs.ts";

/** A list has the errors and keys of at most this many jobs, so that it fits into a message. */
const DETAILED_JOBS = MAX_OPEN_JOBS / 2;

/**
 * Returns the way to the log whose records a worker wants.
 * @throws LogError PERMISSION_DENIED unless the caller may read it, LOG_NOT_FOUND if it is deleted
 */
export function readableSource(
  { log, node }: ServiceContext,
  queue: string,
  sourceId: LogId,
  { rights = ALL_RIGHTS }: ServerCall,
): SourceReader {
  log.replica().fitness.needsSource(sourceId);
  const source = sourceLog(node, sourceId);
  if (source === undefined) throw deletedSource(queue, "queue");
  if (!grants(rights, "inspect", source.name))
    throw denied("read", isShown(source, rights) ? source.name : undefined, "the queue's source");
  return () => {
    const current = sourceLog(node, sourceId);
    if (current === undefined) throw deletedSource(queue, "queue");
    return current.replica().reader;
  };
}

/** Handles `Queues`: lists the queues of a log, or one queue with its open jobs. */
export async function queues(
  context: ServiceContext,
  { local = false, queue: name }: QueuesRequest,
  _signal: AbortSignal,
  { rights = ALL_RIGHTS }: ServerCall,
): Promise<QueuesResponse> {
  const { log, scheduler } = context;
  const isConfirmed = !local && (await confirmedLogs([log], scheduler)).has(log);
  const table = log.replica().queues;
  const found = name === undefined ? table.all() : [table.find(name) ?? []].flat();
  const described = found.map((one) => describe(context, one, rights, name !== undefined));
  return {
    queues: await Promise.all(described),
    fromLeader: log.status().raft?.ready === true,
    ...(!isConfirmed && { unconfirmed: true }),
  };
}

async function describe(
  { log, node }: ServiceContext,
  status: QueueStatus,
  rights: readonly string[],
  withJobs: boolean,
): Promise<WireQueue> {
  const { name, queue, workers } = status;
  const { byKey, source: sourceId, window } = queue.definition;
  const source = await describeSource(node, sourceId ?? log.id, queue.stopped, rights);
  const jobs = [...queue.jobs.values()];
  const count = (state: JobState): number =>
    jobs.filter((job) => status.stateOf(job) === state).length;
  // Keys and errors tell something about the records.
  const mayRead = source.name !== undefined && grants(rights, "inspect", source.name);
  const wireJob = (job: OpenJob, at: number): WireOpenJob =>
    jobOf(job, status, mayRead && at < DETAILED_JOBS);
  return {
    ...(name !== undefined && { name }),
    id: queue.id,
    source,
    hasSource: sourceId !== undefined,
    byKey,
    window,
    next: queue.next,
    running: count("running"),
    waiting: count("waiting"),
    parked: count("parked"),
    oldest: jobs[0]?.offset ?? queue.next,
    trimmed: status.trimmed(source.logStartOffset ?? 0),
    totals: { ...queue.totals },
    workers,
    jobs: withJobs ? jobs.map(wireJob) : [],
    deadLettersIds: queue.deadLetterLogs.map((letters) => letters.log),
  };
}

/** @param isDetailed whether to include the job's key and error */
function jobOf(job: OpenJob, status: QueueStatus, isDetailed: boolean): WireOpenJob {
  const { attempt, delayMs, holder, offset, sinceMs, step } = job;
  const key = isDetailed ? status.keyOf(offset) : undefined;
  return {
    offset,
    state: status.stateOf(job),
    attempt,
    dead: step === "bury",
    lastError: isDetailed ? status.errorOf(job) : "",
    sinceTimestamp: sinceMs,
    delayMs,
    workerId: holder?.id ?? 0,
    ...(key !== undefined && { key }),
  };
}

/** Handles `RetryJobs`: gives parked jobs new attempts. */
export async function retryJobs(
  context: ServiceContext,
  { offsets, parked, queue }: RetryJobsRequest,
): Promise<WireChangedJobs> {
  if (offsets.length === 0 && !parked) throw noJobs("give offsets, or set parked");
  const logStartOffset = await startOfSource(context, queue);
  const command = { kind: "retry", offsets, parked, logStartOffset } as const;
  return { count: await context.log.replica().queues.command(queue, command) };
}

/** Handles `DropJobs`: closes open jobs without running them. */
export async function dropJobs(
  context: ServiceContext,
  { lost, offsets, parked, queue }: DropJobsRequest,
): Promise<WireChangedJobs> {
  if (offsets.length === 0 && !parked && !lost) throw noJobs("give offsets, or set parked or lost");
  const logStartOffset = lost ? await startOfSource(context, queue) : 0;
  const command = { kind: "drop", offsets, parked, lost, logStartOffset } as const;
  return { count: await context.log.replica().queues.command(queue, command) };
}

/** Handles `DeleteQueue`. */
export async function deleteQueue(
  { log }: ServiceContext,
  { queue }: DeleteQueueRequest,
): Promise<object> {
  await log.replica().queues.command(queue, { kind: "delete" });
  return {};
}

/** Returns the oldest offset of a queue's source. The command itself refuses an unknown queue. */
async function startOfSource({ log, node }: ServiceContext, name: string): Promise<number> {
  await confirmLeader(log);
  const { queue } = log.replica().queues.find(name) ?? {};
  if (queue === undefined) return 0;
  const source = sourceLog(node, queue.definition.source ?? log.id);
  if (source === undefined) throw deletedSource(name, "queue");
  return (await source.replica().reader.offsets("linearizable")).logStartOffset;
}

function noJobs(hint: string): LogError {
  return new LogError("INVALID_ARGUMENT", "the request names no job", { hint });
}
