import type { AppendAck, Producer } from "balsa";

const IN_FLIGHT = 64;
const RECORD_BYTES = 100;

/**
 * Keeps a fixed number of single appends pending until it is stopped, through changes of leader.
 */
export class FailoverLoad {
  readonly #producer: Producer;
  readonly #value = Buffer.alloc(RECORD_BYTES, "a");
  readonly #watchers = new Set<(ack: AppendAck, atMs: number) => boolean>();
  readonly #workers: Promise<void>[] = [];
  #term = 0;
  #stopped = false;

  constructor(producer: Producer) {
    this.#producer = producer;
  }

  start(): void {
    for (let at = 0; at < IN_FLIGHT; at++) this.#workers.push(this.#keepOneInFlight());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#workers);
  }

  /** Resolves after `count` more acknowledgements. */
  async acknowledged(count: number): Promise<void> {
    let left = count;
    await this.#watch(() => --left <= 0);
  }

  /** Resolves with the `performance.now()` of the first acknowledgement from a newer term. */
  firstAckOfNextTerm(): Promise<number> {
    const term = this.#term;
    return this.#watch((ack) => ack.term > term);
  }

  #watch(holds: (ack: AppendAck) => boolean): Promise<number> {
    return new Promise((resolve) => {
      this.#watchers.add((ack, atMs) => {
        if (!holds(ack)) return false;
        resolve(atMs);
        return true;
      });
    });
  }

  async #keepOneInFlight(): Promise<void> {
    while (!this.#stopped) {
      const ack = await this.#producer.append({ value: this.#value });
      const atMs = performance.now();
      for (const watcher of this.#watchers) if (watcher(ack, atMs)) this.#watchers.delete(watcher);
      this.#term = Math.max(this.#term, ack.term);
    }
  }
}
