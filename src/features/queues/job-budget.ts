import {
  MAX_LOG_ERROR_BYTES,
  MAX_RUNNING_JOB_BYTES,
  SMALL_QUEUE_WINDOW,
} from "../../common/limits.ts";
import type { Queue, QueueTable } from "../../statemachine/queues.ts";

/** The most that a running job takes in a checkpoint, without its error text. */
export const RUNNING_JOB_BYTES = 300;
/** A queue may always run this many jobs, so that other queues cannot stop it. */
export const MIN_RUNNING_JOBS = 16;

/** What a queue may add to the state of its log, all of which must fit into one checkpoint. */
export interface StateRoom {
  readonly keepsNewErrors: boolean;
  /** How many further jobs may start. */
  readonly starts: number;
}

export function stateRoom(queues: readonly Queue[], own: Queue): StateRoom {
  let [errorBytes, running] = [0, 0];
  for (const { jobs } of queues) {
    errorBytes += jobs.errorBytes;
    running += jobs.held.size;
  }
  const fitting = Math.floor((MAX_RUNNING_JOB_BYTES - errorBytes) / RUNNING_JOB_BYTES);
  return {
    keepsNewErrors: errorBytes < MAX_LOG_ERROR_BYTES,
    starts: Math.max(fitting - running, MIN_RUNNING_JOBS - own.jobs.held.size, 0),
  };
}

interface State {
  readonly queues: QueueTable;
}

/**
 * Limits the total number of open jobs in all queues of a node. A job is open from when its queue
 * reads its record until it is finished or dropped. Every node replicates every log, so the count
 * includes the logs that other nodes lead, as far as this node has applied them.
 */
export class JobBudget {
  /** The replicated state of each log that runs on this node. */
  readonly states = new Set<State>();
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Returns how many unfinished jobs a queue may have: what the other queues leave of the node's
   * limit, but at least a small minimum.
   */
  limitOf({ jobs }: Queue): number {
    let others = -jobs.size;
    for (const { queues } of this.states) others += queues.openJobs;
    return Math.max(SMALL_QUEUE_WINDOW, this.#limit - others);
  }
}
