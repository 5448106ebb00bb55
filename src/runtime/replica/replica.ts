import type { LogIndex, NodeId, Term } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import type { LogError } from "../../common/errors.ts";
import { membersOf } from "../../common/membership.ts";
import type { BatchRun } from "../../common/scene/scene.ts";
import type { Configuration, LogTerms } from "../../raft/index.ts";
import { decodeStateImage, type KeyInForce, type LogState } from "../../statemachine/log-state.ts";
import type { LogSettings } from "../../statemachine/settings.ts";
import type { Checkpoint } from "../../storage/types.ts";
import type { FetchAnswer, FetchRequest } from "../../transport/peer-transport.ts";
import { Cursors } from "./features/cursors/cursors.ts";
import { ProposalQueue } from "./appends/proposals.ts";
import { Applier } from "./applier.ts";
import type { CoreLoop } from "./core-loop.ts";
import { Effects } from "./effects.ts";
import { type HeaderCheck, headerCheckOf } from "./features/state-machine/embedded-state.ts";
import { needKeys } from "./features/encryption/encryption.ts";
import { settingsInForce } from "./cluster-versions.ts";
import { EntryRepair } from "./repair/entry-repair.ts";
import { Fitness } from "./guards/fitness.ts";
import { KeyIndex } from "./features/key-index/key-index.ts";
import { StoredConsumers } from "./features/holds/stored-consumers.ts";
import { KeyRetirement } from "./features/encryption/key-retirement.ts";
import { LeaderDuties } from "./appends/leader-duties.ts";
import type { Leadership } from "./leadership.ts";
import { checkpointRoom, withLongerSegments } from "./checkpoints/large-state.ts";
import type { DueWorkApi, ReplicaApi } from "./replica-api.ts";
import type { RestoredState } from "./checkpoints/checkpoints.ts";
import { Cleaner } from "./truncation/cleaner.ts";
import { LogMaintenance } from "./truncation/log-maintenance.ts";
import { MaintenanceCommands } from "./truncation/maintenance-commands.ts";
import { PurgeDeadline } from "./features/compaction/purge-deadline.ts";
import { Purges } from "./features/compaction/purges.ts";
import { RemoteTier } from "./features/remote-storage/remote-tier.ts";
import { MAX_HELD_BACK_SEGMENTS } from "./truncation/retention.ts";
import { Rolls } from "./truncation/rolls.ts";
import { StoppedState } from "./features/state-machine/stopped-state.ts";
import { TransferPins } from "./truncation/transfer-pins.ts";
import { MemberChanges } from "./members/member-changes.ts";
import { LeadershipTransfer } from "./members/transfer.ts";
import { PeerMessages } from "./peer-messages.ts";
import { Queues } from "./features/queues/queues.ts";
import { CompactedKeys } from "./features/compaction/compacted-keys.ts";
import { LogReader } from "./reads/log-reader.ts";
import type { Replay, ReplicaContext } from "./replica-context.ts";
import { ReplicaReports } from "./observers/replica-reports.ts";
import type { Rest } from "./features/named-logs/rest.ts";
import { FileRepair } from "./repair/file-repair.ts";
import { Settings } from "./settings.ts";
import { FileServer } from "./snapshots/file-server.ts";
import { SnapshotReceiver } from "./snapshots/receiver.ts";
import { SnapshotSender } from "./snapshots/sender.ts";

/**
 * One replicated log on this node: the consensus core, the log, and everything that connects them
 * with each other, with clients and with the replicas of the same log on other nodes.
 */
export class Replica implements ReplicaApi {
  readonly core: CoreLoop;
  readonly leader: Leadership;
  readonly rest: Rest;
  /** The state that follows from the applied entries. */
  readonly state: LogState;
  readonly messages: PeerMessages;
  readonly proposals: ProposalQueue;
  readonly checkHeaders: HeaderCheck | undefined;
  readonly consumers: StoredConsumers;
  readonly cursors: Cursors;
  readonly queues: Queues;
  readonly transfer: LeadershipTransfer;
  readonly fitness: Fitness;
  readonly reader: LogReader;
  readonly compactedKeys: CompactedKeys;
  readonly keyIndex: KeyIndex;
  readonly settings: Settings;
  readonly duties: LeaderDuties;
  readonly rolls: Rolls;
  readonly purges: Purges;
  readonly stoppedState: StoppedState;
  readonly retention: LogMaintenance;
  readonly maintenance: MaintenanceCommands;
  readonly members: MemberChanges;
  readonly snapshotSender: SnapshotSender;
  readonly snapshotReceiver: SnapshotReceiver;
  readonly fileRepair: FileRepair;
  readonly fileServer: FileServer;
  readonly reports: ReplicaReports;
  readonly dueWork: DueWorkApi = {
    order: () => this.#orderDueWork(),
    isOrdering: () =>
      (this.leader.role === "leader" && !this.proposals.open && !this.leader.stoppedBy) ||
      this.proposals.pending > 0 ||
      this.purges.isOrdering ||
      this.stoppedState.isSearching ||
      this.settings.isCopying ||
      this.#context.log.segments().at(-2)?.state === "closed",
    skipDowntime: () => this.duties.skipDowntime(),
    hasOverdue: () => this.retention.hasOverdue,
    expireOverdue: () => this.retention.expireOverdue(),
    isCleaning: () => this.#cleaner.isRunning || this.compactedKeys.delaysCompaction,
    isMoving: () => this.#tier.isMoving,
  };
  readonly #context: ReplicaContext;
  /**
   * The state that was restored from disk at startup. Its unapplied entries are left out, because
   * only the applier needs them.
   */
  readonly #restored: Omit<RestoredState, "changes">;
  readonly #cleaner: Cleaner;
  readonly #keyRetirement: KeyRetirement;
  readonly #purgeDeadline: PurgeDeadline;
  readonly #tier: RemoteTier;
  readonly #applier: Applier;
  readonly #effects: Effects;
  readonly #entryRepair: EntryRepair;
  /** The revision of the state that the parts know. Undefined if they must read it again. */
  #revision: number | undefined;
  /** The optional parts that need every applied entry at this revision. */
  #recordWaiters: readonly { applied(): void }[] = [];
  #tracedSettings: LogSettings | undefined;
  /** The newest committed configuration that the replica has acted on. */
  #configuration: Configuration | undefined;
  /** The id that this node's disk had when a committed entry last named it as a member. */
  #memberDiskId: string | undefined;
  #followedVersion = 0;
  /** The log's keys, as of the last check that this node has them all. */
  #encryptionKeys: readonly KeyInForce[] | undefined;
  #tracedKey: KeyInForce | undefined;
  /** The corruption that was last traced as not repaired. */
  #unrepaired: string | undefined;
  #onStateChange: (() => void) | undefined;
  #mayRest = false;
  #started = false;
  #ended: Promise<void> = Promise.resolve();

  /** Creates and connects the parts. `openReplica` calls this when it has recovered the log. */
  constructor(context: ReplicaContext, core: CoreLoop, restored: RestoredState) {
    this.#context = context;
    const { changes: _changes, ...kept } = restored;
    this.#restored = kept;
    this.#tracedKey = restored.state.encryptionKeys.at(-1);
    this.core = core;
    this.leader = context.leader;
    this.rest = context.rest;
    this.state = context.state;

    this.reader = new LogReader(context);
    this.compactedKeys = new CompactedKeys(context, this.reader, () => this.#cleaner.wake());
    this.keyIndex = new KeyIndex(context, this.reader);

    this.proposals = new ProposalQueue(context, this.reader.gate, this);
    this.checkHeaders = headerCheckOf(context.embedded);
    this.consumers = new StoredConsumers(context, this.proposals, this.reader.gate, {
      holdTaken: () => this.retention.checkSoon(),
      needsSource: (id) => this.fitness.needsSource(id),
    });
    this.cursors = new Cursors(context, this.proposals, this.reader.gate, this.consumers);
    this.transfer = new LeadershipTransfer(context, this.proposals);
    this.queues = new Queues(context, this.proposals, this.reader.gate, this.consumers);
    this.messages = new PeerMessages(context);

    this.settings = new Settings(context, this.proposals);
    this.#keyRetirement = new KeyRetirement(context, this.proposals);
    this.duties = new LeaderDuties(context, this.proposals, () => this.queues.timeJumped());
    this.rolls = new Rolls(context, this.proposals);
    this.stoppedState = new StoppedState(context, this.reader, () => this.retention.checkSoon());
    this.purges = new Purges(context, this.proposals, this.rolls);

    const pins = new TransferPins((worthBytes) => maxTransferPinBytes(context, worthBytes));
    const tier = new RemoteTier(context, this, () => this.#cleaner.wake());
    this.#tier = tier;
    this.#cleaner = new Cleaner(context, pins, tier, this.compactedKeys);
    this.#purgeDeadline = new PurgeDeadline(context, this.#cleaner);
    this.#applier = new Applier(context, this.#cleaner.checkpointer, (index, term) =>
      this.#applied(index, term),
    );

    this.#entryRepair = new EntryRepair(context, this.#applier, () => this.#followCorruption());
    this.fileRepair = new FileRepair(context, this.#cleaner);
    this.fileServer = new FileServer(context);
    this.snapshotSender = new SnapshotSender(context, pins, this.fileRepair);
    this.snapshotReceiver = new SnapshotReceiver(context, this.#cleaner, (checkpoint, keepSuffix) =>
      this.#restore(checkpoint, keepSuffix),
    );

    this.retention = new LogMaintenance(context, this, this.#cleaner, tier);
    this.maintenance = new MaintenanceCommands(context, this, this.#cleaner, [
      this.snapshotSender,
      this.snapshotReceiver,
      this.fileRepair,
    ]);
    this.members = new MemberChanges(context, this.proposals, this.transfer, this.snapshotSender);
    this.fitness = new Fitness(context, this, tier);

    const tasks = {
      cleaner: this.#cleaner,
      keyRetirement: this.#keyRetirement,
      purgeDeadline: this.#purgeDeadline,
      tier,
    };
    this.reports = new ReplicaReports(context, this, tasks, restored.committed?.index ?? 0);

    this.#effects = new Effects(context, this, this.#applier);
    core.attach((effect, payload) => this.#effects.run(effect, payload));
    this.leader.onChange((led) => this.#leaderChanged(led));

    // A configuration was committed if another one follows it.
    for (const committed of [this.state.configuration, ...restored.configurations.slice(0, -1)]) {
      this.#noteMembership(committed);
    }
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
    this.compactedKeys.applied();
    this.keyIndex.applied();
    this.retention.start(this.#restored);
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

  get isResting(): boolean {
    return this.rest.isResting;
  }

  /** Does all periodic work of the replica. Returns whether it should be called again soon. */
  check(): boolean {
    this.#orderDueWork();
    // `open` does this itself, unless the log was not ready in time.
    if (!this.settings.areChanging) this.duties.skipDowntime();

    const urgent = [
      this.retention.isUrgent,
      this.settings.differFromTopic,
      this.duties.isUrgent,
      this.fitness.check(),
      this.members.check(),
      this.snapshotSender.followers.check(),
    ];
    this.#context.validation.handshakes.resume();
    return urgent.includes(true);
  }

  #orderDueWork(): void {
    this.#cleaner.tick();
    this.#tier.wake();

    if (this.leader.role === "leader") {
      this.rest.reportContacts();
      this.duties.check();
      this.#keyRetirement.check();
      this.settings.followTopic();
      if (!this.settings.areChanging) this.purges.orderIfDue(this.stoppedState);
    }

    this.#purgeDeadline.review();
    this.retention.checkRetention();
  }

  saveCommit(): boolean {
    return this.#context.log.saveCommit() !== undefined;
  }

  /** Calls `listener` whenever the revision of `state` may have risen. */
  onStateChange(listener: () => void): void {
    this.#onStateChange = listener;
  }

  /**
   * Whether this node is the leader, and its membership is committed and does not include `nodeId`.
   */
  hasRemoved(nodeId: NodeId): boolean {
    const { commitIndex, configuration, ready } = this.core.status();
    const { index, membership } = configuration;
    return ready && index > 0 && index <= commitIndex && !membersOf(membership).has(nodeId);
  }

  /**
   * Whether a committed entry has ever named this node's disk as a member. If not, the node may
   * have received its log from a leader that then lost the entry that added the node.
   */
  get wasMember(): boolean {
    return this.#memberDiskId === this.#context.directory.identity.current.diskId;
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
    this.#ended = this.retention.stop();
    this.members.stop(error);
    this.fitness.stop();
    this.transfer.stop(error);
    this.queues.stop(error);
    this.proposals.close(error);
    this.compactedKeys.stop();
    this.keyIndex.stop();
    this.reader.close();
  }

  /** Waits for disk work to end, and closes the files. Must be called after `stop`. */
  async close(): Promise<void> {
    await this.#ended;
    await this.keyIndex.close();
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
      this.retention.steppedDown();
    }

    this.proposals.leaderChanged(led);
    this.cursors.leaderChanged(led);
    this.queues.leaderChanged();
    this.transfer.leaderChanged();
    this.members.leaderChanged();
    if (!led && leads) this.#entryRepair.askAgain();
  }

  /**
   * Tells the other parts that all entries up to `index` are applied. Entries that only have
   * records wake only the parts that wait for records. The order of these calls is visible in the
   * trace.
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
    if (isRevised) this.#reviewRecordWaiters();
    else for (const part of this.#recordWaiters) part.applied();

    core.post({ type: "applied", index });
    this.retention.applied();
    if (isRevised) this.#announceState();
    this.proposals.openSoon();
  }

  /** Adopts the settings, keys, version and members, before any caller learns of them. */
  #followState(): void {
    const { budgets, replay, state, tracer } = this.#context;
    if (state.settings !== this.#tracedSettings) {
      this.#tracedSettings = state.settings;
      tracer.trace("settings.applied", { ...state.settings });
      // Request the periodic check of all logs on this node, so that the topic's other partitions
      // copy the new settings.
      budgets.checks.alert();
    }

    if (replay.isOver) this.#followKeys();
    this.#followVersion(state.clusterVersion);
    this.#allowRest(state.clusterVersion);
    this.#followMembers(state.configuration);
  }

  /** Wakes the parts that only some logs use, and notes which of them wait for records now. */
  #reviewRecordWaiters(): void {
    const parts = [this.compactedKeys, this.keyIndex, this.snapshotReceiver];
    for (const part of parts) part.applied();
    this.#recordWaiters = parts.filter((part) => part.waitsForRecords);
  }

  /** Wakes the parts whose work follows from the state alone, and never from records. */
  #announceState(): void {
    this.#context.remote.applied();
    this.retention.stateChanged();
    this.consumers.applied();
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
    this.#forgetRemovedDisks();
    this.#cleaner.wake();
    // The keys were not checked during the replay.
    this.#revision = undefined;
  }

  /** Reports corruption that the other nodes could not repair, whenever that changes. */
  #followCorruption(): void {
    const { leader, tracer, unrepaired } = this.#context;
    const found = unrepaired.status();
    if (found !== undefined && found.what !== this.#unrepaired) {
      tracer.trace("entry.unrepaired", { reason: found.what, fix: found.fix });
    }
    this.#unrepaired = found?.what;
    const { stopError } = unrepaired;
    if (stopError?.message === leader.stoppedBy?.message) return;
    leader.stopped(stopError);
    if (leader.lostEntry !== undefined) this.reader.gate.refuse(leader.lostEntry);
  }

  #followVersion(version: number): void {
    // More entries may be applied before the disk has stored the version.
    if (version <= Math.max(this.#followedVersion, this.#context.validation.clusterVersion)) return;
    this.#followedVersion = version;
    this.#context.tracer.trace("cluster.upgraded", { version });
    this.#context.validation.reachedVersion(version).catch(this.#context.fail);
  }

  #allowRest(version: number): void {
    const { core, transport } = this.#context;
    if (this.#mayRest || version < SINCE_VERSION.rest || transport.rest === undefined) return;
    this.#mayRest = true;
    core.post({ type: "restAllowed" });
  }

  #followKeys(): void {
    const { fail, state, tracer } = this.#context;
    const keys = state.encryptionKeys;
    if (keys === this.#encryptionKeys) return;

    const before = this.#tracedKey;
    const newest = keys.at(-1);
    this.#encryptionKeys = keys;
    this.#tracedKey = newest;

    try {
      needKeys(this.#context, keys, state.logStartOffset, Number.POSITIVE_INFINITY);
      // Compare the encryption keys by value, because installing a snapshot replaces the list even
      // if the keys are the same, or if there are none.
      const isSame = newest?.keyId === before?.keyId && newest?.from === before?.from;
      if (newest !== undefined && !isSame) tracer.trace("key.changed", { ...newest });
    } catch (thrown) {
      fail(thrown);
    }
  }

  #followMembers(configuration: Configuration | undefined): void {
    if (configuration === undefined || configuration === this.#configuration) return;
    this.#configuration = configuration;
    this.#noteMembership(configuration);
    this.members.applied();
    this.members.advance();
    this.#forgetRemovedDisks();
  }

  #forgetRemovedDisks(): void {
    const { fail, replay, state, validation } = this.#context;
    if (replay.isOver && state.configuration !== undefined) {
      validation.marks.membersCommitted(state.configuration.membership).catch(fail);
    }
  }

  /** Until an entry names the members and their disks, they are those that founded the cluster. */
  #noteMembership(committed: Configuration | undefined): void {
    const { cluster, diskId, nodeId } = this.#context.directory.identity.current;
    if (committed !== undefined && !membersOf(committed.membership).has(nodeId)) return;
    const named = [...(committed?.membership.nodes ?? []), ...(cluster?.voters ?? [])];
    if (named.find((one) => one.nodeId === nodeId)?.diskId === diskId) this.#memberDiskId = diskId;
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
    this.#noteMembership(state.configuration);

    if (!keepSuffix) this.#applier.reset();
    if (!keepSuffix) this.#context.progress.truncated(0);
    this.#cleaner.checkpointer.replaced(keepSuffix ? last.index : Number.POSITIVE_INFINITY);

    this.compactedKeys.applied();
    this.keyIndex.applied();
    this.#context.remote.applied();
    this.retention.stateReplaced();
    this.reader.applied(false);

    core.post({ type: "faultyChanged", first: unrepaired.firstFaulty?.index });
    if (keepSuffix) this.#applier.prefixReplaced(last.index);
    this.#onStateChange?.();
  }
}

function maxTransferPinBytes(context: ReplicaContext, worthBytes: number): number {
  const { segmentBytes } = withLongerSegments(settingsInForce(context), context.state);
  // The leader keeps old segments for a follower that is catching up. If the leader's disk is
  // nearly full, it keeps fewer of them, because room for appends matters more.
  const extraBytes = context.budgets.lowDisk.isLow ? 0 : worthBytes;
  return MAX_HELD_BACK_SEGMENTS * segmentBytes + extraBytes;
}
