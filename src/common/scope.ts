import { LogError } from "./errors.ts";
import type { Scheduler, SinceCongested } from "./ports.ts";
import { deferred } from "./promises.ts";

/**
 * Limits how long something may take: it ends with the first of several signals and timeouts. It is
 * disposed afterwards, so that no timer or listener is left.
 */
export class Scope {
  readonly #controller = new AbortController();
  readonly #cleanups: (() => void)[] = [];

  /** Aborted with a LogError at the end. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The error of the end; undefined before it. */
  get error(): LogError | undefined {
    return this.signal.aborted ? LogError.from(this.signal.reason) : undefined;
  }

  end(error: LogError): void {
    this.#controller.abort(error);
  }

  /** Ends with `signal`: a timeout as TIMEOUT, anything else as ABORTED. */
  follow(signal: AbortSignal | undefined): this {
    if (signal === undefined) return this;
    const stop = () => this.end(abortError(signal.reason));
    if (signal.aborted) stop();
    else {
      signal.addEventListener("abort", stop, { once: true });
      this.#cleanups.push(() => signal.removeEventListener("abort", stop));
    }
    return this;
  }

  /**
   * Ends after `timeoutMs`. A process that was paused, or got no processor, finds its timers
   * expired before it has read the answers that arrived meanwhile. So the last quarter of the time
   * begins only when the process has seen the end of the first three.
   * @param sinceCongested the time counts from the last congestion of this link
   */
  limit(scheduler: Scheduler, timeoutMs: number, sinceCongested?: SinceCongested): this {
    const expire = (): void => {
      const leftMs = timeoutMs - (sinceCongested?.() ?? Number.POSITIVE_INFINITY);
      if (leftMs > 0) this.#cleanups.push(scheduler.after(leftMs, expire));
      else this.end(new LogError("TIMEOUT", `no answer within ${Math.round(timeoutMs)} ms`));
    };
    const lastMs = timeoutMs / 4;
    const cancel = scheduler.after(timeoutMs - lastMs, () =>
      this.#cleanups.push(scheduler.after(lastMs, expire)),
    );
    this.#cleanups.push(cancel);
    return this;
  }

  [Symbol.dispose](): void {
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
  }
}

/** The error of a caller whose signal was aborted. */
export function abortError(reason: unknown): LogError {
  const error = LogError.from(reason);
  if (reason instanceof LogError || error.code === "TIMEOUT" || error.code === "ABORTED")
    return error;
  return new LogError("ABORTED", "the call was aborted", { cause: reason });
}

/** The outcome of `promise`, unless the signal ends the wait first: then its reason is thrown. */
export async function within<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  if (signal.aborted) {
    promise.catch(() => undefined);
    throw LogError.from(signal.reason);
  }
  const ended = deferred<never>();
  const end = () => ended.reject(LogError.from(signal.reason));
  signal.addEventListener("abort", end, { once: true });
  try {
    return await Promise.race([promise, ended.promise]);
  } finally {
    signal.removeEventListener("abort", end);
  }
}

/** Waits. @throws LogError ABORTED | TIMEOUT when the signal ends it first */
export function sleep(
  scheduler: Pick<Scheduler, "after">,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) return reject(LogError.from(signal.reason));
    const stop = () => {
      cancel();
      reject(LogError.from(signal?.reason));
    };
    const cancel = scheduler.after(delayMs, () => {
      signal?.removeEventListener("abort", stop);
      resolve();
    });
    signal?.addEventListener("abort", stop, { once: true });
  });
}
