import { LogError } from "./errors.ts";

/** Lets a limited number of jobs run at once. The others wait, in the order of their arrival. */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(permits: number) {
    this.#free = permits;
  }

  /** Takes a permit if one is free. */
  tryAcquire(): boolean {
    if (this.#free === 0) return false;
    this.#free--;
    return true;
  }

  /** Waits for a permit. @throws LogError when `signal` ends the wait; then none is taken */
  acquire(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted === true) return Promise.reject(LogError.from(signal.reason));
    if (this.tryAcquire()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        this.#waiting.delete(admit);
        reject(LogError.from(signal?.reason));
      };
      const admit = (): void => {
        signal?.removeEventListener("abort", abort);
        resolve();
      };
      signal?.addEventListener("abort", abort, { once: true });
      this.#waiting.add(admit);
    });
  }

  release(): void {
    const [admit] = this.#waiting;
    if (admit === undefined) {
      this.#free++;
      return;
    }
    this.#waiting.delete(admit);
    admit();
  }
}
