import { SMALL_QUEUE_WINDOW } from "../../../common/limits.ts";
import type { Queue, QueueTable } from "../../../statemachine/queues.ts";

interface State {
  readonly queues: QueueTable;
}

/**
 * Limits the total number of open jobs in all queues of a node. Every node replicates every log, so
 * the count includes the logs that other nodes lead, as far as this node has applied them.
 */
export class JobBudget {
  /** The states of the node's open logs. */
  readonly states = new Set<State>();
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Returns how many jobs a queue may have open. Each queue is guaranteed a small minimum. */
  limitOf({ jobs }: Queue): number {
    let others = -jobs.size;
    for (const { queues } of this.states) others += queues.openJobs;
    return Math.max(SMALL_QUEUE_WINDOW, this.#limit - others);
  }
}
