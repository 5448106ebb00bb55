// This file defines the messages about queues between the web page and its server. They identify a
// queue by its id, so that a click cannot affect a newer queue of the same name.

export const JOB_FILTERS = ["failed", "parked", "delayed", "waiting", "running"] as const;

export interface JobsQuery {
  /** The id of the queue. If undefined, the first queue of the log is meant. */
  readonly queue?: number | undefined;
  /** The offset from which jobs are listed. */
  readonly from?: number | undefined;
  readonly filter?: (typeof JOB_FILTERS)[number] | undefined;
}

/** A change concerns all partitions of the queue, unless it names a single job. */
export type QueueChange =
  | { readonly verb: "pause" | "resume" }
  | { readonly verb: "retry" | "drop"; readonly jobs: number | "parked" };

export type QueueAction = QueueChange & { readonly queue: number };

/** A queue has an id of its own for each partition. */
export interface QueuePlace {
  readonly log: string;
  readonly id: number;
}

/**
 * The server's answer about queues. Control characters in its names, keys and errors are escaped.
 */
export interface QueuePage {
  readonly queues: readonly (QueuePlace & { readonly name: string })[];
  /** Why the other partitions are not known. The counts then cover only the requested one. */
  readonly gap?: string | undefined;
  /** The requested queue, or undefined if the log has no such queue. */
  readonly shown?: ShownQueue | undefined;
  /**
   * False if the web page is read-only. If true, the nodes still check the caller's rights for each
   * action.
   */
  readonly mayChange: boolean;
}

export interface ShownPartition extends QueuePlace {
  readonly partition: number;
  readonly lag: number;
  readonly isPaused: boolean;
}

/** The counts are those of the whole queue. The id and the jobs belong to one partition. */
export interface ShownQueue {
  readonly id: number;
  readonly name: string;
  readonly isPaused: boolean;
  readonly isStopped: boolean;
  readonly isUnconfirmed: boolean;
  readonly lag: number;
  /** The part of the lag that the queue has not looked at, as while it has no worker. */
  readonly unread: number;
  readonly running: number;
  readonly waiting: number;
  readonly parked: number;
  readonly finished: number;
  readonly deadLetters: number;
  readonly workers?: number | undefined;
  /** It is empty for a queue without partitions. */
  readonly partitions: readonly ShownPartition[];
  readonly jobs: readonly JobRow[];
  /** If there are more jobs than `jobs` lists, the offset from which to request the next ones. */
  readonly moreJobsFrom?: number | undefined;
}

export interface JobRow {
  readonly offset: number;
  /**
   * An `unread` job is a record that the queue has not looked at. A `dead` job will not run again,
   * and is being copied to the dead-letter log.
   */
  readonly state: "unread" | "waiting" | "delayed" | "running" | "parked" | "dead";
  readonly attempt: number;
  /**
   * For a delayed job, the time at which it may run. For any other job, the time at which it
   * entered its state. Both are in milliseconds since 1970.
   */
  readonly timestamp: number;
  readonly worker?: string | undefined;
  readonly key?: string | undefined;
  readonly error?: string | undefined;
}
