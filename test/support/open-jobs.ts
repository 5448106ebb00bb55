import { expect, onTestFinished } from "vitest";
import { MAX_LEASE_MS } from "../../src/common/limits.ts";
import { connect, type Job, type Log, type WorkOptions } from "../../src/index.ts";
import type { Library } from "./previous-release.ts";
import { eventually, LONG_RETRY } from "./until.ts";

const LOG = "open-jobs";
const QUEUE = "hooks";
/** Each key is named after the state in which its first job stays. */
const KEYS = ["parked", "delayed", "running"];
const WINDOW = 2 * KEYS.length;
const SEGMENT_BYTES = 4096;

/**
 * A queue ordered by key that has as many open jobs as its `window` allows. One worker of an
 * earlier release keeps working on it, whatever happens to the nodes.
 */
export class OpenJobs {
  readonly #endpoints: readonly string[];
  /** The log as the release's client sees it. */
  readonly #log: Log;
  /** The offsets with which the handler was called, by key. */
  readonly #calls: Record<string, number[]> = {};
  readonly #stop = new AbortController();
  #working: Promise<void> | undefined;
  #endRunningJob: (() => void) | undefined;

  static async open(release: Library, endpoints: readonly string[]): Promise<OpenJobs> {
    const client = await release.connect({ endpoints, retry: LONG_RETRY });
    const log = await client.logs.create(LOG, { segmentBytes: SEGMENT_BYTES });
    const jobs = new OpenJobs(endpoints, log);
    onTestFinished(async () => {
      jobs.#endRunningJob?.();
      await client.close();
    });
    await jobs.#fillWindow();
    return jobs;
  }

  private constructor(endpoints: readonly string[], log: Log) {
    this.#endpoints = endpoints;
    this.#log = log;
  }

  /**
   * Allows more open jobs. A job of a new key then runs, and jobs of the blocked keys still wait.
   */
  async enlargeWindow(): Promise<void> {
    await using client = await connect({ endpoints: this.#endpoints, retry: LONG_RETRY });
    const { admin } = client.log(LOG);
    expect(await admin.queues()).toMatchObject([{ window: WINDOW }]);
    expect(this.#calls).toEqual({ parked: [0], delayed: [1], running: [2] });

    await admin.changeQueue(QUEUE, { window: 100_000 });
    await this.#append([...KEYS, "free"]);

    await eventually("the jobs of the free key", () => this.#calls["free"]?.length === 2);
    await this.#waitForOpenJobs(3 * KEYS.length);
  }

  /**
   * Unblocks the first job of each key, and checks that all jobs ran in order, and none too often.
   */
  async finish(): Promise<void> {
    await using client = await connect({ endpoints: this.#endpoints, retry: LONG_RETRY });
    const { admin } = client.log(LOG);

    const { jobs, window } = await admin.describeQueue(QUEUE, { maxJobs: KEYS.length });
    expect(window).toBe(100_000);
    expect(jobs).toMatchObject([
      { state: "parked", attempt: 1, lastError: expect.stringContaining("job 0 fails") },
      { state: "waiting", attempt: 1, lastError: expect.stringContaining("job 1 fails") },
      { state: "running", attempt: 1 },
    ]);
    expect(this.#calls).toEqual({ parked: [0], delayed: [1], running: [2], free: [6, 10] });

    this.#endRunningJob?.();
    await admin.retryJobs(QUEUE, [0, 1]);
    await this.#waitForOpenJobs(0);
    this.#stop.abort();
    await this.#working;

    expect(this.#calls).toEqual({
      parked: [0, 0, 3, 7],
      delayed: [1, 1, 4, 8],
      running: [2, 5, 9],
      free: [6, 10],
    });
  }

  async #fillWindow(): Promise<void> {
    await this.#append(["parked"]);
    const failed = new AbortController();
    await this.#work({ maxAttempts: 1, onFailure: () => failed.abort(), signal: failed.signal });

    this.#working = this.#work({
      concurrency: 4,
      leaseMs: MAX_LEASE_MS,
      retryDelayMs: 3_600_000,
      onFailure: () => undefined,
      signal: this.#stop.signal,
    });

    await this.#append(["delayed", "running", ...KEYS]);
    await this.#waitForOpenJobs(WINDOW);
    await this.#append(["free"]);
  }

  #work(options: WorkOptions): Promise<void> {
    const handler = async ({ attempt, key, offset }: Job): Promise<void> => {
      (this.#calls[key ?? ""] ??= []).push(offset);
      if (offset >= KEYS.length || attempt > 1) return;
      if (key !== "running") throw new Error(`job ${offset} fails`);
      await new Promise<void>((resolve) => (this.#endRunningJob = resolve));
    };
    return this.#log.queue(QUEUE, { order: "key", window: WINDOW }).work(handler, options);
  }

  /** Each record fills a segment, so that checkpoints have the open jobs. */
  async #append(keys: readonly string[]): Promise<void> {
    await using producer = this.#log.producer();
    for (const key of keys) await producer.append({ key, value: "x".repeat(SEGMENT_BYTES) });
  }

  async #waitForOpenJobs(count: number): Promise<void> {
    await eventually(`${count} open jobs`, async () => {
      const { jobs, running } = await this.#log.admin.describeQueue(QUEUE);
      return jobs.length === count && running <= 1;
    });
  }
}
