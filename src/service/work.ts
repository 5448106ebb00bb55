import { LogError } from "../common/errors.ts";
import { MAX_MESSAGE_BYTES, MAX_OPEN_JOBS } from "../common/limits.ts";
import type { LogId } from "../common/log-id.ts";
import { logSuffix } from "../common/log-hints.ts";
import { partitionOf } from "../common/partition-name.ts";
import { ALL_RIGHTS, grants } from "../common/rights.ts";
import type { LogApi } from "../node/node-api.ts";
import { bytesOf } from "../features/queues/kept-records.ts";
import type {
  ReportedOutcome,
  Wants,
  WorkerSession,
  WorkerStream,
} from "../features/queues/queues-api.ts";
import type { CheckedBatch } from "../replica/appends/append-api.ts";
import { accept, type ServerDuplex } from "../wire/call-network.ts";
import type {
  Job,
  JobId,
  JobOutcome,
  JoinQueue,
  WorkRequest,
  WorkResponse,
} from "../wire/messages/log-messages.ts";
import type { Received } from "../wire/method.ts";
import { headerMemoryOf } from "../wire/records/header-limit.ts";
import { confirmedLogs } from "./confirmation.ts";
import { DEFAULT_READ_BYTES, type ServiceContext } from "./context.ts";
import { denied } from "./logs.ts";
import { firstPartitionOf, readableSource } from "./queues.ts";
import type { ReaderShare } from "./reader-budget.ts";
import { unhashedBatch } from "./topic-keys.ts";
import { checkedLogId, inRange, outcomeOf, workerOptionsOf } from "./work-options.ts";

/** The memory counted for a message, and for each id in it. */
const ANSWER_BYTES = 64;
/** The node ends the stream of a worker that keeps sending and has this much to read. */
const MAX_UNREAD_BYTES = 2 * MAX_MESSAGE_BYTES;

const NOTHING: WorkResponse = { joined: null, closed: [], taken: [], jobs: [] };

type Call = ServerDuplex<WorkRequest, WorkResponse>;

interface NextMessage {
  closed: JobId[];
  taken: JobId[];
  readonly jobs: Job[];
  offers?: Pick<WorkResponse, "returnedOffers" | "wants">;
  bytes: number;
}

/** Handles `Work`. The caller is a worker of the queue for as long as the stream is open. */
export function work(context: ServiceContext, call: Call): void {
  new WorkStream(context, call).start();
}

class WorkStream implements WorkerStream {
  isCongested = false;
  readonly #share: ReaderShare;
  readonly #context: ServiceContext;
  readonly #call: Call;
  #session: WorkerSession | undefined;
  /** The messages that arrive while the worker joins. Undefined before and after that. */
  #early: WorkRequest[] | undefined;
  #hasSource = false;
  #forTopic = false;
  #deadLettersId: LogId | undefined;
  /** The next message, which is sent when the queue has said all that it has to say for now. */
  #next: NextMessage | undefined;
  #spaceReason = "";
  #hasEnded = false;

  constructor(context: ServiceContext, call: Call) {
    this.#context = context;
    this.#call = call;
    this.#share = context.readers.shareOf(call);
  }

  start(): void {
    this.#call.listen({
      message: (received) => this.#receive(received),
      // On a slow link, the heartbeats of a worker wait behind its results.
      progress: () => this.#session?.heard([], false),
      end: () => this.end(undefined),
      drain: () => undefined,
    });

    const signal = this.#context.calls.track(this.#call);
    const stop = (): void => {
      if (this.#call.cancelled) this.end(undefined);
      else this.#close(LogError.from(signal.reason), true);
    };
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop, { once: true });
  }

  answer(closed: readonly JobId[], taken: readonly JobId[]): void {
    // A worker reads the answers of a message before its jobs, so no earlier job may be in it.
    this.#flush();
    const next = this.#nextMessage(ANSWER_BYTES * (closed.length + taken.length));
    next.closed = [...closed];
    next.taken = [...taken];
  }

  send(job: Job): void {
    if ((this.#next?.bytes ?? 0) >= DEFAULT_READ_BYTES) this.#flush();
    const { record } = job;
    const bytes = record === null ? 0 : bytesOf(record);
    // One job alone must not look like a stream that its worker does not read.
    const headerBytes = record === null ? 0 : Math.min(headerMemoryOf(record), MAX_MESSAGE_BYTES);
    this.#nextMessage(bytes + headerBytes).jobs.push(job);
    this.#context.metrics.fetched(1, bytes);
  }

  answerOffers(returnedOffers: number, wants: Wants): void {
    this.#nextMessage(ANSWER_BYTES).offers = {
      returnedOffers: returnedOffers + (this.#next?.offers?.returnedOffers ?? 0),
      wants,
    };
  }

  waitsForSpace(reason = ""): void {
    if (reason === this.#spaceReason || this.#hasEnded) return;
    this.#spaceReason = reason;
    this.#call.write({ ...NOTHING, waitsForSpace: reason });
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  end(reason: LogError | undefined): void {
    this.#close(reason, false);
  }

  #receive(received: Received<WorkRequest>): void {
    if (this.#hasEnded) return;
    try {
      const request = accept(received);
      const isFirst = this.#session === undefined && this.#early === undefined;
      if (isFirst !== (request.join !== null)) {
        throw new LogError("INVALID_ARGUMENT", "the first message joins a queue, and no other");
      }

      if (this.#session !== undefined) return this.#report(this.#session, request);
      (this.#early ??= []).push(request);
      if (request.join !== null) {
        this.#join(request.join).catch((thrown) => this.end(LogError.from(thrown)));
      }
    } catch (thrown) {
      this.end(LogError.from(thrown));
    }
  }

  async #join(join: JoinQueue): Promise<void> {
    const { log } = this.#context;
    const sourceId = checkedLogId("source_id", join.sourceId) ?? log.id;
    this.#hasSource = sourceId !== log.id;
    this.#forTopic = join.forTopic === true;
    const options = workerOptionsOf(join, sourceId);
    this.#deadLettersId = options.deadLetters;

    const queue = {
      name: join.queue,
      id: join.queueId || undefined,
      source: this.#hasSource ? sourceId : undefined,
      wholeTopic: join.wholeTopic,
      byKey: join.byKey,
      window: join.window || undefined,
      first: join.firstOffset,
      reader: readableSource(this.#context, join.queue, sourceId, this.#call),
      firstPartition: join.firstPartition
        ? firstPartitionOf(this.#context, join.firstPartition)
        : undefined,
    };
    const id = join.workerId || join.newWorkerId || undefined;
    const worker = { id, held: join.held, options, stream: this };

    this.#call.pause();
    const compacted = this.#compactedLetterLog();
    if (compacted !== undefined) {
      // This node may not have applied yet that the compaction was turned off.
      const confirmed = await confirmedLogs([compacted], this.#context.scheduler);
      if (this.#hasEnded) return;
      if (confirmed.has(compacted)) this.#refuseCompactedLetters();
    }

    const session = await log.replica().queues.join(queue, worker);
    if (this.#hasEnded) return;

    const early = this.#early ?? [];
    this.#session = session;
    this.#early = undefined;

    const { queueId, term, workerId } = session;
    const joined = { queueId, workerId, term, ...(join.sharing && { takesOffers: true }) };
    this.#call.write({ ...NOTHING, joined });
    this.#call.resume();
    for (const request of early) this.#report(session, request);
  }

  #report(session: WorkerSession, request: WorkRequest): void {
    const { alone = false, join, offers = 0, outcomes, stop } = request;
    if (this.#share.unsentBytes > MAX_UNREAD_BYTES) {
      throw new LogError("BACKPRESSURE", "the worker does not read its stream");
    }
    session.heard(
      outcomes.map((outcome) => this.#checked(outcome)),
      stop,
    );
    if (offers > 0) session.offered(inRange("offers", offers, 1, alone ? 1 : MAX_OPEN_JOBS), alone);

    const isHeartbeat = join === null && outcomes.length + offers === 0 && !stop;
    if (isHeartbeat && !this.isCongested) this.#nextMessage(ANSWER_BYTES);
  }

  #checked(sent: JobOutcome): ReportedOutcome {
    const outcome = outcomeOf(sent);
    // Compaction may have been turned on since the worker joined. The job then stays open, and the
    // next join decides, because it confirms this node's copy of the settings.
    if (outcome.letterOffset !== undefined && this.#compactedLetterLog() !== undefined) {
      throw new LogError("UNAVAILABLE", "the log of dead letters seems to be compacted");
    }
    if (outcome.results === undefined) return outcome;
    if (!this.#hasSource) {
      throw new LogError("INVALID_ARGUMENT", "a queue without a source cannot have results", {
        hint: "they would be jobs again: keep the queue in another log, and give it a source",
      });
    }

    const { log } = this.#context;
    const { rights = ALL_RIGHTS } = this.#call;
    if (!grants(rights, "append", log.name)) throw denied("append", log.name);
    const batch = { payload: outcome.results.payload, rights };
    return { ...outcome, admit: () => this.#admit(batch) };
  }

  /** A refusal ends the stream, but only after the round that has asked. */
  #admit(batch: CheckedBatch): boolean {
    const { log, scheduler } = this.#context;
    const refusal =
      (this.#forTopic ? unhashedBatch(this.#context, batch.payload) : undefined) ??
      log.recoveredReplica?.checkAppend(batch);
    if (refusal !== undefined) scheduler.defer(() => this.end(refusal));
    return refusal === undefined;
  }

  /** Returns the worker's log of dead letters, if this node knows it to be compacted. */
  #compactedLetterLog(): LogApi | undefined {
    const id = this.#deadLettersId;
    const log = id === undefined ? undefined : this.#context.node.find(id);
    // A worker that may not append loses no letter, and must not learn about the log.
    if (log === undefined || !grants(this.#call.rights ?? ALL_RIGHTS, "append", log.name)) {
      return undefined;
    }

    const { cleanupPolicy = "delete" } = log.recoveredReplica?.settings.current() ?? {};
    return cleanupPolicy === "delete" ? undefined : log;
  }

  /** The node checks this, because a worker needs no right to see the settings of that log. */
  #refuseCompactedLetters(): void {
    const log = this.#compactedLetterLog();
    if (log === undefined) return;

    const { topic } = partitionOf(log.name);
    const command = `\`balsa config set cleanup.policy=delete${logSuffix(topic)}\``;
    throw new LogError(
      "INVALID_ARGUMENT",
      `the log ${log.name} is compacted, so it would keep only the newest dead letter of each key`,
      { hint: `give another log for the dead letters, or turn compaction off with ${command}` },
    );
  }

  /** Returns the message that is being gathered, and counts `bytes` more for it. */
  #nextMessage(bytes: number): NextMessage {
    if (this.#next === undefined) void Promise.resolve().then(() => this.#flush());
    this.#next ??= { closed: [], taken: [], jobs: [], bytes: 0 };
    this.#next.bytes += bytes;
    this.isCongested ||= this.#isFull;
    return this.#next;
  }

  /** Other readers can change this. `isCongested` lags behind, so that no `drained` is missed. */
  get #isFull(): boolean {
    const { node, readers } = this.#context;
    const bytes = this.#share.unsentBytes + (this.#next?.bytes ?? 0);
    return bytes >= readers.allowed(node.limits.unsentBytes);
  }

  #flush(): void {
    if (this.#next === undefined || this.#hasEnded) return;
    const { bytes, closed, jobs, offers, taken } = this.#next;
    this.#next = undefined;

    this.#share.queued(bytes);
    this.#call.write({ joined: null, closed, taken, jobs, ...offers }, () => {
      const wasCongested = this.isCongested;
      this.#share.sent(bytes);
      this.isCongested = this.#isFull;
      if (wasCongested && !this.isCongested) this.#session?.drained();
    });
  }

  #close(reason: LogError | undefined, mayReturn: boolean): void {
    if (this.#hasEnded) return;
    this.#flush();
    this.#hasEnded = true;
    this.#session?.leave(mayReturn);
    this.#call.end(reason);
  }
}
