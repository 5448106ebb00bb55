import { copyError, LogError } from "../../../common/errors.ts";
import type { FrameBlock } from "../../../common/frame.ts";
import type { Cancel } from "../../../common/ports.ts";
import { type Deferred, deferred } from "../../../common/promises.ts";
import type { OpenJob } from "../../../statemachine/open-jobs.ts";
import type { QueueControl } from "../../../statemachine/queue-controls.ts";
import type { Queue } from "../../../statemachine/queues.ts";
import type { AppendBatch } from "../appends/append-api.ts";
import type { ProposalQueue } from "../appends/proposals.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { type CommandEntry, planCommand } from "./commands.ts";
import { JobKeys } from "./job-keys.ts";
import { JobSchedule, type Moment } from "./job-schedule.ts";
import { OUTCOME_OVERHEAD_BYTES } from "./joined-worker.ts";
import { SpaceWait } from "./space-wait.ts";
import { WorkerPool } from "./worker-pool.ts";
import { JobRecords } from "./job-records.ts";
import { deletedQueue } from "./queue-errors.ts";
import { QueueTexts } from "../stored-texts.ts";
import type { Outcome, QueueCommand, SourceReader } from "./queues-api.ts";
import { planRound } from "./round.ts";

/** The pause after the log has refused an entry, unless the error asks for a longer one. */
const REFUSED_PAUSE_MS = 20;

/** No timer is longer, because the log's time may jump, and other queues may free the budget. */
const LONGEST_SLEEP_MS = 5000;
/** The schedule takes in this many times as many jobs in one step as a round does. */
const SCHEDULED_ROUNDS = 2;

/** The command of an operator. One that concerns many jobs takes several entries. */
interface RunningCommand {
  readonly entries: Iterator<CommandEntry, void>;
  /** How many jobs it has changed so far. */
  count: number;
  readonly done: Deferred<number>;
}

const NO_OUTCOMES: ReadonlySet<Outcome> = new Set();

/** The parts of the replica that a dealer uses. */
export interface DealerPorts {
  readonly proposals: Pick<ProposalQueue, "appendForQueue" | "lackOfSpace">;
  /** Reports that this node cannot read the source. `retry` rejects for as long as that is so. */
  stalled(reason: LogError, retry: () => Promise<void>): void;
}

/**
 * Runs one queue on the leader. Every entry of the queue passes through here, and only one round of
 * entries is under way at a time. So each decision sees all earlier ones in the applied state, and
 * a worker hears only of what is committed.
 */
export class Dealer {
  readonly pool: WorkerPool;
  readonly space: SpaceWait;
  readonly #context: ReplicaContext;
  readonly #ports: DealerPorts;
  readonly #queue: Queue;
  readonly #name: string;
  readonly #texts: QueueTexts;
  readonly #commands: RunningCommand[] = [];
  #schedule: JobSchedule;
  #reader: SourceReader | undefined;
  /** Undefined while no worker is connected. */
  #records: JobRecords | undefined;
  /** The outcomes that the latest round has recorded, until they are answered. */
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

  constructor(context: ReplicaContext, ports: DealerPorts, queue: Queue) {
    this.#context = context;
    this.#ports = ports;
    this.#queue = queue;
    this.#texts = new QueueTexts(context, queue.definition.hash);
    this.#name = this.#texts.open(queue.definition.name) ?? "";
    this.#schedule = new JobSchedule(queue, new JobKeys(queue, this.#texts, context.random));
    this.space = new SpaceWait(ports.proposals);
    this.pool = new WorkerPool(context, queue, this.#name, () => this.#wake());
    this.#wake();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Sets the way to the source, which each worker's call brings along. */
  readFrom(reader: SourceReader): void {
    this.#reader = reader;
  }

  /**
   * Deals the jobs of the queue's own log before they are committed, so that both entries travel
   * together. The deal comes later in the same term, so it is never committed without its jobs.
   */
  stamped(frames: FrameBlock): void {
    const isOwnLog = this.#queue.definition.source === undefined;
    if (isOwnLog && this.#records?.offer(frames) === true) this.#wake();
  }

  keyOf(job: OpenJob): Uint8Array | undefined {
    return this.#schedule.keys.bytesOf(job);
  }

  waitsFor(job: OpenJob): number | undefined {
    const first = this.#schedule.firstOf(this.#schedule.keys.hashOf(job));
    return first === job.offset ? undefined : first;
  }

  command(command: QueueCommand): Promise<number> {
    const done = deferred<number>();
    const limits = { name: this.#name, logMs: this.#logMs, roundJobs: this.#roundJobs };
    this.#commands.push({ entries: planCommand(this.#queue, command, limits), count: 0, done });
    this.#wake();
    return done.promise;
  }

  end(reason: LogError): void {
    this.#hasEnded = true;
    this.#cancelTimer?.();
    this.#records?.close();
    this.pool.end(reason);
    for (const command of this.#commands.splice(0)) abandon(command, reason);
  }

  /** Runs a step at the end of this turn, so that all that happens in the turn shares one deal. */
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

  get #roundJobs(): number {
    return Math.ceil(this.#context.budgets.limits.roundBytes / OUTCOME_OVERHEAD_BYTES);
  }

  #step(): void {
    const { clock, log, state } = this.#context;
    this.#awaitedIndex ??= log.tail.last.index;
    if (state.appliedIndex < this.#awaitedIndex) return this.#wakeAfter(REFUSED_PAUSE_MS);
    if (state.queues.get(this.#queue.id) === undefined) return this.end(deletedQueue(this.#name));
    const nowMs = clock.nowMs();
    // The holders are known only here, because a deal of an earlier dealer may have been under way.
    if (!this.#hasBegun) this.pool.awaitHolders(nowMs);
    this.#hasBegun = true;
    const leaseLookMs = this.pool.checkLeases(nowMs);
    const moment = { nowMs, logMs: this.#logMs };
    this.#followJobs(moment);
    this.#followSource();
    this.pool.answer(this.#committed);
    this.#committed = NO_OUTCOMES;
    if (this.#records !== undefined) this.pool.deliver(this.#records, this.#schedule, nowMs);
    this.pool.dismiss();
    const command = this.#commands.shift();
    if (command === undefined) this.#runRound(moment, leaseLookMs);
    else this.#continueCommand(command);
  }

  #followJobs(moment: Moment): void {
    const { keys } = this.#schedule;
    this.#schedule.follow(moment, SCHEDULED_ROUNDS * this.#roundJobs);
    if (keys.isExposed) {
      const secretKeys = new JobKeys(this.#queue, this.#texts, this.#context.random);
      this.#schedule = new JobSchedule(this.#queue, secretKeys);
    } else if (this.#schedule.isStale) this.#schedule = new JobSchedule(this.#queue, keys);
  }

  #runRound(moment: Moment, leaseLookMs: number): void {
    const { budgets, random, state } = this.#context;
    const { logMs, nowMs } = moment;
    const spaceLookMs = this.space.look(this.pool.all(), nowMs);
    const { deal, dueMs, outcomes, results } = planRound({
      queue: this.#queue,
      clusterVersion: state.clusterVersion,
      workers: this.pool.all(),
      blame: this.pool.blame,
      schedule: this.#schedule,
      space: this.space,
      records: this.#records,
      nowMs,
      logMs,
      maxOpenJobs: Math.min(this.#queue.settings.window, budgets.jobs.limitOf(this.#queue)),
      roundBytes: budgets.limits.roundBytes,
      roundJobs: this.#roundJobs,
      random,
      sinceMs: (job) => this.pool.sinceMs(job),
      seal: (text) => this.#texts.seal(text),
    });
    if (deal === undefined && results.length === 0)
      return this.#wakeAfter(
        Math.min(dueMs, leaseLookMs, spaceLookMs, this.#schedule.nextLookMs(moment)) - nowMs,
      );
    this.pool.served(deal?.give ?? [], nowMs);
    this.#commit(results, deal, (error) => {
      if (error === undefined) this.#committed = outcomes;
    });
  }

  /** While an entry is under way, its command is not in the list, and gets the entry's outcome. */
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
    this.#schedule.expect(changedJobs(results, control));
    this.#ports.proposals.appendForQueue(results, control, (result) => {
      const error = result instanceof LogError ? result : undefined;
      settled(error);
      if (this.#hasEnded) return;
      if (error === undefined) return this.#continue();
      this.#awaitedIndex = undefined;
      this.#cancelTimer?.();
      const pauseMs = error.retryAfterMs ?? REFUSED_PAUSE_MS;
      this.#cancelTimer = this.#context.scheduler.after(pauseMs, () => this.#continue());
    });
  }

  #continue(): void {
    this.#isBusy = false;
    this.#wake();
  }

  /** Reads the source while workers are connected, and frees the records when none is. */
  #followSource(): void {
    if (this.#reader === undefined || this.pool.connected().length === 0)
      return this.#stopReading();
    const { jobRecordBytes } = this.#context.budgets.limits;
    const records: JobRecords =
      this.#records ??
      new JobRecords(this.#queue, this.#reader, jobRecordBytes, {
        scheduler: this.#context.scheduler,
        unexpected: this.#context.unexpected,
        ended: () => this.#wake(),
        stalled: (error) => this.#ports.stalled(error, () => records.retry()),
      });
    this.#records = records;
    try {
      this.#records.follow();
    } catch (thrown) {
      const error = LogError.from(thrown);
      this.#context.unexpected(error);
      // The source is still being recovered. Its reads fail too, and are repeated.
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

/** A command that has changed some jobs must not claim that nothing has happened. */
function abandon({ count, done }: RunningCommand, error: LogError): void {
  done.reject(count > 0 ? copyError(error, { outcome: "unknown" }) : error);
}

function changedJobs(results: readonly AppendBatch[], control: QueueControl | undefined): number[] {
  const finished = results.map(({ producer }) => producer?.sequence as number);
  if (control?.control !== "deal") return finished;
  const { close, give, open, release } = control;
  const released = release.map(({ offset }) => offset);
  const given = give.map(({ offsets }) => offsets);
  return finished.concat(...Object.values(close), released, open, ...given);
}
