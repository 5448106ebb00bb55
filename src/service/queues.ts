import { LogError } from "../common/errors.ts";
import {
  MAX_OPEN_JOBS,
  MAX_QUEUE_WINDOW,
  MAX_RATE_JOBS,
  MAX_RATE_PERIOD_MS,
} from "../common/limits.ts";
import { deletedSource, needsPartitionOfJob } from "../common/log-errors.ts";
import type { LogId } from "../common/log-id.ts";
import { partitionOf } from "../common/partition-name.ts";
import { ALL_RIGHTS, grants } from "../common/rights.ts";
import type { FirstPartition, QueueStatus, SourceReader } from "../features/queues/queues-api.ts";
import type { Queue } from "../statemachine/queues.ts";
import type { ServerCall } from "../wire/call-network.ts";
import type {
  ChangeQueueRequest,
  ChangeQueueResponse,
  DelayLimitResponse,
  DeleteQueueRequest,
  DeleteQueueResponse,
  DropJobsRequest,
  QueuesRequest,
  QueuesResponse,
  RetryJobsRequest,
  WireChangedJobs,
  WireFirstPartition,
  WireQueue,
  WireQueueRate,
} from "../wire/messages/log-messages.ts";
import { confirmedLogs, confirmLeader } from "./confirmation.ts";
import type { ServiceContext } from "./context.ts";
import { surveySources } from "./group-lags.ts";
import { describeSource, isShown, sourceLog } from "./group-sources.ts";
import { jobPage } from "./job-page.ts";
import { denied } from "./logs.ts";
import { partitionsBeside } from "./partitions-beside.ts";
import { checkedLogId, inRange } from "./work-options.ts";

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
  log.replica().sources.need(sourceId);
  const source = sourceLog(node, sourceId);
  if (source === undefined) throw deletedSource(queue, "queue");
  if (!grants(rights, "inspect", source.name)) {
    throw denied("read", isShown(source, rights) ? source.name : undefined, "the queue's source");
  }

  return () => {
    const current = sourceLog(node, sourceId);
    if (current === undefined) throw deletedSource(queue, "queue");
    return current.replica().reader;
  };
}

/** How long a new partition's leader waits to learn the state of partition 0. */
const FIRST_PARTITION_MS = 2000;

/**
 * Returns the way to the queue that a worker names as that for partition 0 of its source.
 * @throws LogError INVALID_ARGUMENT
 */
export function firstPartitionOf(
  { log, node, scheduler }: ServiceContext,
  { logId, queue, sourceId }: WireFirstPartition,
): FirstPartition {
  const home = node.logById(checkedLogId("first_partition.log_id", logId) ?? log.id);
  // The caller's right to this log covers only its topic.
  if (partitionOf(home.name).topic !== partitionOf(log.name).topic) {
    throw new LogError("INVALID_ARGUMENT", "first_partition.log_id belongs to another topic", {
      hint: "give the id of this log, or of partition 0 of its topic",
    });
  }

  return {
    source: checkedLogId("first_partition.source_id", sourceId),
    async find(mustBeCurrent) {
      const timeoutMs = mustBeCurrent ? FIRST_PARTITION_MS : undefined;
      const isCurrent = (await confirmedLogs([home], scheduler, timeoutMs)).has(home);
      if (isCurrent || !mustBeCurrent) return home.recoveredReplica?.queues.find(queue)?.queue;
      throw new LogError("UNAVAILABLE", `the settings of the queue in ${home.name} are not known`, {
        hint: "a new partition needs them; `balsa check` shows whether that log has a leader",
      });
    },
  };
}

/** Returns how many partitions a queue reads, if there are several and it has the first. */
function sourcePartitionsOf({ log, node }: ServiceContext, queue: Queue): number | undefined {
  const source = sourceLog(node, queue.definition.source ?? log.id);
  if (source === undefined || queue.settings.wholeTopic === false) return undefined;
  return partitionsBeside({ log: source, node });
}

/** Returns what tells the caller of a change that the queue may have further parts. */
function furtherParts(context: ServiceContext, name: string): ChangeQueueResponse {
  const { queue } = context.log.replica().queues.find(name) ?? {};
  const partitions = partitionsBeside(context);
  const sourcePartitions =
    queue?.definition.source !== undefined && sourcePartitionsOf(context, queue);
  return { ...(partitions && { partitions }), ...(sourcePartitions && { sourcePartitions }) };
}

/** @throws LogError INVALID_ARGUMENT if the offsets could mean several partitions of the source */
async function checkOffsets(
  context: ServiceContext,
  { offsets, queue, wholeQueue }: RetryJobsRequest | DropJobsRequest,
): Promise<void> {
  if (offsets.length === 0 || wholeQueue !== true) return;
  // A node that has not applied the queue's creation would let the offsets pass.
  if (context.log.replica().queues.find(queue) === undefined) await confirmLeader(context.log);
  const { sourcePartitions } = furtherParts(context, queue);
  if (sourcePartitions !== undefined) throw needsPartitionOfJob(queue, sourcePartitions);
}

/** Handles `Queues`: lists the queues of a log, or one queue with its open jobs. */
export async function queues(
  context: ServiceContext,
  request: QueuesRequest,
  _signal: AbortSignal,
  { rights = ALL_RIGHTS }: ServerCall,
): Promise<QueuesResponse> {
  const { log, scheduler } = context;
  const { local = false, queue: name } = request;
  const isConfirmed = !local && (await confirmedLogs([log], scheduler)).has(log);
  if (!local) await surveySources(context.node, log);

  const table = log.replica().queues;
  const found = name === undefined ? table.all() : [table.find(name) ?? []].flat();
  const described = found.map((one) => describe(context, one, rights, request));
  const partitions = partitionsBeside(context);
  return {
    ...(partitions && { partitions }),
    queues: await Promise.all(described),
    fromLeader: log.status().raft?.ready === true,
    ...(!isConfirmed && { unconfirmed: true }),
  };
}

async function describe(
  context: ServiceContext,
  status: QueueStatus,
  rights: readonly string[],
  request: QueuesRequest,
): Promise<WireQueue> {
  const { log, node } = context;
  const { name, queue, workers } = status;
  const { byKey, source: sourceId } = queue.definition;
  const stored = await describeSource(node, sourceId ?? log.id, queue.stopped, rights);
  // The stored name of partition 0 would pass for the whole topic.
  const only = queue.settings.wholeTopic === false ? sourceLog(node, stored.id) : undefined;
  const source = stored.name && only ? { ...stored, name: only.name } : stored;

  const { jobs } = queue;
  const { paused, rate, window } = queue.settings;
  const waiting = jobs.size - jobs.held.size - jobs.parked;
  const { delayed } = status.survey();
  const oldestDueMs = source.name === "" ? undefined : status.oldestDueMs();
  const stalledMs = source.name === "" ? undefined : status.stalledMs();
  const sourcePartitions = sourcePartitionsOf(context, queue);
  const [oldest] = jobs.values();
  // Keys and errors tell something about the records.
  const mayRead = source.name !== undefined && grants(rights, "inspect", source.name);

  return {
    ...(name !== undefined && { name }),
    id: queue.id,
    source,
    hasSource: sourceId !== undefined,
    ...(sourcePartitions && { sourcePartitions }),
    byKey,
    window,
    next: queue.next,
    running: jobs.held.size,
    waiting,
    parked: jobs.parked,
    delayed: Math.min(delayed, waiting),
    ...(oldestDueMs !== undefined && { oldestDueTimestamp: Math.floor(oldestDueMs) }),
    ...(stalledMs !== undefined && { stalledMs }),
    paused,
    ...(rate !== undefined && { rate }),
    overBudget: status.isOverBudget(),
    oldest: oldest?.offset ?? queue.next,
    trimmed: status.trimmed(source.logStartOffset ?? 0),
    totals: { ...queue.totals },
    workers,
    ...(request.queue === undefined ? { jobs: [] } : jobPage(status, request, mayRead)),
    deadLettersIds: queue.deadLetterLogs.map((letters) => letters.log),
  };
}

/**
 * Handles `RetryJobs`: lets parked jobs (failed jobs that wait for an operator) run again, and ends
 * the delay of delayed jobs.
 */
export async function retryJobs(
  context: ServiceContext,
  request: RetryJobsRequest,
): Promise<WireChangedJobs> {
  const { delayed = false, failed = false, offsets, parked, queue } = request;
  checkJobs(offsets, parked || delayed || failed, "give offsets, or set parked, delayed or failed");
  await checkOffsets(context, request);
  const logStartOffset = await startOfSource(context, queue);
  const reader = () => readerOfSource(context, queue);
  const command = {
    kind: "retry",
    offsets,
    parked,
    delayed,
    failed,
    logStartOffset,
    reader,
  } as const;
  const count = await context.log.replica().queues.command(queue, command);
  return { count, ...furtherParts(context, queue) };
}

/** Handles `DropJobs`: closes open jobs without running them. */
export async function dropJobs(
  context: ServiceContext,
  request: DropJobsRequest,
): Promise<WireChangedJobs> {
  const { lost, offsets, parked, queue } = request;
  checkJobs(offsets, parked || lost, "give offsets, or set parked or lost");
  await checkOffsets(context, request);
  const logStartOffset = lost ? await startOfSource(context, queue) : 0;
  const reader = () => readerOfSource(context, queue);
  const command = { kind: "drop", offsets, parked, lost, logStartOffset, reader } as const;
  const count = await context.log.replica().queues.command(queue, command);
  return { count, ...furtherParts(context, queue) };
}

/** Handles `ChangeQueue`. */
export async function changeQueue(
  context: ServiceContext,
  { paused, queue, rate, window }: ChangeQueueRequest,
): Promise<ChangeQueueResponse> {
  const settings = {
    ...(paused !== undefined && { paused }),
    ...(window !== undefined && { window: inRange("window", window, 1, MAX_QUEUE_WINDOW) }),
    ...(rate && { rate: checkedRate(rate) }),
  };
  await context.log.replica().queues.command(queue, { kind: "change", settings });
  return furtherParts(context, queue);
}

function checkedRate({ jobs, perMs }: WireQueueRate): WireQueueRate | undefined {
  if (jobs === 0 && perMs === 0) return undefined;
  return {
    jobs: inRange("rate.jobs", jobs, 1, MAX_RATE_JOBS),
    perMs: inRange("rate.per_ms", perMs, 1, MAX_RATE_PERIOD_MS),
  };
}

/** Handles `DeleteQueue`. */
export async function deleteQueue(
  context: ServiceContext,
  { queue }: DeleteQueueRequest,
): Promise<DeleteQueueResponse> {
  if (context.log.replica().queues.find(queue) === undefined) await confirmLeader(context.log);
  const parts = furtherParts(context, queue);
  await context.log.replica().queues.command(queue, { kind: "delete" });
  return parts;
}

/** Returns the oldest offset of a queue's source. The command itself refuses an unknown queue. */
async function startOfSource(context: ServiceContext, name: string): Promise<number> {
  await confirmLeader(context.log);
  if (context.log.replica().queues.find(name) === undefined) return 0;
  return (await readerOfSource(context, name).offsets("linearizable")).logStartOffset;
}

function readerOfSource({ log, node }: ServiceContext, name: string): ReturnType<SourceReader> {
  const { queue } = log.replica().queues.find(name) ?? {};
  const source = sourceLog(node, queue?.definition.source ?? log.id);
  if (source === undefined) throw deletedSource(name, "queue");
  return source.replica().reader;
}

function checkJobs(offsets: readonly number[], selects: boolean, hint: string): void {
  inRange("the number of offsets", new Set(offsets).size, 0, MAX_OPEN_JOBS);
  if (offsets.length === 0 && !selects) {
    throw new LogError("INVALID_ARGUMENT", "the request names no job", { hint });
  }
}

/** Handles `DelayLimit`, which asks for the time from which a delay counts. Any node answers. */
export async function delayLimit({ clock, log }: ServiceContext): Promise<DelayLimitResponse> {
  const { queues, reader } = log.replica();
  // A node that is cut off from the leader may not know the log's time.
  await reader.offsets("linearizable");
  return { nowMs: queues.logTimeMs(), wallMs: Math.max(0, Math.round(clock.wallMs())) };
}
