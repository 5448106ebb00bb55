import { FatalError, LogError } from "../../common/errors.ts";
import { messageOf } from "../../common/realms.ts";
import { corruptionIn } from "../disk/corruption.ts";
import { LostFileError } from "../disk/file-system.ts";
import type { LogListener } from "../types.ts";

/**
 * Tracks whether the log is closed or has failed. The first disk failure stops the log for good.
 */
export class LogHalt {
  readonly #listener: LogListener;
  readonly #halted = Promise.withResolvers<void>();
  readonly #writingFailed = Promise.withResolvers<void>();
  #failure: FatalError | undefined;
  #closed = false;

  constructor(listener: LogListener) {
    this.#listener = listener;
  }

  /** Whether the log is closed or has failed, and so accepts no more work. */
  get stopped(): boolean {
    return this.#closed || this.#failure !== undefined;
  }

  get failed(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Whether the log has stopped because its own files are corrupt. Unlike other failures, this need
   * not end the process.
   */
  get isCorrupt(): boolean {
    return corruptionIn(this.#failure) !== undefined;
  }

  /** Marks the log as closed. Returns false if it was already closed. */
  close(): boolean {
    const wasOpen = !this.#closed;
    this.#closed = true;
    return wasOpen;
  }

  /** Stops the log for good and reports the first failure. */
  readonly fail = (thrown: unknown): void => {
    if (this.#failure !== undefined) return;
    const message = messageOf(thrown);
    this.#failure =
      thrown instanceof FatalError ? thrown : new FatalError("invariant", message, thrown);
    this.#halted.resolve();
    this.#listener.failed(this.#failure);
  };

  /**
   * Stops the log because one of its writers has failed. It also ends the waits in
   * {@link orWritingFailed}, because a failed writer never becomes idle.
   */
  failWriting(thrown: unknown): void {
    this.#writingFailed.resolve();
    this.fail(thrown);
  }

  /** Stops the log, unless a file is lost: the end of the node would destroy the open ones too. */
  failReading(thrown: unknown): void {
    if (!(thrown instanceof LostFileError)) this.fail(thrown);
  }

  /** Resolves when `writes` does, or as soon as a writer fails. */
  orWritingFailed(writes: Promise<void>): Promise<void> {
    return Promise.race([writes, this.#writingFailed.promise]);
  }

  /** Passes the errors of `work` on to the caller. A fatal error also stops the log. */
  guard<T>(work: Promise<T>): Promise<T> {
    return work.catch((thrown: unknown) => {
      if (thrown instanceof FatalError) this.fail(thrown);
      throw thrown;
    });
  }

  /** Like {@link guard}, but a lost file fails only this read. */
  guardRead<T>(read: Promise<T>): Promise<T> {
    return read.catch((thrown: unknown) => {
      if (thrown instanceof FatalError) this.failReading(thrown);
      throw thrown;
    });
  }

  /** Resolves with `work`, or when the log fails, because `work` may then never settle. */
  orHalted(work: Promise<void>): Promise<void> {
    return Promise.race([work, this.#halted.promise]);
  }

  /**
   * Runs `work`, and resolves only if it has succeeded.
   * @throws LogError CLOSED if the log is closed.
   * @throws FatalError if the log has failed.
   */
  async unlessHalted(work: () => Promise<void>): Promise<void> {
    if (this.#closed) throw new LogError("CLOSED", "the log is closed");
    if (this.#failure === undefined) await this.orHalted(work());
    if (this.#failure !== undefined) throw this.#failure;
  }
}
