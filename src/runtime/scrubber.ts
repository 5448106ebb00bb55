import type { Cancel, Scheduler } from "../common/ports.ts";
import type { CompactedLog } from "../storage/compaction/index.ts";
import type { WriteAheadLog } from "../storage/log/write-ahead-log.ts";
import type { Tracer } from "./tracer.ts";

/** The size of one read, which is small enough not to delay other work. */
const READ_BYTES = 1 << 20;
/** The shortest pause after all logs have been read. */
const REST_MS = 1000;
/**
 * After checking all logs for corruption, the scrubber pauses. Each log makes that pause this much
 * longer, because checking even an empty log costs CPU time.
 */
const REST_MS_PER_LOG = 100;
/** A log that has been read completely waits for larger logs, but at most for this many reads. */
const MAX_RESTED_READS = 4096;

interface ScrubbedLog {
  readonly log: WriteAheadLog;
  readonly compacted: CompactedLog;
  readonly tracer: Tracer;
  readonly fail: (thrown: unknown) => void;
}

/**
 * Finds corruption before the data is needed. It repeatedly reads and verifies all logs of a node
 * in turns, at no more than `bytesPerSecond` in total. Each log and its compacted log report the
 * corruption themselves.
 */
export class Scrubber {
  readonly #scheduler: Scheduler;
  readonly #bytesPerSecond: number;
  readonly #rounds = new Map<ScrubbedLog, Round>();
  /** The rounds that have not ended, in the order of their turns. */
  #due = new Set<Round>();
  #reads = 0;
  #cancel: Cancel | undefined;
  #isReading = false;

  constructor(scheduler: Scheduler, bytesPerSecond: number) {
    this.#scheduler = scheduler;
    this.#bytesPerSecond = bytesPerSecond;
  }

  add(log: ScrubbedLog): void {
    this.#rounds.set(log, new Round(log));
    if (this.#cancel === undefined && !this.#isReading) this.#readAfter(REST_MS);
  }

  remove(log: ScrubbedLog): void {
    const round = this.#rounds.get(log);
    if (round === undefined) return;
    round.stop();
    this.#rounds.delete(log);
    this.#due.delete(round);
    if (this.#rounds.size > 0) return;
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #readAfter(delayMs: number): void {
    this.#cancel = this.#scheduler.after(delayMs, () => {
      this.#cancel = undefined;
      void this.#read();
    });
  }

  async #read(): Promise<void> {
    if (this.#due.size === 0 || ++this.#reads > MAX_RESTED_READS) {
      this.#due = new Set([...this.#due, ...this.#rounds.values()]);
      this.#reads = 0;
    }

    this.#isReading = true;
    let bytes = 0;
    for (const round of this.#due) {
      const read = await round.read(Math.min(READ_BYTES, this.#bytesPerSecond));
      if (this.#due.delete(round) && !read.hasEnded) this.#due.add(round);
      bytes = read.bytes;
      // A log without sealed segments is skipped at once, without a timer.
      if (bytes > 0 || !read.hasEnded) break;
    }
    this.#isReading = false;

    if (this.#rounds.size === 0) return;
    const restMs =
      this.#due.size === 0 ? Math.max(REST_MS, REST_MS_PER_LOG * this.#rounds.size) : 0;
    this.#readAfter(Math.max(1000 * (bytes / this.#bytesPerSecond), restMs));
  }
}

/** One pass through a log: first its sealed segments, then the compacted log. */
class Round {
  readonly #context: ScrubbedLog;
  #bytes = 0;
  /** True once this round has read the sealed segments and moved on to the compacted log. */
  #inCompacted = false;
  #isStopped = false;

  constructor(context: ScrubbedLog) {
    this.#context = context;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Reads the next part, and starts over after the end. Errors go to the log's `fail`. */
  async read(maxBytes: number): Promise<{ readonly bytes: number; readonly hasEnded: boolean }> {
    const { log, compacted, fail, tracer } = this.#context;
    try {
      const part = this.#inCompacted ? compacted : log;
      const { bytes, roundEnded: partEnded } = await part.scrub(maxBytes);
      this.#bytes += bytes;

      const hasEnded = partEnded && (this.#inCompacted || compacted.segments().length === 0);
      if (partEnded) this.#inCompacted = !hasEnded;
      if (hasEnded && this.#bytes > 0 && !this.#isStopped) {
        tracer.detail("scrub.passed", { bytes: this.#bytes, faulty: log.corrupt.length });
        this.#bytes = 0;
      }
      return { bytes, hasEnded };
    } catch (thrown) {
      fail(thrown);
      return { bytes: 0, hasEnded: true };
    }
  }
}
