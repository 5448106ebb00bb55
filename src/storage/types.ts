import type { LogIndex, NodeId, Offset, Term } from "../common/brand.ts";
import type { DiskMark, DiskProgress } from "../common/disk-mark.ts";
import type { FatalError } from "../common/errors.ts";
import type { EntryType, ProducerStamp } from "../common/frame.ts";
import type { NamedLog } from "../common/log-id.ts";
import type { EntryId } from "../raft/types.ts";

/** Names a segment; the file name is made from these integers only. */
export interface SegmentRef {
  readonly baseOffset: Offset;
  readonly firstIndex: LogIndex;
}

/** One voter of the cluster: a name and the disk that goes with it. */
export interface Voter {
  readonly nodeId: NodeId;
  readonly diskId: string;
}

/** Whose disk this is. `cluster` is absent until the cluster bootstrap. */
export interface DiskIdentity {
  readonly nodeId: NodeId;
  readonly diskId: string;
  readonly cluster: ClusterIdentity | undefined;
  /** Why the disk has a new id: it lost data that it had acknowledged. Absent: it has the first. */
  readonly forgot?: string | undefined;
  /** Why no node may start here: the cluster goes on from another directory. */
  readonly retired?: string | undefined;
  /** The disk has a list of named logs. */
  readonly hasLogs?: true | undefined;
  /** In the directory of a named log. Its disk id is then that of the data directory above it. */
  readonly log?: NamedIdentity | undefined;
}

/** Which named log a directory holds, and how that began. */
export interface NamedIdentity extends NamedLog {
  /** Who should lead, until an entry says it. */
  readonly preferred: readonly NodeId[];
  /** The fields of its first settings. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export interface ClusterIdentity {
  readonly clusterId: string;
  readonly voters: readonly Voter[];
  /** Every voter has answered with this cluster id, so elections may begin. */
  readonly formed: boolean;
  /** The cluster version at its founding; absent: the first. */
  readonly initialVersion?: number | undefined;
  /** Chain value before entry 1; absent: {@link initialChain} computes it from the founders. */
  readonly firstChain?: number | undefined;
}

/** What a node records to recognise a disk that lost data, its own or another's. */
export interface KnownDisks {
  /** The cluster version, as far as this node has applied the log. The rule holds from 2 on. */
  readonly clusterVersion: number;
  /** For each other voter: what its disk held. */
  readonly marks: ReadonlyMap<NodeId, DiskMark>;
  /**
   * For each voter that this disk has not been compared with: what this disk held before the first
   * start since then. A later start must not hide that an earlier one began with too little.
   */
  readonly before: ReadonlyMap<NodeId, DiskProgress>;
}

/** Term, vote and manifest in one record. */
export interface HardStateRecord {
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  /** Grows by one at every boot, before anything is sent. */
  readonly incarnation: number;
  /** Oldest segment that must exist; absent before the log's first entry. */
  readonly firstSegment: SegmentRef | undefined;
  readonly activeSegment: SegmentRef | undefined;
  /** The last entry of the newest durable snapshot. Entries up to it may be removed. */
  readonly snapshot: EntryId | undefined;
  /** The compacted log reaches up to here; 0 before the first compaction. */
  readonly compactedTo: LogIndex;
  /** The log is being reset to `snapshot`: the segments do not count any more. */
  readonly reset: LogStart | undefined;
  /** The journal is in use: it may have entries that no segment has. */
  readonly journal: boolean;
}

/** What a frame that follows an entry must continue. */
export interface LogEnd {
  readonly last: EntryId;
  readonly nextOffset: Offset;
  readonly chain: number;
  readonly timestamp: number;
  readonly segmentFirstIndex: LogIndex;
}

/** The end of the log: what the next frame must continue. */
export interface LogTail extends LogEnd {
  readonly segmentBytes: number;
  readonly segmentFirstTimestamp: number;
  readonly segmentHasRecords: boolean;
  /** The last entry is `control: roll`: the next one starts a segment. */
  readonly rollRequested: boolean;
}

/** The settings that decide where segments end; replicated by a `control: settings` entry. */
export interface RollSettings {
  readonly segmentBytes: number;
  /** Absent: segments do not roll by age. */
  readonly segmentMs: number | undefined;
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
  readonly chunks: readonly Uint8Array[];
  readonly byteLength: number;
}

/** `remote`: only the remote store has it. */
export type SegmentState = "active" | "closed" | "sealed" | "remote";

export interface SegmentStatus {
  readonly file: string;
  readonly state: SegmentState;
  readonly baseOffset: Offset;
  /** Offset after its last record. */
  readonly nextOffset: Offset;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly bytes: number;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** Size of its file on this disk if it is compressed; absent: `bytes`. */
  readonly storedBytes?: number | undefined;
  /** Of a compacted file: the key that encrypts it; absent: it is plain. */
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
export interface FaultyEntry extends EntryId {
  readonly chain: number;
  readonly file: string;
  /** Position of the frame in the file. */
  readonly position: number;
}

/** Whether a log holds an entry that another node needs. */
export type Possession =
  | { readonly kind: "have"; readonly frame: Uint8Array }
  /** The log, synced or not, ends before it, or has another term there. */
  | { readonly kind: "dontHave" }
  /** Its copy is corrupt, or has another chain under the same index and term. */
  | { readonly kind: "haveFaulty" };

/** Receives the events of the log, never during a call to it. */
export interface LogListener {
  /** Every entry up to `last` is written, synced, and has its synced index entry. */
  persisted(last: EntryId): void;
  /** A write or sync failed, or corruption cannot be repaired. The process must stop. */
  failed(error: FatalError): void;
  /** A read or the scrubber found corrupt entries, which are in `faulty` now. */
  corruptionFound(entries: readonly FaultyEntry[]): void;
  /** A file of a sealed segment was written again from intact or repaired entries. */
  segmentRebuilt(segment: SegmentStatus, what: string): void;
  segmentRolled(segment: SegmentStatus): void;
  segmentSealed(segment: SegmentStatus): void;
}

/** The start of a log: the entry before the first one held. */
export interface LogStart {
  readonly last: EntryId;
  /** Offset of the next record. */
  readonly nextOffset: Offset;
  readonly chain: number;
  readonly timestamp: number;
}

/** A checkpoint: the end of a sealed segment, and the small state there, opaque to the storage. */
export interface Checkpoint {
  readonly start: LogStart;
  readonly state: Uint8Array;
}

export interface CheckpointStatus {
  readonly file: string;
  readonly index: LogIndex;
  readonly bytes: number;
  /** Why it cannot be used; absent while it is intact as far as is known. */
  readonly corruption: string | undefined;
}
