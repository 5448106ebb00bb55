import { LogError } from "./errors.ts";

/** Lets a limited number of jobs run at once. The others wait in order, urgent ones first. */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();
  readonly #urgent = new Set<() => void>();

  constructor(permits: number) {
    this.#free = permits;
  }

  get isAwaited(): boolean {
    return this.#waiting.size + this.#urgent.size > 0;
  }

  /** Takes a permit even if none is free. The waiting jobs then need one more release. */
  overdraw(): void {
    this.#free--;
  }

  /** Takes a permit if one is free. */
  tryAcquire(): boolean {
    if (this.#free <= 0) return false;
    this.#free--;
    return true;
  }

  /** Waits for a permit. @throws LogError when `signal` ends the wait; then none is taken */
  acquire(signal?: AbortSignal, priority?: "urgent"): Promise<void> {
    if (signal?.aborted === true) return Promise.reject(LogError.from(signal.reason));
    if (this.tryAcquire()) return Promise.resolve();
    const queue = priority === "urgent" ? this.#urgent : this.#waiting;
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        queue.delete(admit);
        reject(LogError.from(signal?.reason));
      };
      const admit = (): void => {
        signal?.removeEventListener("abort", abort);
        resolve();
      };
      signal?.addEventListener("abort", abort, { once: true });
      queue.add(admit);
    });
  }

  /**
   * Waits for a permit like `acquire`, but returns false instead of throwing when `signal` aborts.
   */
  acquireUnless(signal: AbortSignal): Promise<boolean> {
    return this.acquire(signal).then(
      () => true,
      () => false,
    );
  }

  /** Runs `job` with a permit. */
  async run<T>(job: () => Promise<T>, priority?: "urgent"): Promise<T> {
    if (!this.tryAcquire()) await this.acquire(undefined, priority);
    try {
      return await job();
    } finally {
      this.release();
    }
  }

  release(): void {
    const queue = this.#urgent.size > 0 ? this.#urgent : this.#waiting;
    const [admit] = queue;
    if (admit === undefined || this.#free < 0) {
      this.#free++;
      return;
    }
    queue.delete(admit);
    admit();
  }
}
