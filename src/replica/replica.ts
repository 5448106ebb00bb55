import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { LogError } from "../common/errors.ts";
import type { BatchRun } from "../common/scene/scene.ts";
import type { LogEnds, LogTerms } from "../raft/index.ts";
import { decodeStateImage, type LogState } from "../statemachine/log-state.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { Checkpoint } from "../storage/types.ts";
import type { FetchAnswer, FetchRequest } from "../transport/peer-transport.ts";
import type { CheckedBatch } from "./appends/append-api.ts";
import { LeaderDuties } from "./appends/leader-duties.ts";
import { ProposalQueue } from "./appends/proposals.ts";
import { Applier } from "./applier.ts";
import type { RestoredState } from "./checkpoints/checkpoints.ts";
import { checkpointRoom } from "./checkpoints/large-state.ts";
import { VersionFollower } from "./cluster-versions.ts";
import type { CoreLoop } from "./core-loop.ts";
import type { Timeouts } from "./deadline.ts";
import { Effects } from "./effects.ts";
import { type Feature, Features } from "./feature.ts";
import { Fitness } from "./guards/fitness.ts";
import type { Leadership } from "./leadership.ts";
import { CommittedMembers } from "./members/committed-members.ts";
import { MemberChanges } from "./members/member-changes.ts";
import { LeadershipTransfer } from "./members/transfer.ts";
import { ReplicaReports } from "./observers/replica-reports.ts";
import { PeerMessages } from "./peer-messages.ts";
import { LogReader } from "./reads/log-reader.ts";
import { EntryRepair } from "./repair/entry-repair.ts";
import { FileRepair } from "./repair/file-repair.ts";
import type { PlainReplicaApi } from "./replica-api.ts";
import type { Replay, ReplicaContext } from "./replica-context.ts";
import { Settings } from "./settings.ts";
import { FileServer } from "./snapshots/file-server.ts";
import { SnapshotReceiver } from "./snapshots/receiver.ts";
import { SnapshotSender } from "./snapshots/sender.ts";
import { Rolls } from "./truncation/rolls.ts";
import { Truncation } from "./truncation/truncation.ts";

/** The context of a replica, as the replica itself sees it. */
export type OwnContext = ReplicaContext & { readonly core: CoreLoop };

/**
 * One plain replicated log on this node: the consensus core, the log, and everything that connects
 * them with each other, with clients and with the replicas of the same log on other nodes.
 */
export class Replica implements PlainReplicaApi {
  readonly features = new Features();
  readonly core: CoreLoop;
  readonly leader: Leadership;
  /** The state that follows from the applied entries. */
  readonly state: LogState;
  readonly messages: PeerMessages;
  readonly reader: LogReader;
  readonly proposals: ProposalQueue;
  readonly settings: Settings;
  readonly duties: LeaderDuties;
  readonly rolls: Rolls;
  readonly truncation: Truncation;
  readonly snapshotSender: SnapshotSender;
  readonly snapshotReceiver: SnapshotReceiver;
  readonly fileRepair: FileRepair;
  readonly fileServer: FileServer;
  readonly transfer: LeadershipTransfer;
  readonly members: MemberChanges;
  readonly committedMembers: CommittedMembers;
  readonly fitness: Fitness;
  readonly reports: ReplicaReports;

  readonly #context: ReplicaContext;
  /**
   * The state that was restored from disk at startup. Its unapplied entries are left out, because
   * only the applier needs them.
   */
  readonly #restored: Omit<RestoredState, "changes">;
  readonly #applier: Applier;
  readonly #effects: Effects;
  readonly #entryRepair: EntryRepair;
  readonly #version: VersionFollower;
  /** The revision of the state that the parts know. Undefined if they must read it again. */
  #revision: number | undefined;
  /** The features that need every applied entry at this revision of the state. */
  #recordWaiters: readonly Feature[] = [];
  #tracedSettings: LogSettings | undefined;
  #onStateChange: (() => void) | undefined;
  #started = false;
  #ended: Promise<void> = Promise.resolve();

  /**
   * Creates and connects the parts. `openReplica` has this called when it has recovered the log.
   * @param timeoutsOf lets the owner delay the timeouts of the core
   */
  constructor(
    context: OwnContext,
    restored: RestoredState,
    timeoutsOf?: (proposals: ProposalQueue) => Timeouts,
  ) {
    const { core } = context;
    const { features } = this;
    const { changes: _changes, ...kept } = restored;
    this.#context = context;
    this.#restored = kept;
    this.core = core;
    this.leader = context.leader;
    this.state = context.state;

    // Reads, appends and the messages of peers.
    this.reader = new LogReader(context, features);
    this.proposals = new ProposalQueue(context, this.reader.gate, features);
    this.messages = new PeerMessages(context);
    this.settings = new Settings(context, this.proposals, features);
    this.#version = new VersionFollower(context);
    this.duties = new LeaderDuties(context, this.proposals, features);
    this.rolls = new Rolls(context, this.proposals);
    const { messages, proposals, reader, rolls, settings } = this;

    // Committed entries change the state, whose checkpoints let the log be truncated.
    this.truncation = new Truncation(context, { features, proposals, rolls, settings });
    this.#applier = new Applier(context, this.truncation.checkpointer, (index, term) =>
      this.#applied(index, term),
    );

    // Other nodes supply what is corrupt or missing.
    this.#entryRepair = new EntryRepair(context, this.#applier, reader.gate);
    this.fileRepair = new FileRepair(context, this.truncation);
    this.fileServer = new FileServer(context);
    this.snapshotSender = new SnapshotSender(context, this.truncation.pins, this.fileRepair);
    this.snapshotReceiver = new SnapshotReceiver(
      context,
      this.truncation,
      (checkpoint, keepSuffix) => this.#restore(checkpoint, keepSuffix),
    );

    // An operator changes the leader and the members.
    this.transfer = new LeadershipTransfer(context, proposals);
    this.members = new MemberChanges(context, proposals, this.transfer, this.snapshotSender);
    this.committedMembers = new CommittedMembers(context, this.members, restored.configurations);

    // A guard and an observer watch all of that.
    const { fileRepair, snapshotReceiver, snapshotSender, transfer, truncation } = this;
    const shared = { features, messages, proposals, reader, snapshotSender };
    this.fitness = new Fitness(context, { features, fileRepair, transfer });
    const observed = { ...shared, core, fileRepair, fitness: this.fitness, truncation };
    this.reports = new ReplicaReports(context, observed, restored.committed?.index ?? 0);

    const timeouts = timeoutsOf?.(proposals) ?? { reached: () => core.post({ type: "timedOut" }) };
    const acting = { ...shared, snapshotReceiver, timeouts, transfer };
    this.#effects = new Effects(context, acting, this.#applier);
    core.attach((effect, payload) => this.#effects.run(effect, payload));
    this.leader.onChange((led) => this.#leaderChanged(led));
    this.#applier.recovered(restored);
  }

  start(): void {
    const { core, directory, log, members, tracer } = this.#context;
    const { currentTerm, votedFor } = directory.hardState.current;
    const { configurations, unread } = this.#restored;
    const { last } = log.tail;

    this.#started = true;
    tracer.term = currentTerm;
    core.post({
      type: "started",
      hardState: { currentTerm, votedFor },
      log: { ...log.terms(), configurations, unread },
      firstFaulty: log.corrupt[0]?.index,
      committed: this.#restored.committed?.index,
      knownCommit: log.knownCommit,
    });

    this.snapshotReceiver.start();
    for (const feature of this.features.all) feature.stateLoaded?.();
    this.truncation.start(this.#restored);
    this.#context.budgets.checks.add(this);

    for (const peer of members.peers) {
      const admitted = this.#context.validation.marks.isAdmitted(peer);
      core.post({ type: "peerAdmitted", peer, admitted });
    }

    this.#entryRepair.start();
    this.fileRepair.repairIfCorrupt();
    this.#context.budgets.scrubber?.add(this.#context);

    // If this node is the only voter, it has already begun the next term.
    tracer.trace("node.ready", { lastIndex: last.index, term: tracer.term });
  }

  get replay(): Readonly<Replay> {
    return this.#context.replay;
  }

  /**
   * How far this node tells the others that its log reaches. They hold back their votes for its
   * last entry, so a node that cannot campaign, and cannot be repaired, claims only its commits.
   */
  get claimedEnds(): LogEnds {
    const { ends } = this.core;
    return this.#context.unrepaired.barsCampaign ? { ...ends, last: ends.committed } : ends;
  }

  get isQuiescent(): boolean {
    return this.core.quiescence.isQuiescent;
  }

  /** Does all periodic work of the replica. Returns whether it should be called again soon. */
  check(): boolean {
    this.orderDueWork();

    const urgent = [
      ...this.features.all.map((feature) => feature.check?.()),
      this.truncation.isUrgent,
      this.duties.isUrgent,
      this.fitness.check(),
      this.members.check(),
      this.snapshotSender.followers.check(),
    ];

    // The readers of a follower that makes no progress move to another node.
    const { stall } = this.reports;
    if (stall !== undefined) this.reader.leftBehind(stall);
    this.#context.validation.handshakes.resume();
    return urgent.includes(true);
  }

  /** Starts the background work, and appends the control entries, that are due now. */
  orderDueWork(): void {
    this.truncation.tick();
    for (const feature of this.features.all) feature.wake?.();

    if (this.leader.role === "leader") {
      this.core.quiescence.reportContacts();
      this.duties.check();
    }

    this.truncation.checkRetention();
  }

  checkAppend(batch: CheckedBatch): LogError | undefined {
    return this.features.checkAppend(batch);
  }

  saveCommit(): boolean {
    return this.#context.log.saveCommit() !== undefined;
  }

  /** Calls `listener` whenever the revision of `state` may have risen. */
  onStateChange(listener: () => void): void {
    this.#onStateChange = listener;
  }

  /** Answers a peer that asks whether this node has an entry that the peer lacks. */
  fetch(from: NodeId, request: FetchRequest): Promise<FetchAnswer> {
    this.messages.confirmations.asked(from, request);
    this.snapshotSender.requested(from, request.index);
    return this.#entryRepair.answer(request);
  }

  /** The disk space that this log needs for its next checkpoints (saved copies of its state). */
  get checkpointRoom(): number {
    return checkpointRoom(this.state, this.#context.directory.checkpoints);
  }

  diskSpaceChanged(low: boolean): void {
    const { budgets, core, fail, remote } = this.#context;
    const { hasAllowance } = budgets.lowDisk;
    this.reports.diskSpaceChanged(low && !hasAllowance);
    core.post({ type: "diskSpaceChanged", low, hasAllowance });
    if (low) remote.freeSpace().catch(fail);
  }

  /** Starts the repair of newly found corruption. */
  corruptionFound(): void {
    // `start` repairs what was found while the log was recovered.
    if (this.#started) this.#entryRepair.start();
  }

  clusterVersion(): number {
    return this.state.clusterVersion;
  }

  terms(): LogTerms {
    return this.#context.log.terms();
  }

  newestBatches(from = 1): readonly BatchRun[] {
    return this.#context.log.newestBatches(from);
  }

  /** Stops the core and all sending. All waiting calls reject with `error`. */
  stop(error: LogError): void {
    this.core.stop();
    this.#context.budgets.checks.remove(this);
    this.#effects.stop();
    this.#applier.stop();
    this.#entryRepair.stop();
    this.#context.budgets.scrubber?.remove(this.#context);
    this.messages.confirmations.stop();
    this.snapshotSender.abort();
    this.snapshotReceiver.stop();
    this.fileRepair.stop();
    this.fileServer.stop();
    this.#ended = this.truncation.stop();
    this.members.stop(error);
    this.fitness.stop();
    this.transfer.stop(error);
    for (const feature of this.features.all) feature.stop?.(error);
    this.proposals.close(error);
    this.reader.close();
  }

  /** Waits for disk work to end, and closes the files. Must be called after `stop`. */
  async close(): Promise<void> {
    await this.#ended;
    for (const feature of this.features.all) if (feature.close) await feature.close();
    await this.snapshotReceiver.close();
    await this.fileRepair.close();
    await this.#context.remote.close();
    await this.#context.compacted.close();
    await this.#context.log.close();
  }

  #leaderChanged(led: boolean): void {
    const leads = this.leader.role === "leader";
    if (led && !leads) {
      this.#context.progress.steppedDown();
      this.#context.transport.closeStreams();
      this.snapshotSender.abort();
      this.rolls.abandon(this.leader.lost());
    }

    this.proposals.leaderChanged(led);
    // If the clocks have jumped since the last entry, the first append needs the new time.
    this.duties.updateTime();
    for (const feature of this.features.all) feature.leaderChanged?.(led);
    this.transfer.leaderChanged();
    this.members.leaderChanged();
    if (!led && leads) this.#entryRepair.askAgain();
  }

  /**
   * Tells the other parts that all entries up to `index` are applied. The order of these calls is
   * visible in the trace.
   */
  #applied(index: LogIndex, term: Term | undefined): void {
    const { core, leader, progress, state } = this.#context;
    progress.applied(index, term);
    if (term === leader.term) this.#endReplayIfCaughtUp();

    const isRevised = state.revision !== this.#revision;
    this.#revision = state.revision;
    if (isRevised) this.#followState();

    this.proposals.acknowledge(index, term);
    this.fitness.applied(index);
    this.reader.applied(term === leader.term);
    this.#tellFeatures(isRevised);
    // A transfer may break off at any time after a purge.
    if (state.purge !== undefined) this.snapshotReceiver.discardBefore(state.purge.index);

    core.post({ type: "applied", index });
    this.truncation.applied();
    if (isRevised) this.#announceState();
    this.proposals.openSoon();
  }

  /** Adopts the settings, keys, version and members, before any caller learns of them. */
  #followState(): void {
    const { budgets, core, state, tracer } = this.#context;
    if (state.settings !== this.#tracedSettings) {
      this.#tracedSettings = state.settings;
      tracer.trace("settings.applied", { ...state.settings });
      // Request the periodic check of all logs on this node, so that the topic's other partitions
      // copy the new settings.
      budgets.checks.alert();
    }

    this.features.cipher?.checkKeys();
    this.#version.follow(state.clusterVersion);
    core.quiescence.allow(core);
    this.committedMembers.follow();
  }

  /** Records alone wake only the features that wait for them, so the others cost nothing. */
  #tellFeatures(isRevised: boolean): void {
    const { all } = this.features;
    const woken = isRevised ? all : this.#recordWaiters;
    for (const feature of woken) feature.applied?.();
    if (isRevised) this.#recordWaiters = all.filter(({ waitsForRecords }) => waitsForRecords);
  }

  /** Wakes the parts whose work follows from the state alone, and never from records. */
  #announceState(): void {
    this.#context.remote.applied();
    this.truncation.stateChanged();
    for (const feature of this.features.all) feature.stateChanged?.();
    this.#onStateChange?.();
  }

  /** Does the work that had to wait for the present state. */
  #endReplayIfCaughtUp(): void {
    const { leader, log, members, replay } = this.#context;
    // A node that was cut off passes through old members again, long after its start.
    if (leader.role === "leader" || log.tail.last.index >= this.messages.lag.leaderCommit) {
      members.caughtUp();
    }

    if (replay.isOver || (leader.role !== "leader" && !this.messages.lag.hasCaughtUp)) return;
    replay.isOver = true;
    this.committedMembers.forgetRemovedDisks();
    this.truncation.wake();
    // The keys were not checked during the replay.
    this.#revision = undefined;
  }

  /**
   * Installs the state of a snapshot that has replaced the whole log or, with `keepSuffix`, only
   * the entries up to the snapshot's last one.
   */
  #restore({ start, state: image }: Checkpoint, keepSuffix: boolean): void {
    const { core, state, unrepaired } = this.#context;
    const { last, nextOffset } = start;
    if (!keepSuffix || state.appliedIndex < last.index) {
      state.install(decodeStateImage(image), { index: last.index, nextOffset });
    }
    this.committedMembers.stateReplaced();

    if (!keepSuffix) this.#applier.reset();
    if (!keepSuffix) this.#context.progress.truncated(0);
    this.truncation.checkpointer.replaced(keepSuffix ? last.index : Number.POSITIVE_INFINITY);

    for (const feature of this.features.all) feature.stateLoaded?.();
    this.#context.remote.applied();
    this.truncation.stateReplaced();
    this.reader.applied(false);

    core.post({ type: "faultyChanged", first: unrepaired.firstFaulty?.index });
    if (keepSuffix) this.#applier.prefixReplaced(last.index);
    this.#onStateChange?.();
  }
}
