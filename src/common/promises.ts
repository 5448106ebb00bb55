/** A promise with its `resolve` and `reject` (`Promise.withResolvers` is missing on Node 20). */
export interface Deferred<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (reason: unknown) => void;
}

export function deferred<T>(): Deferred<T> {
  let resolve!: (value: T) => void;
  let reject!: (reason: unknown) => void;
  const promise = new Promise<T>((res, rej) => {
    resolve = res;
    reject = rej;
  });
  return { promise, resolve, reject };
}

/** Runs asynchronous jobs one after the other, in the order they were given. */
export class Sequencer {
  #tail: Promise<unknown> = Promise.resolve();

  /** Resolves or rejects with `job`'s own result; a rejection does not stop later jobs. */
  run<T>(job: () => Promise<T>): Promise<T> {
    const result = this.#tail.then(job);
    this.#tail = result.catch(() => undefined);
    return result;
  }
}

/** Works like `queueMicrotask`, which Jest's fake timers would stop. */
export function inMicrotask(run: () => void): void {
  void Promise.resolve().then(run);
}
