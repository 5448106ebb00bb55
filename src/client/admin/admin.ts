import { invalid } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { allSegments, statusWithSegments } from "../../wire/answers/segment-pages.ts";
import {
  CALL_OPTIONS,
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
} from "../connection/calls.ts";
import {
  askEachPartition,
  changeEachPartition,
  type OfTopic,
  ofTopic,
} from "../topics/each-partition.ts";
import { Topic } from "../topics/topic.ts";
import type { SegmentsRequest } from "../../wire/messages/admin-messages.ts";
import type { Names as NamesOf, Signatures } from "../usage-checks.ts";
import { createQueueAdmin, QUEUE_SIGNATURES, type QueueAdmin } from "../queues/queue-admin.ts";
import { type From, FROM_NAMES } from "../reading/read-options.ts";
import {
  checkOffset,
  type MemberSegments,
  type MemberSnapshots,
  type TriggeredSnapshot,
  triggerSnapshot,
} from "./segments.ts";
import {
  changeMember,
  type ClusterMember,
  type MemberChange,
  type MemberChangeOptions,
  type NewMember,
} from "./members.ts";
import { withOneTimeout } from "./one-timeout.ts";
import { forgetName, seekGroup, type SeekGroupOptions } from "./group-changes.ts";
import { confirmedNames, listNames, type Names } from "./names.ts";
import {
  common,
  joinedMembers,
  joinedSegments,
  joinedSnapshot,
  joinedSnapshots,
  joinedStatus,
} from "./topic-answers.ts";
import { changeSettings, type ChangeSettingsOptions, confirmedSettings } from "./settings.ts";
import type { LogSettings } from "../../common/log-settings.ts";
import { bestStatus, type ClusterStatus, clusterStatus } from "./status.ts";
import { atMember, callMember, type MemberOptions } from "./member-calls.ts";

interface SegmentsOptions extends MemberOptions {
  /** If true, the member first catches up with the log, and also returns `stateKeys`. */
  readonly keys?: boolean | undefined;
  /**
   * Lists only the segments that retention would delete now, or keep for a consumer. Each limit
   * that is given takes the place of the log's setting.
   */
  readonly dryRun?: SegmentsRequest["dryRun"];
}

/**
 * Administers one log. `upgrade` and the membership changes affect the whole cluster. On a topic, a
 * call covers all partitions, unless it takes an offset. Its result then has sums, and 0 for terms
 * and indexes.
 */
export interface Admin extends QueueAdmin {
  /** Returns the status of all members. A member that does not answer has the role `down`. */
  status(options?: CallOptions): Promise<OfTopic<ClusterStatus>>;
  /**
   * Returns the log's replicated settings. They include every change that has been acknowledged.
   */
  settings(options?: MemberOptions): Promise<LogSettings>;
  /**
   * Changes the given settings. Resolves with all settings when the change is in force. A change
   * that deletes records at once needs `confirmDeletion`.
   */
  changeSettings(
    changes: Partial<LogSettings>,
    options?: ChangeSettingsOptions,
  ): Promise<LogSettings>;
  /** Moves the log start forward, and deletes whole segments. Refuses an offset beyond the end. */
  trim(beforeOffset: number, options?: CallOptions): Promise<{ readonly logStartOffset: number }>;
  /**
   * Seals the active segment and takes a snapshot at its end. `index` is the snapshot's last entry,
   * and `offset` is the offset after its last record. `cleanup` says what the leader has freed. To
   * report that, the call waits for a compaction, for at most half of its timeout.
   */
  triggerSnapshot(options?: CallOptions): Promise<OfTopic<TriggeredSnapshot>>;
  /**
   * Starts a new segment, unless the active one has no records. With `withoutRecords`, entries
   * without records also count as content. Resolves with the first index of the active segment.
   */
  roll(
    options?: CallOptions & { readonly withoutRecords?: boolean | undefined },
  ): Promise<OfTopic<{ readonly firstIndex: number }>>;
  /**
   * Raises the cluster version to the newest one that every member supports. It cannot be lowered.
   * @throws LogError INVALID_ARGUMENT naming a member that is not known to support it
   * @throws LogError UNAVAILABLE naming the logs that were not raised in time; their leaders raise
   *   them later
   */
  upgrade(options?: CallOptions): Promise<{
    readonly clusterVersion: number;
    /** The compacted or indexed topics whose keys can be used only by naming a partition. */
    readonly topicsWithAnyRouting: readonly string[];
    /** The topics whose keys are still being verified. That goes on by itself. */
    readonly unverifiedTopics: readonly string[];
  }>;
  /**
   * Returns the members as the leader knows them. They are marked `unconfirmed` if no majority has
   * answered the leader.
   */
  members(options?: MemberOptions): Promise<readonly ClusterMember[]>;
  /** Adds a learner, which receives the log but does not vote. */
  addMember(
    member: NewMember,
    options?: MemberChangeOptions & {
      /** If true, the learner becomes a voter as soon as it has nearly all of the log. */
      readonly autoPromote?: boolean | undefined;
    },
  ): Promise<MemberChange>;
  /** Changes the peer address of a member. */
  updateMember(member: NewMember, options?: MemberChangeOptions): Promise<MemberChange>;
  /**
   * Makes a learner a voter, and resolves when the log has recorded that. The leader promotes the
   * learner as soon as it has nearly all of the log; `members` shows its progress.
   */
  promoteMember(nodeId: string, options?: MemberChangeOptions): Promise<MemberChange>;
  removeMember(nodeId: string, options?: MemberChangeOptions): Promise<MemberChange>;
  /**
   * Replaces a voter with `by`, a learner or a new node, as soon as `by` has nearly all of the log.
   * If `by` is omitted, the same node becomes a voter again on a new disk.
   */
  replaceMember(
    nodeId: string,
    by?: string | NewMember,
    options?: MemberChangeOptions,
  ): Promise<MemberChange>;
  /**
   * Sets the preferred leaders, best first. The first of them that is able to lead soon takes over.
   */
  preferLeaders(nodeIds: readonly string[], options?: CallOptions): Promise<void>;
  /**
   * Transfers the leadership to the member `to`, or to any member that can take over. Appends wait
   * for a moment, but do not fail. Resolves with the new leader.
   * @throws LogError ABORTED if the old leader remains the leader
   */
  transferLeadership(
    to?: string,
    options?: CallOptions,
  ): Promise<OfTopic<{ readonly leaderId: string; readonly term: number }>>;
  /** Lists the named producers and groups of the log. Fails unless a majority confirms the list. */
  names(options?: MemberOptions): Promise<Names>;
  /**
   * Sets the position of a group, at which its members restart. A new group needs `create`.
   * Resolves with the offset of the next record, or their sum in a topic.
   */
  seekGroup(group: string, from: From, options?: SeekGroupOptions): Promise<number>;
  /** Deletes a named producer or a group, together with its stored positions. */
  forgetName(
    kind: "producer" | "group" | "kafkaGroup",
    name: string,
    options?: CallOptions,
  ): Promise<void>;
  segments(options?: SegmentsOptions): Promise<OfTopic<MemberSegments>>;
  snapshots(options?: MemberOptions): Promise<OfTopic<MemberSnapshots>>;
}

const MEMBER_OPTIONS: NamesOf<MemberOptions> = { member: true, ...CALL_OPTIONS };
const CHANGE_OPTIONS: NamesOf<MemberChangeOptions> = { dryRun: "boolean", ...CALL_OPTIONS };
/** `dryRun` also takes effect if the caller puts it in the argument that describes the member. */
const NEW_MEMBER: NamesOf<NewMember & Pick<MemberChangeOptions, "dryRun">> = {
  nodeId: true,
  peerAddress: true,
  dryRun: "boolean",
};

const SIGNATURES: Signatures<Admin> = {
  status: [CALL_OPTIONS],
  settings: [MEMBER_OPTIONS],
  changeSettings: ["opaque", { confirmDeletion: "boolean", ...CALL_OPTIONS }],
  trim: [true, CALL_OPTIONS],
  triggerSnapshot: [CALL_OPTIONS],
  roll: [{ withoutRecords: "boolean", ...CALL_OPTIONS }],
  upgrade: [CALL_OPTIONS],
  members: [MEMBER_OPTIONS],
  addMember: [NEW_MEMBER, { autoPromote: "boolean", ...CHANGE_OPTIONS }],
  updateMember: [NEW_MEMBER, CHANGE_OPTIONS],
  promoteMember: [true, CHANGE_OPTIONS],
  removeMember: [true, CHANGE_OPTIONS],
  replaceMember: [true, NEW_MEMBER, CHANGE_OPTIONS],
  preferLeaders: [true, CALL_OPTIONS],
  transferLeadership: [true, CALL_OPTIONS],
  names: [MEMBER_OPTIONS],
  seekGroup: [
    true,
    FROM_NAMES,
    {
      source: true,
      kafka: "boolean",
      create: "boolean",
      newFilter: "boolean",
      dryRun: "boolean",
      ...CALL_OPTIONS,
    },
  ],
  forgetName: [true, true, CALL_OPTIONS],
  segments: [
    { keys: "boolean", dryRun: { retentionBytes: true, retentionMs: true }, ...MEMBER_OPTIONS },
  ],
  snapshots: [MEMBER_OPTIONS],
  ...QUEUE_SIGNATURES,
};

export function createAdmin(context: ClientContext): Admin {
  const unlimited = uncheckedAdmin(context);
  const admin: Admin = {
    ...withOneTimeout(context, unlimited, SIGNATURES),
    // There may be any number of dead letters, so this timeout limits each step.
    redriveQueue: (name, options) => unlimited.redriveQueue(name, options),
  };
  return context.mistakes?.checking("admin.", admin, SIGNATURES) ?? admin;
}

function uncheckedAdmin(context: ClientContext): Admin {
  const cluster = context.forLog(DEFAULT_LOG_NAME);
  return {
    status: async (options) =>
      ofTopic(context, await askEachPartition(context, options, statusOf), joinedStatus),
    settings: (options = {}) => confirmedSettings(context, options),
    changeSettings: (changes, options) => changeSettings(context, changes, options),
    async trim(beforeOffset, options) {
      checkOffset(beforeOffset);
      // The offset may be a sum over partitions of which this handle has not heard yet.
      await Topic.of(context).current(options);
      context.binding.requireOnePartition();
      return callCluster(context, "change", "Trim", { beforeOffset }, options);
    },
    triggerSnapshot: async (options) =>
      ofTopic(
        context,
        await changeEachPartition(context, options, triggerSnapshot),
        joinedSnapshot,
      ),
    async roll({ withoutRecords = false, ...options } = {}) {
      const all = await changeEachPartition(context, options, (one, within) =>
        callCluster(one, "change", "Roll", { withoutRecords }, within),
      );
      return ofTopic(context, all, () => ({ firstIndex: 0 }));
    },
    upgrade: (options) => callCluster(cluster, "change", "Upgrade", {}, options),
    async members(options) {
      const all = await askEachPartition(context, options, (one, within) =>
        callMember(one, "Members", {}, within),
      );
      return all.length === 1 ? all[0].members : joinedMembers(all.map(({ members }) => members));
    },
    addMember: (member, options = {}) => {
      const { autoPromote = false } = options;
      return changeMember(cluster, { ...member, change: "add", autoPromote }, options);
    },
    updateMember: (member, options) =>
      changeMember(cluster, { ...member, change: "update" }, options),
    promoteMember: (nodeId, options) =>
      changeMember(cluster, { change: "promote", nodeId }, options),
    removeMember: (nodeId, options) => changeMember(cluster, { change: "remove", nodeId }, options),
    replaceMember: (nodeId, by = "", options) => {
      const next = typeof by === "string" ? { by } : { ...by, by: by.nodeId ?? "" };
      return changeMember(cluster, { ...next, change: "replace", nodeId }, options);
    },
    async preferLeaders(nodeIds, options) {
      await changeEachPartition(context, options, (one, within) =>
        callCluster(one, "change", "PreferLeaders", { nodeIds }, within),
      );
    },
    async transferLeadership(to = "", options) {
      const all = await changeEachPartition(context, options, (one, within) =>
        callCluster(one, "change", "TransferLeadership", { to }, within),
      );
      const leaderId = common(all.map((one) => one.leaderId)) ?? "";
      return ofTopic(context, all, () => ({ leaderId, term: 0 }));
    },
    names: (options = {}) => listNames(context, options),
    seekGroup: (group, from, options = {}) => seekGroup(context, group, from, options),
    forgetName: (kind, name, options) => forgetName(context, kind, name, options ?? {}),
    segments: async (options) =>
      ofTopic(context, await askEachPartition(context, options, segmentsOf), joinedSegments),
    async snapshots(options) {
      const all = await askEachPartition(context, options, (one, within) =>
        callMember(one, "Snapshots", {}, within),
      );
      return ofTopic(context, all, joinedSnapshots);
    },
    ...createQueueAdmin(context, atMember, confirmedNames),
  };
}

async function statusOf(context: ClientContext, options: CallOptions): Promise<ClusterStatus> {
  using scope = openScope(context, options);
  const within = { ...options, signal: scope.signal };
  const nodes = await bestStatus(context, scope.signal, () =>
    statusWithSegments((page) => callCluster(context, "read", "Status", page, within)),
  );
  return clusterStatus(nodes);
}

async function segmentsOf(
  context: ClientContext,
  options: SegmentsOptions,
): Promise<MemberSegments> {
  const { dryRun, keys } = options;
  const answer = await atMember(context, options, (channel, signal) =>
    allSegments((page) => channel.unary("Segments", { ...page, keys, dryRun }, signal)),
  );
  if (!dryRun || answer.isDryRun === true) return answer;
  throw invalid(`${answer.nodeId} is too old for a dry run of retention`, "upgrade the nodes");
}
