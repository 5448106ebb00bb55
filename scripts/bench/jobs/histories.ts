import { percentile } from "../percentile.ts";
import { fill, type JobLog } from "./job-log.ts";

export const HISTORY_RECORDS = 100;
const READS = 50;
/** This prime spreads the keys that are read over the batches. */
const KEY_STEP = 7919;

/** A log in which the keys take turns, so that each history is spread over the whole log. */
export class Histories {
  readonly #log: JobLog;
  readonly #keys: number;
  #reads = 0;

  private constructor(log: JobLog, keys: number) {
    this.#log = log;
    this.#keys = keys;
  }

  /** Fills the log, and warms up the reads. */
  static async of(log: JobLog, records: number): Promise<Histories> {
    const keys = records / HISTORY_RECORDS;
    await fill(log, { to: records }, (offset) => keyOf(offset % keys));
    const histories = new Histories(log, keys);
    await histories.medianMs();
    return histories;
  }

  /**
   * Reads the histories of keys that were not read before, and returns the median time.
   * @throws Error if a history does not have exactly the records of its key
   */
  async medianMs(): Promise<number> {
    const times: number[] = [];
    while (times.length < READS) {
      const key = (++this.#reads * KEY_STEP) % this.#keys;
      const startMs = performance.now();
      const offsets = await this.#log.history(keyOf(key));
      times.push(performance.now() - startMs);
      const isRight = offsets.every((offset, at) => offset === key + at * this.#keys);
      if (!isRight || offsets.length !== HISTORY_RECORDS)
        throw new Error(`the history of ${keyOf(key)} has the offsets ${offsets.join(" ")}`);
    }
    return percentile(times, 0.5);
  }
}

function keyOf(number: number): string {
  return `account-${number}`;
}
