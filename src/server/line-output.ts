import { fstatSync, write, writeSync } from "node:fs";

/** The limit for lines that wait to be written. It holds a day's output of a quiet cluster. */
const MAX_WAITING_BYTES = 1 << 20;
const RETRY_MS = 100;
/** How long the exit of the process waits for a slow reader. */
const LAST_TIMEOUT_MS = 500;

/** Errors after which a later write may succeed. */
const TEMPORARY: ReadonlySet<string | undefined> = new Set(["EAGAIN", "EINTR", "ENOSPC", "EDQUOT"]);

/**
 * Writes lines without ever blocking the process: the reader may be a stopped terminal (Ctrl-S), a
 * pipe that is not read, or a file on a full disk. Lines wait in memory, up to a limit. Later ones
 * are dropped, and one line in their place reports how many.
 */
export class LineOutput {
  readonly #descriptor: number;
  readonly #sayDropped: (count: number) => string;
  readonly #maxWaitingBytes: number;
  readonly #isFile: boolean;
  #lines: string[] = [];
  /** The unwritten part of the lines that are being written. */
  #rest: Buffer = Buffer.alloc(0);
  #waitingBytes = 0;
  #dropped = 0;
  #gone = false;
  /** In the state `writing`, a thread writes `rest` to the file. In `full`, a timer will retry. */
  #state: "idle" | "writing" | "full" = "idle";

  /**
   * `descriptor` must be non-blocking or a file. `sayDropped` makes the line that reports dropped
   * lines.
   */
  constructor(
    descriptor: number,
    sayDropped: (count: number) => string,
    maxWaitingBytes = MAX_WAITING_BYTES,
  ) {
    this.#descriptor = descriptor;
    this.#sayDropped = sayDropped;
    this.#maxWaitingBytes = maxWaitingBytes;
    this.#isFile = fstatSync(descriptor).isFile();
  }

  /**
   * Returns the output for stdout or stderr, which `neverWaitForTerminal` has made non-blocking. It
   * is flushed when the process exits.
   */
  static of(stream: { readonly fd: number }, sayDropped: (count: number) => string): LineOutput {
    const output = new LineOutput(stream.fd, sayDropped);
    process.on("exit", () => output.flush());
    return output;
  }

  /** Queues `text`, which must be whole lines, and returns at once. */
  write(text: string): void {
    if (this.#gone) return;
    const bytes = Buffer.byteLength(text);
    // Once lines are missing, later ones are dropped too until the reader has caught up.
    if (this.#dropped > 0 || this.#waitingBytes + bytes > this.#maxWaitingBytes) {
      this.#dropped++;
      return;
    }
    this.#lines.push(text);
    this.#waitingBytes += bytes;
    this.#advance();
  }

  /** Writes the waiting lines at exit. Blocks for half a second at most, unless it is a file. */
  flush(): void {
    // Node.js lets its threads finish before it exits.
    if (this.#state === "writing") this.#took(this.#rest.length);
    const endMs = performance.now() + LAST_TIMEOUT_MS;
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    while (!this.#writeAll() && performance.now() < endMs) Atomics.wait(sleeper, 0, 0, 10);
  }

  #advance(): void {
    if (this.#state !== "idle") return;
    if (this.#isFile) this.#writeByThread();
    else if (!this.#writeAll()) this.#retryLater();
  }

  /** Returns whether everything is written. */
  #writeAll(): boolean {
    try {
      while (this.#fill()) this.#took(writeSync(this.#descriptor, this.#rest));
      return true;
    } catch (error) {
      return !this.#isTemporary(error);
    }
  }

  /** A write to a file on a slow disk blocks, so a thread makes it. */
  #writeByThread(): void {
    if (!this.#fill()) return;
    this.#state = "writing";
    write(this.#descriptor, this.#rest, (error, bytes) => {
      this.#state = "idle";
      if (error === null) this.#took(bytes);
      if (error === null) this.#advance();
      else if (this.#isTemporary(error)) this.#retryLater();
    });
  }

  #retryLater(): void {
    this.#state = "full";
    const timer = setTimeout(() => {
      this.#state = "idle";
      this.#advance();
    }, RETRY_MS);
    timer.unref?.();
  }

  /** Puts the next bytes to write into `rest`. Returns false if there are none. */
  #fill(): boolean {
    if (this.#rest.length > 0) return true;
    if (this.#lines.length === 0 && this.#dropped > 0) {
      this.#lines.push(this.#sayDropped(this.#dropped));
      this.#dropped = 0;
    }
    this.#rest = Buffer.from(this.#lines.join(""));
    this.#waitingBytes = this.#rest.length;
    this.#lines = [];
    return this.#rest.length > 0;
  }

  #took(bytes: number): void {
    this.#rest = this.#rest.subarray(bytes);
    this.#waitingBytes -= bytes;
  }

  #isTemporary(error: unknown): boolean {
    if (TEMPORARY.has((error as NodeJS.ErrnoException).code)) return true;
    this.#gone = true;
    this.#lines = [];
    this.#rest = Buffer.alloc(0);
    return false;
  }
}

/** The message in place of dropped lines. */
export function missingLines(count: number): string {
  return `lines missing here: ${count}, which could not be written in time`;
}
