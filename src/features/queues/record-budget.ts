import { Amounts } from "../../common/budget.ts";
import type { NodeLimits } from "../../common/node-limits.ts";
import type { Scheduler } from "../../common/platform.ts";
import { Semaphore } from "../../common/semaphore.ts";

/** A longer read gives up its turn, so that a slow remote store does not stop all queues. */
const TURN_MS = 200;

type Limits = Pick<NodeLimits, "jobRecordBytes" | "queueRecordBytes" | "reads">;

/** A queue's cache of records. */
export interface RecordHolder {
  readonly bytes: number;
  /** Drops what exceeds its share. */
  shrink(): void;
}

/**
 * Limits the memory for the records of jobs, in all queues of a node (docs/internals/budgets.md).
 * The queues that hold records get equal shares, and all take turns to read.
 */
export class RecordBudget {
  /** The most that one queue keeps of its new jobs, and of its open ones. */
  readonly maxPartBytes: number;
  readonly #limitBytes: number;
  readonly #scheduler: Pick<Scheduler, "after">;
  readonly #held = new Amounts<RecordHolder>();
  readonly #turns: Semaphore;

  constructor(limits: Limits, scheduler: Pick<Scheduler, "after">) {
    this.maxPartBytes = limits.jobRecordBytes;
    this.#limitBytes = limits.queueRecordBytes;
    this.#scheduler = scheduler;
    this.#turns = new Semaphore(limits.reads);
  }

  get used(): number {
    return this.#held.total;
  }

  shareOf(holder: RecordHolder): number {
    const { byParty } = this.#held;
    return this.#limitBytes / (byParty.size + Number(!byParty.has(holder)));
  }

  /** Counts what the holder has now. Those that were filled while shares were larger may shrink. */
  report(holder: RecordHolder): void {
    const held = this.#held;
    held.set(holder, holder.bytes);
    if (held.total <= this.#limitBytes) return;

    const share = this.shareOf(holder);
    for (const [one, bytes] of [...held.byParty]) {
      if (bytes <= share) continue;
      one.shrink();
      held.set(one, one.bytes);
    }
  }

  leave(holder: RecordHolder): void {
    this.#held.set(holder, 0);
  }

  /**
   * Waits for a turn to read, because a read holds a whole batch, whose size is not known before.
   * The turn may be disposed of more than once.
   * @throws LogError when `signal` ends the wait
   */
  async takeTurn(signal: AbortSignal): Promise<Disposable> {
    await this.#turns.acquire(signal);

    let hasEnded = false;
    const end = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      cancel();
      this.#turns.release();
    };
    const cancel = this.#scheduler.after(TURN_MS, end);
    return { [Symbol.dispose]: end };
  }
}
