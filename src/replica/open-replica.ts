import { Raft, type RaftConfig } from "../raft/index.ts";
import type { LogState } from "../statemachine/log-state.ts";
import type { LogDirectory } from "../storage/log-directory.ts";
import { RemoteLog } from "../storage/remote/remote-log.ts";
import type { DiskIdentity } from "../storage/types.ts";
import type { RestoredState } from "./checkpoints/checkpoints.ts";
import { CoreLoop } from "./core-loop.ts";
import { LogTime } from "./guards/log-time.ts";
import { Leadership } from "./leadership.ts";
import type { LogContext } from "./log-context.ts";
import { LogEvents, traceCorrupt } from "./log-events.ts";
import { traceOpened } from "./observers/log-opened.ts";
import { type RecoveredLog, recoverReplica } from "./open-log.ts";
import type { PeerValidation } from "./peers/peer-validation.ts";
import { UnrepairedCorruption } from "./repair/unrepaired.ts";
import type { OwnContext, Replica } from "./replica.ts";
import { Quiescence } from "./quiescence.ts";

/** How the owner of a log opens it. A plain log needs only `build`. */
export interface OpenOptions<Built extends Replica> {
  readonly build: (context: OwnContext, restored: RestoredState) => Built;
  /** Creates the reader of the segments in remote storage. */
  readonly remoteLog?: (state: LogState) => RemoteLog;
  /** Rejects or throws if this node must not run what it has recovered. */
  readonly check?: (recovered: RecoveredLog) => Promise<void> | undefined;
}

/** Recovers a log, and builds its replica. The replica sends nothing before its `start`. */
export async function openReplica<Built extends Replica>(
  node: LogContext,
  directory: LogDirectory,
  validation: PeerValidation,
  { build, check, remoteLog }: OpenOptions<Built>,
): Promise<Built> {
  const { marks } = validation;
  const founding = node.members.membership;

  const events = new LogEvents(node);
  const repairFile = () => events.replica?.fileRepair.repairIfCorrupt();
  const recovered = await recoverReplica(node, directory, validation, events, repairFile);
  const { log, restored } = recovered;
  const { state } = restored;
  traceCorrupt(node.tracer, log.corrupt);

  const remote = remoteLog?.(state) ?? new RemoteLog(() => state.remote?.segments ?? []);
  const checking = check?.(recovered);
  if (checking !== undefined) await checking;
  const originIndex = originIndexOf(directory.identity.current);
  if (originIndex !== undefined) node.members.keepFoundersUpTo(originIndex);
  adoptMembers(node, restored);

  // A disk that lost its votes has a new id, which no node counts until the log names it.
  const own = restored.configurations.filter(({ index }) => index > (originIndex ?? -1));
  const mayVote = marks.mayVoteAtStart(own);
  const config = { ...node.options, mayVote, membership: founding, originIndex };
  const storage = { ...recovered, directory, remote };
  const context = createContext(node, storage, validation, config, events);
  const replica = build(context, restored);
  events.replica = replica;

  traceOpened(node, recovered, mayVote);
  return replica;
}

/**
 * Only a founder could lead without the entries with which its log was created. A node that joins
 * after a restore may know the origin from before it, which the restored log need not reach.
 */
function originIndexOf({ cluster, diskId, log }: DiskIdentity): number | undefined {
  return cluster?.voters.some((voter) => voter.diskId === diskId) ? log?.originIndex : undefined;
}

/** The newest configuration in the log is in force, even if it is not committed. */
function adoptMembers({ members, tracer }: LogContext, restored: RestoredState): void {
  const configuration = restored.configurations.at(-1);
  if (configuration !== undefined) members.changed(configuration);
  const ignored = members.ignoredVoters;
  if (ignored !== undefined) tracer.trace("voters.ignored", ignored);
}

interface ReplicaStorage extends RecoveredLog {
  readonly directory: LogDirectory;
  readonly remote: RemoteLog;
}

/** Creates the Raft core, and the other objects that all parts of a replica share. */
function createContext(
  node: LogContext,
  { compacted, directory, log, remote, restored }: ReplicaStorage,
  validation: PeerValidation,
  config: RaftConfig,
  { progress }: LogEvents,
): OwnContext {
  const { state } = restored;
  const time = new LogTime(node, validation, () => [
    ...compacted.segments(),
    ...remote.segments(),
    ...log.segments(),
  ]);
  const quiescence = new Quiescence(node, time, validation.marks);
  const raft = new Raft(config, node.random);
  const core = new CoreLoop(node, raft, quiescence);

  return {
    ...node,
    core,
    validation,
    time,
    leader: new Leadership(
      node.members,
      node.policy.managesCluster ? undefined : node.budgets.starting,
    ),
    directory,
    log,
    compacted,
    remote,
    state,
    replay: { isOver: false },
    progress,
    unrepaired: new UnrepairedCorruption({
      ...node,
      core: raft,
      marks: validation.marks,
      compacted,
      directory,
      log,
      remote,
      state,
      unread: restored.unread,
    }),
  };
}
