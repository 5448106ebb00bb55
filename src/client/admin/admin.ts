import { LogError } from "../../common/errors.ts";
import { MAX_CLEANUP_WAIT_MS } from "../../common/limits.ts";
import { errorAbout, namingLog } from "../../common/log-hints.ts";
import { noOwnSettings } from "../../common/log-errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { nearest } from "../../common/nearest.ts";
import { exactName, namesOnePartition } from "../../common/partition-name.ts";
import type {
  ChangeMemberRequest,
  ChangeSettingsRequest,
  SegmentsResponse,
  SnapshotsResponse,
  TriggerSnapshotResponse,
  WireCheckpoint,
  WireLogSettings,
  WireMember,
  WireSegmentOutlook,
  WireSnapshotCleanup,
  WireTransfer,
  WireVoters,
} from "../../wire/messages/admin-messages.ts";
import { MILLION, UNLIMITED_SETTINGS } from "../../wire/settings-fields.ts";
import type { Channel, RequestOf, ResponseOf, UnaryName } from "../../wire/call-network.ts";
import type {
  NamesResponse,
  WireName,
  WireNodeStatus,
  WirePeerProgress,
  WireSegment,
} from "../../wire/messages/log-messages.ts";
import { allSegments, statusWithSegments } from "../../wire/answers/segment-pages.ts";
import { throwIfLost } from "../../wire/answers/lost-log.ts";
import { withoutSuperseded } from "../../wire/answers/superseded.ts";
import { confirmUnlisted } from "../../wire/answers/unlisted-node.ts";
import type { GroupActivity } from "../../common/scene/scene.ts";
import { positionOf } from "../../wire/answers/group-position.ts";
import { checkIsGiven, checkSeekIsGiven, shownOption } from "../producer/append-arguments.ts";
import {
  CALL_OPTIONS,
  callCluster,
  callRetries,
  type CallOptions,
  type ClientContext,
  logIdOf,
  openScope,
  unlessAlreadyApplied,
} from "../connection/calls.ts";
import { turnToLeader } from "../connection/find-leader.ts";
import {
  inAllPartitions,
  type OfTopic,
  warnOfFurtherPartitions,
} from "../topics/further-partitions.ts";
import { sourceContext, storedSource } from "../groups/group-source.ts";
import type { Names as NamesOf, Signatures } from "../mistakes.ts";
import { createQueueAdmin, QUEUE_SIGNATURES, type QueueAdmin } from "../queues/queue-admin.ts";
import { checkFrom, type From, FROM_NAMES, startOffset } from "../reading/read-options.ts";
import { isTransient } from "../connection/retries.ts";

/** A segment of one member, why it is still there, and when it will be deleted. */
export type SegmentOutlook = WireSegmentOutlook;

/** A checkpoint file of one member. `damage` is empty unless it is corrupt. */
export type CheckpointInfo = WireCheckpoint;

/** A snapshot that the member is sending or receiving. */
export type SnapshotTransfer = WireTransfer;

/**
 * The result of `triggerSnapshot`. `cleanup` is null if the leader runs a release that does not
 * report it.
 */
export type TriggeredSnapshot = TriggerSnapshotResponse;

/** What a snapshot has freed on the leader's disk, and why it has freed no more. */
export type SnapshotCleanup = WireSnapshotCleanup;

/** A member of the cluster. `role` is `voter`, `learner`, or names a change in progress. */
export type ClusterMember = WireMember;

export interface NewMember {
  readonly nodeId: string;
  /**
   * The address at which the other nodes reach the node. It announces its client address itself.
   */
  readonly peerAddress: string;
}

/**
 * The voters and learners of a cluster. `failures` is how many voters may fail at the same time.
 */
export type ClusterVoters = WireVoters;

/** The result of a membership change, or of its dry run. */
export interface MemberChange {
  /** False if the members were already as requested. */
  readonly changes: boolean;
  readonly before: ClusterVoters;
  /** The members after the change, counting the learners that it will promote as voters. */
  readonly after: ClusterVoters;
  readonly warnings: readonly string[];
}

export interface MemberChangeOptions extends CallOptions {
  /** If true, the call changes nothing and only reports what would change. */
  readonly dryRun?: boolean | undefined;
}

export type MemberSegments = SegmentsResponse;

/**
 * The snapshots of one member. `index` is the last entry of the newest one, or 0 if there is none.
 */
export type MemberSnapshots = SnapshotsResponse;

export interface MemberOptions extends CallOptions {
  /** The id of the member to ask. By default, the leader is asked. */
  readonly member?: string | undefined;
}

export interface NamedProducer {
  /** The producer id that the records of this producer carry. */
  readonly id: number;
  /** The name, or undefined if it is encrypted with a key that the node does not have. */
  readonly name: string | undefined;
  /** The sequence of the last record appended under this name, or undefined if there is none. */
  readonly lastSequence: number | undefined;
  /** The time of the producer's latest entry in the log, in milliseconds since 1970. */
  readonly usedTimestamp: number;
}

export interface ConsumerGroup extends Partial<GroupActivity> {
  /**
   * The id that identifies the group in the metric `balsa_group_lag`. It is also the producer id of
   * the records that the group appends.
   */
  readonly id: number;
  /** The name, or undefined if it is encrypted with a key that the node does not have. */
  readonly name: string | undefined;
  /** The group has processed all records below this offset. */
  readonly nextOffset: number;
  /**
   * The number of records from `nextOffset` to the high watermark of the log that the group reads,
   * not counting lost records.
   */
  readonly lag: number;
  /**
   * The number of records that retention or a trim deleted before the group committed them.
   * Undefined if there are none.
   */
  readonly lost?: number;
  /**
   * The name of the log that the group reads, if that is another log. It is `null` if that log was
   * deleted, and `""` if the caller has no right to it. In both cases `lag` is 0.
   */
  readonly source?: string | null;
  /**
   * True if a restore or a rescue lost records of the source that the group had already processed.
   * The group then needs a seek.
   */
  readonly stopped?: boolean;
  /** True if no majority confirms the end of the source, so the real lag may be higher. */
  readonly unconfirmed?: true;
  /** The time of the group's latest entry in the log, in milliseconds since 1970. */
  readonly usedTimestamp: number;
}

export interface SeekGroupOptions extends CallOptions {
  /**
   * The log that a new group reads. The default is the group's current source, or else this log.
   */
  readonly source?: string | undefined;
  /** If true, the group is a Kafka group, and its position in `source` or this log is set. */
  readonly kafka?: boolean | undefined;
}

export interface Names {
  readonly producers: readonly NamedProducer[];
  readonly groups: readonly ConsumerGroup[];
  /**
   * The groups of Kafka's clients, once for each topic, which is the `source`. Their names are
   * separate from those of `groups`, and only the default log lists them.
   */
  readonly kafkaGroups: readonly ConsumerGroup[];
}

/** Administers one log. `upgrade` and the membership changes affect the whole cluster. */
export interface Admin extends QueueAdmin {
  /** Returns the status of all members. A member that does not answer has the role `down`. */
  status(options?: CallOptions): Promise<ClusterStatus>;
  /**
   * Returns the log's replicated settings. They include every change that has been acknowledged.
   */
  settings(options?: CallOptions): Promise<LogSettings>;
  /** Changes the given settings. Resolves with all settings when the change is in force. */
  changeSettings(changes: Partial<LogSettings>, options?: CallOptions): Promise<LogSettings>;
  /** Moves the log start forward, at most to the high watermark. Deletes whole segments only. */
  trim(beforeOffset: number, options?: CallOptions): Promise<{ readonly logStartOffset: number }>;
  /**
   * Seals the active segment and takes a snapshot at its end. `index` is the snapshot's last entry,
   * and `offset` is the offset after its last record. `cleanup` says what the leader has freed. To
   * report that, the call waits for a compaction, for at most half of its timeout. On a topic, the
   * call acts on all partitions.
   */
  triggerSnapshot(options?: CallOptions): Promise<OfTopic<TriggeredSnapshot>>;
  /**
   * Starts a new segment, unless the active one has no records. With `withoutRecords`, entries
   * without records also count as content. Resolves with the first index of the active segment.
   * In a topic, it acts on all partitions.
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
  upgrade(options?: CallOptions): Promise<{ readonly clusterVersion: number }>;
  /**
   * Returns the members as the leader knows them. They are marked `unconfirmed` if no majority has
   * answered the leader.
   */
  members(options?: CallOptions): Promise<readonly ClusterMember[]>;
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
  ): Promise<{ readonly leaderId: string; readonly term: number }>;
  /** Lists the named producers and groups of the log. Fails unless a majority confirms the list. */
  names(options?: CallOptions): Promise<Names>;
  /**
   * Sets the position of a group, and creates the group if it is new. Its members restart at that
   * position. Resolves with the offset of the next record.
   */
  seekGroup(group: string, from: From, options?: SeekGroupOptions): Promise<number>;
  /** Deletes a named producer or a group, together with its stored positions. */
  forgetName(
    kind: "producer" | "group" | "kafkaGroup",
    name: string,
    options?: CallOptions,
  ): Promise<void>;
  /** With `keys`, the member first catches up with the log, and also returns `stateKeys`. */
  segments(
    options?: MemberOptions & { readonly keys?: boolean | undefined },
  ): Promise<MemberSegments>;
  snapshots(options?: MemberOptions): Promise<MemberSnapshots>;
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
  changeSettings: ["opaque", CALL_OPTIONS],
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
  seekGroup: [true, FROM_NAMES, { source: true, kafka: "boolean", ...CALL_OPTIONS }],
  forgetName: [true, true, CALL_OPTIONS],
  segments: [{ keys: "boolean", ...MEMBER_OPTIONS }],
  snapshots: [MEMBER_OPTIONS],
  ...QUEUE_SIGNATURES,
};

/**
 * The admin calls that {@link withPartitionWarnings} leaves alone. The other calls act only on
 * partition 0 of a topic, and must warn of that. The calls listed here either cover the whole topic
 * or cluster, or give the warning themselves.
 */
const WITHOUT_PARTITION_WARNING: ReadonlySet<string> = new Set<keyof Admin>([
  "settings",
  "changeSettings",
  "triggerSnapshot",
  "roll",
  "upgrade",
  "addMember",
  "updateMember",
  "promoteMember",
  "removeMember",
  "replaceMember",
  "seekGroup",
  "forgetName",
]);

/**
 * Wraps the admin calls that act only on partition 0, so that they warn if the topic has more
 * partitions.
 */
function withPartitionWarnings(context: ClientContext, admin: Admin): Admin {
  if (!context.binding.meansTopic) return admin;
  const warning = Object.entries(admin)
    .filter(([name]) => !WITHOUT_PARTITION_WARNING.has(name))
    .map(([name, method]: [string, (...args: unknown[]) => unknown]) => [
      name,
      (...args: unknown[]): unknown => {
        warnOfFurtherPartitions(context, "concerns");
        return method(...args);
      },
    ]);
  return { ...admin, ...Object.fromEntries(warning) };
}

export function createAdmin(context: ClientContext): Admin {
  const admin = withPartitionWarnings(context, uncheckedAdmin(context));
  return context.mistakes?.checking("admin.", admin, SIGNATURES) ?? admin;
}

function uncheckedAdmin(context: ClientContext): Admin {
  const cluster = context.forLog(DEFAULT_LOG_NAME);
  return {
    async status(options) {
      using scope = openScope(context, options ?? {});
      const within = { ...options, signal: scope.signal };
      const nodes = await bestStatus(context, scope.signal, () =>
        statusWithSegments((page) => callCluster(context, "read", "Status", page, within)),
      );
      return clusterStatus(nodes);
    },
    settings: (options = {}) => confirmedSettings(context, options),
    changeSettings: (changes, options) => changeSettings(context, changes, options),
    async trim(beforeOffset, options) {
      checkOffset(beforeOffset);
      return callCluster(context, "change", "Trim", { beforeOffset }, options);
    },
    triggerSnapshot: (options) => inAllPartitions(context, options, triggerSnapshot),
    roll: ({ withoutRecords = false, ...options } = {}) =>
      inAllPartitions(context, options, (one, within) =>
        callCluster(one, "change", "Roll", { withoutRecords }, within),
      ),
    upgrade: (options) => callCluster(cluster, "change", "Upgrade", {}, options),
    async members(options = {}) {
      return (await callMember(context, "Members", {}, options)).members;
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
    preferLeaders: async (nodeIds, options) => {
      await callCluster(context, "change", "PreferLeaders", { nodeIds }, options);
    },
    transferLeadership: (to = "", options = {}) =>
      callCluster(context, "change", "TransferLeadership", { to }, options),
    async names(options = {}) {
      return namesOf(await confirmedNames(context, options));
    },
    seekGroup: (group, from, options = {}) => seekGroup(context, group, from, options),
    async forgetName(kind, name, options) {
      const keeper = kind === "kafkaGroup" ? cluster : context;
      warnOfFurtherPartitions(keeper, "concerns");
      const change = callCluster(keeper, "change", "ForgetName", { kind, name }, options);
      await unlessAlreadyApplied(change, async () => {
        const { names } = await confirmedNames(keeper, options ?? {});
        return !names.some((one) => one.kind === kind && (one.name ?? name) === name);
      });
    },
    segments: (options = {}) =>
      atMember(context, options, (channel, signal) =>
        allSegments((page) => channel.unary("Segments", { ...page, keys: options.keys }, signal)),
      ),
    snapshots: (options = {}) => callMember(context, "Snapshots", {}, options),
    ...createQueueAdmin(context, (options, ask) => atMember(context, options, ask), confirmedNames),
  };
}

async function triggerSnapshot(
  context: ClientContext,
  options: CallOptions | undefined,
): Promise<TriggeredSnapshot> {
  const timeoutMs = options?.timeoutMs ?? context.policy.maxElapsedMs;
  const waitMs = Math.min(Math.floor(timeoutMs / 2), MAX_CLEANUP_WAIT_MS);
  const answer = await callCluster(context, "change", "TriggerSnapshot", { waitMs }, options);
  const { name } = context.binding;
  if (answer.cleanup === null || name === DEFAULT_LOG_NAME) return answer;
  const explanation = namingLog(answer.cleanup.explanation, name);
  return { ...answer, cleanup: { ...answer.cleanup, explanation } };
}

async function seekGroup(
  context: ClientContext,
  group: string,
  from: From,
  options: SeekGroupOptions,
): Promise<number> {
  checkSeekIsGiven(from);
  checkFrom(from);
  if (options.kafka === true) return seekKafkaGroup(context, group, from, options);
  const seekIn = async (source: ClientContext): Promise<number> => {
    warnOfFurtherPartitions(source, "concerns");
    const sourceId = source === context ? undefined : await logIdOf(source, options);
    const nextOffset = await startOffset(source, from, options);
    await callCluster(context, "change", "SeekGroup", { group, nextOffset, sourceId }, options);
    return nextOffset;
  };
  try {
    return await seekIn(sourceContext(context, options.source));
  } catch (thrown) {
    // The leader refuses a seek that does not name the source that the group has.
    const isRefused = LogError.from(thrown).code === "INVALID_ARGUMENT";
    if (!isRefused || options.source !== undefined) throw thrown;
    const source = storedSource(context, group, await confirmedNames(context, options));
    if (source === context) throw thrown;
    return seekIn(source);
  }
}

async function seekKafkaGroup(
  context: ClientContext,
  kafkaGroup: string,
  from: From,
  options: SeekGroupOptions,
): Promise<number> {
  const topic = sourceContext(context, options.source);
  warnOfFurtherPartitions(topic, "concerns");
  const sourceId = await logIdOf(topic, options);
  const nextOffset = await startOffset(topic, from, options);
  const request = { group: "", kafkaGroup, nextOffset, sourceId };
  await callCluster(context.forLog(DEFAULT_LOG_NAME), "change", "SeekGroup", request, options);
  return nextOffset;
}

/**
 * Calls the leader after a linearizable read, because a new or replaced leader may not have applied
 * all that is committed.
 */
function atConfirmedLeader<Answer>(
  context: ClientContext,
  options: CallOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<Answer>,
): Promise<Answer> {
  return atMember(context, options, async (channel, signal) => {
    await channel.unary("Offsets", { consistency: "CONSISTENCY_LINEARIZABLE" }, signal);
    return ask(channel, signal);
  });
}

function confirmedNames(context: ClientContext, options: CallOptions): Promise<NamesResponse> {
  return atConfirmedLeader(context, options, (channel, signal) =>
    channel.unary("Names", { local: true }, signal),
  );
}

function confirmedSettings(context: ClientContext, options: CallOptions): Promise<LogSettings> {
  return atConfirmedLeader(context, options, async (channel, signal) => {
    const { settings } = await channel.unary("GetSettings", {}, signal);
    if (settings !== null) return fromWireSettings(settings);
    // A new log has no settings until its first leader stores them. UNAVAILABLE causes a retry.
    throw new LogError("UNAVAILABLE", "no leader has stored the settings of the log yet");
  });
}

function namesOf({ names, ...range }: NamesResponse): Names {
  const ofKind = (wanted: string) => names.filter(({ kind }) => kind === wanted);
  const groupOf = (group: WireName): ConsumerGroup => {
    const { name, producerId: id, usedTimestamp } = group;
    const { nextOffset, lag, ...ofSource } = positionOf(group, range);
    return { id, name, nextOffset, lag, usedTimestamp, ...ofSource };
  };
  return {
    producers: ofKind("producer").map(({ name, next, producerId: id, usedTimestamp }) => {
      return { id, name, lastSequence: next === 0 ? undefined : next - 1, usedTimestamp };
    }),
    groups: ofKind("group").map(groupOf),
    kafkaGroups: ofKind("kafkaGroup").map(groupOf),
  };
}

async function changeMember(
  context: ClientContext,
  given: Partial<ChangeMemberRequest> & Pick<ChangeMemberRequest, "change" | "nodeId">,
  { dryRun = false, ...options }: MemberChangeOptions = {},
): Promise<MemberChange> {
  const request = { ...NO_CHANGE, ...given, dryRun: dryRun || given.dryRun === true };
  const answer = await callCluster(context, "change", "ChangeMember", request, options);
  const { after, before } = answer;
  if (before !== null && after !== null) return { ...answer, before, after };
  throw new LogError("UNAVAILABLE", "the node answered without the members");
}

const NO_CHANGE = { peerAddress: "", by: "", autoPromote: false };

/** The replicated settings of the log. A value of `null` means unlimited. */
export interface LogSettings {
  readonly segmentBytes: number;
  readonly segmentMs: number | null;
  /**
   * The age after which retention may delete a record. Retention deletes whole segments, so a
   * record can stay for up to `segmentMs` longer.
   */
  readonly retentionMs: number | null;
  readonly retentionBytes: number | null;
  /** Whether retention deletes only records that all queues and groups have processed. */
  readonly retentionKeepUnprocessed: boolean;
  readonly cleanupPolicy: "delete" | "compact" | "compact,delete";
  readonly compactionStrategy: "key" | "merge" | "time-window" | "tiered";
  /** A ratio from 0 to 1. */
  readonly minCleanableDirtyRatio: number;
  readonly minCompactionLagMs: number;
  /** In a compacted log, a deleted or replaced value is removed from the files within this time. */
  readonly maxCompactionLagMs: number | null;
  readonly deleteRetentionMs: number;
  /** Whether a tombstone at the end of a compacted log stays until another record follows. */
  readonly compactionKeepLastRecord: boolean;
  readonly snapshotMaxRecordBytes: number;
  readonly snapshotMaxIntervalMs: number;
  /** Whether the nodes index all records by key. A compacted log cannot have this. */
  readonly keyIndex: boolean;
  /** Whether sealed segments are copied to the remote store. */
  readonly remoteStorageEnable: boolean;
  /**
   * The age and size above which a node deletes its local copies of segments in the remote store.
   */
  readonly localRetentionMs: number | null;
  readonly localRetentionBytes: number | null;
  /** Whether Kafka clients see the timestamp that the producer gave a record, or the leader's. */
  readonly messageTimestampType: "CreateTime" | "LogAppendTime";
  /** The size in bytes of the largest record batch that the Kafka port accepts. */
  readonly maxMessageBytes: number | null;
}

type Key = keyof LogSettings;

const KEYS: ReadonlySet<string> = new Set<Key>([
  "segmentBytes",
  "segmentMs",
  "retentionMs",
  "retentionBytes",
  "retentionKeepUnprocessed",
  "cleanupPolicy",
  "compactionStrategy",
  "minCleanableDirtyRatio",
  "minCompactionLagMs",
  "maxCompactionLagMs",
  "deleteRetentionMs",
  "compactionKeepLastRecord",
  "snapshotMaxRecordBytes",
  "snapshotMaxIntervalMs",
  "keyIndex",
  "remoteStorageEnable",
  "localRetentionMs",
  "localRetentionBytes",
  "messageTimestampType",
  "maxMessageBytes",
]);

const SWITCHES: ReadonlySet<string> = new Set<Key>([
  "compactionKeepLastRecord",
  "keyIndex",
  "remoteStorageEnable",
  "retentionKeepUnprocessed",
]);

function fromWireSettings(wire: WireLogSettings): LogSettings {
  const { minCleanableDirtyRatioMillionths: ratio = 0, ...same } = wire;
  // Protobuf omits undefined fields, but the simulated network of a test cluster delivers them.
  const given = Object.entries(same).filter(([, value]) => value !== undefined);
  return {
    segmentMs: null,
    retentionMs: null,
    retentionBytes: null,
    retentionKeepUnprocessed: false,
    maxCompactionLagMs: null,
    compactionKeepLastRecord: false,
    localRetentionMs: null,
    localRetentionBytes: null,
    keyIndex: false,
    remoteStorageEnable: false,
    messageTimestampType: "LogAppendTime",
    maxMessageBytes: null,
    ...Object.fromEntries(given),
    minCleanableDirtyRatio: ratio / MILLION,
  } as LogSettings;
}

/**
 * Converts changes of settings to a request. The nodes check the ranges of the values.
 * @throws LogError INVALID_ARGUMENT if a name or value cannot be encoded
 */
export function toWireChanges(changes: Partial<LogSettings>): ChangeSettingsRequest {
  const wire: Record<string, number | string | boolean> = {};
  const unlimited: string[] = [];
  for (const [key, value] of Object.entries(changes)) {
    if (!KEYS.has(key)) throw unknownSetting(key);
    if (value === null) {
      const name = UNLIMITED_SETTINGS.get(key);
      if (name === undefined) throw invalid(`${key} cannot be unlimited`);
      unlimited.push(name);
    } else if (key === "minCleanableDirtyRatio")
      wire["minCleanableDirtyRatioMillionths"] = checked(
        key,
        Math.round(Number(value) * MILLION),
        value,
      );
    else if (typeof value === "number") wire[key] = checked(key, value);
    else if (value !== undefined) wire[key] = checkedType(key, value);
  }
  return { changes: wire, unlimited };
}

function checkOffset(offset: number): void {
  if (Number.isSafeInteger(offset) && offset >= 0) return;
  throw invalid(`${shownOption(offset)} is not a valid offset`, "give a number: 0, 1, 2 …");
}

function unknownSetting(key: string): LogError {
  // The command line writes `retention.ms` for `retentionMs`.
  const guess = nearest(key.replaceAll(".", ""), [...KEYS]);
  const meant = guess === undefined ? "" : `did you mean ${guess}? `;
  return invalid(`there is no setting ${key}`, `${meant}settings: ${[...KEYS].join(", ")}`);
}

function checked(key: string, value: number, given: unknown = value): number {
  if (Number.isSafeInteger(value) && value >= 0) return value;
  throw invalid(`${key} cannot be ${shownOption(given)}`);
}

/** Rejects strings that Protobuf would misread: "1h" as 1, and "false" as true. */
function checkedType(key: string, value: string | boolean): string | boolean {
  const refusal = (hint: string) => invalid(`${key} cannot be ${JSON.stringify(value)}`, hint);
  if (/(Ms|Bytes)$/.test(key) && !/^\d+$/.test(String(value)))
    throw refusal(`give a number of ${key.endsWith("Ms") ? "milliseconds" : "bytes"}`);
  if (SWITCHES.has(key) && String(value) !== String(Boolean(value)))
    throw refusal("give true or false");
  return value;
}

async function changeSettings(
  context: ClientContext,
  changes: Partial<LogSettings>,
  options?: CallOptions,
): Promise<LogSettings> {
  checkIsGiven("the change", changes, "give the new settings, such as { keyIndex: true }");
  const { meansTopic, name } = context.binding;
  // All partitions of a topic share their settings, so a change to one partition is refused. Only
  // the client can check this for partition 0, because it sends the name `orders@0` as `orders`,
  // which the node takes for the whole topic.
  if (!meansTopic && name !== DEFAULT_LOG_NAME && !namesOnePartition(name))
    throw noOwnSettings(exactName(name));
  const request = toWireChanges(changes);
  if (request.changes?.retentionKeepUnprocessed) await keepUnprocessed(context, options);
  const { settings } = await callCluster(context, "change", "ChangeSettings", request, options);
  if (settings === null) throw new LogError("UNAVAILABLE", "the node answered without settings");
  if (request.changes?.keyIndex && settings.keyIndex === undefined)
    throw settingIgnored("key.index", "it has changed only the other settings");
  const hasLag = request.changes?.maxCompactionLagMs !== undefined;
  if (hasLag && settings.maxCompactionLagMs === undefined)
    throw settingIgnored("max.compaction.lag.ms", "it has changed only the other settings");
  if (request.changes?.compactionKeepLastRecord && settings.compactionKeepLastRecord === undefined)
    throw settingIgnored("compaction.keep.last.record", "it has changed only the other settings");
  const topicSetting = topicSettingIn(request.changes);
  if (topicSetting !== undefined && settings.messageTimestampType === undefined)
    throw settingIgnored(topicSetting, "it has changed only the other settings");
  return fromWireSettings(settings);
}

/**
 * Turns `retention.keep.unprocessed` on in a separate request, before any other change. A leader of
 * an older release ignores that setting, and this function then throws. In a combined request, such
 * a leader could apply a lower retention limit, and delete unprocessed records before the client
 * notices.
 */
async function keepUnprocessed(context: ClientContext, options?: CallOptions): Promise<void> {
  const request = toWireChanges({ retentionKeepUnprocessed: true });
  const { settings } = await callCluster(context, "change", "ChangeSettings", request, options);
  if (settings?.retentionKeepUnprocessed === undefined)
    throw settingIgnored("retention.keep.unprocessed", "no setting has changed");
}

/**
 * Returns the name of a Kafka topic setting in `changes` that a leader of an older release would
 * ignore, if there is one.
 */
export function topicSettingIn(changes: WireLogSettings | null): string | undefined {
  if (changes?.messageTimestampType === "CreateTime") return "message.timestamp.type";
  return changes?.maxMessageBytes === undefined ? undefined : "max.message.bytes";
}

/**
 * Returns the error for the case that a leader of an older release has ignored the setting `key`,
 * but has carried out the rest of the request.
 */
export function settingIgnored(key: string, done: string): LogError {
  return new LogError("INVALID_ARGUMENT", `the leader is too old for ${key}: ${done}`, {
    outcome: "unknown",
    hint:
      "run this version on every node, then `balsa upgrade`, which cannot be undone, " +
      `and then set ${key}`,
  });
}

function invalid(message: string, hint?: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}

export type MemberRole =
  | "leader"
  | "follower"
  | "preCandidate"
  | "candidate"
  | "nonVoter"
  | "learner"
  | "waiting"
  | "down";

/** A segment file of one member. */
export type SegmentInfo = WireSegment;

/** The replication progress of a follower, as the leader knows it. */
export type PeerProgress = WirePeerProgress;

/** The status of one member. When `role` is `down`, numbers are 0 and `error` has the reason. */
export interface MemberStatus extends Omit<WireNodeStatus, "nodeId" | "role"> {
  readonly id: string;
  readonly role: MemberRole;
  readonly segments: readonly SegmentInfo[];
  readonly peers: readonly PeerProgress[];
}

export interface ClusterStatus {
  readonly clusterId: string | null;
  /** The id of the leader, according to the members with the highest term. */
  readonly leader: string | null;
  readonly term: number;
  readonly members: readonly MemberStatus[];
}

function clusterStatus(nodes: readonly WireNodeStatus[]): ClusterStatus {
  const current = withoutSuperseded(nodes);
  const term = Math.max(0, ...current.map((node) => node.term));
  const newest = current.filter((node) => node.term === term && node.role !== "down");
  return {
    clusterId: nodes.find(({ clusterId }) => clusterId !== "")?.clusterId ?? null,
    leader: newest.find(({ leaderId }) => leaderId !== "")?.leaderId ?? null,
    term,
    members: nodes.map(memberStatus),
  };
}

function memberStatus({ nodeId, role, ...rest }: WireNodeStatus): MemberStatus {
  return { ...rest, id: nodeId, role: role as MemberRole };
}

function callMember<Name extends UnaryName>(
  context: ClientContext,
  name: Name,
  request: RequestOf<Name>,
  options: MemberOptions,
): Promise<ResponseOf<Name>> {
  return atMember(context, options, (channel, signal) => channel.unary(name, request, signal));
}

/**
 * Calls one member, by default the leader. Only a call to the leader is retried, because another
 * member may take its place.
 * @throws LogError INVALID_ARGUMENT if there is no such member, NO_QUORUM if there is no leader
 */
async function atMember<Answer>(
  context: ClientContext,
  { member, ...options }: MemberOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<Answer>,
): Promise<Answer> {
  using scope = openScope(context, options);
  const { signal } = scope;
  const retries = callRetries(context, "member", options);
  const request = { cluster: true, brief: true };
  const fetch = async (): Promise<readonly WireNodeStatus[]> =>
    (await callCluster(context, "read", "Status", request, { signal })).nodes;
  for (;;) {
    let address: string | undefined;
    let isListed = true;
    try {
      const nodes = await bestStatus(context, signal, fetch);
      const { leader, members } = clusterStatus(nodes);
      if (leader === null && member === undefined) throwIfLost(nodes);
      // The leader's address is looked up in the list of members. A node that has just started may
      // still report the cluster's initial list, which may not include the leader. In that case,
      // ask another node.
      isListed = leader === null || members.some(({ id }) => id === leader);
      if (!isListed && context.policy.enabled) {
        context.endpoints.avoid(retries.address);
        throw new LogError("UNAVAILABLE", `the address of the leader ${leader} is not known`);
      }
      address = addressOf(members, member, leader);
      const answer = await ask(await context.binding.channel(address, signal), signal);
      retries.accepted();
      return answer;
    } catch (thrown) {
      const { binding } = context;
      const error =
        address === undefined
          ? errorAbout(binding.name, LogError.from(thrown))
          : binding.failed(address, thrown);
      const isOver = signal.aborted && retries.last === undefined;
      if ((member !== undefined && isListed) || !isTransient(error) || isOver) throw error;
      await retries.after(undefined, error, signal);
    }
  }
}

/**
 * Fetches the status of all members. A node that is cut off reports its peers as down. So if the
 * answer shows no leader or no majority, the client looks for the leader and asks again.
 */
async function bestStatus(
  context: ClientContext,
  signal: AbortSignal,
  fetch: () => Promise<readonly WireNodeStatus[]>,
): Promise<readonly WireNodeStatus[]> {
  const nodes = await fetch();
  const down = nodes.filter(({ role }) => role === "down").length;
  const seesLeader = nodes.some(({ role }) => role === "leader");
  const mayBeCutOff = context.policy.enabled && (seesLeader ? 2 * down > nodes.length : down > 0);
  const asksAgain = mayBeCutOff && (await turnToLeader(context, signal));
  return asksAgain ? fetch().catch(() => nodes) : nodes;
}

function addressOf(
  members: readonly MemberStatus[],
  wanted: string | undefined,
  leader: string | null,
): string {
  const id = wanted ?? leader;
  if (id === null)
    throw new LogError("NO_QUORUM", "no leader is known", {
      hint: "a majority of the nodes must be up; for segments or snapshots, name a member to ask",
    });
  const found = members.find((one) => one.id === id);
  const names = members.map((one) => one.id).join(", ");
  if (found === undefined) {
    confirmUnlisted(members, id);
    throw new LogError("INVALID_ARGUMENT", `there is no member ${id}`, {
      hint: `members: ${names}`,
    });
  }
  if (found.role === "down") throw new LogError("UNAVAILABLE", `${id} is down: ${found.error}`);
  return found.clientAddress;
}
