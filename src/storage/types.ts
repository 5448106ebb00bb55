import type { LogIndex, NodeId, Offset, Term } from "../common/brand.ts";
import type { DiskMark, DiskProgress } from "../common/disk-mark.ts";
import type { FatalError } from "../common/errors.ts";
import type { EntryType, ProducerStamp } from "../common/frame.ts";
import type { NamedLog } from "../common/log-id.ts";
import type { StoredName } from "../common/stored-name.ts";
import type { EntryId } from "../raft/index.ts";

/** Identifies a segment. Its file name is built from these integers only. */
export interface SegmentRef {
  readonly baseOffset: Offset;
  readonly firstIndex: LogIndex;
}

/** A voter of the cluster: a node id and the id of that node's disk. */
export interface Voter {
  readonly nodeId: NodeId;
  readonly diskId: string;
}

/**
 * The node and cluster that a disk belongs to. `cluster` is undefined until the cluster bootstrap.
 */
export interface DiskIdentity {
  readonly nodeId: NodeId;
  readonly diskId: string;
  readonly cluster: ClusterIdentity | undefined;
  /**
   * Why the disk got a new id, which happens when it loses acknowledged data. Undefined if the disk
   * still has its first id.
   */
  readonly forgot?: string | undefined;
  /**
   * If set, the reason why no node may start here: the cluster continues from another directory.
   */
  readonly retired?: string | undefined;
  /** True if the disk has a list of named logs. */
  readonly hasLogs?: true | undefined;
  /**
   * Set only in the directory of a named log, whose disk id is that of the enclosing data
   * directory.
   */
  readonly log?: NamedIdentity | undefined;
}

/** The named log that a directory holds, and that log's initial configuration. */
export interface NamedIdentity extends Omit<NamedLog, "name"> {
  readonly name: StoredName;
  /** The preferred leaders, until an entry in the log names others. */
  readonly preferred: readonly NodeId[];
  /** The log's initial settings. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The last entry of the files with which a restored or copied log began. */
  readonly originIndex?: number | undefined;
}

export interface ClusterIdentity {
  readonly clusterId: string;
  readonly voters: readonly Voter[];
  /** Whether every voter has confirmed this cluster id, so that elections may begin. */
  readonly formed: boolean;
  /** The cluster version when the cluster was founded. Undefined means the first version. */
  readonly initialVersion?: number | undefined;
  /**
   * The chain value before entry 1. If undefined, {@link initialChain} computes it from the
   * founders.
   */
  readonly firstChain?: number | undefined;
}

/** What a node records to recognise a disk that lost data, its own or another's. */
export interface KnownDisks {
  /** The cluster version, as far as this node has applied the log. */
  readonly clusterVersion: number;
  /** The disk mark of each other voter: what its disk is known to have held. */
  readonly marks: ReadonlyMap<NodeId, DiskMark>;
  /**
   * What this disk held before a start, for each voter that it has not been compared with since.
   * The value from the earliest such start is kept, so that a later start cannot hide a loss.
   */
  readonly before: ReadonlyMap<NodeId, DiskProgress>;
  /**
   * This replaces `before` for each node that the record does not name. This disk has not been
   * compared with such a node since it held this, unless it is an older copy that has forgotten so.
   */
  readonly beforeUnknown?: DiskProgress | undefined;
  /** The nodes, other than founders, that this disk has been compared with since its start. */
  readonly compared?: readonly NodeId[] | undefined;
  readonly conflict?: Conflict | undefined;
}

/** The finding that a leader has another entry in the place of one that is committed here. */
export interface Conflict {
  readonly leader: NodeId;
  readonly index: LogIndex;
  /** The term of this log's last entry at that time. */
  readonly lastTerm: Term;
}

/** The term, the vote and the manifest, which says which segments must exist. */
export interface HardStateRecord {
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  /** The number of starts. It grows by one at every start, before the node sends anything. */
  readonly incarnation: number;
  /** The oldest segment that must exist. Undefined before the log's first entry. */
  readonly firstSegment: SegmentRef | undefined;
  readonly activeSegment: SegmentRef | undefined;
  /** The last entry of the newest durable snapshot. Entries up to it may be removed. */
  readonly lastIncluded: EntryId | undefined;
  /** An entry that was committed. It says nothing about a log that does not have this entry. */
  readonly committed?: EntryId | undefined;
  /** The last index that the compacted log covers, or 0 before the first compaction. */
  readonly compactedTo: LogIndex;
  /** Set while the log is being reset to `lastIncluded`. The old segments are then ignored. */
  readonly reset: LogStart | undefined;
  /** The id of the node's journal, while that may hold entries that no segment has. */
  readonly journalId: number | undefined;
  /** Whether an earlier release has left such entries in a journal of this log alone. */
  readonly oldJournal: boolean;
}

/** The state of the log after an entry, which the next frame must continue. */
export interface LogEnd {
  readonly last: EntryId;
  readonly nextOffset: Offset;
  readonly chain: number;
  readonly timestamp: number;
  readonly segmentFirstIndex: LogIndex;
}

/** The end of the log, with the state of the last segment that decides when to roll. */
export interface LogTail extends LogEnd {
  readonly segmentBytes: number;
  readonly segmentFirstTimestamp: number;
  readonly segmentRecords: number;
  /** How many of `segmentBytes` belong to entries without records. */
  readonly segmentNonDataBytes: number;
  /** Whether the last entry is `control: roll`, so that the next entry starts a segment. */
  readonly rollRequested: boolean;
}

/** The settings that decide where segments end; replicated by a `control: settings` entry. */
export interface RollSettings {
  /**
   * A segment that has many records, or many entries without records, is sealed before it reaches
   * `segmentBytes`, but only once it is larger than this.
   */
  readonly minBytes?: number;
  readonly segmentBytes: number;
  /** The age at which a segment rolls. If undefined, segments do not roll by age. */
  readonly segmentMs: number | undefined;
  /** The most records in a segment, unless its first batch has more. */
  readonly segmentRecords?: number | undefined;
  /** The largest size of a segment's index. Unlike the others, each leader has its own. */
  readonly indexBytes?: number | undefined;
}

/** One entry to be stamped by the leader. */
export interface StampInput {
  readonly type: EntryType;
  readonly payload: Uint8Array;
  readonly recordCount: number;
  readonly producer: ProducerStamp | undefined;
}

/** Consecutive frames as they lie on disk. Empty when `last.index < first`. */
export interface FrameRun {
  readonly first: LogIndex;
  readonly last: EntryId;
  /** Chain of the entry before `first`. */
  readonly prevChain: number;
  /** Each chunk holds whole frames. */
  readonly chunks: readonly Uint8Array[];
  readonly byteLength: number;
}

/** The state of a segment. `remote` means that only the remote store has it. */
export type SegmentState = "active" | "closed" | "sealed" | "remote";

export interface SegmentStatus {
  readonly file: string;
  readonly state: SegmentState;
  readonly baseOffset: Offset;
  /** The offset after the segment's last record. */
  readonly nextOffset: Offset;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly bytes: number;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** The size of the compressed file on this disk. Undefined if the file is not compressed. */
  readonly storedBytes?: number | undefined;
  /**
   * The total size of the entries without records. It is set only for a remote segment, and only if
   * the size was stored when the segment was uploaded.
   */
  readonly nonDataBytes?: number | undefined;
  /** The id of the key that encrypts a compacted file. Undefined for other or unencrypted files. */
  readonly keyId?: string | undefined;
}

/** The entry that holds a record, and its place on the disk. */
export interface RecordLocation {
  readonly index: LogIndex;
  readonly baseOffset: Offset;
  readonly recordCount: number;
  readonly term: Term;
  readonly timestamp: number;
  readonly file: string;
  /** Position of the frame in the file. */
  readonly position: number;
  readonly length: number;
}

/** An entry whose bytes are corrupt and whose identity is known (docs/internals/repair.md). */
export interface CorruptEntry extends EntryId {
  readonly chain: number;
  readonly file: string;
  /** Position of the frame in the file. */
  readonly position: number;
}

/** Whether a log holds an entry that another node needs. */
export type EntryPresence =
  | { readonly kind: "have"; readonly frame: Uint8Array }
  /** The log, including its unsynced entries, ends before the entry or has another term there. */
  | { readonly kind: "dontHave" }
  /**
   * The log's copy is corrupt, has been trimmed, or has another chain at the same index and term.
   */
  | { readonly kind: "haveFaulty" };

/** Receives the events of the log, never during a call to it. */
export interface LogListener {
  /** Called when every entry up to `last` is durable, in its segment or in the journal. */
  persisted(last: EntryId): void;
  /** A write or sync failed, or corruption cannot be repaired. The process must stop. */
  failed(error: FatalError): void;
  /** A read or the scrubber has found corrupt entries. The log's `corrupt` already lists them. */
  corruptionFound(entries: readonly CorruptEntry[]): void;
  /** A file of a sealed segment was written again from intact or repaired entries. */
  segmentRebuilt(segment: SegmentStatus, what: string): void;
  segmentRolled(segment: SegmentStatus): void;
  segmentSealed(segment: SegmentStatus): void;
}

/** The start of a log: the entry before the first one held. */
export interface LogStart {
  readonly last: EntryId;
  /** The offset of the first record after `last`. */
  readonly nextOffset: Offset;
  readonly chain: number;
  readonly timestamp: number;
}

/** A checkpoint: the end of a sealed segment, and the state at that point as opaque bytes. */
export interface Checkpoint {
  readonly start: LogStart;
  readonly state: Uint8Array;
}

export interface CheckpointStatus {
  readonly file: string;
  readonly index: LogIndex;
  readonly bytes: number;
  /** Why the checkpoint cannot be used. Undefined unless it is known to be corrupt. */
  readonly corruption: string | undefined;
}
