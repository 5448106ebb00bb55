import type { RecordHeader } from "./record-batch.ts";

/**
 * The messages of `proto/internal/balsa/log/v1/log.proto` in TypeScript. Numbers are safe integers
 * and not negative. A message that is not set is `null`, an `optional` field that is not set is
 * absent. A test compares the names.
 */
export type WireConsistency = "CONSISTENCY_LINEARIZABLE" | "CONSISTENCY_LOCAL";

/** In a received message they are Buffers over the message's memory. */
type Bytes = Uint8Array;

export interface AppendRequest {
  /** An encoded RecordBatch, untouched. */
  readonly batch: Bytes;
  readonly recordCount: number;
  /** 0: no producer. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  readonly traceparent?: string | undefined;
  readonly expectNextOffset?: number | undefined;
  readonly expectLastKeyOffset?: number | undefined;
  readonly expectNoKey?: boolean | undefined;
}

export interface AppendResponse {
  readonly offset: number;
  readonly term: number;
  readonly index: number;
  readonly duplicate: boolean;
}

export interface OpenProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface StreamedAppend {
  readonly batch: Bytes;
  readonly recordCount: number;
  readonly sequence: number;
  readonly traceparent?: string | undefined;
  readonly expectNextOffset?: number | undefined;
  readonly expectLastKeyOffset?: number | undefined;
  readonly expectNoKey?: boolean | undefined;
}

export interface AppendStreamRequest {
  /** In the first message only. */
  readonly open: OpenProducer | null;
  readonly appends: readonly StreamedAppend[];
}

export interface ProducerOpened {
  readonly term: number;
  readonly barrier: number;
  readonly leaderId: string;
}

/** Acknowledgements in columns: the i-th items belong to the same append. */
export interface AppendAcks {
  readonly term: number;
  readonly sequences: readonly number[];
  readonly offsets: readonly number[];
  readonly indexes: readonly number[];
  /** Those of the sequences that are repetitions. */
  readonly duplicates: readonly number[];
}

export interface AppendFailure {
  readonly sequence: number;
  readonly code: string;
  readonly message: string;
  readonly unknown: boolean;
  readonly leader: string;
  readonly actualOffset?: number | undefined;
}

export interface OpenNameRequest {
  readonly name: string;
  readonly holder: number;
  readonly resumes: boolean;
}

export interface OpenNameResponse {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly nextSequence: number;
  readonly term: number;
  readonly barrier: number;
}

export interface JoinGroup {
  readonly group: string;
  /** 0: the default. */
  readonly leaseMs: number;
  readonly epoch: number;
  readonly firstOffset: number;
}

export interface JoinGroupRequest {
  /** In the first message only. */
  readonly join: JoinGroup | null;
  readonly commit?: number | undefined;
  readonly mayGoBack?: boolean | undefined;
}

export interface GroupOpened {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly nextOffset: number;
  readonly term: number;
}

export interface JoinGroupResponse {
  readonly active: GroupOpened | null;
  readonly committed?: number | undefined;
}

export interface WireName {
  readonly kind: string;
  readonly name?: string | undefined;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly next: number;
  readonly usedTimestamp: number;
}

export interface NamesResponse {
  readonly names: readonly WireName[];
  readonly highWatermark: number;
}

export interface SeekGroupRequest {
  readonly group: string;
  readonly nextOffset: number;
}

export interface ForgetNameRequest {
  readonly kind: string;
  readonly name: string;
}

export interface AppendStreamResponse {
  readonly opened: ProducerOpened | null;
  readonly acks: AppendAcks | null;
  readonly failures: readonly AppendFailure[];
}

export interface LogRecord {
  readonly offset: number;
  readonly term: number;
  readonly timestamp: number;
  readonly key?: Bytes | undefined;
  readonly value?: Bytes | undefined;
  readonly headers: readonly RecordHeader[];
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  readonly index: number;
}

export interface ReadRequest {
  readonly fromOffset: number;
  readonly maxBytes: number;
  readonly consistency: WireConsistency;
  readonly rawFrames: boolean;
  readonly minHighWatermark?: number | undefined;
}

export interface ReadResponse {
  readonly records: readonly LogRecord[];
  readonly frames: Bytes;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  /** Later answers have no records below it. */
  readonly nextOffset: number;
  /** Offsets below it may have holes. */
  readonly compactedTo: number;
}

export interface TailRequest extends ReadRequest {
  /** Only records whose key begins with it. */
  readonly keyPrefix?: Bytes | undefined;
  /** Only the newest record of each key, and no tombstones. */
  readonly newestOnly?: boolean | undefined;
}

export interface TailResponse extends ReadResponse {
  /** A record was left out because its key has a newer one, below this offset. */
  readonly supersededTo?: number | undefined;
  /** Compaction has dropped tombstones below it. Absent: this message lacks none. */
  readonly deletionsDroppedTo?: number | undefined;
}

export interface GetRequest {
  readonly key: Bytes;
  readonly consistency: WireConsistency;
  readonly minHighWatermark?: number | undefined;
}

export interface GetResponse {
  /** `null`: the key has no record. */
  readonly record: LogRecord | null;
  readonly highWatermark: number;
}

export interface OffsetsRequest {
  readonly consistency: WireConsistency;
  readonly atTimestamp?: number | undefined;
  readonly minHighWatermark?: number | undefined;
}

export interface OffsetsResponse {
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly term: number;
  readonly offsetAtTimestamp?: number | undefined;
}

export interface FindAppendsRequest {
  readonly producerId: number;
  readonly fromOffset: number;
}

export interface FoundAppend {
  readonly sequence: number;
  readonly offset: number;
  readonly term: number;
  readonly index: number;
}

export interface FindAppendsResponse {
  readonly appends: readonly FoundAppend[];
  readonly nextOffset: number;
  readonly compactedTo: number;
}

export interface LocateRequest {
  readonly offset: number;
}

export interface LocateResponse {
  readonly nodeId: string;
  readonly index: number;
  readonly term: number;
  readonly timestamp: number;
  readonly baseOffset: number;
  readonly recordCount: number;
  readonly file: string;
  readonly position: number;
  readonly length: number;
}

export interface EntryRequest {
  readonly index: number;
}

/** A frame, and its place on a node's disk. */
export interface EntryResponse {
  readonly file: string;
  readonly position: number;
  readonly frame: Uint8Array;
}

/** The segments from a first index on, and at most so many. Absent or 0: all. */
export interface SegmentPage {
  readonly fromIndex?: number;
  readonly maxSegments?: number;
}

export interface StatusRequest extends SegmentPage {
  readonly cluster: boolean;
  /** Without the lists of segments. */
  readonly brief?: boolean;
}

export interface WatchRequest {
  readonly afterSeq: number;
}

export interface StatusResponse {
  readonly nodes: readonly WireNodeStatus[];
}

export interface WireCorruption {
  readonly what: string;
  readonly fix: string;
  readonly isLost: boolean;
  readonly stopsLog: boolean;
}

/** `NodeStatus` of the file; the runtime has a type of that name. */
export interface WireNodeStatus {
  readonly nodeId: string;
  readonly clusterId: string;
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
  readonly waiting: string;
  readonly peers: readonly WirePeerProgress[];
  readonly clientAddress: string;
  /** Empty: it serves no HTTP that others reach. */
  readonly httpAddress: string;
  /** Absent: nothing is corrupt, or its repair is under way. */
  readonly corruption?: WireCorruption | null | undefined;
  readonly version: string;
  readonly error: string;
  /** Last entry of the newest snapshot; 0: none. */
  readonly snapshotIndex: number;
  readonly clusterVersion: number;
  readonly supportedVersion: number;
  readonly transfers: readonly WireSnapshotTransfer[];
  /** In answers to `Watch` only. */
  readonly view?: WireNodeView | null;
}

/** Times are microseconds of the node's monotonic clock. */
export interface WireNodeView {
  readonly nowUs: number;
  readonly votedFor: string;
  readonly ready: boolean;
  readonly firstIndex: number;
  readonly firstFaulty?: number | undefined;
  readonly segmentBytes?: number | undefined;
  readonly terms: readonly { readonly firstIndex: number; readonly term: number }[];
  /** Absent while it leads. */
  readonly electionDueUs?: number | undefined;
  readonly readers: readonly { readonly name: string; readonly nextOffset: number }[];
  readonly events: readonly WireTraceEvent[];
  readonly members?:
    | {
        readonly index: number;
        readonly voters: readonly string[];
        readonly outgoing: readonly string[];
        readonly learners: readonly string[];
      }
    | null
    | undefined;
}

export interface WireSnapshotTransfer {
  /** The other node. */
  readonly nodeId: string;
  /** `sending` or `receiving`. */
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
  /** Size on the disk; absent unless the file is compressed. */
  readonly storedBytes?: number | undefined;
  /** Why it still exists; in answers to `Watch` only. */
  readonly reason?: string | undefined;
}

export interface TraceRequest {
  readonly afterSeq: number;
}

export interface WireTraceEvent {
  readonly seq: number;
  readonly timeUs: number;
  readonly term: number;
  readonly event: string;
  /** A JSON object. */
  readonly facts: string;
}

export interface TraceResponse {
  readonly nodeId: string;
  readonly events: readonly WireTraceEvent[];
  /** Microseconds since 1970 when the clock of `timeUs` was 0. */
  readonly clockZeroUs: number;
}
