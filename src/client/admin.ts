import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import type {
  ChangeMemberRequest,
  ChangeSettingsRequest,
  SegmentsResponse,
  SnapshotsResponse,
  WireCheckpoint,
  WireLogSettings,
  WireMember,
  WireSegmentOutlook,
  WireTransfer,
  WireVoters,
} from "../wire/messages/admin-messages.ts";
import { MILLION, UNLIMITED_SETTINGS } from "../wire/settings-fields.ts";
import type { Channel, RequestOf, ResponseOf, UnaryName } from "../wire/call-network.ts";
import type {
  NamesResponse,
  WireNodeStatus,
  WirePeerProgress,
  WireSegment,
} from "../wire/messages/log-messages.ts";
import { allSegments, statusWithSegments } from "../wire/answers/segment-pages.ts";
import { confirmUnlisted } from "../wire/answers/unlisted-node.ts";
import { positionOf } from "../wire/answers/group-position.ts";
import {
  Backoff,
  CALL_OPTIONS,
  callCluster,
  type CallOptions,
  type ClientContext,
  logIdOf,
  openScope,
} from "./calls.ts";
import { sourceContext, storedSource } from "./group-source.ts";
import type { Names as NamesOf, Signatures } from "./mistakes.ts";
import { checkFrom, type From, FROM_NAMES, startOffset } from "./read-options.ts";
import { sleep } from "./scope.ts";

/** A segment of one member, why it is still there, and when it will be deleted. */
export type SegmentOutlook = WireSegmentOutlook;

/** A checkpoint file of one member. `damage` is empty unless it is corrupt. */
export type CheckpointInfo = WireCheckpoint;

/** A snapshot that the member is sending or receiving. */
export type SnapshotTransfer = WireTransfer;

/** `role`: `voter`, `learner`, or what is changing. */
export type ClusterMember = WireMember;

export interface NewMember {
  readonly nodeId: string;
  /** Where the other nodes reach it. It says itself where clients do. */
  readonly peerAddress: string;
}

/** `failures`: how many voters may fail at the same time. */
export type ClusterVoters = WireVoters;

/** What a change of the members does, or would do. */
export interface MemberChange {
  /** False: the members were so already. */
  readonly changes: boolean;
  readonly before: ClusterVoters;
  /** When learners that the change promotes are voters. */
  readonly after: ClusterVoters;
  readonly warnings: readonly string[];
}

export interface MemberChangeOptions extends CallOptions {
  /** Change nothing: only resolve with what would change. */
  readonly dryRun?: boolean | undefined;
}

export type MemberSegments = SegmentsResponse;

/** `index`: last entry of the newest snapshot; 0: none. */
export type MemberSnapshots = SnapshotsResponse;

export interface MemberOptions extends CallOptions {
  /** Id of the member to ask. Default: the leader. */
  readonly member?: string | undefined;
}

export interface NamedProducer {
  /** The producer id of its records. */
  readonly id: number;
  /** Absent where it is encrypted with a key that the node does not have. */
  readonly name: string | undefined;
  /** Of the last record that was appended under the name; undefined: none was. */
  readonly lastSequence: number | undefined;
  /** Milliseconds since 1970 of its latest entry in the log. */
  readonly usedTimestamp: number;
}

export interface ConsumerGroup {
  /** The metric `balsa_group_lag` has it, and the producer id of what the group appends. */
  readonly id: number;
  /** As {@link NamedProducer.name}. */
  readonly name: string | undefined;
  /** All records below this offset are processed. */
  readonly nextOffset: number;
  /** The records from there to the high watermark of the log that it reads, without lost ones. */
  readonly lag: number;
  /** Records that retention or a trim deleted before the group committed them; absent: none. */
  readonly lost?: number;
  /**
   * The name of the log that it reads, where that is another one. `null`: it was deleted. `""`: the
   * caller has no right to it. In both cases `lag` is 0.
   */
  readonly source?: string | null;
  /** A restore or a rescue has lost records of the source that it had passed: it needs a seek. */
  readonly stopped?: boolean;
  /** The source has no majority that confirms its end, so the lag may be higher. */
  readonly unconfirmed?: true;
  /** Milliseconds since 1970 of its latest entry in the log. */
  readonly usedTimestamp: number;
}

export interface SeekGroupOptions extends CallOptions {
  /** The log that a new group reads. Default: the source that the group has, or this log. */
  readonly source?: string | undefined;
}

export interface Names {
  readonly producers: readonly NamedProducer[];
  readonly groups: readonly ConsumerGroup[];
}

/** Of one log. `upgrade` and the changes of members concern the whole cluster. */
export interface Admin {
  /** The status of all members. One that does not answer is `down`. */
  status(options?: CallOptions): Promise<ClusterStatus>;
  /**
   * The replicated settings of the log, as the leader has them.
   * @throws LogError UNAVAILABLE before the first leader fixed them
   */
  settings(options?: CallOptions): Promise<LogSettings>;
  /** Changes the given settings. Resolves with all settings when the change is in force. */
  changeSettings(changes: Partial<LogSettings>, options?: CallOptions): Promise<LogSettings>;
  /** Moves the log start forward, at most to the high watermark. Deletes whole segments only. */
  trim(beforeOffset: number, options?: CallOptions): Promise<{ readonly logStartOffset: number }>;
  /**
   * Seals the active segment and takes a snapshot there. `index` is its last entry, `offset` the
   * offset after its last record.
   */
  triggerSnapshot(
    options?: CallOptions,
  ): Promise<{ readonly index: number; readonly offset: number }>;
  /**
   * Starts a new segment, unless the active one has no records. With `withoutRecords`, other
   * changes in it count, too. Resolves with the first index of the active segment.
   */
  roll(
    options?: CallOptions & { readonly withoutRecords?: boolean | undefined },
  ): Promise<{ readonly firstIndex: number }>;
  /**
   * Raises the cluster version to the newest one that every member supports. It cannot be lowered.
   * @throws LogError INVALID_ARGUMENT naming a member that is not known to support it
   * @throws LogError UNAVAILABLE naming the logs that were not raised in time; their leaders raise
   *   them later
   */
  upgrade(options?: CallOptions): Promise<{ readonly clusterVersion: number }>;
  /** The members as the leader knows them; `unconfirmed` if no majority has answered it. */
  members(options?: CallOptions): Promise<readonly ClusterMember[]>;
  /** Adds a learner: it gets the log and does not vote. */
  addMember(
    member: NewMember,
    options?: MemberChangeOptions & {
      /** It becomes a voter as soon as it has nearly all of the log. */
      readonly autoPromote?: boolean | undefined;
    },
  ): Promise<MemberChange>;
  /** A member has moved to another peer address. */
  updateMember(member: NewMember, options?: MemberChangeOptions): Promise<MemberChange>;
  /**
   * Makes a learner a voter. Resolves when the log says so. The leader does it as soon as the
   * learner has nearly all of the log; `members` shows how far it is.
   */
  promoteMember(nodeId: string, options?: MemberChangeOptions): Promise<MemberChange>;
  removeMember(nodeId: string, options?: MemberChangeOptions): Promise<MemberChange>;
  /**
   * Gives a voter's place to `by`, a learner or a new node, as soon as that has nearly all of the
   * log. Without `by` the same node votes again, on a new disk.
   */
  replaceMember(
    nodeId: string,
    by?: string | NewMember,
    options?: MemberChangeOptions,
  ): Promise<MemberChange>;
  /** Names the nodes that should lead, the best one first. The first that can will lead soon. */
  preferLeaders(nodeIds: readonly string[], options?: CallOptions): Promise<void>;
  /**
   * Hands the leadership to the member `to`, or to any that can take over. Appends wait for a
   * moment, and do not fail. Resolves with the new leader.
   * @throws LogError ABORTED when the old leader stays
   */
  transferLeadership(
    to?: string,
    options?: CallOptions,
  ): Promise<{ readonly leaderId: string; readonly term: number }>;
  /** The named producers and groups of the log. It fails unless a majority confirms them. */
  names(options?: CallOptions): Promise<Names>;
  /**
   * Sets the position of a group, which is made if it is new. Its members begin again there.
   * Resolves with the offset of the next record.
   */
  seekGroup(group: string, from: From, options?: SeekGroupOptions): Promise<number>;
  /** Deletes a named producer or a group, and what the log knows of it. */
  forgetName(kind: "producer" | "group", name: string, options?: CallOptions): Promise<void>;
  segments(options?: MemberOptions): Promise<MemberSegments>;
  snapshots(options?: MemberOptions): Promise<MemberSnapshots>;
}

const MEMBER_OPTIONS: NamesOf<MemberOptions> = { member: true, ...CALL_OPTIONS };
const CHANGE_OPTIONS: NamesOf<MemberChangeOptions> = { dryRun: "boolean", ...CALL_OPTIONS };
/** A dry run is followed also where it stands in the place of the member, or in it. */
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
  seekGroup: [true, FROM_NAMES, { source: true, ...CALL_OPTIONS }],
  forgetName: [true, true, CALL_OPTIONS],
  segments: [MEMBER_OPTIONS],
  snapshots: [MEMBER_OPTIONS],
};

export function createAdmin(context: ClientContext): Admin {
  const admin = uncheckedAdmin(context);
  return context.mistakes?.checking("admin.", admin, SIGNATURES) ?? admin;
}

function uncheckedAdmin(context: ClientContext): Admin {
  const cluster = context.forLog(DEFAULT_LOG_NAME);
  return {
    async status(options) {
      using scope = openScope(context, options ?? {});
      const within = { ...options, signal: scope.signal };
      return clusterStatus(
        await statusWithSegments((page) => callCluster(context, "read", "Status", page, within)),
      );
    },
    async settings(options = {}) {
      const { settings } = await callMember(context, "GetSettings", {}, options);
      if (settings !== null) return fromWireSettings(settings);
      throw new LogError("UNAVAILABLE", "no leader has fixed the settings of the log yet");
    },
    async changeSettings(changes, options) {
      const request = toWireChanges(changes);
      const { settings } = await callCluster(context, "change", "ChangeSettings", request, options);
      if (settings !== null) return fromWireSettings(settings);
      throw new LogError("UNAVAILABLE", "the node answered without settings");
    },
    async trim(beforeOffset, options) {
      if (!Number.isSafeInteger(beforeOffset) || beforeOffset < 0)
        throw new LogError("INVALID_ARGUMENT", `${beforeOffset} is no offset`);
      return callCluster(context, "change", "Trim", { beforeOffset }, options);
    },
    triggerSnapshot: (options) => callCluster(context, "change", "TriggerSnapshot", {}, options),
    roll: ({ withoutRecords = false, ...options } = {}) =>
      callCluster(context, "change", "Roll", { withoutRecords }, options),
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
      await callCluster(context, "change", "ForgetName", { kind, name }, options);
    },
    segments: (options = {}) =>
      atMember(context, options, (channel, signal) =>
        allSegments((page) => channel.unary("Segments", page, signal)),
      ),
    snapshots: (options = {}) => callMember(context, "Snapshots", {}, options),
  };
}

async function seekGroup(
  context: ClientContext,
  group: string,
  from: From,
  options: SeekGroupOptions,
): Promise<number> {
  checkFrom(from);
  const seekIn = async (source: ClientContext): Promise<number> => {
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

/** A leader that is new, or was replaced, may lack names. The first call waits for a majority. */
function confirmedNames(context: ClientContext, options: CallOptions): Promise<NamesResponse> {
  return atMember(context, options, async (channel, signal) => {
    await channel.unary("Offsets", { consistency: "CONSISTENCY_LINEARIZABLE" }, signal);
    return channel.unary("Names", { local: true }, signal);
  });
}

function namesOf({ names, ...range }: NamesResponse): Names {
  const groups = names.filter(({ kind }) => kind === "group");
  const producers = names.filter(({ kind }) => kind === "producer");
  return {
    producers: producers.map(({ name, next, producerId: id, usedTimestamp }) => {
      return { id, name, lastSequence: next === 0 ? undefined : next - 1, usedTimestamp };
    }),
    groups: groups.map((group) => {
      const { name, producerId: id, usedTimestamp } = group;
      const { nextOffset, lag, ...ofSource } = positionOf(group, range);
      return { id, name, nextOffset, lag, usedTimestamp, ...ofSource };
    }),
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

/** The replicated settings of the log. `null`: unlimited. */
export interface LogSettings {
  readonly segmentBytes: number;
  readonly segmentMs: number | null;
  readonly retentionMs: number | null;
  readonly retentionBytes: number | null;
  readonly cleanupPolicy: "delete" | "compact" | "compact,delete";
  readonly compactionStrategy: "key" | "merge" | "time-window" | "tiered";
  /** 0 to 1. */
  readonly minCleanableDirtyRatio: number;
  readonly minCompactionLagMs: number;
  readonly deleteRetentionMs: number;
  readonly snapshotMaxRecordBytes: number;
  readonly snapshotMaxIntervalMs: number;
  /** Sealed segments are copied to the remote store. */
  readonly remoteStorageEnable: boolean;
  /** Age and size from which on a node deletes its copy of what the remote store has. */
  readonly localRetentionMs: number | null;
  readonly localRetentionBytes: number | null;
}

type Key = keyof LogSettings;

const KEYS: ReadonlySet<string> = new Set<Key>([
  "segmentBytes",
  "segmentMs",
  "retentionMs",
  "retentionBytes",
  "cleanupPolicy",
  "compactionStrategy",
  "minCleanableDirtyRatio",
  "minCompactionLagMs",
  "deleteRetentionMs",
  "snapshotMaxRecordBytes",
  "snapshotMaxIntervalMs",
  "remoteStorageEnable",
  "localRetentionMs",
  "localRetentionBytes",
]);

function fromWireSettings(wire: WireLogSettings): LogSettings {
  const { minCleanableDirtyRatioMillionths: ratio = 0, ...same } = wire;
  return {
    segmentMs: null,
    retentionMs: null,
    retentionBytes: null,
    localRetentionMs: null,
    localRetentionBytes: null,
    remoteStorageEnable: false,
    ...same,
    minCleanableDirtyRatio: ratio / MILLION,
  } as LogSettings;
}

/** The members check the values. @throws LogError INVALID_ARGUMENT for what cannot be sent */
export function toWireChanges(changes: Partial<LogSettings>): ChangeSettingsRequest {
  const wire: Record<string, number | string | boolean> = {};
  const unlimited: string[] = [];
  for (const [key, value] of Object.entries(changes)) {
    if (!KEYS.has(key))
      throw invalid(`there is no setting ${key}`, `settings: ${[...KEYS].join(", ")}`);
    if (value === null) {
      const name = UNLIMITED_SETTINGS.get(key);
      if (name === undefined) throw invalid(`${key} cannot be unlimited`);
      unlimited.push(name);
    } else if (key === "minCleanableDirtyRatio")
      wire["minCleanableDirtyRatioMillionths"] = checked(key, Math.round(Number(value) * MILLION));
    else if (typeof value === "number") wire[key] = checked(key, value);
    else if (value !== undefined) wire[key] = checkedType(key, value);
  }
  return { changes: wire, unlimited };
}

function checked(key: string, value: number): number {
  if (Number.isSafeInteger(value) && value >= 0) return value;
  throw invalid(`${key} cannot be ${value}`);
}

/** Protobuf would read "1h" as 1, and "false" as true. */
function checkedType(key: string, value: string | boolean): string | boolean {
  const refusal = (hint: string) => invalid(`${key} cannot be ${JSON.stringify(value)}`, hint);
  if (/(Ms|Bytes)$/.test(key) && !/^\d+$/.test(String(value)))
    throw refusal(`give a number of ${key.endsWith("Ms") ? "milliseconds" : "bytes"}`);
  if (key === "remoteStorageEnable" && String(value) !== String(Boolean(value)))
    throw refusal("give true or false");
  return value;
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

/** How far a follower is, as the leader knows it. */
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
  /** Id of the leader, as members in the highest term see it. */
  readonly leader: string | null;
  readonly term: number;
  readonly members: readonly MemberStatus[];
}

function clusterStatus(nodes: readonly WireNodeStatus[]): ClusterStatus {
  const term = Math.max(0, ...nodes.map((node) => node.term));
  const newest = nodes.filter((node) => node.term === term && node.role !== "down");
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
 * Asks one member, or the leader, about itself. The call is not tried again at another member.
 * @throws LogError INVALID_ARGUMENT when there is no such member, NO_QUORUM without a leader
 */
async function atMember<Answer>(
  context: ClientContext,
  { member, ...options }: MemberOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<Answer>,
): Promise<Answer> {
  using scope = openScope(context, options);
  const signal = scope.signal;
  const { leader, members } = await statusWithLeader(context, signal);
  const address = addressOf(members, member, leader);
  try {
    const channel = await context.binding.channel(address, signal);
    return await ask(channel, signal);
  } catch (thrown) {
    throw context.binding.failed(address, thrown);
  }
}

/** A node that has just started lists its first members, among which the leader may not be. */
async function statusWithLeader(
  context: ClientContext,
  signal: AbortSignal,
): Promise<ClusterStatus> {
  const { policy, random, scheduler, view } = context;
  const backoff = new Backoff(policy, random);
  for (;;) {
    const request = { cluster: true, brief: true };
    const { nodes } = await callCluster(context, "read", "Status", request, { signal });
    const status = clusterStatus(nodes);
    const isListed = status.members.some(({ id }) => id === status.leader);
    if (isListed || status.leader === null || !policy.enabled) return status;
    view.avoid(view.anyMember());
    await sleep(scheduler, backoff.next(), signal);
  }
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
