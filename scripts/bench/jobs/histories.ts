import { oneAtATime } from "../slices/timing.ts";
import { fill, type JobLog } from "./job-log.ts";

export const HISTORY_RECORDS = 100;
const WARM_UPS = 50;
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
    await oneAtATime(WARM_UPS, () => histories.nextMs());
    return histories;
  }

  /**
   * Reads the history of a key that was not read before, and returns the time.
   * @throws Error if the history does not have exactly the records of its key
   */
  async nextMs(): Promise<number> {
    const key = (++this.#reads * KEY_STEP) % this.#keys;
    const startMs = performance.now();
    const offsets = await this.#log.history(keyOf(key));
    const timeMs = performance.now() - startMs;
    const isRight = offsets.every((offset, at) => offset === key + at * this.#keys);
    if (isRight && offsets.length === HISTORY_RECORDS) return timeMs;
    throw new Error(`the history of ${keyOf(key)} has the offsets ${offsets.join(" ")}`);
  }
}

function keyOf(number: number): string {
  return `account-${number}`;
}
