import { copyError, invalid, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import type { Cancel } from "../../common/platform.ts";
import { Scope } from "../../common/scope.ts";
import type {
  JobId,
  JobOutcome,
  JoinQueue,
  QueueJoined,
  WirePlaceSharing,
  WorkResponse,
} from "../../wire/messages/log-messages.ts";
import { LeaderLivenessCheck } from "../producer/append-stream.ts";
import type { ClientContext } from "../connection/calls.ts";
import type { BusyKeys } from "./busy-keys.ts";
import { HeldJob } from "./job.ts";
import type { JobRunner } from "./job-runner.ts";
import { Outage } from "./outage.ts";
import { inOwnContext } from "../own-context.ts";
import { abandonedCallError, Retries, SETTLED_MS } from "../connection/retries.ts";
import type { PlaceShare } from "./shared-places.ts";
import { TimeSlice } from "../time-slice.ts";
import { WorkStream } from "./work-stream.ts";

/** The part of a worker's first message that is the same on all its streams. */
export type WorkerSettings = Omit<JoinQueue, "queueId" | "workerId" | "held">;

/**
 * A worker sends its settings only when it opens a stream to the leader. To change them, it ends
 * the current stream with this error as the reason, and opens a new one.
 */
const NEW_SETTINGS = new LogError("ABORTED", "the worker joins again with new settings");

const TOO_LATE = "put off, because it reached its worker late, and no place was free any more";

export interface WorkerParts<V> {
  readonly runner: JobRunner<V>;
  /** Undefined unless the queue is ordered by key. */
  readonly keys: BusyKeys | undefined;
  readonly share: PlaceShare;
  readonly maxOutageMs: number | undefined;
  /** Called each time that a leader has accepted the worker. */
  readonly onJoined: () => void;
}

/**
 * Works on one partition. The worker keeps its jobs when a stream ends: it opens another one, names
 * the jobs, and repeats their outcomes. So an election or a lost connection runs no job twice.
 */
export class Worker<V> {
  readonly #context: ClientContext;
  #settings: WorkerSettings;
  readonly #runner: JobRunner<V>;
  /** Undefined unless the queue is ordered by key. */
  readonly #keys: BusyKeys | undefined;
  readonly #share: PlaceShare;
  readonly #onJoined: () => void;
  readonly #retries: Retries;
  /**
   * How long the worker waits for the log to have a leader before it gives up. This limit applies
   * only after a leader has first accepted the worker, and until the worker begins to stop.
   */
  readonly #maxOutageMs: number;
  #outage: Outage | undefined;
  /**
   * This worker's jobs, by offset. A job stays here until the leader has recorded its outcome or
   * has taken it back.
   */
  readonly #held = new Map<number, HeldJob>();
  /** The jobs that have arrived and not started. */
  readonly #arrived: HeldJob[] = [];
  #arrival: PromiseWithResolvers<void> | undefined;
  /** The held jobs whose handlers have not ended. A dead job has no handler. */
  readonly #running = new Set<HeldJob>();
  /** Ends when the worker ends, with the reason. */
  readonly #life = new Scope();
  /** Limits how long a stopped worker waits for the leader, once all its jobs have run. */
  #lastWait: Scope | undefined;
  #isStopping = false;
  #stream: WorkStream | undefined;
  /**
   * Cancels the gRPC call of the previous stream. The worker keeps that call open while it opens a
   * new stream, so that the leader does not reassign this worker's jobs.
   */
  #cancelAbandoned: Cancel | undefined;
  #joined = { queueId: 0, workerId: 0 };
  /** Why the last stream ended, unless the worker has joined again since. */
  #lastFailure: LogError | undefined;

  constructor(context: ClientContext, settings: WorkerSettings, parts: WorkerParts<V>) {
    const { keys, maxOutageMs = context.policy.maxOutageMs, onJoined, runner, share } = parts;
    this.#context = context;
    this.#settings = settings;
    this.#runner = runner;
    this.#keys = keys;
    this.#share = share;
    this.#onJoined = onJoined;
    const limits = { timeLimitMs: context.policy.maxElapsedMs, maxPauseMs: settings.leaseMs / 4 };
    this.#retries = new Retries(context, "leader", limits);
    this.#maxOutageMs = maxOutageMs;
  }

  /** Works until `stop` aborts and all outcomes are committed. @throws LogError */
  async run(stop: AbortSignal): Promise<void> {
    if (stop.aborted) return;

    using life = this.#life.follow(this.#context.closing);
    life.signal.addEventListener("abort", () => this.#stream?.cancel(life.error as LogError));
    stop.addEventListener("abort", () => this.#stop());

    void this.#startJobs();
    const reason = await this.#stayJoined();

    life.end(reason);
    this.#cancelAbandoned?.();
    this.#outage?.[Symbol.dispose]();
    this.#lastWait?.[Symbol.dispose]();
    this.#arrival?.resolve();
    this.#running.clear();
    this.#share.runs(0);

    // A stopped worker without jobs has lost nothing, however its stream has ended.
    if (this.#isDone) return;

    const jobs = [...this.#held.values()];
    const error = errorAbout(this.#context.binding.name, reason);
    for (const job of jobs) job.take(error);
    const isUnsure = jobs.some(({ outcome }) => outcome !== undefined);
    throw isUnsure ? copyError(error, { outcome: "unknown" }) : error;
  }

  /**
   * Switches to a new dead-letter log (the log that receives copies of jobs that have failed for
   * good) after the old one was deleted. The worker reconnects to tell the leader the new log's id.
   */
  useDeadLetters(deadLettersId: string): void {
    this.#settings = { ...this.#settings, deadLettersId };
    // Dead letters that were written to the deleted log are gone, so they are written again.
    for (const job of this.#held.values()) {
      if (job.outcome?.letterOffset === undefined) continue;
      job.outcome = undefined;
      this.#arrived.push(job);
    }
    this.#arrival?.resolve();
    this.#leaveOutdatedStream();
  }

  /** From now on, the worker takes jobs only for the places that it offers to this partition. */
  sharePlaces(sharing: WirePlaceSharing): void {
    if (sharing.partitions === this.#settings.sharing?.partitions) return;
    this.#settings = { ...this.#settings, sharing };
    this.#leaveOutdatedStream();
  }

  /**
   * Ends the stream if the worker's settings have changed since it opened the stream.
   * The worker then opens a new stream. This is done only after the leader has answered the old
   * stream's opening request, because that request could otherwise arrive after the new one.
   */
  #leaveOutdatedStream(): void {
    const stream = this.#stream;
    if (stream?.isJoined !== true) return;
    const { deadLettersId, sharing } = this.#settings;
    if (stream.join.deadLettersId !== deadLettersId || stream.join.sharing !== sharing) {
      this.#cancelAbandoned = stream.abandon(NEW_SETTINGS);
    }
  }

  get #isDone(): boolean {
    return this.#isStopping && this.#held.size === 0;
  }

  #stop(): void {
    this.#isStopping = true;
    const { maxElapsedMs } = this.#context.policy;
    if (this.#maxOutageMs > maxElapsedMs) this.#retries.setTimeLimit(maxElapsedMs);
    this.#stream?.stop();
    if (this.#isDone && this.#stream === undefined) {
      this.#life.end(new LogError("CLOSED", "the worker is stopped"));
    }
    this.#limitLastWait();
  }

  /** A leader can be alive and still commit nothing, for example if its disk is full. */
  #limitLastWait(): void {
    if (!this.#isStopping || this.#life.signal.aborted) return;
    this.#lastWait?.[Symbol.dispose]();
    if (this.#running.size > 0) return;

    const { binding, policy, scheduler } = this.#context;
    this.#lastWait = new Scope().limit(scheduler, policy.maxElapsedMs, binding.congestion());
    this.#lastWait.signal.addEventListener("abort", () => {
      const message = `the last outcomes were not confirmed in ${policy.maxElapsedMs} ms`;
      const hint = "these jobs may run again; `balsa check` says what is wrong with the cluster";
      this.#life.end(
        abandonedCallError(new LogError("TIMEOUT", message, { hint }), this.#lastFailure),
      );
    });
  }

  /** Opens one stream after the other, and returns the reason why no further one is opened. */
  async #stayJoined(): Promise<LogError> {
    const { binding, clock } = this.#context;
    const retries = this.#retries;
    let { address } = retries;

    while (this.#life.error === undefined) {
      const startedMs = clock.nowMs();
      const ended = await this.#serve(address).catch((thrown) => LogError.from(thrown));
      const wasJoined = this.#stream?.isJoined === true;
      this.#stream = undefined;
      this.#share.offerTo(undefined);

      if (this.#life.signal.aborted) break;
      if (this.#isDone) return ended;
      if (ended === NEW_SETTINGS) continue;

      const reason = (this.#lastFailure = binding.failed(address, ended));
      if (wasJoined && clock.nowMs() - startedMs > SETTLED_MS) retries.reset();
      else if (wasJoined) retries.restartTimeLimit();

      // The leader keeps the jobs of a broken stream only briefly, so the worker tries it first.
      const stays = wasJoined && reason.code === "UNAVAILABLE" && reason.leader === undefined;
      const end = retries.failed(stays ? undefined : address, reason);
      if (end !== undefined) return end;

      if (wasJoined) {
        this.#outage = new Outage(this.#context, reason, (text) => this.#runner.notify(text));
      } else if (this.#outage !== undefined) this.#outage.cause = retries.last ?? reason;

      if (!stays) address = retries.address;
      await retries.pause(reason, this.#life.signal);
    }

    return this.#life.error as LogError;
  }

  /** Works on one stream, and resolves with the reason when that stream ends. */
  async #serve(address: string): Promise<LogError> {
    const channel = await this.#context.binding.channel(address, this.#life.signal);
    this.#life.signal.throwIfAborted();

    const held = [...this.#held.values()].map(({ id }) => id);
    const first = { join: { ...this.#settings, ...this.#joined, held }, stop: this.#isStopping };
    const stream = new WorkStream(this.#context, address, channel, first, (response) => {
      if (response.joined !== null) liveness.term = response.joined.term;
      this.#receive(stream, response);
    });
    this.#stream = stream;

    using liveness = new LeaderLivenessCheck(this.#context, stream, 0);
    return await stream.ended;
  }

  #receive(stream: WorkStream, response: WorkResponse): void {
    const { joined, closed, taken, jobs, returnedOffers = 0, waitsForSpace, wants } = response;
    if (waitsForSpace !== undefined) this.#runner.notify(spaceNotice(waitsForSpace));

    for (const id of closed) this.#release(id);
    for (const id of taken) this.#release(id, true);

    if (joined !== null) {
      if (stream.join.sharing && joined.takesOffers !== true) return stream.cancel(tooOld());
      this.#share.offerTo(stream);
      this.#accepted(joined);
      this.#cancelAbandoned?.();
      this.#cancelAbandoned = undefined;
      this.#leaveOutdatedStream();
      for (const { outcome } of this.#held.values()) if (outcome) stream.report(outcome);
    }

    if (wants !== undefined) this.#share.answered(returnedOffers, wants);
    for (const { id, lastError, record } of jobs) {
      const hasPlace = this.#share.admit();
      // The leader answers for a job before it sends the same offset again.
      if (id === null || record === null || this.#held.has(id.offset)) continue;
      const job = new HeldJob(id, record, lastError);
      this.#held.set(id.offset, job);
      if (!id.dead && !hasPlace) {
        // If the job waited here, it would use up its time limit, and no other worker could run it.
        this.#finish(job, { id, error: TOO_LATE, results: new Uint8Array(0), retryAfterMs: 0 });
        continue;
      }

      if (!id.dead) this.#share.runs(this.#running.add(job).size);
      this.#arrived.push(job);
    }

    this.#share.runs(this.#running.size);
    if (jobs.length > 0) this.#arrival?.resolve();
    if (closed.length + taken.length + jobs.length > 0) this.#limitLastWait();
  }

  #accepted({ queueId, workerId }: QueueJoined): void {
    this.#joined = { queueId, workerId };
    this.#retries.accepted();
    this.#lastFailure = undefined;
    this.#outage?.end();
    this.#outage = undefined;
    if (!this.#isStopping) this.#retries.setTimeLimit(this.#maxOutageMs);
    this.#onJoined();
  }

  /** Forgets a job. One that is closed before it has run counts as taken. */
  #release(id: JobId, isTaken = false): void {
    const job = this.#held.get(id.offset);
    // The answer may concern an earlier attempt, whose outcome was repeated.
    if (job?.id.attempt !== id.attempt || job.id.dead !== id.dead) return;

    this.#held.delete(id.offset);
    const { outcome } = job;
    this.#running.delete(job);
    if (outcome !== undefined && (!isTaken || outcome.error !== undefined)) return;

    const message = `the job at offset ${id.offset} was taken from this worker`;
    const hint =
      "it ran for longer than jobTimeoutMs, the leader heard nothing from the worker for " +
      "leaseMs, or an operator dropped it";
    const error = errorAbout(
      this.#context.binding.name,
      new LogError("ABORTED", message, { hint }),
    );
    job.take(error);
    this.#runner.reportFailure(job, error);
  }

  /**
   * Starts the jobs as they arrive. A loop does this, and not the stream's listener, so that
   * handlers run in the asynchronous context of the caller of `work`.
   */
  async #startJobs(): Promise<void> {
    while (!this.#life.signal.aborted) {
      if (this.#arrived.length === 0) await (this.#arrival = Promise.withResolvers()).promise;
      const slice = new TimeSlice(this.#context);
      for (const job of this.#arrived.splice(0)) {
        if (slice.isOver) await slice.next();
        // This waits until the handler has begun, so that its time counts against the slice.
        await inOwnContext(() => void this.#runJob(job));
      }
    }
  }

  async #runJob(job: HeldJob): Promise<void> {
    if (job.isTaken) return;
    const outcome = await (this.#keys?.run(job, this.#runner) ?? this.#runner.run(job));
    if (!job.isTaken) this.#finish(job, outcome);
  }

  #finish(job: HeldJob, outcome: JobOutcome): void {
    job.outcome = outcome;
    this.#running.delete(job);
    if (this.#stream?.isJoined === true) this.#stream.report(outcome);
    this.#share.runs(this.#running.size);
    this.#limitLastWait();
  }
}

function tooOld(): LogError {
  return invalid(
    "the leader is too old for a queue on several partitions",
    "upgrade all nodes first, or give each partition a worker of its own",
  );
}

function spaceNotice(reason: string): string {
  if (reason === "") return "no longer waits for disk space";
  return `waits for disk space: ${reason}; free some, and it goes on without losing an attempt`;
}
