import type { NodeId } from "../../common/brand.ts";
import type { LogId, NamedLog } from "../../common/log-id.ts";
import type { TraceEvent } from "../../common/trace.ts";
import type { Backlog, MisdirectedCall, ProgramsRecord } from "./programs-record.ts";

/**
 * Times are milliseconds of one monotonic clock: that of the simulation, or of the driving process.
 */
interface TimedOperation {
  readonly client: string;
  readonly invokedMs: number;
  /** Absent until the operation is answered. */
  settledMs: number | undefined;
}

/** One batch that a client appended. Its values are unique in the whole run. */
export interface AppendOperation extends TimedOperation {
  /** Values of the batch's records. */
  readonly values: readonly string[];
  /** Keys of its records; absent: none has one. */
  readonly keys?: readonly (string | undefined)[] | undefined;
  /** Which of them delete their key; absent: none does. */
  readonly deletes?: readonly boolean[] | undefined;
  /** `unknown` until the client gets another answer. */
  outcome: "acknowledged" | "failed" | "unknown";
  /** Offset of the first record, when acknowledged. */
  offset: number | undefined;
  /**
   * Number of the first record in the client's session. The log has the records of a session in
   * this order. Absent: the session promises no order.
   */
  readonly sequence?: number | undefined;
  /** The offset that its condition demands; absent: it has none. */
  readonly expectedOffset?: number | undefined;
  /** It expected the newest record of its first key there; `null`: that there is no such key. */
  lastKeyOffset?: number | null | undefined;
}

/** One read with its answer. */
export interface ReadOperation extends TimedOperation {
  readonly nodeId: NodeId;
  readonly consistency: "linearizable" | "local";
  readonly from: number;
  /** The client asked for at least what its session has seen. */
  readonly session?: boolean | undefined;
  /** Absent when the read failed. */
  answer:
    | {
        readonly values: readonly string[];
        readonly highWatermark: number;
        readonly logStartOffset: number;
        /** Offset of each value, as the node gave it. */
        readonly offsets?: readonly number[] | undefined;
        /** Offsets below it may have gaps: they are compacted. */
        readonly compactedTo?: number | undefined;
        /** Where the next read continues: records before it are deleted. */
        readonly nextOffset?: number | undefined;
      }
    | undefined;
}

/** A linearizable read of the newest record of a key. */
export interface KeyRead extends TimedOperation {
  readonly nodeId: NodeId;
  readonly key: string;
  /** Absent when the read failed; `null`: the key has no record. */
  answer: { readonly offset: number; readonly value: string } | null | undefined;
}

/** An operator's request to trim the log to `beforeOffset`. */
export interface TrimOrder {
  readonly invokedMs: number;
  readonly beforeOffset: number;
}

export interface EarlyDeletion {
  readonly nodeId: NodeId;
  readonly timeMs: number;
  readonly object: string;
}

/** A move of a node's log start, with the facts to compare with the retention policy. */
export interface TrimSeen {
  readonly nodeId: NodeId;
  readonly timeMs: number;
  readonly logStartOffset: number;
  /** Bytes of all segments after the one that ends there. */
  readonly bytesKept: number;
  /** Timestamp of the last entry of the segment that ends there, if it is known. */
  readonly newestGone: number | undefined;
  /** The latest that any node's wall clock showed so far. */
  readonly wallMs: number;
  /** No node has run all the time, so a clock that jumped looks like time that passed. */
  readonly blackout?: boolean | undefined;
  readonly retentionBytes: number | undefined;
  readonly retentionMs: number | undefined;
}

/** The timestamp of an entry, with the clocks to compare it with. */
export interface StampSeen {
  readonly nodeId: NodeId;
  readonly timeMs: number;
  readonly index: number;
  readonly timestamp: number;
  /** The present times of all clocks that a majority has agreed with so far. */
  readonly shownMs: readonly number[];
}

/** A nonce that a record was encrypted with before, under the same key. */
export interface RepeatedNonce {
  readonly nodeId: NodeId;
  readonly offset: number;
}

/** The named producers and groups, as one node knows them after the run. */
export interface KnownNames {
  readonly nodeId: NodeId;
  readonly appliedIndex: number;
  readonly names: readonly {
    readonly kind: "producer" | "group";
    readonly name: string;
    /** Of a producer: its next sequence. Of a group: the offset of its next record. */
    readonly next: number;
  }[];
}

/** The size of a node's log some time after the faults. */
export interface LogSize {
  readonly nodeId: NodeId;
  readonly timeMs: number;
  readonly bytes: number;
  /** Bytes up to the end of the oldest segment with records; 0 if that is the active one. */
  readonly oldestBytes: number;
  readonly retentionBytes: number | undefined;
  /** Sealed segments that should be compacted and are not. */
  readonly waiting: number;
}

/** The committed log of one node after the run. */
export interface ReadLog {
  readonly nodeId: NodeId;
  readonly entries: readonly ReadEntry[];
  /** The log start; absent: 0. */
  readonly snapshotEnd?: number | undefined;
  /** Offsets below it may have gaps: they are compacted. Absent: none are. */
  readonly compactedTo?: number | undefined;
}

export interface ReadEntry {
  readonly index: number;
  readonly term: number;
  readonly chain: number;
  readonly baseOffset: number;
  readonly values: readonly string[];
  readonly timestamp?: number | undefined;
}

/** A sealed segment or checkpoint on one node's disk. */
export interface SealedFile {
  readonly nodeId: NodeId;
  readonly file: string;
  readonly sha256: string;
}

/** From one node to another, one way. */
export interface Link {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** A fault, and what it may cause. */
export interface Fault {
  /** The name of its kind: `power-loss`, `one-way-in`. */
  readonly kind: string;
  readonly atMs: number;
  /** Absent: until the end of the run. */
  readonly untilMs?: number | undefined;
  /** Processes that were down or paused meanwhile. */
  readonly stopped?: readonly NodeId[] | undefined;
  /** Links over which nothing passed meanwhile. */
  readonly cut?: readonly Link[] | undefined;
  /** Nodes whose process may halt because of it. */
  readonly mayHalt?: readonly NodeId[] | undefined;
  /** Nodes whose disk lost its data: they are not voters any more. */
  readonly wiped?: readonly NodeId[] | undefined;
  /** A disk lost one named log, or without an id all. Once that is noticed, it votes in no log. */
  readonly wipedLog?: { readonly nodeId: NodeId; readonly logId?: LogId } | undefined;
  /** Nodes that got an older copy of their disk: once that is noticed, they do not vote. */
  readonly wentBack?: readonly NodeId[] | undefined;
  /** Nodes whose disk did not answer during a lasting fault. */
  readonly stuck?: readonly NodeId[] | undefined;
  /** If a majority is not affected, it must make progress. */
  readonly lasting?: boolean | undefined;
  /** The cluster may make no progress meanwhile: message loss, long delays, slow or full disks. */
  readonly hinders?: boolean | undefined;
  /** Delayed messages may arrive until so long after `untilMs`. */
  readonly lingersMs?: number | undefined;
  /** No node is affected, so it excuses nothing that nodes do. */
  readonly clientsOnly?: boolean | undefined;
}

/** How the cluster recovered after the last fault. A time is absent if that did not happen. */
export interface Recovery {
  /** The end of all faults. */
  readonly healedMs: number;
  /** The limit for each of the following steps. */
  readonly limitMs: number;
  /** A node led and accepted appends. */
  readonly leaderMs: number | undefined;
  /** An append that began after `healedMs` was acknowledged. */
  readonly acknowledgedMs: number | undefined;
  /** All nodes had committed the same entries. */
  readonly equalMs: number | undefined;
  /** Requests that a running node received and never answered. */
  readonly unanswered?: readonly string[] | undefined;
  /** Checkpoints and compacted files that were not repaired: `n1: <file>`. */
  readonly unrepaired?: readonly string[] | undefined;
  /** Nodes whose log cannot be read, and why. */
  readonly unread?: readonly string[] | undefined;
  /** The states of the nodes at the end, as text. */
  readonly states?: string | undefined;
}

/** How a node answered after faults that its cluster may not survive. */
export interface Refusal {
  readonly nodeId: NodeId;
  /** What the node reports as lost, or that the faults have left no majority. */
  readonly cause: "none" | "lost records" | "stopped log" | "no majority";
  readonly healthy: boolean;
  /** `ok`, the code of an error, or what else happened. */
  readonly append: string;
  readonly read: string;
}

/** How long things take when nothing is wrong: the median of several measurements. */
export interface Delays {
  /** Whatever waits for a heartbeat takes half of this time on average. */
  readonly heartbeatIntervalMs: number;
  readonly appendMs: number;
  /** A linearizable read, at any node. */
  readonly readMs: number;
  /** From the acknowledgement of an append until all nodes have committed it. */
  readonly commitMs: number;
}

/** Quantities with a limit. */
export type Bounded = "uncommittedBytes" | "inflightMessages" | "messagesPerSecond";

/** Quantities of one node at one moment. */
export interface BoundsSample {
  readonly nodeId: NodeId;
  readonly timeMs: number;
  readonly held: Readonly<Partial<Record<Bounded, number>>>;
}

/** What happened to the named logs of a run. */
export interface NamedLogsRecord {
  readonly changes: readonly CatalogueChange[];
  /** Those that are deleted, too. */
  readonly logs: readonly NamedLogRecord[];
  /** What each member has in the end; absent: the cluster did not have to recover. */
  readonly held: readonly HeldLogs[] | undefined;
}

/** A request to create or delete a log. */
export interface CatalogueChange {
  readonly kind: "create" | "delete";
  readonly name: string;
  /** Of a creation: absent until it is acknowledged. */
  id: LogId | undefined;
  readonly invokedMs: number;
  outcome: AppendOperation["outcome"];
}

export interface NamedLogRecord extends NamedLog {
  /** When the first node deleted it. */
  readonly deletedMs: number | undefined;
  /** The run as if this log were the only one. */
  readonly record: RunRecord;
}

/** The named logs on one member after the run. */
export interface HeldLogs {
  readonly nodeId: NodeId;
  /** Those of its catalogue. */
  readonly listed: readonly LogId[];
  /** Those with a directory; absent: not known. */
  readonly stored: readonly LogId[] | undefined;
  /** Of the default log. */
  readonly members: KnownMembers;
  readonly open: readonly { readonly id: LogId; readonly members: KnownMembers }[];
}

/** The members of a log, as one node knows them. */
export interface KnownMembers {
  /** A text that is equal if the same nodes have the same roles. */
  readonly roles: string;
  /** Whether this node votes with its present disk. */
  readonly votes: boolean;
}

/**
 * Everything that the checkers judge, from a simulated or a real run. If something is absent,
 * `judge` returns the checks that were not possible (docs/internals/testing.md).
 */
export interface RunRecord {
  /** The voters that founded the cluster. The trace shows those after them. */
  readonly nodes: readonly NodeId[];
  readonly appends: readonly AppendOperation[];
  readonly reads: readonly ReadOperation[];
  /** Absent: not recorded. */
  readonly keyReads?: readonly KeyRead[] | undefined;
  /** Absent: not recorded. */
  readonly programs?: ProgramsRecord | undefined;
  readonly backlog?: Backlog | undefined;
  /** Absent: no other cluster could answer. */
  readonly misdirected?: readonly MisdirectedCall[] | undefined;
  readonly logs: readonly ReadLog[];
  readonly sealed: readonly SealedFile[];
  /** The events of all nodes by time. Empty if the nodes have no common clock. */
  readonly trace: readonly TraceEvent[];
  readonly faults?: readonly Fault[] | undefined;
  readonly refusals?: readonly Refusal[] | undefined;
  readonly recovery?: Recovery | undefined;
  readonly delays?: Delays | undefined;
  readonly bounds?:
    | {
        readonly limits: Readonly<Partial<Record<Bounded, number>>>;
        readonly samples: readonly BoundsSample[];
      }
    | undefined;
  /** Trims and log sizes; absent: not recorded. */
  readonly retention?:
    | {
        readonly orders: readonly TrimOrder[];
        readonly trims: readonly TrimSeen[];
        readonly sizes: readonly LogSize[];
        /** Objects of the remote store that were deleted while the log still named them. */
        readonly early?: readonly EarlyDeletion[] | undefined;
        /** No deletion gets old enough to be compacted away. */
        readonly deletionsStay?: boolean | undefined;
      }
    | undefined;
  /** Timestamps of the leaders; absent: not recorded. */
  readonly clocks?:
    | {
        readonly stamps: readonly StampSeen[];
        /** The difference between the log's time and a majority's clocks at the end. */
        readonly apartMs?: number | undefined;
      }
    | undefined;
  /** Absent: not recorded. */
  readonly names?: readonly KnownNames[] | undefined;
  /** Absent: not recorded. */
  readonly repeatedNonces?: readonly RepeatedNonce[] | undefined;
  /** All other fields are about the default log. Absent: not recorded. */
  readonly namedLogs?: NamedLogsRecord | undefined;
  /** No append needs to be acknowledged; absent: one at least. */
  readonly mayBeEmpty?: boolean | undefined;
  readonly timing?:
    | {
        /** The largest of a node's random election timeouts. */
        readonly electionTimeoutMs: number;
        /** Elections that a fault may cause; absent: not checked. */
        readonly electionsPerFault?: number | undefined;
      }
    | undefined;
}
