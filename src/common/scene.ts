import type { TraceFacts } from "./trace.ts";

/**
 * What an observer sees of a cluster, as a stream of records. A simulation, running nodes and a
 * recording all give the same records, so one page and one set of lessons serve all three.
 */
export type SceneRecord =
  | NodeRecord
  | EventRecord
  | MessageRecord
  | AppendRecord
  | LinksRecord
  | LookupRecord
  | TimeRecord;

/**
 * The first line of a recording, and of the stream of running nodes. Each other line is a record.
 */
export interface SceneHead {
  readonly balsaScene: 1;
  /** Time zero of the scene, in milliseconds since 1970; absent: simulated time. */
  readonly originMs?: number | undefined;
  /** What the user may do to the nodes: `kill`, `pause` …; empty: only look. */
  readonly verbs: readonly string[];
  /** Whether the nodes still run: records keep coming. */
  readonly isLive: boolean;
  /** One line that says what it is: `cluster on this machine`, `chaos run, seed 5`. */
  readonly title: string;
  /** Where the page begins to play; absent: at the beginning, or now. */
  readonly startMs?: number | undefined;
}

/** One log of running nodes. Each has a scene of its own. */
export interface LogSummary {
  readonly name: string;
  readonly leader?: string | undefined;
}

/** Milliseconds since the beginning of the scene. */
type TimeMs = number;

/** What changed on a node since its last record. `null`: the value is gone. */
export interface NodeRecord {
  readonly kind: "node";
  readonly timeMs: TimeMs;
  readonly node: string;
  readonly change: { readonly [Key in keyof NodePicture]?: NodePicture[Key] | null };
  /** So many of the segments before are the same: `change.segments` has those that follow. */
  readonly segmentsKept?: number | undefined;
}

/** A trace event of a node, or something that was done to it: then its name begins with `world.` */
export interface EventRecord {
  readonly kind: "event";
  readonly timeMs: TimeMs;
  /** Absent: it concerns the whole cluster. */
  readonly node?: string | undefined;
  readonly term?: number | undefined;
  readonly event: string;
  readonly facts: TraceFacts;
}

/** A message between two nodes, told when it has arrived or was lost. */
export interface MessageRecord {
  readonly kind: "message";
  /** When it arrived; of a lost message, when it would have. */
  readonly timeMs: TimeMs;
  readonly sentMs: TimeMs;
  readonly from: string;
  readonly to: string;
  /** Name of the RPC or of its result, as in the paper: `AppendEntries`, `RequestVoteResult` … */
  readonly type: string;
  readonly term: number;
  /** Why it never arrived; absent: it did. */
  readonly lost?: string | undefined;
  /** The other fields of the message, by their names in `src/raft/messages.ts`. */
  readonly fields: TraceFacts;
  /** Of AppendEntries with entries: the first and the last of them. */
  readonly entries?: readonly [first: number, last: number] | undefined;
  /** The message is not recorded, but follows from what both nodes tell. */
  readonly implied?: true;
}

/** What became of the append of a client. */
export interface AppendRecord {
  readonly kind: "append";
  readonly timeMs: TimeMs;
  readonly sentMs: TimeMs;
  /** Counts the appends of the scene from 1. */
  readonly number: number;
  readonly to: string;
  readonly outcome: "acknowledged" | "failed" | "unknown";
  readonly index?: number | undefined;
  readonly offset?: number | undefined;
  /** Error code, when it was not acknowledged. */
  readonly code?: string | undefined;
  /**
   * What a producer did about an unknown outcome: it found the append in the log, or did not find
   * it and sent it again.
   */
  readonly resolved?: "found" | "sentAgain" | undefined;
}

/** A node has looked for a record, because the user asked for it. */
export interface LookupRecord {
  readonly kind: "lookup";
  readonly timeMs: TimeMs;
  readonly node: string;
  /** An offset, or `@` and milliseconds since 1970. */
  readonly target: string;
  readonly steps: readonly LookupStep[];
  /** Absent: `error` says why. */
  readonly found?: { readonly offset: number; readonly index: number; readonly timestamp: number };
  readonly error?: string;
}

/** All links that carry nothing now, as `from>to`. */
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

/** `halted`: the process ended itself. `unreachable`: it does not answer, for whatever reason. */
export type ProcessState = "starting" | "up" | "paused" | "down" | "halted" | "unreachable";

/** A node as it is shown. Every value is absent until it is known. */
export interface NodePicture {
  readonly process: ProcessState;
  /** Its process was started elsewhere: the page cannot kill, pause or start it. */
  readonly isElsewhere: boolean;
  /** `waiting`: the node has not met the others yet. `nonVoter`: its disk counts for nobody. */
  readonly role:
    | "waiting"
    | "nonVoter"
    | "learner"
    | "follower"
    | "preCandidate"
    | "candidate"
    | "leader";
  /** Why it waits, or why it halted: one line. */
  readonly reason: string;
  readonly term: number;
  readonly votedFor: string;
  readonly leaderId: string;
  readonly members: MembersPicture;
  /** A leader that accepts appends. */
  readonly ready: boolean;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly durableIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** What needs a person, with the next step. */
  readonly problems: string;
  /** Lowest corrupt entry. */
  readonly firstFaulty: number;
  /** First index and term of each run of entries with one term. */
  readonly terms: readonly (readonly [firstIndex: number, term: number])[];
  readonly segments: readonly SegmentPicture[];
  /** The size at which a segment is closed. */
  readonly segmentBytes: number;
  /** Last entry that a snapshot covers. */
  readonly snapshotIndex: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** When the node campaigns unless it hears from a leader, and since when it waits. */
  readonly electionDeadline: readonly [setMs: TimeMs, dueMs: TimeMs];
  /** Of a leader: its followers. */
  readonly peers: readonly PeerPicture[];
  /** Clients that tail the log through this node, and the offset that each reads next. */
  readonly readers: readonly ReaderPicture[];
}

/** The members by the newest configuration in a node's log. */
export interface MembersPicture {
  /** The entry that names them; 0: they founded the cluster. */
  readonly index: number;
  readonly voters: readonly string[];
  /** While the voters change: those before. A majority of them is needed as well. */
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
  /** Size of its file if it is compressed. */
  readonly storedBytes?: number | undefined;
  /** Why it still exists: one of `SEGMENT_REASONS`. */
  readonly reason?: string | undefined;
}

export interface PeerPicture {
  readonly node: string;
  readonly state: string;
  readonly matchIndex: number;
  readonly nextIndex: number;
  readonly inflightMessages: number;
  /** When the leader last heard from it. */
  readonly lastContactMs?: TimeMs | undefined;
}

export interface ReaderPicture {
  readonly name: string;
  readonly nextOffset: number;
}

/** What a page may ask for beside the scene: the bytes of one entry, or of one segment's ends. */
export type Subject =
  | { readonly node: string; readonly file: string; readonly index: number }
  | { readonly node: string; readonly file: string };

/** A part of a file with a layout, such as a frame or a footer. */
export interface StructurePicture {
  readonly kind: string;
  readonly file: string;
  readonly position: number;
  /** The entry that it belongs to, if it belongs to one. */
  readonly index: number | undefined;
  /** Why it is corrupt; absent when it is not. */
  readonly fault: string | undefined;
  readonly fields: readonly FieldPicture[];
  /** What follows the fields, in hexadecimal: `0a 05 68`. Of a long one only the first 16 KiB. */
  readonly payload: string | undefined;
  /** The length of all of it. */
  readonly payloadBytes: number;
}

export interface FieldPicture {
  readonly name: string;
  readonly position: number;
  readonly bytes: string;
  readonly value: string;
}

/** One thing that a node did to find a record. */
export interface LookupStep {
  /** What it looks for: `segment`, `index` (the index entry), `frame` or `record`. */
  readonly stage: string;
  readonly text: string;
  /** Bytes that it read from a file; 0: it worked in memory. */
  readonly readBytes: number;
}

/** The tables that a page may ask a node for. */
export const TABLES = ["records", "segments", "groups", "settings"] as const;

export interface Query {
  readonly table: (typeof TABLES)[number];
  readonly node: string;
  /** Of records: the first offset. */
  readonly from?: number | undefined;
}

export interface Tables {
  readonly records: RecordsPicture;
  readonly segments: readonly SegmentPicture[];
  readonly groups: readonly GroupPicture[];
  readonly settings: SettingsPicture;
}

/** The committed records from offset `from` up to, and without, `nextOffset`. */
export interface RecordsPicture {
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly from: number;
  readonly nextOffset: number;
  readonly records: readonly RecordPicture[];
}

export interface RecordPicture {
  readonly offset: number;
  readonly index: number;
  readonly timestamp: number;
  readonly key: string | undefined;
  /** Absent: a tombstone. */
  readonly value: string | undefined;
  /** The newest record of its key among those that are shown, if that is another one. */
  readonly supersededBy: number | undefined;
}

export interface GroupPosition {
  readonly nextOffset: number;
  /** Committed records that the group has not finished, and can still read. */
  readonly lag: number;
  /** Records that retention or a trim deleted before the group finished them; absent: none. */
  readonly lost?: number;
  /** The log that it reads, if that is another one. `null`: deleted. `""`: hidden. */
  readonly source?: string | null;
  readonly stopped?: boolean;
  /** The source has no majority that confirms its end, so the lag may be higher. */
  readonly unconfirmed?: true;
}

export interface GroupPicture extends GroupPosition {
  readonly name: string;
}

/** A size that is absent is unlimited. */
export interface SettingsPicture {
  readonly segmentBytes?: number | undefined;
  readonly retentionBytes?: number | undefined;
  readonly localRetentionBytes?: number | undefined;
  readonly cleanupPolicy?: string | undefined;
  readonly remoteStorageEnable?: boolean | undefined;
}
