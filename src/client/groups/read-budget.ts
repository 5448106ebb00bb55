import type { Scheduler } from "../../common/platform.ts";
import { within } from "../../common/scope.ts";

/** The small arrays of a reader share this much memory, and the large ones as much again. */
const BUDGET_BYTES = 24 * 1024 * 1024;
/** While partitions wait for room, the oldest holder loses its array this often. */
const EVICT_EVERY_MS = 1000;

/** The reader of one partition. */
export interface Holder {
  /** Drops the records that it has read ahead. It reads them again later. */
  evict(): void;
}

/**
 * Bounds the records that a reader has read ahead, in all its partitions. A node sends whole
 * batches, so the size of a message is no such bound.
 */
export class ReadBudget {
  readonly #scheduler: Pick<Scheduler, "after">;
  /** The sizes of the large arrays. The oldest holder comes first. */
  readonly #held = new Map<Holder, number>();
  readonly #waiting = new Map<Holder, { readonly bytes: number; readonly admit: () => void }>();
  #isEvicting = false;

  constructor(scheduler: Pick<Scheduler, "after">) {
    this.#scheduler = scheduler;
  }

  /** Returns whether the holder may keep an array that has arrived, in place of its last one. */
  tryHold(holder: Holder, bytes: number, partitions: number): boolean {
    const isSmall = bytes <= BUDGET_BYTES / partitions;
    const isNext = this.#held.has(holder) || this.#waiting.size === 0;
    const isHeld = !isSmall && isNext && this.#hasRoom(holder, bytes);
    if (isHeld) this.hold(holder, bytes);
    else this.release(holder);
    return isSmall || isHeld;
  }

  /** Waits in line for room. The holder may then keep its next array, whenever that arrives. */
  async reserve(holder: Holder, bytes: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve: admit } = Promise.withResolvers<void>();
    this.#waiting.set(holder, { bytes, admit });
    this.#admit();
    await within(signal, promise);
  }

  hold(holder: Holder, bytes: number): void {
    this.#held.set(holder, bytes);
  }

  release(holder: Holder): void {
    if (this.#held.delete(holder) || this.#waiting.delete(holder)) this.#admit();
  }

  #hasRoom(holder: Holder, bytes: number): boolean {
    const all = this.#held.values().reduce((sum, one) => sum + one, 0);
    const ofOthers = all - (this.#held.get(holder) ?? 0);
    return ofOthers === 0 || ofOthers + bytes <= BUDGET_BYTES;
  }

  #admit(): void {
    for (const [holder, { admit, bytes }] of this.#waiting) {
      if (!this.#hasRoom(holder, bytes)) break;
      this.#waiting.delete(holder);
      this.hold(holder, bytes);
      admit();
    }
    if (this.#waiting.size === 0 || this.#isEvicting) return;

    // A partition whose handler hangs, or that has no leader, must not keep the others waiting.
    this.#isEvicting = true;
    this.#scheduler.after(EVICT_EVERY_MS, () => {
      this.#isEvicting = false;
      const [oldest] = this.#held.keys();
      if (oldest === undefined || this.#waiting.size === 0) return;
      oldest.evict();
      this.release(oldest);
    });
  }
}
