import { addCompactedKeysGauge } from "../features/keys/compacted/compacted-keys.ts";
import { Compaction } from "../features/compaction/compaction.ts";
import { Compressor } from "../features/compression/compressor.ts";
import type { FeatureContext, LocalLogContext } from "../features/context.ts";
import { DeletionInterval } from "../features/deletion-interval.ts";
import { checkKeysAtStart } from "../features/encryption/encryption.ts";
import { LogEncryption } from "../features/encryption/log-encryption.ts";
import { NamedPositions } from "../features/groups/positions.ts";
import { addGroupGauges, groupStatistics } from "../features/groups/group-gauges.ts";
import type { SourceRanges } from "../features/holds/consumers.ts";
import { HeldRoom } from "../features/holds/held-room.ts";
import { Holds } from "../features/holds/holds.ts";
import { SourceLogs } from "../features/holds/source-logs.ts";
import type { StoredConsumers } from "../features/holds/stored-consumers.ts";
import { Keys } from "../features/keys/keys.ts";
import { addKeyIndexGauges } from "../features/keys/history/key-index.ts";
import { KeyRouting } from "../features/keys/key-routing.ts";
import { addLogGauges } from "../features/maintenance/log-statistics.ts";
import { MaintenanceCommands } from "../features/maintenance/maintenance-commands.ts";
import { addQueueGauges } from "../features/queues/queue-gauges.ts";
import { Queues } from "../features/queues/queues.ts";
import { remoteLogOf } from "../features/remote-storage/open-remote-log.ts";
import { RemoteTier } from "../features/remote-storage/remote-tier.ts";
import type { ReplicaApi } from "../features/replica-api.ts";
import { DueWork } from "../features/short-runs/due-work.ts";
import { StateMachine } from "../features/state-machine/state-machine.ts";
import type { StateMonitor } from "../features/state-machine/state-monitor.ts";
import { TopicSettings } from "../features/topics/topic-settings.ts";
import type { Configuration } from "../raft/index.ts";
import type { ProposalQueue } from "../replica/appends/proposals.ts";
import type { RestoredState } from "../replica/checkpoints/checkpoints.ts";
import { addReplicaGauges } from "../replica/observers/gauges.ts";
import type { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import { openReplica } from "../replica/open-replica.ts";
import type { PeerValidation } from "../replica/peers/peer-validation.ts";
import { type OwnContext, Replica } from "../replica/replica.ts";
import type { LogDirectory } from "../storage/log-directory.ts";
import { StaggeredTimeouts } from "./named-logs/staggered-timeouts.ts";

/** A replica with every feature that a log can turn on. */
export class FullReplica extends Replica implements ReplicaApi {
  readonly stateLag: StateMonitor | undefined;
  readonly sources: SourceLogs;
  readonly consumers: StoredConsumers;
  readonly positions: NamedPositions;
  readonly queues: Queues;
  readonly keys: Keys;
  readonly keyRouting: KeyRouting;
  readonly maintenance: MaintenanceCommands;
  readonly dueWork: DueWork;

  constructor(context: FeatureContext & OwnContext, restored: RestoredState) {
    // Only named logs take turns for their elections, because all logs depend on the default log.
    const staggered = (proposals: ProposalQueue) =>
      new StaggeredTimeouts(context, () => proposals.open);
    super(context, restored, context.policy.managesCluster ? undefined : staggered);
    const { proposals, reader, truncation } = this;

    this.sources = new SourceLogs(context, this.fitness);
    const holds = new Holds(context, this, this.sources);
    this.consumers = holds.consumers;
    this.positions = new NamedPositions(context, proposals, reader.gate, this.consumers);
    this.queues = new Queues(context, proposals, reader.gate, this.consumers);

    const state = new StateMachine(context, this);
    this.stateLag = state.monitor;

    this.keys = new Keys(context, reader, () => truncation.wake());
    const { compacted: compactedKeys, indexed } = this.keys;
    const compaction = new Compaction(context, this, compactedKeys, state.stopped);

    this.keyRouting = new KeyRouting(context, this);
    const topic = new TopicSettings(context, this);
    const tier = new RemoteTier(context, { proposals, settings: topic }, () => truncation.wake());

    const { queues } = this;
    const { compactor, purges } = compaction;
    const parts = {
      compactedKeys,
      compactor,
      keyVerifier: this.keyRouting.verifier,
      purges,
      queues,
      stoppedState: state.stopped,
      tier,
      topic,
    };
    this.maintenance = new MaintenanceCommands(context, this, parts);
    this.dueWork = new DueWork(context, this, parts);

    // The order shows in the trace. `DeletionInterval` counts each deletion that reaches it, so a
    // policy that holds deletions back must come before it.
    this.features.use([
      new LogEncryption(context, this),
      topic,
      this.keyRouting,
      this.keyRouting.verifier,
      this.sources,
      holds,
      new HeldRoom(context),
      state,
      new DeletionInterval(context),
      compaction,
      new Compressor(context, truncation),
      compactedKeys,
      indexed,
      this.keys,
      this.positions,
      queues,
      tier,
      this.dueWork,
    ]);
  }
}

/** Resolves when the node may call the members that it has found in its log. */
export type MembersCheck = (configuration: Configuration) => Promise<void>;

export function openFullReplica(
  context: LocalLogContext,
  directory: LogDirectory,
  validation: PeerValidation,
  checkMembers?: MembersCheck,
): Promise<FullReplica> {
  return openReplica(context, directory, validation, {
    remoteLog: (state) => remoteLogOf(context, directory, state),
    check: (recovered) => {
      checkKeysAtStart(context, recovered);
      const newest = recovered.restored.configurations.at(-1);
      return newest && checkMembers?.(newest);
    },
    build: (own, restored) =>
      new FullReplica({ ...context, ...own, budgets: context.budgets }, restored),
  });
}

/** Adds the gauges of a log. They have no samples while `replica` returns undefined. */
export function addGauges(
  metrics: NodeMetrics,
  replica: () => FullReplica | undefined,
  sources: SourceRanges,
): void {
  addLogGauges(metrics, () => replica()?.maintenance.statistics());
  addReplicaGauges(metrics, () => replica()?.reports.statistics());
  addCompactedKeysGauge(metrics, () => replica()?.keys.compacted);
  addKeyIndexGauges(metrics, () => replica()?.keys.indexed.statistics());
  addGroupGauges(metrics, () => {
    const found = replica();
    return found && groupStatistics(found.state, sources, found.positions);
  });
  addQueueGauges(metrics, () => replica()?.queues.statistics(sources));
}
