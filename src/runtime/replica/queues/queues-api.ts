import type { LogError } from "../../../common/errors.ts";
import type { LogId } from "../../../common/log-id.ts";
import type { Holder } from "../../../statemachine/queue-controls.ts";
import type { JobState, OpenJob, Queue } from "../../../statemachine/queues.ts";
import type { Job, JobId } from "../../../wire/messages/log-messages.ts";
import type { AppendBatch } from "../appends/append-api.ts";
import type { ReadApi } from "../reads/read-api.ts";

/** The queues of a log. Only the leader changes them. */
export interface QueuesApi {
  /**
   * Adds a worker to a queue, and creates the queue if its name is new.
   * @throws LogError INVALID_ARGUMENT if the queue has other options, was deleted or does not fit
   */
  join(queue: WantedQueue, worker: JoiningWorker): Promise<WorkerPlace>;
  /**
   * Carries out the command of an operator, and returns how many jobs it has changed.
   * @throws LogError INVALID_ARGUMENT if there is no such queue or job
   */
  command(name: string, command: QueueCommand): Promise<number>;
  /** Returns all queues, according to the entries that this node has applied. */
  all(): readonly QueueStatus[];
  find(name: string): QueueStatus | undefined;
}

/** A queue as a worker describes it. */
export interface WantedQueue {
  readonly name: string;
  /** The id of the queue, if the worker has joined it before. The queue is then never created. */
  readonly id: number | undefined;
  /** The log that has the jobs. Undefined if that is the log which stores the queue. */
  readonly source: LogId | undefined;
  readonly byKey: boolean;
  /** If omitted, any window will do. */
  readonly window: number | undefined;
  /** Where a new queue begins. If omitted, it begins at the oldest record. */
  readonly first: number | undefined;
  readonly reader: SourceReader;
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
  readonly jobTimeoutMs: number;
  readonly skipTrimmed: boolean;
}

export interface JoiningWorker {
  /** Undefined unless the worker has lost an earlier stream. */
  readonly id: number | undefined;
  /** The jobs that it still has from that stream. */
  readonly held: readonly JobId[];
  readonly options: WorkerOptions;
  readonly stream: WorkerStream;
}

/** The way to a worker. The leader calls nothing of it before `join` has resolved. */
export interface WorkerStream {
  /** Whether so much is unsent that the worker should get no more jobs. */
  readonly isCongested: boolean;
  answer(closed: readonly JobId[], taken: readonly JobId[]): void;
  send(job: Job): void;
  /** Stops or continues reading what the worker sends. */
  pause(): void;
  resume(): void;
  end(reason: LogError | undefined): void;
}

/** The calls with which a worker's stream reports to the leader. */
export interface WorkerPlace {
  readonly queueId: number;
  readonly workerId: number;
  readonly term: number;
  /**
   * Renews the lease and takes the outcomes. The worker gets nothing before the first call.
   * @param stops whether the worker wants no more jobs
   */
  heard(outcomes: readonly Outcome[], stops: boolean): void;
  /** Called when the stream is no longer congested. */
  drained(): void;
  /**
   * Called when the stream has ended.
   * @param mayReturn whether the node itself has ended it, so that the worker is probably alive
   */
  leave(mayReturn: boolean): void;
}

/** What a worker reports about a job. A job without `error` has succeeded. */
export interface Outcome {
  readonly id: JobId;
  readonly error: string | undefined;
  readonly results: Pick<AppendBatch, "payload" | "recordCount"> | undefined;
  /** The offset of the dead letter, if the job is dead and its letter is written. */
  readonly letterOffset?: number | undefined;
}

interface JobSelection {
  readonly offsets: readonly number[];
  /** Whether all parked jobs are meant, too. */
  readonly parked: boolean;
  /** The oldest offset of the source. */
  readonly logStartOffset: number;
}

export type QueueCommand =
  | ({ readonly kind: "retry" } & JobSelection)
  /** With `lost`, the queue gives up the jobs whose records are deleted, and continues. */
  | ({ readonly kind: "drop"; readonly lost: boolean } & JobSelection)
  | { readonly kind: "delete" };

export interface QueueStatus {
  readonly queue: Queue;
  /** Undefined if this node lacks the key to decrypt it. */
  readonly name: string | undefined;
  /** The connected workers. Only the leader has any. */
  readonly workers: readonly WorkerStatus[];
  /** Returns how many jobs retention has deleted before they were done, which stops the queue. */
  trimmed(logStartOffset: number): number;
  stateOf(job: OpenJob): JobState;
  errorOf(job: OpenJob): string;
  /** Returns the beginning of a job's key, if this node knows it. */
  keyOf(offset: number): Uint8Array | undefined;
}

export interface WorkerStatus {
  readonly id: number;
  readonly name: string;
  readonly places: number;
  readonly running: number;
}
