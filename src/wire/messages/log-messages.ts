// Generated from proto/balsa/log/v1/log.proto by `npm run messages`. Do not edit.
// Numbers are safe integers and not negative. A message that is not set is `null`; an `optional`
// field that is not set is absent. Received bytes are views of the message's memory.
import type { Method } from "../method.ts";

/** The calls mean the default log. NamedLog has them for the other logs. */
export interface LogService {
  readonly Append: Method<AppendRequest, AppendResponse>;
  readonly AppendStream: Method<AppendStreamRequest, AppendStreamResponse>;
  readonly OpenName: Method<OpenNameRequest, OpenNameResponse>;
  readonly JoinGroup: Method<JoinGroupRequest, JoinGroupResponse>;
  readonly Names: Method<NamesRequest, NamesResponse>;
  readonly SeekGroup: Method<SeekGroupRequest, SeekGroupResponse>;
  readonly ForgetName: Method<ForgetNameRequest, ForgetNameResponse>;
  readonly Read: Method<ReadRequest, ReadResponse>;
  readonly Tail: Method<TailRequest, TailResponse>;
  readonly Get: Method<GetRequest, GetResponse>;
  readonly GetStream: Method<GetRequest, GetResponse>;
  readonly FindAppends: Method<FindAppendsRequest, FindAppendsResponse>;
  readonly Offsets: Method<OffsetsRequest, OffsetsResponse>;
  readonly Locate: Method<LocateRequest, LocateResponse>;
  readonly Entry: Method<EntryRequest, EntryResponse>;
  readonly Status: Method<StatusRequest, StatusResponse>;
  readonly Watch: Method<WatchRequest, WireNodeStatus>;
  readonly Trace: Method<TraceRequest, TraceResponse>;
  readonly ResolveLog: Method<ResolveLogRequest, ResolveLogResponse>;
  readonly ListLogs: Method<ListLogsRequest, ListLogsResponse>;
}

export type WireConsistency = "CONSISTENCY_LINEARIZABLE" | "CONSISTENCY_LOCAL";

export interface WireHeader {
  readonly name: string;
  readonly value: Uint8Array;
}

export interface WireRecord {
  readonly key?: Uint8Array | undefined;
  /** Absent: a tombstone. */
  readonly value?: Uint8Array | undefined;
  readonly headers: readonly WireHeader[];
}

/** One atomic batch; its bytes are stored unchanged. */
export interface WireRecordBatch {
  readonly records: readonly WireRecord[];
}

export interface AppendRequest {
  readonly batch: Uint8Array;
  /** Number of records in the batch; 0: the node counts them. */
  readonly recordCount: number;
  /** 0: no producer. Otherwise the sequence of the batch's first record counts records. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  /** W3C Trace Context, of an append that is traced: a stream's metadata cannot carry it. */
  readonly traceparent?: string | undefined;
  /**
   * Append only if the first record gets this offset; otherwise the answer is EXPECTATION_FAILED.
   */
  readonly expectNextOffset?: number | undefined;
  /** Append only if the newest record of the first record's key has this offset. */
  readonly expectLastKeyOffset?: number | undefined;
  /** Append only if the first record's key has no record, or is deleted. */
  readonly expectNoKey?: boolean | undefined;
}

export interface AppendResponse {
  readonly offset: number;
  readonly term: number;
  /** 0: a repetition whose first copy is so old that the node does not know its offset. */
  readonly index: number;
  /** A named producer had already appended it; the other fields are those of the first copy. */
  readonly duplicate: boolean;
}

export interface AppendStreamRequest {
  /** In the first message only. */
  readonly open: OpenProducer | null;
  readonly appends: readonly StreamedAppend[];
}

/** Fences earlier epochs of the producer on this leader. */
export interface OpenProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface StreamedAppend {
  readonly batch: Uint8Array;
  /** As in AppendRequest. */
  readonly recordCount: number;
  /** Sequence of the first record; it identifies the append in the answer. */
  readonly sequence: number;
  /** As in AppendRequest. */
  readonly traceparent?: string | undefined;
  /** As in AppendRequest. */
  readonly expectNextOffset?: number | undefined;
  readonly expectLastKeyOffset?: number | undefined;
  readonly expectNoKey?: boolean | undefined;
}

export interface AppendStreamResponse {
  readonly opened: ProducerOpened | null;
  readonly acks: AppendAcks | null;
  readonly failures: readonly AppendFailure[];
}

export interface ProducerOpened {
  readonly term: number;
  /**
   * Earlier epochs append nothing at or past this offset: an append of theirs without an
   * acknowledgement is below it, or never will be in the log.
   */
  readonly barrier: number;
  readonly leaderId: string;
}

/** Columns: the i-th items belong to the same append. */
export interface AppendAcks {
  readonly term: number;
  readonly sequences: readonly number[];
  readonly offsets: readonly number[];
  readonly indexes: readonly number[];
  /** Those of the sequences that are repetitions, as AppendResponse.duplicate says. */
  readonly duplicates: readonly number[];
}

export interface AppendFailure {
  readonly sequence: number;
  readonly code: string;
  readonly message: string;
  /** True: the append may have been written. */
  readonly unknown: boolean;
  /** Client address of the leader, when known. */
  readonly leader: string;
  /**
   * With EXPECTATION_FAILED: the next offset that the log has, or that of the key's newest record;
   * unset: the key has none.
   */
  readonly actualOffset?: number | undefined;
}

export interface OpenNameRequest {
  readonly name: string;
  /** A random number of the program. */
  readonly holder: number;
  /**
   * The program has had the name already, and lost its connection. If another program has opened it
   * since, the answer is PRODUCER_FENCED. A new program leaves this out, and takes the name.
   */
  readonly resumes: boolean;
}

export interface OpenNameResponse {
  /** For the appends of this program. Each opening has a new epoch. */
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The sequence after the last record that was appended under the name; 0: none was. */
  readonly nextSequence: number;
  readonly term: number;
  /** As in ProducerOpened. */
  readonly barrier: number;
}

/** The first message joins. Each message is a sign of life; an empty one is nothing else. */
export interface JoinGroupRequest {
  readonly join: JoinGroup | null;
  /**
   * All records below this offset are processed: the group continues there. A late commit never
   * moves it back.
   */
  readonly commit?: number | undefined;
  /** With `commit`: also move the group back. */
  readonly mayGoBack?: boolean | undefined;
}

export interface JoinGroup {
  readonly group: string;
  /** Without a sign of life for so long, another member takes over; 0: 3000. */
  readonly leaseMs: number;
  /**
   * The epoch of an active member that has lost its leader, and goes on; 0: none. If another member
   * has been active since, the answer is PRODUCER_FENCED: join again without it.
   */
  readonly epoch: number;
  /** Where a new group begins. */
  readonly firstOffset: number;
  /**
   * The log that the group reads, as ResolveLog names it: all positions are its offsets. Unset: the
   * log that has the group. A group keeps its first source, and refuses members with another one.
   */
  readonly sourceId?: string | undefined;
}

export interface JoinGroupResponse {
  /** The caller is the active member from now on. */
  readonly active: GroupOpened | null;
  /** Answer to `commit`. */
  readonly committed?: number | undefined;
}

export interface GroupOpened {
  /**
   * An append with this producer commits its producer_sequence as the group's position, atomically
   * with its records.
   */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly nextOffset: number;
  readonly term: number;
}

export interface NamesRequest {
  /** Do not ask a majority: answer at once with what this node knows. */
  readonly local?: boolean | undefined;
}

export interface NamesResponse {
  readonly names: readonly WireName[];
  readonly highWatermark: number;
  /** No majority has confirmed this answer. Names may be missing, and positions may be old. */
  readonly unconfirmed?: boolean | undefined;
  /** A group that is before it has lost records. Nodes of earlier versions send 0. */
  readonly logStartOffset?: number | undefined;
}

export interface WireName {
  /** producer | group */
  readonly kind: string;
  /** Absent: it is encrypted with a key that this node does not have. */
  readonly name?: string | undefined;
  readonly producerId: number;
  readonly producerEpoch: number;
  /** Of a producer: the next sequence. Of a group: the offset of the next record. */
  readonly next: number;
  /** Milliseconds since 1970 of its latest entry in the log. */
  readonly usedTimestamp: number;
  /** Of a group that reads another log. */
  readonly source: WireGroupSource | null;
}

export interface WireGroupSource {
  /** Empty: the default log. */
  readonly id: string;
  /** Unset: it was deleted. Empty, and without a high watermark: the caller has no right to it. */
  readonly name?: string | undefined;
  readonly highWatermark: number;
  /** A restore or a rescue has lost records that the group had passed. It needs a SeekGroup. */
  readonly stopped: boolean;
  /** As in NamesResponse. */
  readonly logStartOffset?: number | undefined;
  /** The source has no majority that confirms its offsets, so they may be too low. */
  readonly unconfirmed?: boolean | undefined;
}

export interface SeekGroupRequest {
  readonly group: string;
  readonly nextOffset: number;
  /** As in JoinGroup. */
  readonly sourceId?: string | undefined;
}

export type SeekGroupResponse = object;

export interface ForgetNameRequest {
  /** producer | group */
  readonly kind: string;
  readonly name: string;
}

export type ForgetNameResponse = object;

export interface LogRecord {
  readonly offset: number;
  readonly term: number;
  /** Milliseconds since 1970, chosen by the leader; never less than that of the record before. */
  readonly timestamp: number;
  readonly key?: Uint8Array | undefined;
  readonly value?: Uint8Array | undefined;
  readonly headers: readonly WireHeader[];
  /** 0: none. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  readonly index: number;
}

export interface ReadRequest {
  readonly fromOffset: number;
  /** Default 1 MiB; one batch may exceed it. */
  readonly maxBytes: number;
  readonly consistency: WireConsistency;
  /** Answer raw frames instead of typed records. */
  readonly rawFrames: boolean;
  /**
   * The node answers when its high watermark has reached this offset. It waits for a second at
   * most, then it answers UNAVAILABLE.
   */
  readonly minHighWatermark?: number | undefined;
}

export interface ReadResponse {
  readonly records: readonly LogRecord[];
  readonly frames: Uint8Array;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  /** Offset for the next request. */
  readonly nextOffset: number;
  /** As in TailResponse. */
  readonly compactedTo: number;
}

export interface TailRequest {
  readonly fromOffset: number;
  readonly consistency: WireConsistency;
  readonly rawFrames: boolean;
  /** Bytes of records per message; default 1 MiB. */
  readonly maxBytes: number;
  /** As in ReadRequest, for the first message, which has the end of the log. */
  readonly minHighWatermark?: number | undefined;
  /** Only records whose key begins with it. */
  readonly keyPrefix?: Uint8Array | undefined;
  /** Only the newest record of each key, and no tombstones, where the log is compacted by key. */
  readonly newestOnly?: boolean | undefined;
}

export interface TailResponse {
  readonly records: readonly LogRecord[];
  readonly frames: Uint8Array;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  /** Offsets below it may have holes: only the newest record of each key is left there. */
  readonly compactedTo: number;
  /** Later messages have no records below it. */
  readonly nextOffset: number;
  /**
   * With newest_only: records may be left out here whose keys have newer ones, below this offset.
   */
  readonly supersededTo?: number | undefined;
  /**
   * Compaction has dropped tombstones below it. A reader that has applied earlier records, and gets
   * this message at a lower offset, may have missed a deletion. Unset: this message lacks none.
   */
  readonly deletionsDroppedTo?: number | undefined;
}

export interface GetRequest {
  readonly key: Uint8Array;
  readonly consistency: WireConsistency;
  /** As in ReadRequest. */
  readonly minHighWatermark?: number | undefined;
}

export interface GetResponse {
  /** Unset: the key has no record. Without a value: the key is deleted. */
  readonly record: LogRecord | null;
  readonly highWatermark: number;
  /**
   * Where a linearizable get is fastest: the leader's address; empty if this node leads. Unset for
   * a local get, and if the node does not know it.
   */
  readonly leader?: string | undefined;
}

export interface FindAppendsRequest {
  readonly producerId: number;
  readonly fromOffset: number;
}

export interface FindAppendsResponse {
  /** Those between from_offset and next_offset. */
  readonly appends: readonly FoundAppend[];
  /** Where the next request begins. The answer waits until a record at from_offset is committed. */
  readonly nextOffset: number;
  /** As in TailResponse. */
  readonly compactedTo: number;
}

export interface FoundAppend {
  readonly sequence: number;
  readonly offset: number;
  readonly term: number;
  readonly index: number;
}

export interface OffsetsRequest {
  readonly consistency: WireConsistency;
  /** Also return the first offset with this timestamp or a later one. */
  readonly atTimestamp?: number | undefined;
  /** As in ReadRequest. */
  readonly minHighWatermark?: number | undefined;
}

export interface OffsetsResponse {
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly term: number;
  readonly offsetAtTimestamp?: number | undefined;
}

export interface LocateRequest {
  readonly offset: number;
  /** Also read the record, and answer with each step of the lookup. */
  readonly explain?: boolean | undefined;
  /** With `explain`, in place of the offset: the first record stamped at or after this time. */
  readonly atTimestamp?: number | undefined;
}

export interface LocateResponse {
  readonly nodeId: string;
  /** The entry that holds the record, and the batch in it. */
  readonly index: number;
  readonly term: number;
  readonly timestamp: number;
  readonly baseOffset: number;
  readonly recordCount: number;
  /** The entry's frame: file name in the log directory, first byte, length. */
  readonly file: string;
  readonly position: number;
  readonly length: number;
  /** With `explain`: the record that was found. After compaction it may be a later one. */
  readonly offset?: number | undefined;
  readonly steps: readonly WireLookupStep[];
}

/** One thing that a node did to find a record. */
export interface WireLookupStep {
  /** segment | index | frame | record */
  readonly stage: string;
  /** For people: the wording may change. */
  readonly text: string;
  /** Bytes that it read from a file; 0: it worked in memory. */
  readonly readBytes: number;
}

export interface EntryRequest {
  readonly index: number;
}

export interface EntryResponse {
  readonly file: string;
  readonly position: number;
  readonly frame: Uint8Array;
}

export interface StatusRequest {
  /** Also return the status of the other members. */
  readonly cluster: boolean;
  /** Without the lists of segments: then the call costs the same for any log. */
  readonly brief?: boolean | undefined;
  /**
   * A page of the segments: those whose first_index is at least from_index, and of these the
   * max_segments with the lowest one. 0: all, which fails when they do not fit into a message.
   */
  readonly fromIndex?: number | undefined;
  readonly maxSegments?: number | undefined;
}

export interface WatchRequest {
  /** Only trace events after this sequence number. */
  readonly afterSeq: number;
}

export interface StatusResponse {
  readonly nodes: readonly WireNodeStatus[];
}

export interface WireNodeStatus {
  readonly nodeId: string;
  readonly clusterId: string;
  /** leader, follower, preCandidate, candidate, nonVoter, waiting, down */
  readonly role: string;
  readonly term: number;
  readonly leaderId: string;
  readonly lastIndex: number;
  readonly durableIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly nextOffset: number;
  readonly segments: readonly WireSegment[];
  readonly uptimeMs: number;
  /** Why the node does not take part yet. */
  readonly waiting: string;
  /** Set by the leader for its followers. */
  readonly peers: readonly WirePeerProgress[];
  readonly clientAddress: string;
  readonly version: string;
  /** Why the node did not answer. */
  readonly error: string;
  /** Last entry of the newest snapshot; 0: none. */
  readonly snapshotIndex: number;
  /** Snapshots on their way to followers, or to this node. */
  readonly transfers: readonly WireSnapshotTransfer[];
  /** The version of the cluster, and the newest one that the node's program supports. */
  readonly clusterVersion: number;
  readonly supportedVersion: number;
  /** In answers to Watch only. */
  readonly view?: WireNodeView | null | undefined;
  /** Where it serves records to HTTP clients; empty: nowhere that others reach. */
  readonly httpAddress: string;
  /** Absent: nothing is corrupt, or its repair is under way. */
  readonly corruption?: WireCorruption | null | undefined;
  /** What needs a person. The status of the default log also has the problems of the node. */
  readonly problems?: readonly WireProblem[] | undefined;
}

/** A fault that lasts, and that the node cannot end by itself. */
export interface WireProblem {
  /** As the label of the metric balsa_problem. */
  readonly kind: string;
  /** warning | critical */
  readonly severity: string;
  /** The place and the cause. */
  readonly what: string;
  /** What the operator can do. */
  readonly fix: string;
}

/** Corruption for which a node has asked all others in vain. */
export interface WireCorruption {
  /** The place and the cause. */
  readonly what: string;
  /** What the operator can do. */
  readonly fix: string;
  /** Waiting does not help: every node has answered. */
  readonly isLost: boolean;
  /** The node can commit nothing. Otherwise only reads of that place fail. */
  readonly stopsLog: boolean;
}

/** Times are microseconds of the node's monotonic clock, as in TraceEvent. */
export interface WireNodeView {
  readonly nowUs: number;
  readonly votedFor: string;
  /** A leader that accepts appends. */
  readonly ready: boolean;
  readonly firstIndex: number;
  /** Lowest corrupt entry. */
  readonly firstFaulty?: number | undefined;
  /** Size at which a segment is closed. */
  readonly segmentBytes?: number | undefined;
  /** Runs of entries with one term, oldest first; of a log with very many only the newest. */
  readonly terms: readonly WireTermRun[];
  /** When the node campaigns unless it hears from a leader; unset while it leads. */
  readonly electionDueUs?: number | undefined;
  readonly readers: readonly WireTailReader[];
  readonly events: readonly WireTraceEvent[];
  /** By the newest configuration of this node's log. */
  readonly members?: WireViewedMembers | null | undefined;
}

export interface WireViewedMembers {
  /** The entry that names them; 0: they founded the cluster. */
  readonly index: number;
  readonly voters: readonly string[];
  /** While the voters change: those before. */
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
}

export interface WireTermRun {
  readonly firstIndex: number;
  readonly term: number;
}

/** A client that tails the log through this node. */
export interface WireTailReader {
  readonly name: string;
  readonly nextOffset: number;
}

export interface WireSnapshotTransfer {
  /** The other node. */
  readonly nodeId: string;
  /** sending | receiving */
  readonly direction: string;
  readonly bytes: number;
  readonly totalBytes: number;
}

export interface WirePeerProgress {
  readonly nodeId: string;
  readonly state: string;
  readonly matchIndex: number;
  readonly nextIndex: number;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  readonly admitted: boolean;
  /** When the leader last heard from it: microseconds of the leader's monotonic clock. */
  readonly lastContactUs?: number | undefined;
}

export interface WireSegment {
  readonly file: string;
  readonly state: string;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly bytes: number;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** Size on this node's disk; unset unless the file is compressed. */
  readonly storedBytes?: number | undefined;
  /** Why it still exists; in answers to Watch only. */
  readonly reason?: string | undefined;
}

export interface TraceRequest {
  /** Only events after this sequence number. */
  readonly afterSeq: number;
}

export interface TraceResponse {
  readonly nodeId: string;
  readonly events: readonly WireTraceEvent[];
  /**
   * Microseconds since 1970 when the node's monotonic clock was 0, to sort the events of several
   * nodes.
   */
  readonly clockZeroUs: number;
}

export interface WireTraceEvent {
  /** 1, 2, 3 … within one run of the node. */
  readonly seq: number;
  /** Microseconds of the node's monotonic clock. */
  readonly timeUs: number;
  readonly term: number;
  readonly event: string;
  /** The details of the event as a JSON object. */
  readonly facts: string;
}

export interface ResolveLogRequest {
  readonly name: string;
  readonly consistency: WireConsistency;
}

export interface ResolveLogResponse {
  /** No other log ever has it, not even a later one of this name. Empty: the default log. */
  readonly id: string;
}

export interface ListLogsRequest {
  readonly consistency: WireConsistency;
  /** Leave out the sizes, whose cost grows with the number of segments. */
  readonly brief: boolean;
}

export interface ListLogsResponse {
  /** The default log, then the others in the order of their creation. */
  readonly logs: readonly WireListedLog[];
  /** How many are left out, because the caller has no right to them. */
  readonly hidden: number;
}

export interface WireListedLog {
  /** As in ResolveLogResponse. */
  readonly id: string;
  readonly name: string;
  /** Without segments. Unset: this node has not opened the log yet. */
  readonly status: WireNodeStatus | null;
  /** Size of its segments on this node's disk. */
  readonly bytes: number;
  /**
   * No majority has confirmed the status, so it may be old. If the default log is unconfirmed, so
   * is the list itself: it may lack new logs, or have deleted ones.
   */
  readonly unconfirmed?: boolean | undefined;
}
