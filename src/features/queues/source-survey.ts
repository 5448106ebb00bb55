import { sleep } from "../../common/scope.ts";
import { FRESH_MS, Lookups } from "../../replica/reads/lookups.ts";
import type { ReadApi } from "../../replica/reads/read-api.ts";
import type { Queue } from "../../statemachine/queues.ts";
import type { FeatureContext } from "../context.ts";
import { runAtIn } from "./job-opener.ts";
import { readPage, recordsOf } from "./job-records.ts";
import type { SourceOf, SourceSurvey } from "./queues-api.ts";

const RANGE_BYTES = 64 << 10;
/**
 * The scan of a queue's source log gives up after this many reads have found no job that is ready
 * to run.
 */
const MAX_RANGES = 4096;

/** A summary of the records from offset `from` up to `end`, which were fetched by one read. */
interface RangeSummary {
  readonly from: number;
  readonly end: number;
  readonly lastTimestamp: number;
  readonly dueMs: number;
}

/** The cached results of scanning one queue's source log. */
interface SurveyCache {
  ranges: readonly RangeSummary[];
  highWatermark?: number;
  latest?: { readonly survey: SourceSurvey; readonly next: number; readonly atMs: number };
}

/**
 * Scans the logs from which queues read their jobs, when metrics or a queue's description are
 * requested. The scan shows whether the backlog is ready to run, and how long it has waited. The
 * queue's own state cannot show that, because a queue reads a job only when a worker has room.
 */
export class SourceSurveys {
  readonly #context: FeatureContext;
  readonly #signal: AbortSignal;
  readonly #lookups: Lookups;
  readonly #caches = new WeakMap<Queue, SurveyCache>();

  constructor(context: FeatureContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
    this.#lookups = new Lookups(context);
  }

  /** Returns the result of the queue's latest scan by `refresh`, unless it is out of date. */
  forQueue(queue: Queue): SourceSurvey | undefined {
    const { latest } = this.#caches.get(queue) ?? {};
    if (latest === undefined) return undefined;
    const isFresh = this.#context.clock.nowMs() - latest.atMs < FRESH_MS;
    return latest.next === queue.next || isFresh ? latest.survey : undefined;
  }

  refresh(sourceOf: SourceOf): Promise<void> {
    for (const queue of this.#context.state.queues.all()) {
      this.#lookups.start(
        queue.id,
        () => this.#survey(queue, sourceOf),
        () => this.#caches.delete(queue),
      );
    }
    return this.#lookups.waitBriefly();
  }

  async #survey(queue: Queue, sourceOf: SourceOf): Promise<void> {
    const reader = sourceOf(queue.definition.source);
    const cache = this.#caches.getOrInsert(queue, { ranges: [] });

    const { next } = queue;
    const unopenedDueMs = await this.#earliestDue(reader, next, cache);
    cache.latest = { survey: { unopenedDueMs }, next, atMs: this.#context.clock.nowMs() };
  }

  /**
   * Returns the earliest time at which one of the jobs from offset `next` on may run. Usually that
   * is the first record's timestamp. If jobs have future start times, more ranges of records must
   * be read. A summary of each range is cached, so that it is read only once.
   */
  async #earliestDue(
    reader: ReadApi,
    next: number,
    cache: SurveyCache,
  ): Promise<number | undefined> {
    const { highWatermark, logStartOffset } = await reader.offsets("local");
    let from = Math.max(next, logStartOffset);
    const known = cache.ranges.filter((one) => one.from >= from);
    // If the log has grown, the last range is read again and extended. Otherwise infrequent appends
    // would create many tiny ranges.
    if (highWatermark !== cache.highWatermark) known.pop();
    cache.highWatermark = highWatermark;

    const ranges: RangeSummary[] = [];
    cache.ranges = ranges;
    let dueMs = Number.POSITIVE_INFINITY;
    // Stop once the timestamps reach `dueMs`, the earliest start time found so far. Later jobs
    // cannot start earlier, because timestamps ascend and no job starts before its timestamp.
    while (from < highWatermark && (ranges.at(-1)?.lastTimestamp ?? -1) < dueMs) {
      if (ranges.length === MAX_RANGES) return undefined;

      let range = known[0]?.from === from ? known.shift() : undefined;
      if (range === undefined) {
        if (ranges.length > 0) await sleep(this.#context.scheduler, 0, this.#signal);
        range = await this.#read(reader, from, known[0]?.from ?? highWatermark);
      }

      ranges.push(range);
      dueMs = Math.min(dueMs, range.dueMs);
      from = range.end;
    }

    return dueMs;
  }

  async #read(reader: ReadApi, from: number, to: number): Promise<RangeSummary> {
    const page = await this.#lookups.turns.run(async () => {
      using _ = await this.#context.budgets.jobRecords.takeTurn(this.#signal);
      return await readPage(reader, from, RANGE_BYTES, this.#signal);
    });
    const end = Math.min(page.end, to);

    let dueMs = Number.POSITIVE_INFINITY;
    let lastTimestamp = 0;
    for (const record of recordsOf(page.frames, from)) {
      if (record.offset >= end) break;
      const runAt = runAtIn(record, record.timestamp);
      const delayMs = typeof runAt === "number" ? Math.max(0, runAt - record.timestamp) : 0;
      lastTimestamp = record.timestamp;
      dueMs = Math.min(dueMs, lastTimestamp + delayMs);
    }

    return { from, end, lastTimestamp, dueMs };
  }
}
