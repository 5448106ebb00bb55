import type { Cancel } from "../../common/ports.ts";
import type { ReplicaContext } from "./replica-context.ts";

/** Bytes that are read at once: few enough that nobody notices. */
const READ_BYTES = 1 << 20;

/**
 * Finds corruption before anybody needs the bytes: reads and verifies all sealed segments again and
 * again, then the compacted ones, no faster than `bytesPerSecond`. The log and the compacted log
 * report what is corrupt.
 */
export class Scrubber {
  readonly #context: ReplicaContext;
  readonly #bytesPerSecond: number;
  #cancel: Cancel | undefined;
  #roundBytes = 0;
  /** All of the log was read in this round. */
  #inCompacted = false;

  constructor(context: ReplicaContext, bytesPerSecond: number) {
    this.#context = context;
    this.#bytesPerSecond = bytesPerSecond;
  }

  start(): void {
    this.#readAfter(1000);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #readAfter(delayMs: number): void {
    const { scheduler, fail } = this.#context;
    this.#cancel = scheduler.after(delayMs, () => {
      this.#read().catch(fail);
    });
  }

  async #read(): Promise<void> {
    const { log, compacted, tracer } = this.#context;
    const part = this.#inCompacted ? compacted : log;
    const bytesPerSecond = this.#bytesPerSecond;
    const { bytes, roundEnded: partEnded } = await part.scrub(Math.min(READ_BYTES, bytesPerSecond));
    if (this.#cancel === undefined) return;
    this.#roundBytes += bytes;
    const roundEnded = partEnded && (this.#inCompacted || compacted.segments().length === 0);
    if (partEnded) this.#inCompacted = !roundEnded;
    if (roundEnded && this.#roundBytes > 0) {
      tracer.detail("scrub.passed", { bytes: this.#roundBytes, faulty: log.faulty.length });
      this.#roundBytes = 0;
    }
    this.#readAfter(Math.max(1000 * (bytes / bytesPerSecond), roundEnded ? 1000 : 0));
  }
}
