import type { LogError } from "../../common/errors.ts";
import type { ClientContext } from "../connection/calls.ts";
import { Topic } from "../topics/topic.ts";
import {
  AppendBuffer,
  type AppendOutcomes,
  type PendingAppend,
  type ProducerLimits,
  type SentBatch,
} from "./append-buffer.ts";
import { BatchSender } from "./append-stream.ts";
import { Backlog } from "./backlog.ts";
import { ProducerSession, type SessionEvents, type SessionOptions } from "./producer-session.ts";

/** What the writers of one producer report to it. */
export interface WriterEvents
  extends Omit<AppendOutcomes, "answered">,
    Pick<SessionEvents, "ended" | "heardOfPartitions"> {
  /** Called when the first writer starts, and when the last one stops. */
  readonly running: (isRunning: boolean) => void;
  readonly attemptFailed: (writer: PartitionWriter, error: LogError, isLast: boolean) => void;
}

/** Writes a producer's appends to one partition, in order. */
export class PartitionWriter {
  readonly context: ClientContext;
  readonly backlog: Backlog;
  readonly buffer: AppendBuffer;
  readonly sender: BatchSender;
  readonly session: ProducerSession;

  constructor(
    context: ClientContext,
    limits: ProducerLimits,
    options: SessionOptions,
    events: WriterEvents,
  ) {
    this.context = context;
    this.backlog = new Backlog(context.clock);
    const outcomes = { ...events, answered: (batch: SentBatch) => this.#answered(batch) };
    this.buffer = new AppendBuffer(limits, outcomes, context.binding.partition);
    this.sender = new BatchSender(context, limits, this.buffer, this.backlog);
    this.session = new ProducerSession(context, this.buffer, this.sender, options, {
      ...events,
      attemptFailed: (error, isLast) => events.attemptFailed(this, error, isLast),
    });
  }

  add(append: PendingAppend): void {
    this.buffer.push(append);
    this.session.wake();
    this.sender.schedule();
  }

  #answered({ appends }: SentBatch): void {
    const { deadlineMs, sinceMs } = appends[0] as PendingAppend;
    const work = appends.reduce((sum, { bytes }) => sum + bytes, 0);
    this.backlog.answered(work, this.buffer.bytes, sinceMs, deadlineMs - sinceMs);
  }
}

/** The writers of one producer. Each is made when its partition is first needed. */
export class PartitionWriters {
  /** The writer of the handle's own log. */
  readonly first: PartitionWriter;
  readonly all: PartitionWriter[] = [];
  /**
   * While this is set, an append is sent only when the earlier ones to other partitions are
   * settled. A crash then leaves no gap in the sequences of a name.
   */
  keepsOrder: boolean;
  readonly #byPosition: PartitionWriter[] = [];
  readonly #create: (context: ClientContext) => PartitionWriter;
  readonly #isNamed: boolean;
  #running = 0;
  #isPaused = false;
  #isPassingTurn = false;

  constructor(
    context: ClientContext,
    limits: ProducerLimits,
    options: SessionOptions,
    events: WriterEvents,
  ) {
    const running = (isRunning: boolean): void => {
      this.#running += isRunning ? 1 : -1;
      if (this.#running === (isRunning ? 1 : 0)) events.running(isRunning);
    };
    const shrunk = (): void => {
      events.shrunk();
      if (this.takesTurns) this.#passTurn();
    };
    const own = { ...events, running, shrunk };
    this.#create = (partition) => new PartitionWriter(partition, limits, options, own);
    this.#isNamed = options.name !== undefined;
    this.keepsOrder = this.#isNamed;
    this.first = this.#add(0, context);
  }

  /** Returns the writer of a known partition. Position 0 is the handle's own log. */
  at(position: number): PartitionWriter {
    const known = this.#byPosition[position];
    if (known !== undefined) return known;

    const context = Topic.of(this.first.context).known[position] as ClientContext;
    this.first.context.endpoints.reportLeadersOf(context.endpoints, position);
    return this.#add(position, context);
  }

  /** Whether the writers wait for each other. */
  get takesTurns(): boolean {
    return this.keepsOrder && this.all.length > 1;
  }

  get bytes(): number {
    let bytes = 0;
    for (const { buffer } of this.all) bytes += buffer.bytes;
    return bytes;
  }

  /** The error of the last attempt of a writer that cannot reach its leader. */
  get lastFailure(): LogError | undefined {
    const failing = this.all.filter(({ session }) => session.lastFailure !== undefined);
    return (failing.find(({ buffer }) => !buffer.empty) ?? failing[0])?.session.lastFailure;
  }

  /** While this is set, the writers send no queued appends. */
  set isPaused(isPaused: boolean) {
    this.#isPaused = isPaused;
    for (const { sender } of this.all) {
      sender.isPaused = isPaused;
      sender.schedule();
    }
  }

  /** While this is set, the writers do not wait for `lingerMs`. */
  set isFlushing(isFlushing: boolean) {
    for (const { sender } of this.all) {
      sender.isFlushing = isFlushing;
      if (isFlushing) sender.schedule();
    }
  }

  /** Yields the appends that are not settled, those of each partition in order. */
  *unsettled(): Generator<PendingAppend> {
    for (const { buffer } of this.all) yield* buffer.unsettled();
  }

  /** Keeps an append, and the later ones of its partition, unsent until `until` has resolved. */
  async hold(append: PendingAppend, until: Promise<unknown>): Promise<void> {
    append.holds++;
    await until;
    append.holds--;
    this.at(append.position).sender.schedule();
  }

  giveUp(append: PendingAppend, error: LogError): void {
    const { buffer, sender } = this.at(append.position);
    buffer.giveUp(append, error);
    if (append.holds > 0 || this.takesTurns) sender.schedule();
  }

  /** Rejects all appends that were not sent yet. */
  giveUpQueued(error: LogError): void {
    const queued = [...this.unsettled()].filter(({ state }) => state === "queued");
    for (const append of queued.sort((one, other) => one.serial - other.serial)) {
      this.giveUp(append, error);
    }
  }

  /** Wakes the writer of the oldest append. That is done once, however many appends have left. */
  #passTurn(): void {
    if (this.#isPassingTurn) return;
    this.#isPassingTurn = true;
    this.first.context.endOfTick(() => {
      this.#isPassingTurn = false;
      const serials = this.all.map(({ buffer }) => buffer.oldestSerial);
      this.all[serials.indexOf(Math.min(...serials))]?.sender.schedule();
    });
  }

  #lastSerialOf(writer: PartitionWriter): number {
    if (!this.takesTurns) return Number.POSITIVE_INFINITY;
    const others = this.all.filter((one) => one !== writer);
    return Math.min(...others.map(({ buffer }) => buffer.oldestSerial));
  }

  #add(position: number, context: ClientContext): PartitionWriter {
    const writer = this.#create(context);
    writer.sender.lastSerial = () => this.#lastSerialOf(writer);
    writer.sender.isPaused = this.#isPaused;
    writer.sender.isFlushing = this.all[0]?.sender.isFlushing ?? false;
    this.#byPosition[position] = writer;
    this.all.push(writer);

    // The appends that follow one answer are divided among the partitions, so the batches would get
    // ever smaller. Those of a name cannot be joined, because its sequences have gaps there.
    if (this.all.length > 1 && !this.#isNamed) {
      for (const { sender } of this.all) sender.gathers = true;
    }
    return writer;
  }
}
