import { deferred } from "../../../common/promises.ts";
import { Semaphore } from "../../../common/semaphore.ts";
import type { ReplicaContext } from "../replica-context.ts";

/** Lists and metrics wait no longer than this, so that they work while a disk or a store hangs. */
const PATIENCE_MS = 300;
/**
 * How long the result of a lookup stays valid, although its consumer may have moved on meanwhile.
 */
export const FRESH_MS = 1000;
/**
 * The number of lookups that read at once. It is small, so that a hanging disk does not block all
 * of Node's file threads.
 */
const READS_AT_ONCE = 2;

type Context = Pick<ReplicaContext, "scheduler" | "unexpected">;

/** Runs the reads that lists and metrics need, at most one for each group or queue. */
export class Lookups {
  /** Limits the reads in progress. A lookup needs a permit for each read from the disk. */
  readonly turns = new Semaphore(READS_AT_ONCE);
  readonly #context: Context;
  readonly #running = new Map<number, Promise<unknown>>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** @param forget is called if the lookup fails; the readers of the record get the error */
  start(id: number, lookUp: () => Promise<void>, forget: () => void): void {
    if (this.#running.has(id)) return;
    const lookup = lookUp()
      .catch((thrown: unknown) => {
        this.#context.unexpected(thrown);
        forget();
      })
      .finally(() => this.#running.delete(id));
    this.#running.set(id, lookup);
  }

  /** Never rejects. Slow lookups go on afterwards, and serve the next caller. */
  async waitBriefly(): Promise<void> {
    if (this.#running.size === 0) return;
    const { promise, resolve } = deferred<void>();
    const cancel = this.#context.scheduler.after(PATIENCE_MS, resolve);
    await Promise.race([Promise.all(this.#running.values()), promise]);
    cancel();
  }
}
