// This file has the calls with which an operator looks at the queues of a log and changes them.
import { invalid, LogError } from "../../common/errors.ts";
import {
  MAX_LOGS,
  MAX_OPEN_JOBS,
  MAX_QUEUE_WINDOW,
  MAX_RATE_JOBS,
  MAX_RATE_PERIOD_MS,
} from "../../common/limits.ts";
import { needsPartitionOfJob } from "../../common/log-errors.ts";
import type { OpenJob, QueueDetails, QueueInfo, QueueRate } from "../../wire/answers/queue-info.ts";
import type { ChangeQueueRequest } from "../../wire/messages/log-messages.ts";
import {
  CALL_OPTIONS,
  callCluster,
  type CallOptions,
  type ClientContext,
  unlessAlreadyApplied,
} from "../connection/calls.ts";
import { Topic } from "../topics/topic.ts";
import { type Names, rejectUnknownOptions, type Signatures } from "../usage-checks.ts";
import {
  type ChangedJobs,
  type Describe,
  drop,
  offsetsIn,
  retry,
  type Selection,
} from "./job-changes.ts";
import { QueueDescriptions } from "./queue-descriptions.ts";
import { checkRange } from "./queue-options.ts";
import { type AskQueues, QueueParts, type StoredQueue } from "./queue-parts.ts";
import { askForQueues, type AtLeader } from "./queue-questions.ts";
import {
  type AskNames,
  checkRedriveOptions,
  redriveAll,
  type RedriveOptions,
  type RedriveResult,
} from "./queue-redrive.ts";

/**
 * Selects among a queue's unfinished jobs: those in one state, those whose scheduled time has not
 * come yet, or those that have failed.
 */
export type JobFilter = OpenJob["state"] | "delayed" | "failed";

export interface JobsOptions extends CallOptions {
  /** Limits the call to one partition of the source. Offsets need it if there are several. */
  readonly partition?: number | undefined;
}

const JOBS_OPTIONS: Names<JobsOptions> = { partition: true, ...CALL_OPTIONS };

export interface DescribeQueueOptions extends JobsOptions {
  /** Lists the jobs from this offset on. */
  readonly from?: number | undefined;
  /** The most jobs to list from each partition. The default, 16 384, is also the highest value. */
  readonly maxJobs?: number | undefined;
  /** Lists only the jobs that match. The queue's counts still include all jobs. */
  readonly filter?: JobFilter | undefined;
}

const DESCRIBE_OPTIONS: Names<DescribeQueueOptions> = {
  from: true,
  maxJobs: true,
  filter: true,
  ...JOBS_OPTIONS,
};
const FILTERS: Record<JobFilter, true> = {
  waiting: true,
  running: true,
  parked: true,
  delayed: true,
  failed: true,
};

/** Changes to a queue's settings. A setting that is left out stays as it is. */
export interface QueueChanges {
  /**
   * The most jobs that the queue may have read from the log but not yet finished. Lowering it does
   * not affect the jobs that were already read.
   */
  readonly window?: number | undefined;
  /** The most jobs that may start in a period. `null` removes the limit. */
  readonly rate?: QueueRate | null | undefined;
}

const CHANGES: Names<QueueChanges> = { window: true, rate: "opaque" };
const RATE: Names<QueueRate> = { jobs: true, perMs: true };

/** The calls of {@link Admin} that concern queues. They cover all partitions of a queue. */
export interface QueueAdmin {
  /**
   * Lists the queues of the log. Without a majority they are marked `unconfirmed`.
   * @throws LogError NO_QUORUM if the list is empty and no majority confirms that in time
   */
  queues(options?: CallOptions): Promise<readonly QueueInfo[]>;
  /**
   * Returns one queue with a page of its open jobs. `moreJobsFrom` is set if more follow.
   * @throws LogError INVALID_ARGUMENT if a majority confirms that there is no such queue
   */
  describeQueue(name: string, options?: DescribeQueueOptions): Promise<QueueDetails>;
  /**
   * Gives parked jobs new attempts, and lets delayed jobs run now. Resolves with their number.
   * `"failed"` means the jobs that are delayed after an attempt, and `"delayed"` also those that
   * were appended for later. `"parked"` leaves out the jobs whose records are deleted.
   * @throws LogError INVALID_ARGUMENT if a job is neither parked nor delayed; then nothing changes
   */
  retryJobs(
    queue: string,
    jobs: readonly number[] | "parked" | "delayed" | "failed",
    options?: JobsOptions,
  ): Promise<number>;
  /**
   * Closes jobs without running them, and resolves with their number. `"lost"` means the jobs whose
   * records retention, a restore or a rescue has deleted, and lets a stopped queue continue.
   * @throws LogError INVALID_ARGUMENT if a job is closed or does not exist; then none is dropped
   */
  dropJobs(
    queue: string,
    jobs: readonly number[] | "parked" | "lost",
    options?: JobsOptions,
  ): Promise<number>;
  /**
   * Appends a queue's dead letters (the copies of jobs that were given up) as new jobs to the log
   * that the queue reads. If that log has other readers, it needs `overwrite`. Each dead letter is
   * appended once, even if the call is interrupted or repeated.
   * @throws LogError PRODUCER_FENCED if a second call for the queue has taken over
   */
  redriveQueue(name: string, options?: RedriveOptions): Promise<RedriveResult>;
  /**
   * Stops the queue from starting further jobs. The running jobs finish, and the workers stay
   * connected.
   */
  pauseQueue(name: string, options?: CallOptions): Promise<void>;
  /** Lets the jobs of a paused queue start again. */
  resumeQueue(name: string, options?: CallOptions): Promise<void>;
  /**
   * Changes a queue's limit of unfinished jobs (`window`) or its rate limit, while its workers keep
   * running.
   */
  changeQueue(name: string, changes: QueueChanges, options?: CallOptions): Promise<void>;
  /** Deletes a queue and ends its workers. The records stay. */
  deleteQueue(name: string, options?: CallOptions): Promise<void>;
}

export const QUEUE_SIGNATURES: Signatures<QueueAdmin> = {
  queues: [CALL_OPTIONS],
  describeQueue: [true, DESCRIBE_OPTIONS],
  retryJobs: [true, true, JOBS_OPTIONS],
  dropJobs: [true, true, JOBS_OPTIONS],
  redriveQueue: [true, "opaque"],
  pauseQueue: [true, CALL_OPTIONS],
  resumeQueue: [true, CALL_OPTIONS],
  changeQueue: [true, "opaque", CALL_OPTIONS],
  deleteQueue: [true, CALL_OPTIONS],
};

type Settings = Omit<ChangeQueueRequest, "queue">;

export function createQueueAdmin(
  context: ClientContext,
  atLeader: AtLeader,
  askNames: AskNames,
): QueueAdmin {
  const ask: AskQueues = async (log, request, options) => {
    const answer = await askForQueues(log, atLeader, request, options);
    log.binding.heardOfPartitions(answer.partitions);
    return answer;
  };
  const parts = new QueueParts(context, ask);
  const descriptions = new QueueDescriptions(context, ask, parts);
  const describe: Describe = (queue, options) => descriptions.ofStored(queue, options);

  const set = async (name: string, settings: Settings, options?: CallOptions): Promise<void> => {
    await parts.change(checkedName(name), options ?? {}, ({ home, name: queue }) =>
      callCluster(home, "change", "ChangeQueue", { queue, ...settings }, options),
    );
  };

  const changeJobs = async (
    name: string,
    { jobs, offsets }: Selection,
    { partition, ...options }: JobsOptions,
    apply: (queue: StoredQueue, wholeQueue: true | undefined) => Promise<ChangedJobs>,
  ): Promise<number> => {
    checkedName(name);
    checkRange("partition", partition, 0, MAX_LOGS);
    if (jobs.length === 0) return 0;

    let answers: readonly ChangedJobs[];
    if (partition !== undefined) {
      answers = [await apply(await descriptions.part(name, partition, options), undefined)];
    } else if (offsets.length > 0) {
      const { length } = await Topic.of(context).resolved(options);
      if (length > 1) throw needsPartitionOfJob(name, length);
      answers = [await apply({ home: context, name }, true)];
    } else answers = await parts.change(name, options, (queue) => apply(queue, undefined));
    return answers.reduce((sum, answer) => sum + (answer?.count ?? new Set(offsets).size), 0);
  };

  return {
    queues: (options) => descriptions.all(options ?? {}),
    async describeQueue(name, options) {
      checkDescribeOptions(options ?? {});
      return await descriptions.one(checkedName(name), options ?? {});
    },
    async retryJobs(name, jobs, options) {
      const selection = { jobs, offsets: offsetsIn(jobs, ["parked", "delayed", "failed"]) };
      return await changeJobs(name, selection, options ?? {}, (queue, wholeQueue) =>
        retry(queue, describe, { ...selection, wholeQueue }, options),
      );
    },
    async dropJobs(name, jobs, options) {
      const selection = { jobs, offsets: offsetsIn(jobs, ["parked", "lost"]) };
      return await changeJobs(name, selection, options ?? {}, (queue, wholeQueue) =>
        drop(queue, describe, { ...selection, wholeQueue }, options),
      );
    },
    async redriveQueue(name, options = {}) {
      checkRedriveOptions(options);
      const { signal, timeoutMs } = options;
      const stored = await descriptions.stored(checkedName(name), { signal, timeoutMs });
      return await redriveAll(stored, options, askNames);
    },
    pauseQueue: (name, options) => set(name, { paused: true }, options),
    resumeQueue: (name, options) => set(name, { paused: false }, options),
    changeQueue: async (name, changes, options) => await set(name, settingsOf(changes), options),
    async deleteQueue(name, options) {
      await parts.change(checkedName(name), options ?? {}, ({ home, name: queue }) => {
        const change = callCluster(home, "change", "DeleteQueue", { queue }, options);
        return unlessAlreadyApplied(change, async () => {
          const { queues, unconfirmed } = await ask(home, { queue, maxJobs: 1 }, options ?? {});
          return queues.length === 0 && unconfirmed !== true;
        });
      });
    },
  };
}

function checkDescribeOptions({ filter, from, maxJobs, partition }: DescribeQueueOptions): void {
  checkRange("from", from, 0, Number.MAX_SAFE_INTEGER);
  checkRange("maxJobs", maxJobs, 1, MAX_OPEN_JOBS);
  checkRange("partition", partition, 0, MAX_LOGS);
  rejectUnknownOptions("describeQueue()", { filter }, { filter: { oneOf: FILTERS } });
}

/**
 * Validates changes to a queue's settings, and converts them for the request. Without the checks,
 * Protobuf would silently alter an invalid number, and an invalid rate would remove the rate limit.
 */
function settingsOf(changes: QueueChanges): Settings {
  rejectUnknownOptions("changeQueue()", changes, CHANGES);
  const { rate, window } = changes;
  if (rate === undefined && window === undefined) {
    throw invalid("changeQueue() has nothing to change", "give window, rate or both");
  }

  checkRange("window", window, 1, MAX_QUEUE_WINDOW);
  if (rate === undefined) return { window };
  if (rate === null) return { window, rate: { jobs: 0, perMs: 0 } };

  rejectUnknownOptions("changeQueue()", rate, RATE, "rate.");
  const { jobs, perMs } = rate;
  if (jobs === undefined || perMs === undefined) {
    throw invalid(
      "a rate needs jobs and perMs",
      "write { jobs: 10, perMs: 1000 }, or null for no limit",
    );
  }
  checkRange("rate.jobs", jobs, 1, MAX_RATE_JOBS);
  checkRange("rate.perMs", perMs, 1, MAX_RATE_PERIOD_MS);
  return { window, rate: { jobs, perMs } };
}

function checkedName(name: unknown): string {
  if (typeof name === "string" && name !== "") return name;
  throw new LogError("INVALID_ARGUMENT", "the first argument is not the name of a queue", {
    hint: "admin.queues() lists the names",
  });
}
