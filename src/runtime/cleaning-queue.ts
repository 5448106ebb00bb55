/** A compaction, or the compression of a few files. */
export interface CleaningJob {
  /** The size of its input, which also bounds what it writes. */
  readonly bytes: number;
  /** Of the jobs that wait, the one with the earliest time begins first. */
  readonly dueMs: number;
  /** Given for a job with a deadline: the free space that it and the running jobs must fit in. */
  readonly overtakesWithin?: (() => number) | undefined;
}

/** Each job beside the first needs a thread and a table of keys of its own. */
export const MAX_OVERTAKING_JOBS = 2;
/** A job overtakes only those that are this many times larger, so it adds little to their load. */
const OVERTAKING_RATIO = 4;

/**
 * Lets one log at a time compact or compress. A small job with a deadline runs beside a large one.
 * If it aborted the large one, frequent deadlines would keep that from ever ending.
 */
export class CleaningQueue {
  readonly #running = new Set<CleaningJob>();
  readonly #waiting = new Map<CleaningJob, () => void>();

  /** Begins the job if it need not wait. */
  tryBegin(job: CleaningJob): boolean {
    if (this.#running.size > 0 && !this.#mayOvertake(job)) return false;
    this.#running.add(job);
    return true;
  }

  /** Waits for the job's turn. Resolves with false if `signal` aborts before that. */
  begin(job: CleaningJob, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted || this.tryBegin(job)) return Promise.resolve(!signal.aborted);
    return new Promise((resolve) => {
      const settle = (): void => {
        signal.removeEventListener("abort", settle);
        this.#waiting.delete(job);
        resolve(this.#running.has(job));
      };
      signal.addEventListener("abort", settle);
      this.#waiting.set(job, settle);
    });
  }

  end(job: CleaningJob): void {
    this.#running.delete(job);
    const waiting = [...this.#waiting].sort(([a], [b]) => a.dueMs - b.dueMs);
    for (const [next, settle] of waiting) if (this.tryBegin(next)) settle();
  }

  #mayOvertake({ bytes, overtakesWithin }: CleaningJob): boolean {
    if (overtakesWithin === undefined || this.#running.size > MAX_OVERTAKING_JOBS) return false;
    const sizes = [...this.#running].map((job) => job.bytes);
    const totalBytes = sizes.reduce((sum, size) => sum + size, bytes);
    return bytes * OVERTAKING_RATIO < Math.min(...sizes) && totalBytes <= overtakesWithin();
  }
}
