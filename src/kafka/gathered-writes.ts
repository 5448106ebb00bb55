import type { Scheduler } from "../common/platform.ts";

/** A request of Kafka may be larger than a message of the client port. */
const MAX_GATHERED_BYTES = 1 << 20;

/** Joins the bytes of one turn of the event loop, because each message of gRPC is costly. */
export class GatheredWrites {
  readonly #scheduler: Scheduler;
  readonly #write: (content: Uint8Array) => void;
  readonly #pieces: Uint8Array[] = [];

  constructor(scheduler: Scheduler, write: (content: Uint8Array) => void) {
    this.#scheduler = scheduler;
    this.#write = write;
  }

  push(bytes: Uint8Array): void {
    if (this.#pieces.push(bytes) === 1) this.#scheduler.defer(this.flush);
  }

  readonly flush = (): void => {
    const bytes = Buffer.concat(this.#pieces.splice(0));
    for (let at = 0; at < bytes.length; at += MAX_GATHERED_BYTES) {
      this.#write(bytes.subarray(at, at + MAX_GATHERED_BYTES));
    }
  };
}
