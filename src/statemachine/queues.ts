import { type FrameHeader, QUEUE_ID_BASE } from "../common/frame.ts";
import { MAX_OPEN_JOBS, MAX_QUEUES } from "../common/limits.ts";
import type { LogId } from "../common/log-id.ts";
import {
  type Closing,
  CLOSINGS,
  type Deal,
  type Holder,
  type LetterLog,
  type QueueControl,
  type QueueDefinition,
  type Release,
  type Renewal,
} from "./queue-controls.ts";

/** A queue remembers this many logs for dead letters, so that a backup can copy them after it. */
const REMEMBERED_DEAD_LETTER_LOGS = 8;

/** A job that the queue has looked at and not closed yet. A closed job leaves no trace. */
export interface OpenJob extends Release {
  /** How often it was dealt to run. This number never falls, so it fences earlier attempts. */
  readonly attempt: number;
  /** The worker that holds the job, if one does. */
  readonly holder?: Holder | undefined;
  /** The timestamp of the entry that last changed the job. */
  readonly sinceMs: number;
}

/** How many jobs were closed in each way, and how many attempts have failed. */
export type QueueTotals = Record<Closing | "failedAttempts", number>;

interface QueueState {
  /** No other queue of the log ever has this id. */
  id: number;
  readonly definition: QueueDefinition;
  /** Every record below this offset is an open job or a closed one. */
  next: number;
  /** The open jobs by offset, in ascending order. */
  readonly jobs: Map<number, OpenJob>;
  readonly totals: QueueTotals;
  /** The logs to which the holders of its jobs append dead letters. */
  deadLetterLogs: readonly LetterLog[];
  /** Whether the source has lost records that the queue had passed. Nothing is dealt meanwhile. */
  stopped: boolean;
}

/** A queue in its table. The object changes as entries are applied. */
export interface Queue extends Readonly<Omit<QueueState, "jobs" | "totals">> {
  readonly jobs: ReadonlyMap<number, OpenJob>;
  readonly totals: Readonly<QueueTotals>;
}

/**
 * The queues of a log (docs/internals/queues.md). The table depends only on the entries of the log,
 * so it survives changes of leader, restarts, snapshots and compaction.
 */
export class QueueTable {
  readonly #queues: Map<number, QueueState>;
  #lastId: number;

  constructor(queues: readonly Queue[] = [], lastId = 0) {
    const copyOf = (queue: Queue): QueueState => {
      return { ...queue, jobs: new Map(queue.jobs), totals: { ...queue.totals } };
    };
    this.#queues = new Map(queues.map((queue) => [queue.id, copyOf(queue)]));
    this.#lastId = lastId;
  }

  copy(): QueueTable {
    return new QueueTable(this.all(), this.#lastId);
  }

  /** The newest id, or 0 if the log has never had a queue. */
  get lastId(): number {
    return this.#lastId;
  }

  /** Returns the queues in the order of their ids. */
  all(): readonly Queue[] {
    return [...this.#queues.values()];
  }

  get(id: number): Queue | undefined {
    return this.#queues.get(id);
  }

  find(hash: string): Queue | undefined {
    return this.all().find(({ definition }) => definition.hash === hash);
  }

  /** The largest window that a new queue can have. It is 0 if the log has too many queues. */
  get room(): number {
    if (this.#queues.size >= MAX_QUEUES) return 0;
    return this.all().reduce((room, { definition }) => room - definition.window, MAX_OPEN_JOBS);
  }

  apply(change: QueueControl, timestamp: number): void {
    if (change.control === "createQueue") return this.#create(change.queue, change.next);
    const queue = this.#queues.get(change.id);
    if (queue === undefined) return;
    if (change.control === "deal") applyDeal(queue, change, timestamp);
    else if (change.control === "renewQueue") this.#renew(queue, change.end, timestamp);
    else this.#queues.delete(change.id);
  }

  /** Applies a data entry. If it holds the results of a job, it closes that job. */
  appended({ producer }: FrameHeader): void {
    const queue = producer && this.#queues.get(producer.id - QUEUE_ID_BASE);
    if (producer !== undefined && queue?.jobs.delete(producer.sequence) === true)
      queue.totals.finished++;
  }

  #create(definition: QueueDefinition, next: number): void {
    if (this.find(definition.hash) !== undefined || definition.window > this.room) return;
    const id = ++this.#lastId;
    const closed = { finished: 0, deadLetters: 0, dropped: 0, lost: 0, compacted: 0 };
    const totals = { ...closed, failedAttempts: 0 };
    const empty = { jobs: new Map(), totals, deadLetterLogs: [], stopped: false };
    this.#queues.set(id, { id, definition, next, ...empty });
  }

  /**
   * The old cluster may have dealt later attempts, and other records at the same offsets. With a
   * new id, the queue refuses its workers, even those that do not say which cluster they mean.
   */
  #renew(queue: QueueState, end: number | undefined, timestamp: number): void {
    for (const [offset, job] of queue.jobs)
      if (end !== undefined && offset >= end) close(queue, "lost", offset);
      else if (job.holder !== undefined)
        queue.jobs.set(offset, { ...job, holder: undefined, sinceMs: timestamp });
    if (end !== undefined) {
      queue.next = Math.min(queue.next, end);
      queue.stopped = true;
    }
    this.#queues.delete(queue.id);
    queue.id = ++this.#lastId;
    this.#queues.set(queue.id, queue);
  }
}

function applyDeal(queue: QueueState, deal: Deal, sinceMs: number): void {
  const { jobs, totals } = queue;
  for (const closing of CLOSINGS)
    for (const offset of deal.close[closing] ?? []) close(queue, closing, offset);
  for (const letters of deal.letters ?? []) rememberLetters(queue, letters);
  for (const release of deal.release) {
    const job = jobs.get(release.offset);
    if (job === undefined) continue;
    if (release.failures + release.crashes > job.failures + job.crashes) totals.failedAttempts++;
    const { error = job.error } = release;
    jobs.set(release.offset, { ...release, error, attempt: job.attempt, sinceMs });
  }
  const from = Math.max(queue.next, deal.lostTo ?? 0);
  totals.lost += from - queue.next;
  for (const offset of deal.open) jobs.set(offset, newJob(offset, sinceMs));
  queue.next = Math.max(from, deal.next);
  totals.compacted += Math.max(0, queue.next - from - deal.open.length);
  for (const { holder, offsets } of deal.give) {
    if (holder.deadLetters !== undefined)
      rememberLetters(queue, { log: holder.deadLetters, end: 0 });
    for (const offset of offsets) {
      const job = jobs.get(offset);
      if (job !== undefined)
        jobs.set(offset, { ...job, attempt: nextAttempt(job), holder, delayMs: 0, sinceMs });
    }
  }
  if (deal.resume === true) queue.stopped = false;
}

/** The job has a `holder` from the start, because V8 is very slow to add a field to a copy. */
function newJob(offset: number, sinceMs: number): OpenJob {
  return {
    offset,
    step: "run",
    delayMs: 0,
    failures: 0,
    crashes: 0,
    attempt: 0,
    holder: undefined,
    sinceMs,
  };
}

/** Returns the attempt that a job has once it is dealt. Writing a dead letter is not an attempt. */
function nextAttempt({ attempt, step }: OpenJob): number {
  return step === "bury" ? attempt : attempt + 1;
}

function close(queue: QueueState, closing: Closing, offset: number): void {
  if (queue.jobs.delete(offset)) queue.totals[closing]++;
}

function rememberLetters(queue: QueueState, { end, log }: LetterLog): void {
  const known = queue.deadLetterLogs.find((one) => one.log === log);
  if (known !== undefined && known.end >= end) return;
  const others = queue.deadLetterLogs.filter((one) => one !== known);
  queue.deadLetterLogs = [...others, { end, log }].slice(-REMEMBERED_DEAD_LETTER_LOGS);
}

/** The state of an open job in the words that operators see. */
export type JobState = "waiting" | "running" | "parked";

export function stateOf({ holder, step }: OpenJob): JobState {
  if (holder !== undefined) return "running";
  return step === "park" ? "parked" : "waiting";
}

/**
 * Returns the open jobs that cannot be done because retention has deleted their records. A worker
 * can still finish the job that it holds, and a parked job holds nothing back if there is no order.
 */
export function trimmedJobs({ definition, jobs }: Queue, logStartOffset: number): OpenJob[] {
  const trimmed: OpenJob[] = [];
  for (const job of jobs.values()) {
    if (job.offset >= logStartOffset) break;
    const state = stateOf(job);
    if (state === "waiting" || (state === "parked" && definition.byKey)) trimmed.push(job);
  }
  return trimmed;
}

/** Returns how many jobs retention has deleted before they were done. They stop the queue. */
export function trimmedCount(queue: Queue, logStartOffset: number): number {
  return Math.max(0, logStartOffset - queue.next) + trimmedJobs(queue, logStartOffset).length;
}

/**
 * Returns the entries that a restore or a rescue writes for the queues. They stop the queues that
 * are beyond the end of their sources, because those would skip the records that get these offsets.
 * @param endOf returns the offset after the last record of a log, or undefined if there is no such
 *   log
 */
export function renewalsOfQueues(
  table: QueueTable,
  endOf: (source: LogId) => number | undefined,
): readonly Renewal[] {
  return table.all().map(({ definition: { source }, id, next }) => {
    const end = source === undefined ? undefined : endOf(source);
    return { control: "renewQueue", id, ...(end !== undefined && next > end && { end }) };
  });
}
