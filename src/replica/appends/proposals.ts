import type { LogIndex, Term } from "../../common/brand.ts";
import { copyError, LogError } from "../../common/errors.ts";
import { MAX_APPEND_ENTRIES_BYTES, MAX_UNCOMMITTED_BYTES } from "../../common/limits.ts";
import type { RejectReason } from "../../raft/index.ts";
import type { Features } from "../feature.ts";
import type { ReadGate } from "../reads/read-gate.ts";
import type { ProposedEntry, ReplicaContext } from "../replica-context.ts";
import { Admission, type AppendChecks, type DeferredAnswer, needsAdmission } from "./admission.ts";
import type {
  AppendAck,
  AppendBatch,
  ProducerOpened,
  AppendCallback,
  RecordLimit,
} from "./append-api.ts";
import { AppendQueue } from "./append-queue.ts";
import { LogInitializer } from "./log-initializer.ts";
import { ProducerFences } from "./producer-fences.ts";
import {
  checkReadable,
  type MaintenanceEntry,
  newEntry,
  ownEntries,
  settleOf,
} from "./proposed-entries.ts";
import { Stamper } from "./stamper.ts";

/** A group is full at this size. Its frames stay in memory until none of them is needed. */
const GROUP_BYTES = MAX_APPEND_ENTRIES_BYTES;

/**
 * The leader encrypts at most this much before other events get their turn. That takes up to about
 * ten milliseconds.
 */
const ENCRYPTED_AT_ONCE = { entries: 1024, bytes: MAX_APPEND_ENTRIES_BYTES } as const;

/** An append that is answered without being written to the log. */
interface AnsweredAppend {
  readonly append: ProposedEntry;
  readonly answer: DeferredAnswer;
  /**
   * Appends are proposed in groups. This is the number of entries before this append in its group.
   * `answer` was computed as if those entries were in the log, so it is valid only if the Raft core
   * accepts them.
   */
  readonly after: number;
}

/** The appends that will be proposed together. */
interface NextGroup {
  readonly entries: ProposedEntry[];
  readonly answers: AnsweredAppend[];
  records: number;
  bytes: number;
  /** Most groups need no checks, so they are created on demand. */
  checks: AppendChecks | undefined;
}

/**
 * Handles appends on the leader, from their arrival to their acknowledgement. Appends that arrive
 * together become one group, which shares a sync and a message to each follower. An ordinary append
 * passes through the methods from `append` to `acknowledge`.
 *
 * A new leader accepts no appends until its no-op is applied and the log has settings. By then, all
 * entries of earlier leaders are committed.
 */
export class ProposalQueue {
  /** Checks the few appends that have a condition or a named producer. */
  readonly admission: Admission;
  readonly stamper: Stamper;
  readonly #context: ReplicaContext;
  readonly #queue = new AppendQueue(MAX_UNCOMMITTED_BYTES);
  readonly #fences = new ProducerFences();
  readonly #features: Features;
  readonly #beginning: LogInitializer;
  readonly #gate: ReadGate;
  /**
   * For each group of appends that the Raft core has refused in part, the position of the first
   * refused entry, and the error.
   */
  readonly #refusedSuffixes = new WeakMap<
    readonly ProposedEntry[],
    { from: number; error: LogError }
  >();
  #open = false;
  #paused = false;
  /** True while the first gathered append waits for the key index on the disk. */
  #isLoading = false;

  /** @param gate confirms that this node still leads */
  constructor(context: ReplicaContext, gate: ReadGate, features: Features) {
    this.#context = context;
    this.admission = new Admission(context, features, this.#fences);
    this.#features = features;
    this.stamper = new Stamper(context, this.#queue, this.admission, features);
    this.#beginning = new LogInitializer(context, features, {
      propose: (entries, settle) => this.#propose(ownEntries(entries, settle)),
      retry: () => this.#tryOpen(),
    });
    this.#gate = gate;
  }

  /**
   * Appends a batch, and calls `settle` exactly once: with the acknowledgement or with an error.
   */
  append(batch: AppendBatch, settle: AppendCallback): void {
    const { leader } = this.#context;
    if (leader.role !== "leader" || leader.stoppedBy !== undefined) return settle(leader.refusal());
    const fenced = this.#fences.check(batch.producer);
    if (fenced !== undefined) return settle(fenced);
    this.gather(newEntry("data", batch, settle));
  }

  /** Adds an entry to the next group, or refuses it and returns false if there is no room. */
  gather(entry: ProposedEntry): boolean {
    if (!this.#queue.gather(entry)) {
      entry.settle?.(this.#context.leader.refusal("backpressure"));
      return false;
    }
    // Appends wait until the end of this turn of the event loop, so that they share a sync.
    if (this.#queue.gathered === 1) this.#context.scheduler.defer(() => this.#flush());
    return true;
  }

  /**
   * Proposes the gathered appends. It runs in a task of its own, where the core of a leader is
   * idle. So the core has accepted or refused each group before the next append is checked.
   */
  #flush(): void {
    if (!this.#open || this.#paused || this.#context.leader.role !== "leader") return;
    if (this.#isLoading) return;

    let group = emptyGroup();
    const proposeGroup = () => {
      this.#proposeAndAnswer(group);
      group = emptyGroup();
    };

    const encrypts = this.#features.cipher?.encryptor !== undefined;
    const taken = this.#queue.takeGathered(encrypts ? ENCRYPTED_AT_ONCE : undefined);
    for (const [at, append] of taken.entries()) {
      // When disks are full, the Raft core accepts a group of entries only if all of them help to
      // free space (`makesRoom`). So an entry that frees space is never grouped with one that does
      // not.
      const first = group.entries[0];
      if (first !== undefined && append.makesRoom !== first.makesRoom) proposeGroup();

      // A condition on a key may have to wait for the disk.
      const asksKey = this.#open && append.expect?.lastKeyOffset !== undefined;
      const loading = asksKey ? this.admission.load(taken, at) : undefined;
      if (loading !== undefined) {
        this.#flushAfter(loading, taken.slice(at));
        return proposeGroup();
      }

      this.#admit(append, group);
      if (group.bytes >= GROUP_BYTES) proposeGroup();
    }

    proposeGroup();
    if (this.#queue.gathered > 0) this.#context.scheduler.defer(() => this.#flush());
  }

  /** Adds an append to the group, unless it is refused or can be answered without an entry. */
  #admit(append: ProposedEntry, group: NextGroup): void {
    // Since the append was gathered, its producer may have opened a newer connection, or one of
    // its appends may have been refused, also in the group that was just proposed.
    const fenced = this.#fences.check(append.producer);
    if (fenced !== undefined) {
      this.#context.progress.failed(1, fenced);
      append.settle?.(fenced);
      return;
    }

    const refusal = append.type === "data" ? this.#features.checkAppend(append) : undefined;
    if (refusal?.retryable === true) return this.#refuseForNow(append, refusal);
    if (refusal !== undefined) return append.settle?.(refusal);

    const answer = needsAdmission(append)
      ? (group.checks ??= this.admission.group(group.entries)).admit(append, group.records)
      : undefined;
    if (answer !== undefined) {
      group.answers.push({ append, answer, after: group.entries.length });
      return;
    }

    group.entries.push(append);
    group.records += append.recordCount;
    group.bytes += append.bytes;
  }

  #proposeAndAnswer({ answers, entries }: NextGroup): void {
    if (entries.length > 0) this.#propose(entries);

    // Entries that the core refused were not written, so an answer that depends on them would be
    // wrong.
    const cut = this.#refusedSuffixes.get(entries);
    for (const { append, answer, after } of answers) {
      if (cut !== undefined && cut.from < after) this.#refuseForNow(append, cut.error);
      else if (append.settle !== undefined) this.answerWithoutEntry(answer, append.settle);
    }
  }

  /** Gives a group to the core. `Effects` then calls `Stamper.stamp`, `rejected`, or both. */
  #propose(group: readonly ProposedEntry[]): void {
    if (this.#context.leader.lostEntry !== undefined) return this.rejected(group, 0, "notLeader");

    const hasRecords = group.some(({ recordCount }) => recordCount > 0);
    const lack = hasRecords ? this.lackOfRoom() : undefined;
    if (lack !== undefined) {
      return this.#refuseFrom(group, 0, lack, ({ rights }) => this.#features.lackOfRoom(rights));
    }

    try {
      for (const entry of group) checkReadable(entry);
    } catch (thrown) {
      this.#context.unexpected(thrown);
      return this.#refuseFrom(group, 0, copyError(LogError.from(thrown), { outcome: "failed" }));
    }
    const manyLogsBusy = this.#context.budgets.busyLogs.areMany;
    this.#context.core.post({ type: "proposed", proposals: group, manyLogsBusy }, { group });
  }

  /**
   * Acknowledges the appends up to the entry `index`, which was just applied and has the term
   * `ofTerm`.
   */
  acknowledge(index: LogIndex, ofTerm: Term | undefined): void {
    if (this.#queue.waiting === 0) return;
    this.#context.progress.acknowledging(index, ofTerm);
    // This leader stamped all waiting appends, so they were committed in its term.
    this.#queue.acknowledge(index, this.#context.leader.term);
  }

  /** Called when the core refuses the entries of `group` from position `from` on. */
  rejected(group: readonly ProposedEntry[], from: number, reason: RejectReason): void {
    this.#context.progress.rejected(group.length - from, reason);
    const { core, leader } = this.#context;
    const error =
      reason === "storageFull" ? leader.storageFull(core.status()) : leader.refusal(reason);
    this.#refuseFrom(group, from, error);
  }

  /** @param errorFor returns an error that tells the caller of one append more than `error` does */
  #refuseFrom(
    group: readonly ProposedEntry[],
    from: number,
    error: LogError,
    errorFor?: (append: ProposedEntry) => LogError | undefined,
  ): void {
    this.#refusedSuffixes.set(group, { from, error });
    this.#context.progress.failed(group.length - from, error);
    for (const append of group.slice(from)) this.#refuseForNow(append, errorFor?.(append) ?? error);
  }

  /** Refuses an append that its producer may send again. */
  #refuseForNow({ producer, settle }: ProposedEntry, error: LogError): void {
    // Later appends of the same producer may be waiting already. Refuse those too, so that they
    // cannot overtake this one.
    if (producer !== undefined) this.#fences.close(producer.id);
    settle?.(error);
  }

  /** Begins to accept appends if the no-op of this term and the first entries are applied. */
  openSoon(): void {
    if (this.#open || this.#context.leader.role !== "leader") return;
    this.#context.scheduler.defer(() => this.#tryOpen());
  }

  #tryOpen(): void {
    const { leader } = this.#context;
    if (this.#open || leader.role !== "leader" || !this.#context.core.status().ready) return;
    if (!this.#beginning.isDone) return this.#beginning.begin();
    if (this.#features.cipher?.adoptKey() === false) return;

    this.#open = true;
    this.admission.begin();
    this.#context.tracer.trace("leader.ready", {
      highWatermark: this.#context.state.highWatermark,
    });
    leader.ready();
    this.#flush();
  }

  /**
   * Called at every change of role, term or leader.
   * @param led whether this node was the leader before
   */
  leaderChanged(led: boolean): void {
    const { leader } = this.#context;
    const lost = leader.lostEntry;
    if (lost !== undefined && this.pending > 0) this.#abandon(withUnknownOutcome(lost), lost);
    if (leader.role === "leader") return;
    this.#open = false;
    this.#beginning.steppedDown();
    this.#fences.clear();
    if (led) this.#abandon(leader.lost(), leader.refusal());
  }

  close(error: LogError): void {
    this.#open = false;
    this.#abandon(withUnknownOutcome(error), error);
  }

  #abandon(unknown: LogError, failed: LogError): void {
    const { progress } = this.#context;
    progress.lost(this.#queue.waiting);
    progress.failed(this.#queue.gathered, failed);
    this.#queue.abandon(unknown, failed);
    progress.abandoned();
  }

  /** Keeps new appends waiting, while the leadership is transferred. */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#context.scheduler.defer(() => this.#flush());
  }

  /** Whether this node leads and accepts appends. */
  get open(): boolean {
    return this.#open;
  }

  /** Returns the error with which a feature refuses all records, to leave room to other logs. */
  lackOfRoom(): LogError | undefined {
    return this.#features.lackOfRoom();
  }

  /** Whether new appends wait, because the leadership is being transferred. */
  get paused(): boolean {
    return this.#paused;
  }

  /** The number of appends that are not acknowledged yet. */
  get pending(): number {
    return this.#queue.gathered + this.#queue.waiting;
  }

  /**
   * Proposes these entries at once, as one group, ahead of the gathered appends. After an error of
   * the last entry, those before it may still be committed.
   */
  propose(group: readonly ProposedEntry[]): void {
    // During a transfer, the core refuses a change of the members, so that it counts as failed.
    const isPaused = this.#paused && group[0]?.type !== "config";
    if (this.#open && !isPaused) return this.#propose(group);
    const refusal = this.#context.leader.refusal(this.#open ? "transferring" : undefined);
    for (const { settle } of group) settle?.(refusal);
  }

  /**
   * Appends these entries as one group, and resolves with the place of the last one once it is
   * applied. Entries that help to free space are accepted on full disks, too. Only a leader that
   * accepts appends accepts this call.
   */
  appendMaintenance(entries: readonly MaintenanceEntry[]): Promise<AppendAck> {
    if (!this.#open) return Promise.reject(this.#context.leader.refusal());
    const done = Promise.withResolvers<AppendAck>();
    this.#propose(ownEntries(entries, settleOf(done)));
    return done.promise;
  }

  /**
   * Accepts only this epoch of the producer from now on. The returned `barrier` is the log's next
   * offset. A producer that reconnects looks below it for its unacknowledged appends.
   * @throws LogError NOT_LEADER | NO_QUORUM | UNAVAILABLE | PRODUCER_FENCED
   */
  openProducer(id: number, epoch: number): ProducerOpened {
    const { leader } = this.#context;
    if (!this.#open || leader.stoppedBy !== undefined) throw leader.refusal();
    this.admission.checkEpoch(id, epoch);
    this.#fences.open(id, epoch);
    return { term: this.#context.leader.term, barrier: this.#context.log.tail.nextOffset };
  }

  recordLimit(): RecordLimit | undefined {
    const segmentRecords = this.#context.state.settings?.segmentRecords;
    if (segmentRecords === undefined) return undefined;
    const { nextOffset, rollRequested, segmentRecords: records } = this.#context.log.tail;
    const used = rollRequested || records >= segmentRecords ? 0 : records;
    return { segmentRecords, segmentBaseOffset: nextOffset - used, room: segmentRecords - used };
  }

  /**
   * Answers an append that did not enter the log. The answer waits until all stamped entries are
   * committed and a majority has confirmed this leader. Until then those entries may still be lost,
   * and another leader may have written more.
   */
  answerWithoutEntry(answer: DeferredAnswer, settle: AppendCallback): void {
    const { leader, log, state } = this.#context;
    const lost = () => {
      const result = answer();
      const isNowhere = result instanceof LogError && result.outcome === "failed";
      settle(isNowhere ? leader.refusal() : leader.lost());
    };
    const confirm = () => void this.#gate.pass().then(() => settle(answer()), lost);

    const { index } = log.tail.last;
    if (state.appliedIndex >= index) return confirm();
    const committed: AppendCallback = (result) => (result instanceof LogError ? lost() : confirm());
    this.#queue.stamped(committed, index, log.tail.nextOffset);
  }

  /** Keeps `appends` and all later ones waiting, so that none overtakes another. */
  #flushAfter(loading: Promise<void>, appends: readonly ProposedEntry[]): void {
    const { fail, scheduler } = this.#context;
    this.#queue.putBack(appends);
    this.#isLoading = true;
    const resume = () => {
      this.#isLoading = false;
      this.#flush();
      if (!this.#isLoading) this.admission.unload();
    };
    loading.then(() => scheduler.defer(resume), fail);
  }
}

function emptyGroup(): NextGroup {
  return { entries: [], answers: [], records: 0, bytes: 0, checks: undefined };
}

function withUnknownOutcome(error: LogError): LogError {
  return copyError(error, { outcome: "unknown" });
}
