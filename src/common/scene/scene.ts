import type { DiskRecording } from "./disk-recording.ts";
import type { TraceFacts } from "../trace.ts";

/**
 * What an observer sees of a cluster, as a stream of records. A simulation, running nodes and a
 * recording all give the same records, so one page and one set of lessons serve all three.
 */
export type SceneRecord =
  NodeRecord | EventRecord | MessageRecord | AppendRecord | LinksRecord | LookupRecord | TimeRecord;

/**
 * The first line of a recording, and of the stream of running nodes. Each other line is a record.
 */
export interface SceneHead {
  readonly balsaScene: 1;
  /** The time zero of the scene, in milliseconds since 1970. Undefined if the time is simulated. */
  readonly originMs?: number | undefined;
  /**
   * The actions that the user may take, such as `kill` or `pause`. If empty, the user can only
   * watch.
   */
  readonly verbs: readonly string[];
  /** Whether the nodes still run: records keep coming. */
  readonly isLive: boolean;
  /**
   * One line that describes the scene, such as `cluster on this machine` or `chaos run, seed 5`.
   */
  readonly title: string;
  /** Where the page begins to play. If omitted, it plays from the beginning, or live. */
  readonly startMs?: number | undefined;
  /** True if the nodes run another Raft implementation, such as a student's, and not Balsa's. */
  readonly isForeign?: boolean | undefined;
  /**
   * If set, the web page shows no cluster. It replays this recording of a log's file operations.
   */
  readonly disk?: DiskRecording | undefined;
}

/** The header that has the value for `after` in the next request for a live scene. */
export const CURSOR_HEADER = "balsa-cursor";

/** What a click on Snapshot has done. */
export interface SnapshotResult {
  readonly text: string;
  /** True if no segment was deleted, and none is about to be. */
  readonly freesNothing: boolean;
}

/** One log of a running cluster. Each log has a scene of its own. */
export interface LogSummary {
  readonly name: string;
  readonly leader?: string | undefined;
  /** It is set if a node has corruption that it cannot repair, and says whether the log goes on. */
  readonly corruption?: "unrepaired" | "stopsLog" | undefined;
}

/** Milliseconds since the beginning of the scene. */
type TimeMs = number;

/** The changes of a node since its last record. `null` removes a value. */
export interface NodeRecord {
  readonly kind: "node";
  readonly timeMs: TimeMs;
  readonly node: string;
  readonly change: { readonly [Key in keyof NodePicture]?: NodePicture[Key] | null };
  /** The number of leading segments that did not change. `change.segments` has the rest. */
  readonly segmentsKept?: number | undefined;
}

/** A trace event of a node, or an action on the node. The name of an action begins with `world.` */
export interface EventRecord {
  readonly kind: "event";
  readonly timeMs: TimeMs;
  /** Undefined if the event concerns the whole cluster. */
  readonly node?: string | undefined;
  readonly term?: number | undefined;
  readonly event: string;
  readonly facts: TraceFacts;
}

/** A message between two nodes. It is recorded when it has arrived or was lost. */
export interface MessageRecord {
  readonly kind: "message";
  /** When the message arrived, or would have arrived if it was lost. */
  readonly timeMs: TimeMs;
  readonly sentMs: TimeMs;
  readonly from: string;
  readonly to: string;
  /** Name of the RPC or of its result, as in the paper: `AppendEntries`, `RequestVoteResult` … */
  readonly type: string;
  readonly term: number;
  /** Why the message was lost. Undefined if it arrived. */
  readonly lost?: string | undefined;
  /** The other fields of the message, by their names in `src/raft/messages.ts`. */
  readonly fields: TraceFacts;
  /** The indexes of the first and the last entry, if this is an AppendEntries with entries. */
  readonly entries?: readonly [first: number, last: number] | undefined;
  /** True if the message was not observed, but inferred from the status of both nodes. */
  readonly implied?: true;
  /**
   * If the message has arrived late, a text that says why, such as that a newer one overtook it. It
   * is set only when the nodes run a student's Raft implementation.
   */
  readonly late?: string;
  /** If the message is a duplicate, a text that says when its first copy arrived. */
  readonly repeated?: string;
}

/** The outcome of a client's append. */
export interface AppendRecord {
  readonly kind: "append";
  readonly timeMs: TimeMs;
  readonly sentMs: TimeMs;
  /** The number of this append in the scene, counted from 1. */
  readonly number: number;
  readonly to: string;
  readonly outcome: "acknowledged" | "failed" | "unknown";
  readonly index?: number | undefined;
  readonly offset?: number | undefined;
  /** The error code, if the append was not acknowledged. */
  readonly code?: string | undefined;
  /**
   * What a producer did about an unknown outcome: it found the append in the log, or did not find
   * it and sent it again.
   */
  readonly resolved?: "found" | "sentAgain" | undefined;
  /** True if the user has asked for the append, and not a simulated program. */
  readonly isClicked?: boolean | undefined;
}

/** A node has looked for a record, because the user asked for it. */
export interface LookupRecord {
  readonly kind: "lookup";
  readonly timeMs: TimeMs;
  readonly node: string;
  /** An offset, or `@` and milliseconds since 1970. */
  readonly target: string;
  readonly steps: readonly LookupStep[];
  /** Undefined if the lookup failed. `error` then says why. */
  readonly found?: { readonly offset: number; readonly index: number; readonly timestamp: number };
  readonly error?: string;
}

/** The links that are cut at this time, each written as `from>to`. */
export interface LinksRecord {
  readonly kind: "links";
  readonly timeMs: TimeMs;
  readonly cut: readonly string[];
}

/** Time has passed, and nothing changed. */
export interface TimeRecord {
  readonly kind: "time";
  readonly timeMs: TimeMs;
}

/**
 * A process is `halted` if it ended itself, and `unreachable` if it does not answer for any reason.
 */
export type ProcessState = "starting" | "up" | "paused" | "down" | "halted" | "unreachable";

/** A node as it is shown. Every value is absent until it is known. */
export interface NodePicture {
  readonly process: ProcessState;
  /** True if the process was started elsewhere, so that the page cannot kill, pause or start it. */
  readonly isElsewhere: boolean;
  /**
   * A `waiting` node has not met the others yet. The disk of a `nonVoter` counts for no majority.
   */
  readonly role:
    | "waiting"
    | "nonVoter"
    | "learner"
    | "follower"
    | "preCandidate"
    | "candidate"
    | "leader";
  /** One line that says why the node waits or has halted. */
  readonly reason: string;
  readonly term: number;
  readonly votedFor: string;
  readonly leaderId: string;
  readonly members: MembersPicture;
  /** True if the node is a leader that accepts appends. */
  readonly ready: boolean;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly durableIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The problems that need an operator, each with the next step. */
  readonly problems: string;
  /** The index of the first corrupt entry. */
  readonly firstFaulty: number;
  /** This repeats the index if the node found no copy, and the log goes on without it. */
  readonly firstUnreadable: number;
  /** First index and term of each run of entries with one term. */
  readonly terms: readonly (readonly [firstIndex: number, term: number])[];
  /**
   * How many records each of the newest entries holds. An update of a node (`NodeRecord`) lists
   * only the newest entries, so its receiver must keep what earlier updates have listed.
   */
  readonly batches: readonly BatchRun[];
  readonly segments: readonly SegmentPicture[];
  /** The size at which a segment is closed. */
  readonly segmentBytes: number;
  /** Last entry that a snapshot covers. */
  readonly snapshotIndex: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** When the node's election timer was set, and when the node campaigns if it hears no leader. */
  readonly electionDeadline: readonly [setMs: TimeMs, dueMs: TimeMs];
  /** The time between two heartbeats. Only the leader of a running cluster reports it. */
  readonly heartbeatIntervalMs: number;
  /** The followers, if the node is a leader. */
  readonly peers: readonly PeerPicture[];
  /**
   * The limit on unanswered AppendEntries per follower. It is set only for a simulated cluster that
   * reports every detail, such as each disk sync.
   */
  readonly maxInflightMessages: number;
  /** Clients that tail the log through this node, and the offset that each reads next. */
  readonly readers: readonly ReaderPicture[];
  /**
   * The commands in the node's Raft log from `firstIndex` on, and the content of its disk as JSON.
   * They are set only if the node runs a Raft implementation other than Balsa's.
   */
  readonly commands: readonly string[];
  readonly saved: string;
}

/**
 * Returns the last index that is on a node's disk. Raft counts nothing after a corrupt entry as
 * stored, so `durableIndex` then ends before it. But the node keeps all later entries.
 */
export function syncedIndexOf(picture: Partial<NodePicture>): number {
  const { durableIndex = 0, lastIndex = 0, firstFaulty } = picture;
  return firstFaulty === durableIndex + 1 ? lastIndex : durableIndex;
}

/** A run of consecutive entries in which each entry has `recordCount` records, possibly zero. */
export interface BatchRun {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The offset at which the first of these entries begins. */
  readonly baseOffset: number;
  readonly recordCount: number;
}

/** The members according to the newest configuration in a node's log. */
export interface MembersPicture {
  /** The index of the entry that names these members, or 0 if they founded the cluster. */
  readonly index: number;
  readonly voters: readonly string[];
  /** During a change of the voters, the voters before it. A majority of them is needed as well. */
  readonly outgoing?: readonly string[] | undefined;
  readonly learners?: readonly string[] | undefined;
}

export interface SegmentPicture {
  readonly file: string;
  readonly state: "active" | "closed" | "sealed" | "compacted" | "remote";
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly bytes: number;
  /** The size of the segment's file, if it is compressed. */
  readonly storedBytes?: number | undefined;
  /** Why the segment has not been deleted. It is one of `SEGMENT_REASONS`. */
  readonly reason?: string | undefined;
}

export interface PeerPicture {
  readonly node: string;
  readonly state: string;
  readonly matchIndex: number;
  readonly nextIndex: number;
  readonly inflightMessages: number;
  /** When the leader last heard from this follower. */
  readonly lastContactMs?: TimeMs | undefined;
}

export interface ReaderPicture {
  readonly name: string;
  readonly nextOffset: number;
}

/** What a page asks for to show bytes: one entry, or the beginning and the end of one segment. */
export type Subject =
  | { readonly node: string; readonly file: string; readonly index: number }
  | { readonly node: string; readonly file: string };

/** A part of a file with a layout, such as a frame or a footer. */
export interface StructurePicture {
  readonly kind: string;
  readonly file: string;
  readonly position: number;
  /** The index of the entry that this part belongs to, if any. */
  readonly index: number | undefined;
  /** Why this part is corrupt. Undefined if it is intact. */
  readonly fault: string | undefined;
  readonly fields: readonly FieldPicture[];
  /** The bytes after the fields in hex, such as `0a 05 68`. At most the first 16 KiB are given. */
  readonly payload: string | undefined;
  /** The length of the whole payload. */
  readonly payloadBytes: number;
}

export interface FieldPicture {
  readonly name: string;
  readonly position: number;
  readonly bytes: string;
  readonly value: string;
}

/** One step that a node took to find a record. */
export interface LookupStep {
  /** What the step looks for: `segment`, `index` (the index entry), `frame` or `record`. */
  readonly stage: string;
  readonly text: string;
  /** The bytes that the step read from a file, or 0 if it worked in memory. */
  readonly readBytes: number;
  /** The name of the file that this step of the lookup reads or examines. */
  readonly file?: string | undefined;
  /** The first byte that the step reads. */
  readonly position?: number | undefined;
  /** The Raft index of the entry that this step of the lookup examines or has found. */
  readonly index?: number | undefined;
  /**
   * The field that this step compares with the value being searched for: `offset` or `timestamp`.
   * Undefined if the step compares nothing.
   */
  readonly compared?: string | undefined;
}

/** Ends the value of the action `set` if the user has agreed that it deletes records. */
export const CONFIRMED = ":confirmed";

/** The tables that a page may ask a node for. */
export const TABLES = ["records", "record", "segments", "groups", "settings"] as const;

export interface Query {
  readonly table: (typeof TABLES)[number];
  readonly node: string;
  /** The first offset of `records`, or the offset of a `record`. */
  readonly from?: number | undefined;
  /** In place of `from`, the records begin at this time, in milliseconds since 1970. */
  readonly time?: number | undefined;
  /** Only records below this offset are wanted. */
  readonly to?: number | undefined;
  /** If set, only records before this time are wanted. It is an alternative to `to`. */
  readonly toTime?: number | undefined;
  /**
   * If set, the answer has the last matching records below this offset, instead of the first ones.
   */
  readonly before?: number | undefined;
  /** Only records with this key are wanted. The answer is one step of the search. */
  readonly key?: string | undefined;
  /** Only records with this text in their key, value or headers are wanted, also in steps. */
  readonly text?: string | undefined;
}

export interface Tables {
  readonly records: RecordsPicture;
  readonly record: WholeRecord;
  readonly segments: readonly SegmentPicture[];
  readonly groups: GroupsPicture;
  readonly settings: SettingsPicture;
}

/** The committed records from offset `from` up to, and without, `nextOffset`. */
export interface RecordsPicture {
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly from: number;
  readonly nextOffset: number;
  readonly records: readonly RecordPicture[];
  /** The range of offsets that the query covers, with its times resolved to offsets. */
  readonly wanted: OffsetRange;
  /** True if the records have keys, and no index has told whether those have newer records. */
  readonly isNewerUnknown?: boolean | undefined;
  /**
   * The newest record with the key that the query asks for, if the log's key index knows that
   * record and it matches the query.
   */
  readonly newest?: RecordPicture | undefined;
}

/** A range of offsets that includes `from` and excludes `to`. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export interface RecordPicture {
  readonly offset: number;
  readonly index: number;
  readonly timestamp: number;
  readonly key: string | undefined;
  /** Undefined if the record is a tombstone. */
  readonly value: string | undefined;
  /** The header that contains the searched text, if neither the key nor the value contains it. */
  readonly header?: string | undefined;
  /** The offset of the key's newest record, if that is another one and the log's index knows it. */
  readonly supersededBy: number | undefined;
}

/** A record of which nothing is cut off. */
export interface WholeRecord extends Omit<RecordPicture, "value" | "header" | "supersededBy"> {
  readonly term: number;
  readonly createTime?: number | undefined;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
  /** Undefined if the record is a tombstone. */
  readonly valueBase64: string | undefined;
}

/** A program that is connected to a consumer group. */
export interface GroupMemberInfo {
  /**
   * The member's host and process id, or a Kafka member's client id and address. It may be empty.
   */
  readonly name: string;
  /**
   * One member of a group reads the log (`active`), and the others stand by (`waiting`). The active
   * member is shown as `silent` if it has not renewed its lease in time. The members of a Kafka
   * group are all shown as `subscribed`.
   */
  readonly state: "active" | "waiting" | "silent" | "subscribed";
}

/** What only the log's leader knows about a consumer group. */
export interface GroupActivity {
  readonly members: readonly GroupMemberInfo[];
  /**
   * The age of the oldest record that the group has not yet committed as processed, or 0 if there
   * is none.
   */
  readonly lagMs?: number | undefined;
  /**
   * True if the group has no member, and records have waited for a minute without the group
   * committing an offset.
   */
  readonly unattended: boolean;
  /**
   * How long the position has not moved, although the group has a member and records wait.
   * Undefined below ten seconds. A new leader counts from zero.
   */
  readonly stalledMs?: number | undefined;
}

export interface GroupPosition extends Partial<GroupActivity> {
  readonly nextOffset: number;
  /** Committed records that the group has not finished, and can still read. */
  readonly lag: number;
  /**
   * The records that retention or a trim deleted before the group finished them, if there are any.
   */
  readonly lost?: number;
  /**
   * The other log that the group reads. It is `null` if deleted, and `""` if the caller may not see
   * it.
   */
  readonly source?: string | null;
  readonly stopped?: boolean;
  /** The source has no majority that confirms its end, so the lag may be higher. */
  readonly unconfirmed?: true;
}

export interface GroupPicture extends GroupPosition {
  readonly name: string;
  /** The log that stores the position, if that is not the log that the page shows. */
  readonly storedIn?: string;
}

export interface GroupsPicture {
  readonly groups: readonly GroupPicture[];
  /** The names of the logs that do not answer, and may store further groups. */
  readonly leftOut?: string | undefined;
}

/** The settings of a log that the page shows. An undefined size is unlimited. */
export interface SettingsPicture {
  readonly segmentBytes?: number | undefined;
  readonly retentionBytes?: number | undefined;
  readonly localRetentionBytes?: number | undefined;
  readonly cleanupPolicy?: string | undefined;
  readonly remoteStorageEnable?: boolean | undefined;
}
