import { copyError, LogError } from "../../common/errors.ts";
import type { FrameBlock } from "../../common/frame.ts";
import type { Cancel } from "../../common/platform.ts";
import type { AppendBatch, AppendCallback } from "../../replica/appends/append-api.ts";
import type { ProposalQueue } from "../../replica/appends/proposals.ts";
import { newEntry, ownEntry } from "../../replica/appends/proposed-entries.ts";
import type { OpenJob } from "../../statemachine/open-jobs.ts";
import type { QueueControl } from "../../statemachine/queue-controls.ts";
import type { Queue } from "../../statemachine/queues.ts";
import type { FeatureContext } from "../context.ts";
import { QueueTexts } from "../encryption/stored-texts.ts";
import { type CommandEntry, planCommand } from "./commands.ts";
import { stateRoom } from "./job-budget.ts";
import { JobKeys } from "./job-keys.ts";
import { JobRecords } from "./job-records.ts";
import { JobSchedule, type ClockReading } from "./job-schedule.ts";
import { OUTCOME_OVERHEAD_BYTES } from "./joined-worker.ts";
import { deletedQueue } from "./queue-errors.ts";
import type { ReportedOutcome, QueueCommand, SourceReader } from "./queues-api.ts";
import { planRound } from "./round.ts";
import { SpaceWait } from "./space-wait.ts";
import { openJobsOf } from "./unopened-jobs.ts";
import { WorkerPool } from "./worker-pool.ts";

/** The pause after the log has refused an entry, unless the error asks for a longer one. */
const REFUSED_PAUSE_MS = 20;

/**
 * The longest time between two attempts to assign jobs. A timer is needed, because two changes
 * raise no event: the clock that timestamps records may jump, and other queues may free part of the
 * node's limit on unfinished jobs.
 */
const LONGEST_SLEEP_MS = 5000;
/**
 * One call of `#step` adds at most this many rounds of jobs to the in-memory schedule. A round is
 * the largest number of jobs that one log entry may change.
 */
const SCHEDULED_ROUNDS = 2;

/** An operator's command in progress. A command for many jobs takes several log entries. */
interface RunningCommand {
  readonly entries: Iterator<CommandEntry, void>;
  /** The number of jobs that the command has changed so far. */
  count: number;
  readonly done: PromiseWithResolvers<number>;
}

const NO_OUTCOMES: ReadonlySet<ReportedOutcome> = new Set();

/** The parts of the replica that a dispatcher uses. */
export interface JobDispatcherDependencies {
  readonly proposals: Pick<ProposalQueue, "lackOfRoom" | "propose">;
  /** Reports that this node cannot read the log with the jobs. `retry` repeats the failed read. */
  stalled(reason: LogError, retry: () => Promise<void>): void;
}

/**
 * Runs one queue on the leader. It appends the queue's entries in *rounds*: the results of finished
 * jobs, and one `deal` entry that assigns jobs to workers. A round begins only when the previous
 * one is applied. So each decision sees all earlier ones, and workers learn only committed
 * decisions. docs/internals/queues.md defines the terms.
 */
export class JobDispatcher {
  readonly pool: WorkerPool;
  readonly space: SpaceWait;
  readonly #context: FeatureContext;
  readonly #deps: JobDispatcherDependencies;
  readonly #queue: Queue;
  readonly #name: string;
  readonly #texts: QueueTexts;
  readonly #commands: RunningCommand[] = [];
  readonly #life = new AbortController();
  #schedule: JobSchedule;
  #reader: SourceReader | undefined;
  /** The records of the jobs. Undefined while no worker is connected. */
  #records: JobRecords | undefined;
  /** The job outcomes that were committed last, and whose workers still await the confirmation. */
  #committed = NO_OUTCOMES;
  #hasBegun = false;
  #isBusy = false;
  #isWoken = false;
  #hasEnded = false;
  /**
   * The index that must be applied before the next round. It is undefined after a round has failed,
   * because some entries of that round may still be committed.
   */
  #awaitedIndex: number | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(context: FeatureContext, deps: JobDispatcherDependencies, queue: Queue) {
    this.#context = context;
    this.#deps = deps;
    this.#queue = queue;
    this.#texts = new QueueTexts(context, queue.definition.hash);
    this.#name = this.#texts.show(queue.definition.name);
    this.#schedule = new JobSchedule(queue, new JobKeys(queue, this.#texts, context.random));
    this.space = new SpaceWait(context, () => deps.proposals.lackOfRoom());
    this.pool = new WorkerPool(context, queue, this.#name, () => this.#wake());
    this.#wake();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Sets the reader of the log that has the jobs. Each joining worker supplies one. */
  readFrom(reader: SourceReader): void {
    this.#reader = reader;
  }

  /**
   * Called when the leader has appended entries. If they are jobs of this queue, they are assigned
   * to workers before they are committed, so that the jobs and the assignment replicate together.
   * That is safe, because the assignment follows the jobs in the same term, and so cannot be
   * committed without them.
   */
  stamped(frames: FrameBlock): void {
    const isOwnLog = this.#queue.definition.source === undefined;
    if (isOwnLog && this.#records?.offer(frames) === true) this.#wake();
  }

  /** Called when a new time period has begun, in which delayed jobs may be due. */
  timeJumped(): void {
    this.#wake();
  }

  keyOf(job: OpenJob): Uint8Array | undefined {
    return this.#schedule.keys.bytesOf(job);
  }

  waitsFor(job: OpenJob): number | undefined {
    const first = this.#schedule.firstOf(this.#schedule.keys.hashOf(job));
    return first === job.offset ? undefined : first;
  }

  async command(command: QueueCommand): Promise<number> {
    await openJobsOf(command, {
      queue: this.#queue,
      name: this.#name,
      signal: this.#life.signal,
      budget: this.#context.budgets.jobRecords,
      room: () => Math.max(0, this.#maxOpenJobs - this.#queue.jobs.size),
      append: (plan) => {
        const next = () => {
          const turn = {
            keys: this.#schedule.keys,
            logMs: this.#logMs,
            roundJobs: this.#roundJobs,
          };
          return { value: { control: plan(turn), count: 0, isLast: true } };
        };
        return this.#enqueue({ next });
      },
    });

    const limits = { name: this.#name, logMs: this.#logMs, roundJobs: this.#roundJobs };
    return await this.#enqueue(planCommand(this.#queue, command, limits));
  }

  /** Appends the entries between the rounds, and resolves with the number of changed jobs. */
  #enqueue(entries: RunningCommand["entries"]): Promise<number> {
    this.#life.signal.throwIfAborted();
    const done = Promise.withResolvers<number>();
    this.#commands.push({ entries, count: 0, done });
    this.#wake();
    return done.promise;
  }

  end(reason: LogError): void {
    this.#hasEnded = true;
    this.#life.abort(reason);
    this.#cancelTimer?.();
    this.#stopReading();
    this.pool.end(reason);
    for (const command of this.#commands.splice(0)) abandon(command, reason);
  }

  /**
   * Schedules a step for the end of this event-loop turn, so that one step handles all events of
   * the turn.
   */
  #wake(): void {
    if (this.#isWoken) return;
    this.#isWoken = true;
    this.#context.scheduler.defer(() => {
      this.#isWoken = false;
      if (!this.#isBusy && !this.#hasEnded) this.#step();
    });
  }

  #wakeAfter(delayMs: number): void {
    this.#cancelTimer?.();
    if (!Number.isFinite(delayMs)) return;
    const sleepMs = Math.min(Math.max(0, Math.ceil(delayMs)), LONGEST_SLEEP_MS);
    this.#cancelTimer = this.#context.scheduler.after(sleepMs, () => this.#wake());
  }

  get #logMs(): number {
    const { log, time } = this.#context;
    return time.nowMs(log.tail.timestamp);
  }

  get #maxOpenJobs(): number {
    return Math.min(this.#queue.settings.window, this.#context.budgets.jobs.limitOf(this.#queue));
  }

  get #roundJobs(): number {
    return Math.ceil(this.#context.budgets.limits.roundBytes / OUTCOME_OVERHEAD_BYTES);
  }

  #step(): void {
    const { clock, log, state } = this.#context;
    this.#awaitedIndex ??= log.tail.last.index;
    if (state.appliedIndex < this.#awaitedIndex) return this.#wakeAfter(REFUSED_PAUSE_MS);
    if (state.queues.get(this.#queue.id) === undefined) return this.end(deletedQueue(this.#name));

    const nowMs = clock.nowMs();
    // Give the workers that got jobs from an earlier leader time to reconnect. Their leases start
    // only now, because this leader had to apply all earlier entries to learn which workers have
    // jobs.
    if (!this.#hasBegun) this.pool.awaitHolders(nowMs);
    this.#hasBegun = true;
    const leaseLookMs = this.pool.checkLeases(nowMs);

    const now = { nowMs, logMs: this.#logMs };
    this.#followJobs(now);
    this.#followSource();

    this.pool.answer(this.#committed);
    this.#committed = NO_OUTCOMES;
    if (this.#records !== undefined) this.pool.deliver(this.#records, this.#schedule, nowMs);
    this.pool.dismiss();

    const command = this.#commands.shift();
    if (command === undefined) this.#runRound(now, leaseLookMs);
    else this.#continueCommand(command);
  }

  #followJobs(now: ClockReading): void {
    const { keys } = this.#schedule;
    this.#schedule.follow(now, SCHEDULED_ROUNDS * this.#roundJobs);
    if (keys.isExposed) {
      const secretKeys = new JobKeys(this.#queue, this.#texts, this.#context.random);
      this.#schedule = new JobSchedule(this.#queue, secretKeys);
    } else if (this.#schedule.isStale) this.#schedule = new JobSchedule(this.#queue, keys);
  }

  #runRound(now: ClockReading, leaseLookMs: number): void {
    const { budgets, random, state } = this.#context;
    const { logMs, nowMs } = now;
    const spaceLookMs = this.space.look(this.pool.all(), nowMs);
    const { allotments, deal, demand, dueMs, outcomes, results } = planRound({
      queue: this.#queue,
      workers: this.pool.all(),
      health: this.pool.health,
      schedule: this.#schedule,
      space: this.space,
      records: this.#records,
      nowMs,
      logMs,
      maxOpenJobs: this.#maxOpenJobs,
      room: stateRoom(state.queues.all(), this.#queue),
      roundBytes: budgets.limits.roundBytes,
      roundJobs: this.#roundJobs,
      clusterVersion: state.clusterVersion,
      random,
      sinceMs: (job) => this.pool.sinceMs(job),
      encrypt: (text) => this.#texts.encrypt(text),
    });

    let lookMs = Math.min(dueMs, leaseLookMs, spaceLookMs);
    for (const [{ offers, stream }, allotment] of allotments) {
      if (offers === undefined || stream === undefined) continue;
      lookMs = Math.min(lookMs, offers.answer(stream, demand, allotment, nowMs));
    }

    if (deal === undefined && results.length === 0) {
      return this.#wakeAfter(Math.min(lookMs, this.#schedule.nextLookMs(now)) - nowMs);
    }

    this.pool.served(deal?.give ?? [], nowMs);
    this.#commit(results, deal, (error) => {
      if (error !== undefined) return;
      this.#committed = outcomes;
      this.pool.reachFinished(outcomes);
    });
  }

  /**
   * Appends the next entry of a command. The command stays out of `#commands` while that entry is
   * pending, and is put back if more entries must follow.
   */
  #continueCommand(command: RunningCommand): void {
    try {
      const { control, count, isLast } = command.entries.next().value as CommandEntry;
      this.#commit([], control, (error) => {
        if (error !== undefined) return abandon(command, error);
        command.count += count;
        if (isLast) command.done.resolve(command.count);
        else if (this.#hasEnded) abandon(command, this.#context.leader.refusal());
        else this.#commands.unshift(command);
      });
    } catch (thrown) {
      abandon(command, LogError.from(thrown));
      this.#wake();
    }
  }

  #commit(
    results: readonly AppendBatch[],
    control: QueueControl | undefined,
    settled: (error: LogError | undefined) => void,
  ): void {
    this.#isBusy = true;
    this.#schedule.expect(changedJobs(this.#queue, results, control));

    const settle: AppendCallback = (result) => {
      const error = result instanceof LogError ? result : undefined;
      settled(error);
      if (this.#hasEnded) return;
      if (error === undefined) return this.#continue();

      this.#awaitedIndex = undefined;
      this.#cancelTimer?.();
      const pauseMs = error.retryAfterMs ?? REFUSED_PAUSE_MS;
      this.#cancelTimer = this.#context.scheduler.after(pauseMs, () => this.#continue());
    };

    // The last entry reports the outcome.
    const last = control === undefined ? results.length - 1 : undefined;
    const group = results.map((batch, at) =>
      newEntry("data", batch, at === last ? settle : undefined),
    );
    if (control !== undefined) group.push(ownEntry(control, settle));
    this.#deps.proposals.propose(group);
  }

  #continue(): void {
    this.#isBusy = false;
    this.#wake();
  }

  /**
   * Keeps reading job records while any worker is connected. Otherwise it stops reading and frees
   * the cached records.
   */
  #followSource(): void {
    if (this.#reader === undefined || this.pool.connected().length === 0) {
      return this.#stopReading();
    }

    const records: JobRecords =
      this.#records ??
      new JobRecords(this.#queue, this.#reader, this.#context.budgets.jobRecords, {
        scheduler: this.#context.scheduler,
        unexpected: this.#context.unexpected,
        ended: () => this.#wake(),
        stalled: (error) => this.#deps.stalled(error, () => records.retry()),
      });
    this.#records = records;

    try {
      this.#records.follow();
    } catch (thrown) {
      const error = LogError.from(thrown);
      this.#context.unexpected(error);
      // Ignore UNAVAILABLE. It means that the log with the jobs is still being recovered. The read
      // is retried until that log is open.
      if (error.code === "UNAVAILABLE") return;
      this.pool.stopAll(error);
      this.#stopReading();
    }
  }

  #stopReading(): void {
    this.#records?.close();
    this.#records = undefined;
  }
}

/** Fails a command. If it has already changed some jobs, its outcome is reported as unknown. */
function abandon({ count, done }: RunningCommand, error: LogError): void {
  done.reject(count > 0 ? copyError(error, { outcome: "unknown" }) : error);
}

/** Returns the offsets of the jobs whose changes may concern the schedule. */
function changedJobs(
  { definition, next }: Queue,
  results: readonly AppendBatch[],
  control: QueueControl | undefined,
): number[] {
  const withResults = results.map(({ producer }) => producer?.sequence as number);
  if (control?.control !== "deal") return withResults;

  const { finished = [], ...otherwiseClosed } = control.close;
  const released = control.release.map(({ offset }) => offset);
  const given = control.give.map(({ offsets }) => offsets);
  const changed = released.concat(...Object.values(otherwiseClosed), ...given);
  if (definition.byKey) return changed.concat(withResults, finished, control.open);

  // Without an order, no job waits for one that finishes. The schedule finds new jobs by itself.
  return changed.filter((offset) => offset < next);
}
