import { createHash } from "node:crypto";
import { Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import type { FrameBlock } from "../../common/frame.ts";
import { DEFAULT_QUEUE_WINDOW } from "../../common/limits.ts";
import { unknownQueue } from "../../common/log-errors.ts";
import { type Problem, problemsOf } from "../../common/problems.ts";
import { sleep } from "../../common/scope.ts";
import type { ProposalQueue } from "../../replica/appends/proposals.ts";
import { ownEntry } from "../../replica/appends/proposed-entries.ts";
import type { Feature } from "../../replica/feature.ts";
import type { LogOffsets } from "../../replica/reads/read-api.ts";
import type { ReadGate } from "../../replica/reads/read-gate.ts";
import { MAX_NAME_BYTES } from "../../statemachine/positions.ts";
import { isDelayed, type Queue, stateOf, trimmedCount } from "../../statemachine/queues.ts";
import { stalledMsOf } from "../../wire/answers/stalls.ts";
import type { FeatureContext } from "../context.ts";
import { QueueTexts } from "../encryption/stored-texts.ts";
import type { SourceRanges } from "../holds/consumers.ts";
import type { StoredConsumers } from "../holds/stored-consumers.ts";
import { inheritSettings, wantedForPartition } from "./further-partition.ts";
import { JobDispatcher, type JobDispatcherDependencies } from "./job-dispatcher.ts";
import { type JobSummary, JobSummaries } from "./job-summary.ts";
import { deletedQueue, optionsMismatch, replacedQueue, tooManyQueues } from "./queue-errors.ts";
import type { QueueStatistics } from "./queue-gauges.ts";
import type {
  JoiningWorker,
  QueueCommand,
  QueuesApi,
  QueueStatus,
  SourceOf,
  WantedQueue,
  WorkerSession,
} from "./queues-api.ts";
import { SourceSurveys } from "./source-survey.ts";

const RETRY_STALLED_MS = 1000;

/**
 * Creates the queues of a log. While this node leads, it runs a {@link JobDispatcher} for each
 * queue, which assigns the queue's jobs to workers.
 */
export class Queues implements Feature, QueuesApi {
  readonly #context: FeatureContext;
  readonly #proposals: ProposalQueue;
  readonly #gate: ReadGate;
  readonly #consumers: StoredConsumers;
  readonly #dispatchers = new Map<number, JobDispatcher>();
  readonly #surveys = new JobSummaries();
  readonly #sources: SourceSurveys;
  readonly #stopping = new AbortController();
  #ledSinceMs: number | undefined;

  /** @param gate confirms that this node still leads */
  constructor(
    context: FeatureContext,
    proposals: ProposalQueue,
    gate: ReadGate,
    consumers: StoredConsumers,
  ) {
    this.#context = context;
    this.#proposals = proposals;
    this.#gate = gate;
    this.#consumers = consumers;
    this.#sources = new SourceSurveys(context, this.#stopping.signal);
    context.budgets.jobs.states.add(context.state);
  }

  async join(wanted: WantedQueue, worker: JoiningWorker): Promise<WorkerSession> {
    const { id, name } = wanted;
    const known = await this.#confirmed(name);
    if (id !== undefined && known?.id !== id) {
      throw known === undefined ? deletedQueue(name) : replacedQueue(name);
    }

    const queue = known ?? (await this.#create(await wantedForPartition(wanted), worker));
    if (id === undefined && wanted.firstPartition !== undefined) {
      await inheritSettings(queue, wanted.firstPartition, (settings) =>
        this.#dispatcherOf(queue).command({ kind: "change", settings }),
      );
    }
    const mismatch = optionsMismatch(wanted, queue);
    if (mismatch !== undefined) throw mismatch;

    const dispatcher = this.#dispatcherOf(queue);
    dispatcher.readFrom(wanted.reader);
    this.#storeScope(queue, wanted);
    return dispatcher.pool.join(worker);
  }

  /** Stores whether the worker reads the whole topic. If that fails, the next join does it. */
  #storeScope(queue: Queue, { wholeTopic }: WantedQueue): void {
    const { state, unexpected } = this.#context;
    if (state.clusterVersion < SINCE_VERSION.wholeTopics) return;
    if (queue.settings.wholeTopic === wholeTopic) return;
    this.#dispatcherOf(queue)
      .command({ kind: "change", settings: { wholeTopic } })
      .catch(unexpected);
  }

  async command(name: string, command: QueueCommand): Promise<number> {
    const queue = await this.#confirmed(name);
    if (queue === undefined) throw unknownQueue(name);
    return this.#dispatcherOf(queue).command(command);
  }

  problems(): readonly Problem[] {
    return problemsOf({ queueSpace: this.#spaceProblem });
  }

  /** Describes the first queue that waits for disk space on this leader, if there is one. */
  get #spaceProblem(): string | undefined {
    for (const { definition, id } of this.#context.state.queues.all()) {
      const dispatcher = this.#dispatchers.get(id);
      if (dispatcher?.space.reason === undefined || dispatcher.hasEnded) continue;
      // An encrypted queue name must not appear in the status, so the id stands for it.
      const { name } = definition;
      const which = typeof name === "string" ? JSON.stringify(name) : `with id ${id}`;
      return `in the queue ${which}, ${dispatcher.space.reason}`;
    }
    return undefined;
  }

  all(): readonly QueueStatus[] {
    return this.#context.state.queues.all().map((queue) => this.#statusOf(queue));
  }

  /** Returns the values from which the metrics of the queues are computed. */
  statistics(sources: SourceRanges): readonly QueueStatistics[] {
    const { clock, core, state } = this.#context;
    return this.all().map((status) => {
      const { queue } = status;
      const { source } = queue.definition;
      return {
        queue,
        range: source === undefined ? state : sources.rangeOf(source),
        isSourceDeleted: source !== undefined && sources.isDeleted(source),
        atLeader: core.status().ready ? status : undefined,
        nowMs: clock.wallMs(),
      };
    });
  }

  find(name: string): QueueStatus | undefined {
    const queue = this.#context.state.queues.find(hashOf(name));
    return queue && this.#statusOf(queue);
  }

  async surveySources(sourceOf: SourceOf): Promise<void> {
    if (this.#leads) await this.#sources.refresh(sourceOf);
  }

  logTimeMs(): number | undefined {
    const { leader, log, time } = this.#context;
    // The delay of a job counts from this time, so it must be the present.
    time.skipDowntime();
    return leader.role === "leader" ? time.nowMs(log.tail.timestamp) : time.followedMs;
  }

  appended(frames: FrameBlock): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.stamped(frames);
  }

  timeJumped(): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.timeJumped();
  }

  /** Called at every change of role, term, leader or readiness. */
  leaderChanged(): void {
    this.#ledSinceMs = this.#leads ? (this.#ledSinceMs ?? this.#context.clock.nowMs()) : undefined;
    if (!this.#leads) {
      if (this.#dispatchers.size > 0) this.#endDispatchers(this.#context.leader.refusal());
      return;
    }
    // Start the dispatcher of every queue before any worker connects. Otherwise
    // the leases of workers that never reconnect would not expire.
    for (const queue of this.#context.state.queues.all()) this.#dispatcherOf(queue);
  }

  stop(reason: LogError): void {
    this.#stopping.abort(reason);
    this.#context.budgets.jobs.states.delete(this.#context.state);
    this.#endDispatchers(reason);
  }

  #endDispatchers(reason: LogError): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.end(reason);
    this.#dispatchers.clear();
  }

  get #leads(): boolean {
    return this.#proposals.open && this.#context.leader.stoppedBy === undefined;
  }

  /**
   * Looks up a queue once a majority has confirmed this leader. A replaced leader would not know
   * the newest deals, and would tell a worker that its jobs were taken.
   */
  async #confirmed(name: string): Promise<Queue | undefined> {
    checkName(name);
    if (!this.#leads) throw this.#context.leader.refusal();
    await this.#gate.pass();
    return this.#context.state.queues.find(hashOf(name));
  }

  async #create(wanted: WantedQueue, worker: JoiningWorker): Promise<Queue> {
    const { byKey, name, source } = wanted;
    const { state } = this.#context;

    const window = wanted.window ?? DEFAULT_QUEUE_WINDOW;

    const { skipTrimmed } = worker.options;
    const offsets = await wanted.reader().offsets("linearizable");
    const offset = firstOffset(wanted, offsets, skipTrimmed);

    const hash = hashOf(name);
    // This check may be outdated when the new entry is applied: another worker may have created the
    // same queue, or the log may have reached its limit of queues. The entry is then ignored.
    if (state.queues.find(hash) === undefined && !state.queues.isFull) {
      const storedName = new QueueTexts(this.#context, hash).encrypt(name);
      const queue = { hash, name: storedName, source, byKey, window };
      const position = { source, offset, isOfQueue: true };
      const result = await this.#consumers.whileHeld([position], ([start = 0]) => {
        const logStartOffset = Offset(Math.max(start, offsets.logStartOffset));
        const next = firstOffset(wanted, { ...offsets, logStartOffset }, skipTrimmed);
        const control = { control: "createQueue", queue, next, unreserved: true } as const;
        return new Promise((settle) => this.#proposals.propose([ownEntry(control, settle)]));
      });
      if (result instanceof LogError) throw result;
    }

    const created = state.queues.find(hash);
    if (created === undefined) throw tooManyQueues();
    return created;
  }

  /** @throws LogError if this node does not lead */
  #dispatcherOf(queue: Queue): JobDispatcher {
    if (!this.#leads) throw this.#context.leader.refusal();
    for (const [id, { hasEnded }] of this.#dispatchers) if (hasEnded) this.#dispatchers.delete(id);
    const deps: JobDispatcherDependencies = {
      proposals: this.#proposals,
      stalled: (error, retry) => void this.#stalled(queue, error, retry),
    };
    const dispatcher =
      this.#dispatchers.get(queue.id) ?? new JobDispatcher(this.#context, deps, queue);
    this.#dispatchers.set(queue.id, dispatcher);
    return dispatcher;
  }

  /**
   * Declares this node unfit to lead, because it cannot read a queue's jobs. Retries the read, even
   * after losing the leadership, and declares the node fit again when the read succeeds.
   */
  async #stalled({ id }: Queue, error: LogError, retry: () => Promise<void>): Promise<void> {
    const { scheduler, state, tracer } = this.#context;
    const { queueStalls } = this.#consumers.sources;
    if (queueStalls.has(id)) return;

    tracer.trace("queue.stalled", { reason: error.message });
    queueStalls.set(id, error);

    const { signal } = this.#stopping;
    while (!signal.aborted && state.queues.get(id) !== undefined) {
      try {
        await sleep(scheduler, RETRY_STALLED_MS, signal);
        await retry();
        break;
      } catch (thrown) {
        const { code } = LogError.from(thrown);
        // Stop retrying, because the records are deleted on every node. Another leader could not
        // read them either.
        if (code === "OFFSET_TRIMMED" || code === "LOG_NOT_FOUND") break;
        this.#context.unexpected(thrown);
      }
    }

    queueStalls.delete(id);
  }

  #statusOf(queue: Queue): QueueStatus {
    const { budgets, clock } = this.#context;
    const { jobs, settings } = queue;
    const nowMs = clock.wallMs();
    const texts = new QueueTexts(this.#context, queue.definition.hash);
    const dispatcher = this.#dispatchers.get(queue.id);
    const present = (dispatcher?.pool.connected() ?? []).filter(({ isLost }) => !isLost);
    const sourceSurvey = this.#leads ? this.#sources.forQueue(queue) : undefined;
    const ledMs = clock.nowMs() - (this.#ledSinceMs ?? clock.nowMs());
    let survey: JobSummary | undefined;

    return {
      queue,
      name: texts.decrypt(queue.definition.name),
      workers: present.map(({ delivered, holder, options: { name, places } }) => {
        const failing = dispatcher?.pool.health.isReportedFailing(holder.id) === true;
        return {
          id: holder.id,
          name,
          places,
          running: delivered.size,
          ...(failing && { failing }),
        };
      }),
      trimmed: (logStartOffset) => trimmedCount(queue, logStartOffset),
      survey: () => (survey ??= this.#surveys.forQueue(queue, nowMs)),
      sourceSurvey,
      oldestDueMs() {
        const dueMs = Math.min(
          this.survey().oldestDueMs ?? Infinity,
          sourceSurvey?.unopenedDueMs ?? Infinity,
        );
        return dueMs <= nowMs ? dueMs : undefined;
      },
      stalledMs() {
        return stalledMsOf(nowMs - stalledSinceMs(this), ledMs);
      },
      isOverBudget: () => jobs.size < settings.window && jobs.size >= budgets.jobs.limitOf(queue),
      stateOf,
      isDelayed: (job) => isDelayed(job, nowMs),
      errorOf: ({ error = "" }) => texts.show(error),
      keyOf: (job) => dispatcher?.keyOf(job),
      waitsFor: (job) => dispatcher?.waitsFor(job),
    };
  }
}

/**
 * Returns the time since which a due job waits, either for the running job of its key, or because
 * the running jobs fill all places or the window. Returns Infinity if no job waits like that.
 */
function stalledSinceMs(status: QueueStatus): number {
  const { jobs, settings } = status.queue;
  const places = status.workers.reduce((sum, worker) => sum + worker.places, 0);
  if (settings.paused || places === 0) return Infinity;

  const { keyBlockedMs = Infinity, newestStartMs = Infinity } = status.survey();
  if (jobs.held.size < places && jobs.size < settings.window) return keyBlockedMs;
  return Math.min(keyBlockedMs, Math.max(newestStartMs, status.oldestDueMs() ?? Infinity));
}

/** @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END if the source does not have that offset */
function firstOffset(
  { first, isInNewPartition, name }: WantedQueue,
  { highWatermark, logStartOffset }: LogOffsets,
  skipTrimmed: boolean,
): number {
  if (isInNewPartition === true) return 0;
  if (first === undefined || (skipTrimmed && first < logStartOffset)) return logStartOffset;
  if (first >= logStartOffset && first <= highWatermark) return first;

  const code = first < logStartOffset ? "OFFSET_TRIMMED" : "OFFSET_BEYOND_END";
  throw new LogError(code, `the queue "${name}" cannot begin at offset ${first}`, {
    logStartOffset,
    hint: `give an offset from ${logStartOffset} to ${highWatermark}`,
  });
}

function checkName(name: string): void {
  const bytes = Buffer.byteLength(name);
  if (bytes > 0 && bytes <= MAX_NAME_BYTES) return;
  const message = `the name of a queue must have 1 to ${MAX_NAME_BYTES} bytes, not ${bytes}`;
  throw new LogError("INVALID_ARGUMENT", message);
}

function hashOf(name: string): string {
  return createHash("sha256").update(`queue ${name}`).digest("hex").slice(0, 32);
}
