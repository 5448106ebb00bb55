export const WORKERS = 4;

/** Runs a job, which comes again at once if it throws. Offsets begin at 0 in every system. */
export type Handler = (offset: number) => Promise<void> | void;

export interface WorkerOptions {
  /** The number of jobs that one worker may have at once. */
  readonly places: number;
}

/** A log whose records have keys, and are the jobs of one queue. */
export interface JobLog {
  /** Appends one batch, with a record for each key. */
  readonly append: (keys: readonly string[]) => Promise<unknown>;
  /**
   * Starts {@link WORKERS} workers, each with its own connection. The returned function stops them,
   * and resolves when the system has stored all their outcomes.
   */
  readonly work: (handler: Handler, options: WorkerOptions) => Promise<() => Promise<void>>;
  /** Reads all records of a key, and returns their offsets. */
  readonly history: (key: string) => Promise<readonly number[]>;
}

const BATCH_RECORDS = 100;
/** The number of records that are appended before the next wait for acknowledgements. */
const GROUP_RECORDS = 16 * BATCH_RECORDS;

/** Appends the records with the offsets from `from` up to `to`. */
export async function fill(
  log: Pick<JobLog, "append">,
  { from = 0, to }: { readonly from?: number; readonly to: number },
  keyAt: (offset: number) => string,
): Promise<void> {
  for (let group = from; group < to; group += GROUP_RECORDS) {
    const appends: Promise<unknown>[] = [];
    for (let first = group; first < Math.min(to, group + GROUP_RECORDS); first += BATCH_RECORDS) {
      const length = Math.min(BATCH_RECORDS, to - first);
      appends.push(log.append(Array.from({ length }, (_, at) => keyAt(first + at))));
    }
    await Promise.all(appends);
  }
}
