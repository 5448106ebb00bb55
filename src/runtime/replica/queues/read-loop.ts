import { LogError } from "../../../common/errors.ts";
import type { Clock, Scheduler } from "../../../common/ports.ts";
import { sleep } from "../../../common/scope.ts";

/** The pause after a read has failed. */
const READ_AGAIN_MS = 100;
/** Reads that keep failing for this long are reported. */
const STALLED_MS = 5000;

export interface ReadLoopPorts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Called when a read has ended, and the next one may begin. */
  ended(): void;
  /** Called when all reads have failed for a long time. */
  stalled(error: LogError): void;
  /** Called for each failed read, so that a bug is reported at once. */
  unexpected(error: LogError): void;
}

/** Runs one read of a queue's source at a time, and notices when the reads keep failing. */
export class ReadLoop {
  isIdle = true;
  readonly #ports: ReadLoopPorts;
  readonly #closed: AbortSignal;
  #failingSinceMs: number | undefined;

  constructor(ports: ReadLoopPorts, closed: AbortSignal) {
    this.#ports = ports;
    this.#closed = closed;
  }

  run(read: Promise<void>): void {
    this.isIdle = false;
    void this.#await(read);
  }

  async #await(read: Promise<void>): Promise<void> {
    try {
      await read;
      this.#failingSinceMs = undefined;
    } catch (thrown) {
      this.#failed(LogError.from(thrown));
      await sleep(this.#ports.scheduler, READ_AGAIN_MS, this.#closed).catch(() => undefined);
    }
    this.isIdle = true;
    if (!this.#closed.aborted) this.#ports.ended();
  }

  #failed(error: LogError): void {
    // After a trim, the next round stops the queue or skips the jobs.
    if (this.#closed.aborted || error.code === "OFFSET_TRIMMED") return;
    this.#ports.unexpected(error);
    const nowMs = this.#ports.clock.nowMs();
    this.#failingSinceMs ??= nowMs;
    if (nowMs - this.#failingSinceMs < STALLED_MS) return;
    this.#failingSinceMs = undefined;
    this.#ports.stalled(error);
  }
}
