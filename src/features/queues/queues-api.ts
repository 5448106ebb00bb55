import type { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import type { AppendBatch } from "../../replica/appends/append-api.ts";
import type { ReadApi } from "../../replica/reads/read-api.ts";
import type { OpenJob } from "../../statemachine/open-jobs.ts";
import type { Holder, QueueSettings } from "../../statemachine/queue-controls.ts";
import type { JobState, Queue } from "../../statemachine/queues.ts";
import type { Job, JobId } from "../../wire/messages/log-messages.ts";
import type { JobSummary } from "./job-summary.ts";

/** The queues of a log. Only the leader changes them. */
export interface QueuesApi {
  /**
   * Adds a worker to a queue, and creates the queue if its name is new.
   * @throws LogError INVALID_ARGUMENT if the queue has other options, was deleted or does not fit
   */
  join(queue: WantedQueue, worker: JoiningWorker): Promise<WorkerSession>;
  /**
   * Carries out the command of an operator, and returns how many jobs it has changed.
   * @throws LogError INVALID_ARGUMENT if there is no such queue or job
   */
  command(name: string, command: QueueCommand): Promise<number>;
  /** Returns all queues, according to the entries that this node has applied. */
  all(): readonly QueueStatus[];
  find(name: string): QueueStatus | undefined;
  /**
   * On the leader, scans the logs from which the queues read their jobs, and updates each queue's
   * `sourceSurvey`. Never rejects.
   */
  surveySources(sourceOf: SourceOf): Promise<void>;
  /**
   * Returns the current time on the clock with which the leader timestamps records, if this node
   * knows it. Delayed jobs become due by that clock.
   */
  logTimeMs(): number | undefined;
}

/** A queue as a worker describes it. */
export interface WantedQueue {
  readonly name: string;
  /** The id of the queue, if the worker has joined it before. The queue is then never created. */
  readonly id: number | undefined;
  /** The log that has the jobs. Undefined if that is the log which stores the queue. */
  readonly source: LogId | undefined;
  /** See {@link QueueSettings.wholeTopic}. */
  readonly wholeTopic?: boolean | undefined;
  readonly byKey: boolean;
  /**
   * The maximum number of unfinished jobs that the queue may track at once. If undefined, an
   * existing queue keeps its limit, and a new queue gets the default.
   */
  readonly window: number | undefined;
  /** The offset at which a new queue begins. If undefined, it begins at the oldest record. */
  readonly first: number | undefined;
  /** If true, the queue begins at offset 0, and the records that are gone count as lost jobs. */
  readonly isInNewPartition?: boolean | undefined;
  readonly reader: SourceReader;
  /** Set if the worker reads a whole topic, and this queue is for a partition after the first. */
  readonly firstPartition?: FirstPartition | undefined;
}

/** The way to the queue for partition 0 of the same topic, which may be stored in another log. */
export interface FirstPartition {
  /** The source that the worker expects that queue to have. */
  readonly source: LogId | undefined;
  /**
   * @param mustBeCurrent if false, this node's copy serves when no majority confirms it
   * @throws LogError UNAVAILABLE
   */
  find(mustBeCurrent: boolean): Promise<Queue | undefined>;
}

/**
 * Returns this node's reader of the log that has the jobs.
 * @throws LogError LOG_NOT_FOUND once that log is deleted, UNAVAILABLE before it is recovered
 */
export type SourceReader = () => ReadApi;

export interface WorkerOptions extends Omit<Holder, "id"> {
  readonly name: string;
  readonly places: number;
  readonly retryDelayMs: number;
  /** The largest fraction by which a retry delay is randomly lengthened. */
  readonly retryJitter?: number | undefined;
  readonly jobTimeoutMs: number;
  readonly skipTrimmed: boolean;
  /** Set if the worker shares its places among partitions, and so gets jobs only for its offers. */
  readonly sharing?: Sharing | undefined;
}

/** The position of a queue among those for the partitions of a topic. */
export interface Sharing {
  readonly partition: number;
  readonly partitions: number;
}

export interface JoiningWorker {
  /** The id that the worker had on an earlier stream. Undefined for a new worker. */
  readonly id: number | undefined;
  /** The jobs that the worker still has from its earlier stream. */
  readonly held: readonly JobId[];
  readonly options: WorkerOptions;
  readonly stream: WorkerStream;
}

/** What a leader asks of a worker. See `WorkResponse.wants`. */
export type Wants = "nothing" | "offers" | "alone";

/** The leader's connection to a worker. The leader does not use it before `join` has resolved. */
export interface WorkerStream {
  /** Whether the send buffer is so full that the worker should get no more jobs. */
  readonly isCongested: boolean;
  answer(closed: readonly JobId[], taken: readonly JobId[]): void;
  send(job: Job): void;
  answerOffers(returned: number, wants: Wants): void;
  /**
   * Tells the worker why the queue waits for disk space. Undefined means that the wait is over. An
   * unchanged reason is not sent again.
   */
  waitsForSpace(reason: string | undefined): void;
  /** Stops or continues reading what the worker sends. */
  pause(): void;
  resume(): void;
  end(reason: LogError | undefined): void;
}

/** The leader's side of a worker's session. The code that reads the worker's stream calls it. */
export interface WorkerSession {
  readonly queueId: number;
  readonly workerId: number;
  readonly term: number;
  /**
   * Renews the worker's lease and takes its outcomes. It gets no job before the first call.
   * @param stops whether the worker wants no more jobs
   */
  heard(outcomes: readonly ReportedOutcome[], stops: boolean): void;
  /** Takes the worker's offers. It must be called after `heard`. */
  offered(count: number, isAlone: boolean): void;
  /** Called when the stream is no longer congested. */
  drained(): void;
  /**
   * Called when the stream has ended.
   * @param mayReturn whether this node has ended the stream, so the worker is probably alive
   */
  leave(mayReturn: boolean): void;
}

/** What a worker reports about a job. A job without `error` has succeeded. */
export interface ReportedOutcome {
  readonly id: JobId;
  readonly error: string | undefined;
  readonly results: Pick<AppendBatch, "payload" | "recordCount"> | undefined;
  /**
   * Returns whether the log takes the results. A round asks right before it appends them, because
   * the settings may have changed since they arrived.
   */
  readonly admit?: (() => boolean) | undefined;
  /** The offset at which the worker has written this job to the dead-letter log, if it has. */
  readonly letterOffset?: number | undefined;
  /** The partition that has the letter, if that is not the worker's dead-letter log itself. */
  readonly letterLog?: LogId | undefined;
  /**
   * Set together with `error` to run the job again after this delay, without counting a failure.
   */
  readonly retryAfterMs?: number | undefined;
  /** Set together with `error` if the job should get no further attempt. */
  readonly givesUp?: boolean | undefined;
}

interface JobSelection {
  readonly offsets: readonly number[];
  /**
   * Whether the command also applies to all parked jobs, which have failed and await an operator.
   */
  readonly parked: boolean;
  /** The offset of the oldest record in the source log, from which the queue reads its jobs. */
  readonly logStartOffset: number;
  /** Reads that log, if the command means jobs that the queue has not opened yet. */
  readonly reader: SourceReader;
}

export type QueueCommand =
  /**
   * `delayed` selects all jobs that wait for a later time. `failed` selects only those delayed jobs
   * that have already run.
   */
  | ({ readonly kind: "retry"; readonly delayed: boolean; readonly failed: boolean } & JobSelection)
  /** With `lost`, the queue gives up the jobs whose records are deleted, and continues. */
  | ({ readonly kind: "drop"; readonly lost: boolean } & JobSelection)
  | { readonly kind: "change"; readonly settings: Partial<QueueSettings> }
  | { readonly kind: "delete" };

/**
 * Returns this node's reader of the log from which a queue reads its jobs. If `source` is
 * undefined, that is the log that stores the queue itself.
 * @throws LogError
 */
export type SourceOf = (source: LogId | undefined) => ReadApi;

/**
 * The result of scanning the log from which a queue reads its jobs. The scan also covers the jobs
 * that the queue has not read yet.
 */
export interface SourceSurvey {
  /**
   * The earliest time at which a job that the queue has not read yet may run. It is infinite if
   * there is no such job, and undefined if the scan gave up because too many jobs start in the
   * future.
   */
  readonly unopenedDueMs: number | undefined;
}

export interface QueueStatus {
  readonly queue: Queue;
  /** The name of the queue. Undefined if this node lacks the key to decrypt it. */
  readonly name: string | undefined;
  /** The connected workers. Only the leader has any. */
  readonly workers: readonly WorkerStatus[];
  /** Returns how many jobs retention has deleted before they were done, which stops the queue. */
  trimmed(logStartOffset: number): number;
  survey(): JobSummary;
  /** Undefined unless this node is the leader and has scanned the queue's source log. */
  readonly sourceSurvey: SourceSurvey | undefined;
  /**
   * Returns the time since which the longest-waiting job has been ready to run. Jobs that the queue
   * has not read from the log yet count too.
   */
  oldestDueMs(): number | undefined;
  /**
   * Returns how long a due job has waited behind running jobs, none of which has ended meanwhile.
   * Only the leader knows it.
   */
  stalledMs(): number | undefined;
  /**
   * Whether the queue takes no new jobs because of the node's limit on unfinished jobs, although
   * its own limit has room.
   */
  isOverBudget(): boolean;
  stateOf(job: OpenJob): JobState;
  isDelayed(job: OpenJob): boolean;
  errorOf(job: OpenJob): string;
  /** Returns the beginning of a job's key, if this node knows it. */
  keyOf(job: OpenJob): Uint8Array | undefined;
  /** Returns the offset of the earlier job that this job must wait for, if this node knows one. */
  waitsFor(job: OpenJob): number | undefined;
}

export interface WorkerStatus {
  readonly id: number;
  readonly name: string;
  readonly places: number;
  readonly running: number;
  /** Set if the worker keeps failing jobs while other workers succeed. */
  readonly failing?: true;
}
