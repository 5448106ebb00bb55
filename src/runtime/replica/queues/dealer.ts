import { LogError } from "../../../common/errors.ts";
import type { Cancel } from "../../../common/ports.ts";
import { type Deferred, deferred } from "../../../common/promises.ts";
import type { QueueControl } from "../../../statemachine/queue-controls.ts";
import type { Queue } from "../../../statemachine/queues.ts";
import type { AppendBatch } from "../appends/append-api.ts";
import type { ProposalQueue } from "../appends/proposals.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { planCommand } from "./commands.ts";
import { WorkerPool } from "./worker-pool.ts";
import { JobRecords } from "./job-records.ts";
import { deletedQueue } from "./queue-errors.ts";
import { QueueTexts } from "./queue-texts.ts";
import type { Outcome, QueueCommand, SourceReader } from "./queues-api.ts";
import { planRound } from "./round.ts";

/** The pause after the log has refused an entry, unless the error asks for a longer one. */
const REFUSED_PAUSE_MS = 20;

const NO_OUTCOMES: ReadonlySet<Outcome> = new Set();

/** The parts of the replica that a dealer uses. */
export interface DealerPorts {
  readonly proposals: Pick<ProposalQueue, "appendForQueue">;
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
  readonly #context: ReplicaContext;
  readonly #ports: DealerPorts;
  readonly #queue: Queue;
  readonly #name: string;
  readonly #texts: QueueTexts;
  readonly #commands: { readonly command: QueueCommand; readonly done: Deferred<number> }[] = [];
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

  keyOf(offset: number): Uint8Array | undefined {
    return this.#records?.keyBytes(offset);
  }

  command(command: QueueCommand): Promise<number> {
    const done = deferred<number>();
    this.#commands.push({ command, done });
    this.#wake();
    return done.promise;
  }

  end(reason: LogError): void {
    this.#hasEnded = true;
    this.#cancelTimer?.();
    this.#records?.close();
    this.pool.end(reason);
    for (const { done } of this.#commands.splice(0)) done.reject(reason);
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
    if (Number.isFinite(delayMs))
      this.#cancelTimer = this.#context.scheduler.after(delayMs, () => this.#wake());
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
    this.#followSource();
    this.pool.answer(this.#committed);
    this.#committed = NO_OUTCOMES;
    if (this.#records !== undefined) this.pool.deliver(this.#records, nowMs);
    this.pool.dismiss();
    if (this.#commands.length > 0) return this.#runCommand();
    const { deal, dueMs, outcomes, results } = planRound({
      queue: this.#queue,
      workers: this.pool.all(),
      records: this.#records,
      nowMs,
      roundBytes: this.#context.budgets.limits.roundBytes,
      sinceMs: (job) => this.pool.sinceMs(job),
      seal: (text) => this.#texts.seal(text),
    });
    if (deal === undefined && results.length === 0)
      return this.#wakeAfter(Math.min(dueMs, leaseLookMs) - nowMs);
    this.pool.served(deal?.give ?? []);
    this.#commit(results, deal, (error) => {
      if (error === undefined) this.#committed = outcomes;
    });
  }

  #runCommand(): void {
    const { command, done } = this.#commands.shift() ?? {};
    if (command === undefined || done === undefined) return;
    try {
      const { control, count } = planCommand(this.#queue, command);
      this.#commit([], control, (error) => (error ? done.reject(error) : done.resolve(count)));
    } catch (thrown) {
      done.reject(LogError.from(thrown));
      this.#wake();
    }
  }

  #commit(
    results: readonly AppendBatch[],
    control: QueueControl | undefined,
    settled: (error: LogError | undefined) => void,
  ): void {
    this.#isBusy = true;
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
        clock: this.#context.clock,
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
