// Generated from proto/balsa/log/v1/log.proto by `npm run messages`. Do not edit.
// Numbers are safe integers and not negative. A message that is not set is `null`; an `optional`
// field that is not set is absent. Received bytes are views of the message's memory.
import type { Method } from "../method.ts";

/** These calls apply to the default log. NamedLog has the same calls for the other logs. */
export interface LogService {
  readonly Append: Method<AppendRequest, AppendResponse>;
  readonly AppendStream: Method<AppendStreamRequest, AppendStreamResponse>;
  readonly DelayLimit: Method<DelayLimitRequest, DelayLimitResponse>;
  readonly OpenName: Method<OpenNameRequest, OpenNameResponse>;
  readonly CheckRepeat: Method<CheckRepeatRequest, CheckRepeatResponse>;
  readonly StoreProgress: Method<StoreProgressRequest, StoreProgressResponse>;
  readonly JoinGroup: Method<JoinGroupRequest, JoinGroupResponse>;
  readonly Names: Method<NamesRequest, NamesResponse>;
  readonly SeekGroup: Method<SeekGroupRequest, SeekGroupResponse>;
  readonly ForgetName: Method<ForgetNameRequest, ForgetNameResponse>;
  readonly Work: Method<WorkRequest, WorkResponse>;
  readonly Queues: Method<QueuesRequest, QueuesResponse>;
  readonly RetryJobs: Method<RetryJobsRequest, WireChangedJobs>;
  readonly DropJobs: Method<DropJobsRequest, WireChangedJobs>;
  readonly ChangeQueue: Method<ChangeQueueRequest, ChangeQueueResponse>;
  readonly DeleteQueue: Method<DeleteQueueRequest, DeleteQueueResponse>;
  readonly Read: Method<ReadRequest, ReadResponse>;
  readonly ReadStream: Method<ReadRequest, ReadResponse>;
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
  readonly RelayKafka: Method<WireKafkaBytes, WireKafkaBytes>;
}

export type NotInNamedLog = "ResolveLog" | "ListLogs" | "RelayKafka";

export type WireConsistency = "CONSISTENCY_LINEARIZABLE" | "CONSISTENCY_LOCAL";

/** The next bytes of a connection that speaks Kafka's protocol. */
export interface WireKafkaBytes {
  readonly content: Uint8Array;
}

export interface WireHeader {
  readonly name: string;
  readonly value: Uint8Array;
}

export interface WireRecord {
  readonly key?: Uint8Array | undefined;
  /** Unset for a tombstone. */
  readonly value?: Uint8Array | undefined;
  readonly headers: readonly WireHeader[];
  /** The producer's own time, in milliseconds since 1970. Its absolute value is below 2^51. */
  readonly createTime?: number | undefined;
}

/** One atomic batch; its bytes are stored unchanged. */
export interface WireRecordBatch {
  readonly records: readonly WireRecord[];
}

export interface AppendRequest {
  readonly batch: Uint8Array;
  /** The number of records in the batch. If it is 0, the node counts them. */
  readonly recordCount: number;
  /**
   * The producer's id, or 0 for an append without a producer. With a producer, producer_sequence
   * is the sequence of the batch's first record, and counts records.
   */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  /** The W3C Trace Context of a traced append. A stream's metadata cannot carry it. */
  readonly traceparent?: string | undefined;
  /**
   * Append only if the first record gets this offset; otherwise the answer is EXPECTATION_FAILED.
   */
  readonly expectNextOffset?: number | undefined;
  /** Append only if the newest record of the first record's key has this offset. */
  readonly expectLastKeyOffset?: number | undefined;
  /** Append only if the first record's key has no record, or is deleted. */
  readonly expectNoKey?: boolean | undefined;
  /** This has the same meaning as in GetRequest. It concerns a batch that has a key. */
  readonly forTopic?: boolean | undefined;
}

export interface AppendResponse {
  readonly offset: number;
  readonly term: number;
  /**
   * The entry's index. It is 0 for a duplicate whose first copy is so old that the node does not
   * know its offset.
   */
  readonly index: number;
  /**
   * True if a named producer had already appended the batch. The other fields then describe the
   * first copy.
   */
  readonly duplicate: boolean;
}

export interface AppendStreamRequest {
  /** This is set only in the first message. */
  readonly open: OpenProducer | null;
  readonly appends: readonly StreamedAppend[];
}

/** Fences earlier epochs of the producer on this leader. */
export interface OpenProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** This has the same meaning as in GetRequest. It concerns the appends that have a key. */
  readonly forTopic?: boolean | undefined;
}

/**
 * A producer need not wait for the answer to a conditional append before it sends more appends. If
 * the condition is false or invalid, the later appends may still be written, and may be answered
 * first. If the condition holds, the order is kept.
 */
export interface StreamedAppend {
  readonly batch: Uint8Array;
  /** This has the same meaning as in AppendRequest. */
  readonly recordCount: number;
  /** The sequence of the first record. It identifies the append in the answer. */
  readonly sequence: number;
  /** This has the same meaning as in AppendRequest. */
  readonly traceparent?: string | undefined;
  /** This has the same meaning as in AppendRequest. */
  readonly expectNextOffset?: number | undefined;
  readonly expectLastKeyOffset?: number | undefined;
  readonly expectNoKey?: boolean | undefined;
}

export interface AppendStreamResponse {
  readonly opened: ProducerOpened | null;
  readonly acks: AppendAcks | null;
  readonly failures: readonly AppendFailure[];
  /**
   * Set if the log has segment.records. A node never splits a batch, so a producer that wants full
   * segments ends its batches at segment_base_offset plus the multiples of this number.
   */
  readonly segmentRecords?: number | undefined;
  /** The first offset of the segment that takes the next record. */
  readonly segmentBaseOffset?: number | undefined;
  /**
   * How many partitions the log's topic has. It is set whenever that number has risen above 1, or
   * above what an earlier message of the stream has said.
   */
  readonly partitions?: number | undefined;
}

export interface ProducerOpened {
  readonly term: number;
  /**
   * Earlier epochs append nothing at or past this offset. So an unacknowledged append of an
   * earlier epoch is either below this offset, or will never be in the log.
   */
  readonly barrier: number;
  readonly leaderId: string;
}

/** Acknowledgements in columns: the i-th items of the lists belong to the same append. */
export interface AppendAcks {
  readonly term: number;
  readonly sequences: readonly number[];
  readonly offsets: readonly number[];
  readonly indexes: readonly number[];
  /** The sequences of the appends that are duplicates. See AppendResponse.duplicate. */
  readonly duplicates: readonly number[];
}

export interface AppendFailure {
  readonly sequence: number;
  readonly code: string;
  readonly message: string;
  /** True if the append may have been written. */
  readonly unknown: boolean;
  /** The client address of the leader, if it is known. */
  readonly leader: string;
  /**
   * With EXPECTATION_FAILED, this is the log's next offset, or the offset of the key's newest
   * record. Unset if the key has no record.
   */
  readonly actualOffset?: number | undefined;
  /** With INVALID_ARGUMENT, what to do instead. */
  readonly hint?: string | undefined;
}

export type DelayLimitRequest = object;

export interface DelayLimitResponse {
  /**
   * The current time on the clock that stamps the log's records, in milliseconds since 1970. Queues
   * compare a job's balsa-run-at header with this clock. Unset if the node does not know the time.
   */
  readonly nowMs?: number | undefined;
  /**
   * The node's own wall clock. After a sleep of all nodes, now_ms takes some seconds to follow it.
   */
  readonly wallMs?: number | undefined;
}

export interface OpenNameRequest {
  readonly name: string;
  /** A random number that identifies the calling program. */
  readonly holder: number;
  /**
   * True if the program held the name before and lost its connection. If another program has
   * opened the name since, the answer is PRODUCER_FENCED. A new program leaves this unset, and
   * takes the name.
   */
  readonly resumes: boolean;
  /**
   * True if the name stands for one request, as an Idempotency-Key does over HTTP. `holder` is then
   * a hash of the request, and PRODUCER_FENCED means that the name has records of another one. A
   * log remembers such a name for 10 minutes, and at most the newest 10 000. Cluster version 15.
   */
  readonly forRequest?: boolean | undefined;
  /**
   * True if the caller follows the `progress` of the answer. Any other caller is refused a name
   * that has one, because it would take partition 0 for the whole topic.
   */
  readonly forTopic?: boolean | undefined;
  /**
   * With for_request, in partition 0: the number of partitions over which the request's keys are
   * hashed. The `progress` of the answer has the number of the first attempt, which a repeat uses.
   */
  readonly partitions?: number | undefined;
}

export interface OpenNameResponse {
  /** The id and epoch that the program uses for its appends. Each opening has a new epoch. */
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The sequence after the last record that was appended under the name, or 0 if none was. */
  readonly nextSequence: number;
  readonly term: number;
  /** This has the same meaning as in ProducerOpened. */
  readonly barrier: number;
  /** The first offset and the first sequence of the name's last batch, if it has one. */
  readonly lastBatchOffset?: number | undefined;
  readonly lastBatchSequence?: number | undefined;
  /** Set in partition 0 of a topic, if the name appends to several partitions. */
  readonly progress: WireTopicProgress | null;
}

/** Which partition has which sequence of a named producer. */
export interface WireTopicProgress {
  /** In rising order. The sequences before the first step are all in partition 0. */
  readonly steps: readonly WireRoutingStep[];
  /** All records with lower sequences are stored. Some higher ones may be stored too. */
  readonly storedBelow: number;
  /**
   * True if the name has no gaps, and its program writes to one partition at a time. Then all
   * records up to the highest sequence of any partition are stored. Each StoreProgress replaces it.
   */
  readonly inOrder?: boolean | undefined;
}

/**
 * From this sequence on, keys are hashed over this many partitions. The producer's name stands in
 * for a missing key.
 */
export interface WireRoutingStep {
  readonly sequence: number;
  readonly partitions: number;
}

export interface StoreProgressRequest {
  readonly name: string;
  /** The number with which the caller has opened the name. */
  readonly holder: number;
  /**
   * Neither the steps nor stored_below ever go back, so a late request does no harm. Without this
   * field, the call only tells whether the caller still has the name.
   */
  readonly progress: WireTopicProgress | null;
}

export interface StoreProgressResponse {
  /** True if nothing was stored, because another program has opened the name, or it was deleted. */
  readonly isFenced: boolean;
}

export interface CheckRepeatRequest {
  readonly name: string;
  /** The last_batch_sequence of OpenNameResponse. */
  readonly sequence: number;
  /**
   * A number for each record from that sequence up to next_sequence: 31 times the CRC-32 of its
   * key plus the CRC-32 of its value, modulo 2^32. An absent key or value counts as empty. A byte
   * order mark at its start and a carriage return at its end are left out.
   */
  readonly checksums: readonly number[];
}

export interface CheckRepeatResponse {
  /**
   * True if a record that the log still has is another one. False if the request does not cover
   * exactly the name's last batch.
   */
  readonly differs: boolean;
}

/** The first message joins the group. Every message, even an empty one, is a heartbeat. */
export interface JoinGroupRequest {
  readonly join: JoinGroup | null;
  /**
   * The member has processed all records below this offset, and the group continues there. A late
   * commit never moves the group back.
   */
  readonly commit?: number | undefined;
  /** If true, `commit` may also move the group back. */
  readonly mayGoBack?: boolean | undefined;
  /**
   * Set by a member that joins the group in every partition of a topic, and shares them with the
   * other members. It may come with `join`, or later if the topic is extended.
   */
  readonly share?: WireGroupShare | null | undefined;
  /** With `commit`: the member has found no record for its program from this offset up to there. */
  readonly passedFrom?: number | undefined;
  /**
   * The time of sending on the member's own clock. If it is set, the active member gets an answer.
   */
  readonly sentMs?: number | undefined;
}

/** The members are sorted by their ids, and the partitions are dealt to them in turn. */
export interface WireGroupShare {
  /** Each member has its own id, and uses it in all partitions. It has at most 64 characters. */
  readonly memberId: string;
  /** The number of the partition that the member reads through this call. */
  readonly partition: number;
}

export interface JoinGroup {
  readonly group: string;
  /** Another member takes over after this long without a heartbeat. 0 means 3000 ms. */
  readonly leaseMs: number;
  /**
   * The epoch of an active member that has lost its leader and wants to continue, or else 0. If
   * another member has been active since, the answer is PRODUCER_FENCED, and the caller must join
   * again without an epoch.
   */
  readonly epoch: number;
  /** Where a new group begins. */
  readonly firstOffset: number;
  /**
   * The id, from ResolveLog, of the log that the group reads. All positions are offsets of that
   * log. If it is unset, the group reads the log that stores it. A group keeps its first source,
   * and refuses members with another one.
   */
  readonly sourceId?: string | undefined;
  /** The name under which operators see this member, such as its host and its process id. */
  readonly memberName?: string | undefined;
  /**
   * If true, a new group begins at the source's oldest record if the record at first_offset is
   * already deleted. This applies only to a source with retention.keep.unprocessed.
   */
  readonly firstMayRise?: boolean | undefined;
  /**
   * The records that this member reads. A group keeps the first filter that a member gives, and
   * refuses members with another one. A member that leaves this unset is not checked.
   */
  readonly filter: WireGroupFilter | null;
  /**
   * Whether the member's program reads all partitions of the topic. The partitions in which the
   * group has no position then keep their records for it. If this is unset, it is true in partition
   * 0, and false in the others. The group keeps the value of its latest active member.
   */
  readonly wholeTopic?: boolean | undefined;
}

/** The fields have the same meaning as in TailRequest. An empty message means all records. */
export interface WireGroupFilter {
  readonly key?: Uint8Array | undefined;
  readonly keyPrefix?: Uint8Array | undefined;
}

export interface JoinGroupResponse {
  /** The caller is the active member from now on. */
  readonly active: GroupOpened | null;
  /** The answer to the request's `commit`. */
  readonly committed?: number | undefined;
  /**
   * A problem that the member's program should show to its operator. It comes only with `active`.
   */
  readonly warning?: string | undefined;
  /**
   * The partition belongs to another member now. The caller should finish its work, commit, end the
   * call, and join again without an epoch. Only a member with a `share` gets this.
   */
  readonly revoked?: boolean | undefined;
  /** The newest `sent_ms` that the leader has received. The lease began no earlier than that. */
  readonly renewedMs?: number | undefined;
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
  /**
   * The group may miss a deletion if a tail's deletions_dropped_to is above both this offset and
   * the tail's position. Unset below cluster version 15.
   */
  readonly tombstonesGoneTo?: number | undefined;
  /** The `passed_from` of the commit that led to `next_offset`. Unset below cluster version 16. */
  readonly passedFrom?: number | undefined;
}

export interface NamesRequest {
  /** If true, the node answers at once with what it knows, without asking a majority. */
  readonly local?: boolean | undefined;
}

export interface NamesResponse {
  readonly names: readonly WireName[];
  readonly highWatermark: number;
  /** No majority has confirmed this answer. Names may be missing, and positions may be old. */
  readonly unconfirmed?: boolean | undefined;
  /** A group whose position is below this offset has lost records. */
  readonly logStartOffset?: number | undefined;
}

export interface WireName {
  /**
   * The kind is "producer", "group" or "kafkaGroup". Ignore kinds that you do not know. Only the
   * default log has Kafka groups, with one name for each topic, which is the source.
   */
  readonly kind: string;
  /** Unset if the name is encrypted with a key that this node does not have. */
  readonly name?: string | undefined;
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The next sequence of a producer, or the offset of a group's next record. */
  readonly next: number;
  /** The time of the name's latest entry in the log, in milliseconds since 1970. */
  readonly usedTimestamp: number;
  /** This is set only for a group that reads another log. */
  readonly source: WireGroupSource | null;
  /** Only the leader sets this, and only for a group. */
  readonly activity?: WireGroupActivity | null | undefined;
  /** This has the same meaning as in JoinGroup. */
  readonly wholeTopic?: boolean | undefined;
  /** Set in partition 0 for a producer whose partitions may have gaps. See TopicProgress. */
  readonly storedBelow?: number | undefined;
}

export interface WireGroupActivity {
  readonly members: readonly WireGroupMember[];
  /**
   * The age of the oldest record that the group has not committed, or 0 if there is none. Unset if
   * the node could not look up that record in time.
   */
  readonly lagMs?: number | undefined;
  /** True if the group has no member, and records have waited for a minute without any commit. */
  readonly unattended: boolean;
  /**
   * How long the position has not moved, although the group has a member and records wait. Unset
   * below ten seconds. A new leader counts from zero.
   */
  readonly stalledMs?: number | undefined;
}

export interface WireGroupMember {
  readonly name: string;
  /**
   * One of "active", "waiting" and "silent". A member of a Kafka group always has the state
   * "subscribed".
   */
  readonly state: string;
}

export interface WireGroupSource {
  /** The id of the source log. It is empty for the default log. */
  readonly id: string;
  /**
   * Unset if the source log was deleted. If the caller has no right to that log, the name is empty
   * and there is no high watermark.
   */
  readonly name?: string | undefined;
  readonly highWatermark: number;
  /**
   * True if a restore or a rescue has lost records that the group had passed. The group then needs
   * a SeekGroup.
   */
  readonly stopped: boolean;
  /** This has the same meaning as in NamesResponse. */
  readonly logStartOffset?: number | undefined;
  /** The source has no majority that confirms its offsets, so they may be too low. */
  readonly unconfirmed?: boolean | undefined;
}

export interface SeekGroupRequest {
  readonly group: string;
  readonly nextOffset: number;
  /** This has the same meaning as in JoinGroup. */
  readonly sourceId?: string | undefined;
  /** Names a Kafka group of the default log. `group` must then be empty. */
  readonly kafkaGroup?: string | undefined;
  /** Unless this is true, the call is refused if the group does not exist. */
  readonly create?: boolean | undefined;
  /** If true, the group forgets its filter, and takes that of its next member. */
  readonly newFilter?: boolean | undefined;
  /** This has the same meaning as in JoinGroup, but only for a group that the call creates. */
  readonly wholeTopic?: boolean | undefined;
}

export type SeekGroupResponse = object;

export interface ForgetNameRequest {
  /** The kind is "producer" or "group", or in the default log "kafkaGroup". */
  readonly kind: string;
  readonly name: string;
}

export type ForgetNameResponse = object;

/**
 * The first message joins the queue. Every message renews the worker's lease, and the leader
 * answers an empty message with an empty one. A worker that closes its side of the stream, or whose
 * connection ends, loses its jobs. If it was silent before that, it gets time to join again.
 */
export interface WorkRequest {
  readonly join: JoinQueue | null;
  readonly outcomes: readonly JobOutcome[];
  /**
   * The worker wants no new jobs. Some may still be on their way. The leader ends the stream when
   * the worker has reported all its jobs.
   */
  readonly stop: boolean;
  /**
   * With JoinQueue.sharing: the leader may send this many further jobs. It uses one offer for each
   * job, and returns those for which it has none. Offers end with their stream.
   */
  readonly offers?: number | undefined;
  /** With one offer: the worker runs no other job, in any partition, until this one has ended. */
  readonly alone?: boolean | undefined;
}

export interface JoinQueue {
  /** The queue is created if this name is new. */
  readonly queue: string;
  /**
   * The id, from ResolveLog, of the log whose records are the jobs. If it is unset, that is the log
   * that stores the queue. It must be the same for all workers, and so must by_key.
   */
  readonly sourceId?: string | undefined;
  /** If true, a job is dealt only when all earlier jobs with its key are closed. */
  readonly byKey: boolean;
  /**
   * The most unfinished jobs that the queue tracks at once. 0 keeps the value of an existing queue,
   * and means 250 000 for a new one.
   */
  readonly window: number;
  /** Where a new queue begins. If it is unset, the queue begins at the source's oldest record. */
  readonly firstOffset?: number | undefined;
  /** How many jobs the worker can run at once. 0 means 1. */
  readonly places: number;
  /** The worker loses its jobs after this long without a message. 0 means 10 000 ms. */
  readonly leaseMs: number;
  /** How often a job may fail before it is dead. 0 means 5. */
  readonly maxAttempts: number;
  /**
   * The delay after a job's first failure. It doubles with each failure. If unset, it is 1000 ms.
   */
  readonly retryDelayMs?: number | undefined;
  /**
   * A job that runs for this long has failed, and is taken away at the worker's next message. 0
   * means two hours.
   */
  readonly jobTimeoutMs: number;
  /** The id of the log to which this worker appends dead jobs. If it is unset, they are parked. */
  readonly deadLettersId?: string | undefined;
  /**
   * If true, the queue skips and counts jobs that retention has deleted. Otherwise the stream then
   * ends with OFFSET_TRIMMED.
   */
  readonly skipTrimmed: boolean;
  /** A name by which operators can recognize the worker, such as its host and process id. */
  readonly workerName: string;
  /**
   * A worker that has lost its stream joins again with the ids from QueueJoined, and names the jobs
   * for which it has seen neither `closed` nor `taken`. Then it repeats the outcomes of those jobs.
   */
  readonly queueId: number;
  readonly workerId: number;
  readonly held: readonly JobId[];
  /**
   * A random number up to 2^48, which becomes the id of a worker that has no worker_id yet. If the
   * QueueJoined answer is lost, the worker sends the same number again, and so keeps its assigned
   * jobs. If this field is unset, the leader chooses the id.
   */
  readonly newWorkerId?: number | undefined;
  /** Each delay before another attempt is longer by a random share of up to this many percent. */
  readonly retryJitterPercent?: number | undefined;
  /** This has the same meaning as in JoinGroup. The queue keeps the value of its latest worker. */
  readonly wholeTopic?: boolean | undefined;
  /**
   * Set by a worker that shares its places among several partitions of the source, with one stream
   * for each. It gets jobs only for its offers.
   */
  readonly sharing?: WirePlaceSharing | null | undefined;
  /**
   * Set by a worker that reads a whole topic, on the streams for the partitions after the first.
   */
  readonly firstPartition?: WireFirstPartition | null | undefined;
  /** This has the same meaning as in GetRequest. It concerns the results that have a key. */
  readonly forTopic?: boolean | undefined;
}

/** The partitions also take turns in the starts that the queue's rate limit allows. */
export interface WirePlaceSharing {
  /** The partition of the source from which this stream gets jobs. */
  readonly partition: number;
  readonly partitions: number;
}

/**
 * Names the queue for partition 0 of the source. If that exists, a new queue for this partition
 * takes its settings, and ignores first_offset. So a worker with an offset creates that one last.
 */
export interface WireFirstPartition {
  /** The id of the log that stores it, which must belong to the same topic as this log. */
  readonly logId: string;
  readonly queue: string;
  /** This has the same meaning as in JoinQueue. */
  readonly sourceId?: string | undefined;
}

/** One delivery of a job. A worker copies it unchanged from the Job into its outcome. */
export interface JobId {
  /** The offset of the job's record in the source. */
  readonly offset: number;
  /** How often the job was dealt to run, including this time. */
  readonly attempt: number;
  /**
   * The job has used up its attempts. The worker must not run it. It appends the record to its
   * dead letters instead, and reports whether that has worked.
   */
  readonly dead: boolean;
}

export interface JobOutcome {
  readonly id: JobId | null;
  /**
   * If this is set, the job has failed. The queue joins the lines, and keeps 200 bytes from the
   * beginning and the end. If a dead job fails, it is parked.
   */
  readonly error?: string | undefined;
  /**
   * The records to append to the queue's log, atomically with closing the job. Only a queue with
   * a source has results.
   */
  readonly results: Uint8Array;
  /**
   * The offset that the dead letter has got in its log. A dead job that succeeds must have this.
   * From it, a restore knows whether the letter is restored.
   */
  readonly letterOffset?: number | undefined;
  /**
   * With `error`: the job runs again after this delay, and the attempt does not count as a failure.
   */
  readonly retryAfterMs?: number | undefined;
  /** With `error`: the job has failed for good, however many attempts it has left. */
  readonly giveUp?: boolean | undefined;
  /** The id of the partition that has the dead letter, if that is not the log dead_letters_id. */
  readonly letterLogId?: string | undefined;
}

/** A worker handles the fields in the order of their numbers. */
export interface WorkResponse {
  /** This is set only in the first message. */
  readonly joined: QueueJoined | null;
  /** The outcomes of these jobs are committed, or the jobs were closed already. */
  readonly closed: readonly JobId[];
  /**
   * These jobs were taken from the worker. It should stop them, and their outcomes do not count.
   */
  readonly taken: readonly JobId[];
  readonly jobs: readonly Job[];
  /**
   * Says what the queue is waiting to store, because disks are nearly full. The text is sent
   * whenever it changes, and is empty when the wait is over. Meanwhile the worker keeps its jobs,
   * and the wait does not count as a failed attempt.
   */
  readonly waitsForSpace?: string | undefined;
  /** The number of offers that the leader will not use. */
  readonly returnedOffers?: number | undefined;
  /**
   * With JoinQueue.sharing, this is sent whenever it changes. It is "offers" if jobs could start,
   * "alone" if a job that may have killed workers needs such an offer, and at first "nothing".
   */
  readonly wants?: string | undefined;
}

export interface QueueJoined {
  /** A queue that is deleted and created again has another id. */
  readonly queueId: number;
  readonly workerId: number;
  /** If this node falls silent, a leader of a later term has replaced it. */
  readonly term: number;
  /** True if the worker has set `sharing`, and the node knows that field. */
  readonly takesOffers?: boolean | undefined;
}

export interface Job {
  readonly id: JobId | null;
  readonly record: LogRecord | null;
  /** Why the previous attempt failed. It is empty for the first attempt. */
  readonly lastError: string;
}

export interface QueuesRequest {
  /** This has the same meaning as in NamesRequest. */
  readonly local?: boolean | undefined;
  /** If this is set, only this queue is listed, together with a page of its unfinished jobs. */
  readonly queue?: string | undefined;
  /** The page begins at this offset. */
  readonly jobsFrom?: number | undefined;
  /**
   * The maximum number of jobs in one response. The default is 16 384, which is also the highest
   * allowed value.
   */
  readonly maxJobs?: number | undefined;
  /**
   * Lists only the jobs that are "waiting", "running" or "parked", those that are "delayed", or
   * those that have "failed" at least once.
   */
  readonly jobsFilter?: string | undefined;
}

export interface QueuesResponse {
  readonly queues: readonly WireQueue[];
  /** This has the same meaning as in NamesResponse. */
  readonly unconfirmed?: boolean | undefined;
  /** True if the leader has answered. Only the leader knows the workers. */
  readonly fromLeader: boolean;
  /** This has the same meaning as in TailResponse. */
  readonly partitions?: number | undefined;
}

export interface WireQueue {
  /** Unset if the name is encrypted with a key that this node does not have. */
  readonly name?: string | undefined;
  readonly id: number;
  /**
   * The log whose records are the jobs. It is set also if that is the queue's own log. `stopped`
   * means that a restore or a rescue has lost records that the queue had passed.
   */
  readonly source: WireGroupSource | null;
  readonly hasSource: boolean;
  readonly byKey: boolean;
  readonly window: number;
  /**
   * The queue has not looked at the records from this offset on. Earlier jobs are open or closed.
   */
  readonly next: number;
  /**
   * The open jobs by their state. A waiting job waits for a worker, for its delay or for its key.
   */
  readonly running: number;
  readonly waiting: number;
  readonly parked: number;
  /** The offset of the oldest open job, or else `next`. */
  readonly oldest: number;
  /**
   * How many jobs retention has deleted before they were done. Unless a worker skips them, the
   * queue is stopped until DropJobs accepts the loss.
   */
  readonly trimmed: number;
  readonly totals: WireQueueTotals | null;
  readonly workers: readonly WireQueueWorker[];
  /** This is filled only if the request names the queue. */
  readonly jobs: readonly WireOpenJob[];
  /** The ids of the logs to which workers have sent dead letters, or were ready to. */
  readonly deadLettersIds: readonly string[];
  /** Set if more jobs follow the page. It is the jobs_from of the next page. */
  readonly moreJobsFrom?: number | undefined;
  /**
   * The number of waiting jobs that are not due yet, or wait behind such a job with the same key.
   */
  readonly delayed?: number | undefined;
  /** The time at which the longest-waiting due job became due, in milliseconds since 1970. */
  readonly oldestDueTimestamp?: number | undefined;
  readonly paused?: boolean | undefined;
  readonly rate?: WireQueueRate | null | undefined;
  /**
   * True if the queue reads no further jobs from the log, because the node's queues together have
   * reached their limit of unfinished jobs.
   */
  readonly overBudget?: boolean | undefined;
  /**
   * How long a due job has waited behind running jobs, none of which has ended meanwhile. Unset
   * below ten seconds. Only the leader sets it, and a new leader counts from zero.
   */
  readonly stalledMs?: number | undefined;
  /**
   * Set if the queue reads partition 0 of a topic with several partitions, and its workers have
   * named the whole topic: their number. Each further partition has a queue of its own.
   */
  readonly sourcePartitions?: number | undefined;
}

/** What has happened since the queue was created. */
export interface WireQueueTotals {
  readonly finished: number;
  /** Attempts that failed, or whose worker disappeared. */
  readonly failedAttempts: number;
  readonly deadLetters: number;
  /** Jobs that an operator has dropped. */
  readonly dropped: number;
  /** Jobs whose records retention, a restore or a rescue had deleted. */
  readonly lost: number;
  /** Jobs whose records compaction had removed. */
  readonly compacted: number;
}

export interface WireQueueWorker {
  readonly id: number;
  readonly name: string;
  readonly places: number;
  readonly running: number;
  /** True if the worker fails jobs that others finish. It gets few jobs until one succeeds. */
  readonly failing?: boolean | undefined;
}

export interface WireOpenJob {
  readonly offset: number;
  /** The state is "waiting", "running" or "parked". */
  readonly state: string;
  /** The number of its latest attempt, or 0 if it was never dealt. */
  readonly attempt: number;
  /** This has the same meaning as in JobId. */
  readonly dead: boolean;
  readonly lastError: string;
  /** The time at which the job got its state, in milliseconds since 1970. */
  readonly sinceTimestamp: number;
  /**
   * How long a waiting job is delayed, counted from since_timestamp. The value is at most 2^32 - 1,
   * even if the delay is longer.
   */
  readonly delayMs: number;
  /** The worker that runs the job, or 0. */
  readonly workerId: number;
  /**
   * The first 100 bytes of the record's key. Only the leader sets this, for a queue with order by
   * key, if the caller may read the source.
   */
  readonly key?: Uint8Array | undefined;
  /** The time at which the delay of a waiting job ends. */
  readonly dueTimestamp?: number | undefined;
  /**
   * The offset of the oldest unfinished job with the same key, unless that is this job. Only the
   * leader sets this.
   */
  readonly waitsFor?: number | undefined;
}

export interface RetryJobsRequest {
  readonly queue: string;
  /**
   * The offsets of the jobs to retry. Each must be delayed or parked (set aside after its last
   * attempt). Otherwise the request changes nothing.
   */
  readonly offsets: readonly number[];
  /** If true, all parked jobs (those set aside after their last attempt) are retried. */
  readonly parked: boolean;
  /** If true, all delayed jobs run now, including those that have never run. */
  readonly delayed?: boolean | undefined;
  /** If true, every delayed job that has already run at least once is retried now. */
  readonly failed?: boolean | undefined;
  /** If true, offsets are refused if the queue has a source and source_partitions. */
  readonly wholeQueue?: boolean | undefined;
}

export interface DropJobsRequest {
  readonly queue: string;
  /**
   * If one of these jobs is closed or does not exist, nothing changes. A running job is taken away.
   */
  readonly offsets: readonly number[];
  /** If true, all parked jobs (those set aside after their last attempt) are dropped. */
  readonly parked: boolean;
  /**
   * If true, the queue gives up the jobs whose records retention, a restore or a rescue has
   * deleted, and continues.
   */
  readonly lost: boolean;
  /** This has the same meaning as in RetryJobsRequest. */
  readonly wholeQueue?: boolean | undefined;
}

export interface WireChangedJobs {
  readonly count: number;
  /** These have the same meaning as in ChangeQueueResponse. */
  readonly partitions?: number | undefined;
  readonly sourcePartitions?: number | undefined;
}

/** At most `jobs` jobs start within any `per_ms` milliseconds, on all workers together. */
export interface WireQueueRate {
  readonly jobs: number;
  readonly perMs: number;
}

/** Changes the settings of a queue. A setting whose field is unset keeps its value. */
export interface ChangeQueueRequest {
  readonly queue: string;
  /** A paused queue starts no job. The running jobs finish. */
  readonly paused?: boolean | undefined;
  readonly window?: number | undefined;
  /** A rate whose fields are both 0 removes the limit. */
  readonly rate?: WireQueueRate | null | undefined;
}

export interface ChangeQueueResponse {
  /** This has the same meaning as in TailResponse. */
  readonly partitions?: number | undefined;
  /** This has the same meaning as in Queue, but is set only for a queue with a source. */
  readonly sourcePartitions?: number | undefined;
}

export interface DeleteQueueRequest {
  readonly queue: string;
}

export interface DeleteQueueResponse {
  /** These have the same meaning as in ChangeQueueResponse. */
  readonly partitions?: number | undefined;
  readonly sourcePartitions?: number | undefined;
}

export interface LogRecord {
  readonly offset: number;
  readonly term: number;
  /**
   * The leader's timestamp, in milliseconds since 1970. It is never less than that of the previous
   * record.
   */
  readonly timestamp: number;
  readonly key?: Uint8Array | undefined;
  readonly value?: Uint8Array | undefined;
  readonly headers: readonly WireHeader[];
  /** The id of the record's producer, or 0 if it has none. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly producerSequence: number;
  readonly index: number;
  /** The time that the producer gave the record, if any. */
  readonly createTime?: number | undefined;
}

export interface ReadRequest {
  readonly fromOffset: number;
  /** The size limit of the answer. The default is 1 MiB, and a single batch may exceed it. */
  readonly maxBytes: number;
  readonly consistency: WireConsistency;
  /** If true, the answer has raw frames instead of decoded records. */
  readonly rawFrames: boolean;
  /**
   * The node answers when its high watermark has reached this offset. It waits for a second at
   * most, then it answers UNAVAILABLE.
   */
  readonly minHighWatermark?: number | undefined;
  /** If this is above 0, the answer has at most this many records. */
  readonly maxRecords?: number | undefined;
  /**
   * If this is set, it replaces from_offset: the read begins at the first record with this
   * timestamp or a later one. A node that knows this field sets offset_at_timestamp.
   */
  readonly atTimestamp?: number | undefined;
}

export interface ReadResponse {
  readonly records: readonly LogRecord[];
  readonly frames: Uint8Array;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  /** The offset from which the next request should read. */
  readonly nextOffset: number;
  /** This has the same meaning as in TailResponse. */
  readonly compactedTo: number;
  /**
   * The address at which a ReadStream answers such reads fastest, or empty for this node. It is
   * unset without max_records, and if the node does not know the address.
   */
  readonly fastestAt?: string | undefined;
  /** This has the same meaning as in TailResponse. */
  readonly partitions?: number | undefined;
  /** If the request has at_timestamp, this is the offset at which the read began. */
  readonly offsetAtTimestamp?: number | undefined;
}

export interface TailRequest {
  readonly fromOffset: number;
  readonly consistency: WireConsistency;
  readonly rawFrames: boolean;
  /** The limit for the bytes of records in one message. The default is 1 MiB. */
  readonly maxBytes: number;
  /**
   * This works as in ReadRequest. It delays the first message, which reports the end of the log.
   */
  readonly minHighWatermark?: number | undefined;
  /** If this is set, the node sends only records whose key begins with these bytes. */
  readonly keyPrefix?: Uint8Array | undefined;
  /**
   * If true, and the log is compacted by key, the node sends only the newest record of each key,
   * and no tombstones.
   */
  readonly newestOnly?: boolean | undefined;
  /** If this is set, the node sends only records with exactly this key, tombstones included. */
  readonly key?: Uint8Array | undefined;
  /**
   * The offset at which the reader will end the call. While a tail that filters by key skips other
   * records, it reports its position only from time to time, but at once when it reaches this
   * offset. The node then stops reading, unless newest_only is set. It does not end the call,
   * and its last messages may have later records. Compactions wait as for as_of.
   */
  readonly toOffset?: number | undefined;
  /**
   * If true, and from_offset is trimmed, the tail begins at the start of the log, which is the
   * next_offset of its first message. A later trim still ends the call.
   */
  readonly skipTrimmed?: boolean | undefined;
  /**
   * The high watermark at which a reader with an end began; 0 means the one in the first message.
   * Without to_offset, this is also the end. Compactions past it wait for the reader for ten
   * minutes. If one has not waited, and may have removed a record, the call fails with
   * OFFSET_TRIMMED. A reader that resumes sends the high watermark of its first call.
   */
  readonly asOf?: number | undefined;
  /** This has the same meaning as in GetRequest. Set it if you build a map of the topic's keys. */
  readonly forTopic?: boolean | undefined;
}

export interface TailResponse {
  readonly records: readonly LogRecord[];
  readonly frames: Uint8Array;
  readonly highWatermark: number;
  readonly logStartOffset: number;
  /** Below this offset there may be gaps, because only the newest record of each key is left. */
  readonly compactedTo: number;
  /** Later messages have no records below this offset. */
  readonly nextOffset: number;
  /**
   * With newest_only, this message may omit records whose keys have newer records below this
   * offset.
   */
  readonly supersededTo?: number | undefined;
  /**
   * Compaction has dropped tombstones below this offset. A reader that has applied earlier
   * records, and gets this message at a lower offset, may have missed a deletion. Unset if this
   * message lacks no tombstone.
   */
  readonly deletionsDroppedTo?: number | undefined;
  /**
   * This is set in the first message if the request has a key, and the node knows that field. It
   * is true if the log has the setting key.index. Otherwise the node searches the whole log.
   */
  readonly keyIndexed?: boolean | undefined;
  /**
   * Set if this log is partition 0 of a topic with several partitions: their number. A reader of
   * the topic must read the others too.
   */
  readonly partitions?: number | undefined;
  /** If the request has a key, this has the same meaning as in ResolveLogResponse. */
  readonly hashPartitions?: number | undefined;
}

export interface GetRequest {
  readonly key: Uint8Array;
  readonly consistency: WireConsistency;
  /** This has the same meaning as in ReadRequest. */
  readonly minHighWatermark?: number | undefined;
  /**
   * True if the caller means the whole topic, and relies on the key's hash. The call then fails
   * with INVALID_ARGUMENT if the topic is compacted or indexed, and a key may be in any partition.
   */
  readonly forTopic?: boolean | undefined;
}

export interface GetResponse {
  /** Unset if the key has no record. A record without a value means that the key is deleted. */
  readonly record: LogRecord | null;
  readonly highWatermark: number;
  /**
   * The leader's address, where a linearizable get is fastest. It is empty if this node leads. It
   * is unset for a local get, and if the node does not know the address.
   */
  readonly leader?: string | undefined;
  /** The number of partitions of the log's topic, if it has several. */
  readonly partitions?: number | undefined;
}

export interface FindAppendsRequest {
  readonly producerId: number;
  readonly fromOffset: number;
}

export interface FindAppendsResponse {
  /** The producer's appends between from_offset and next_offset. */
  readonly appends: readonly FoundAppend[];
  /** Where the next request begins. The answer waits until a record at from_offset is committed. */
  readonly nextOffset: number;
  /** This has the same meaning as in TailResponse. */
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
  /** This has the same meaning as in ReadRequest. */
  readonly minHighWatermark?: number | undefined;
  /** Also search backwards for the newest records of a key. */
  readonly lastOfKey?: LastOfKeyRequest | null | undefined;
  /** Also return the current time. */
  readonly withTime?: boolean | undefined;
  /**
   * Fail with OFFSET_TRIMMED if compaction may have dropped a tombstone that was stamped at or
   * after at_timestamp, unless that time is known to precede the log's first record.
   */
  readonly needsDeletions?: boolean | undefined;
  /** Also search backwards for the newest records, whatever their keys are. */
  readonly lastRecords?: LastRecordsRequest | null | undefined;
}

export interface LastRecordsRequest {
  /** If this is set, only records whose key begins with these bytes count. */
  readonly keyPrefix?: Uint8Array | undefined;
  /** The number of records to find. Tombstones count. */
  readonly count: number;
  /** Only records below this offset count. The default is the high watermark. */
  readonly beforeOffset?: number | undefined;
}

export interface LastOfKeyRequest {
  readonly key: Uint8Array;
  /** The number of records to find. Tombstones count. */
  readonly count: number;
  /** Only records below this offset count. The default is the high watermark. */
  readonly beforeOffset?: number | undefined;
}

/**
 * The result of one request of a backward search, which may cover only a part of the log. If too
 * few records were found and searched_from is above the log start offset, ask again with
 * before_offset set to searched_from.
 */
export interface LastOfKeyResponse {
  /** The number of records that were found. */
  readonly count: number;
  /** The offset of the oldest record that was found, if any. */
  readonly firstOffset?: number | undefined;
  readonly searchedFrom: number;
}

export interface OffsetsResponse {
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly term: number;
  readonly offsetAtTimestamp?: number | undefined;
  /** This is set if the request has last_of_key, and the node knows that field. */
  readonly lastOfKey?: LastOfKeyResponse | null | undefined;
  /** If the request has with_time, this has the same meaning as in DelayLimitResponse. */
  readonly nowMs?: number | undefined;
  /** With offset_at_timestamp: the index of the entry from which timestamps never decrease. */
  readonly periodIndex?: number | undefined;
  /** This is set if the request has last_records. */
  readonly lastRecords?: LastOfKeyResponse | null | undefined;
  /** This has the same meaning as in TailResponse. */
  readonly partitions?: number | undefined;
  /** With last_of_key, this has the same meaning as in ResolveLogResponse. */
  readonly hashPartitions?: number | undefined;
}

export interface LocateRequest {
  readonly offset: number;
  /** Also read the record, and answer with each step of the lookup. */
  readonly explain?: boolean | undefined;
  /**
   * With `explain`, this replaces the offset: the node finds the first record stamped at or after
   * this time.
   */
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
  /** The location of the entry's frame: its file in the log directory, first byte and length. */
  readonly file: string;
  readonly position: number;
  readonly length: number;
  /**
   * With `explain`, the offset of the record that was found. After compaction it may be later than
   * the requested one.
   */
  readonly offset?: number | undefined;
  readonly steps: readonly WireLookupStep[];
}

/** One thing that a node did to find a record. */
export interface WireLookupStep {
  /** The stage is "segment", "index", "frame" or "record". */
  readonly stage: string;
  /** A description of the step for people. Its wording may change. */
  readonly text: string;
  /** The bytes that the step read from a file, or 0 if it worked in memory. */
  readonly readBytes: number;
  /**
   * The name of the file that the step reads, or of the segment file that it compares with the
   * offset or timestamp being looked up.
   */
  readonly file?: string | undefined;
  /** The byte position in `file` at which the step begins to read. */
  readonly position?: number | undefined;
  /**
   * The index of the entry that the step has found, or that it compares with the requested offset
   * or timestamp.
   */
  readonly index?: number | undefined;
  /** If the step is a comparison, what it compares: "offset" or "timestamp". */
  readonly compared?: string | undefined;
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
  /** If true, the lists of segments are omitted, so the call costs the same for any log. */
  readonly brief?: boolean | undefined;
  /**
   * These two fields select a page: the first max_segments segments, by first_index, from
   * from_index on. If max_segments is 0, all are returned, which fails if they do not fit into a
   * message.
   */
  readonly fromIndex?: number | undefined;
  readonly maxSegments?: number | undefined;
}

export interface WatchRequest {
  /** The node sends only the trace events after this sequence number. */
  readonly afterSeq: number;
}

export interface StatusResponse {
  readonly nodes: readonly WireNodeStatus[];
}

export interface WireNodeStatus {
  readonly nodeId: string;
  readonly clusterId: string;
  /** The role is leader, follower, preCandidate, candidate, nonVoter, waiting or down. */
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
  /** The progress of each follower. Only the leader sets this. */
  readonly peers: readonly WirePeerProgress[];
  readonly clientAddress: string;
  readonly version: string;
  /** Why the node did not answer. */
  readonly error: string;
  /** The last index in the newest snapshot, or 0 if there is no snapshot. */
  readonly snapshotIndex: number;
  /** Snapshots on their way to followers, or to this node. */
  readonly transfers: readonly WireSnapshotTransfer[];
  /** The version of the cluster, and the newest one that the node's program supports. */
  readonly clusterVersion: number;
  readonly supportedVersion: number;
  /** This is set only in answers to Watch. */
  readonly view?: WireNodeView | null | undefined;
  /** Where the node serves records to HTTP clients. Empty if others cannot reach it over HTTP. */
  readonly httpAddress: string;
  /** Unset if nothing is corrupt, or if the repair is in progress. */
  readonly corruption?: WireCorruption | null | undefined;
  /**
   * The problems that need an operator. The status of the default log also has the problems of the
   * node.
   */
  readonly problems?: readonly WireProblem[] | undefined;
  /** Where the node serves Kafka clients. Unset if its Kafka port is closed. */
  readonly kafkaAddress?: string | undefined;
  /** Unset until the node has recovered the log. */
  readonly configuration?: WireConfigurationStatus | null | undefined;
}

/** How far a node has followed the changes of members. An index of 0 stands for the founders. */
export interface WireConfigurationStatus {
  /** The index of the newest configuration in the node's log. */
  readonly index: number;
  /** The index of the newest configuration that the node knows to be committed. */
  readonly committedIndex: number;
  /** The number of voters and learners in the newest configuration. */
  readonly memberCount: number;
}

/** A fault that lasts, and that the node cannot end by itself. */
export interface WireProblem {
  /** The kind of problem, as in the label of the metric balsa_problem. */
  readonly kind: string;
  /** The severity is "warning" or "critical". */
  readonly severity: string;
  /** The place and the cause. */
  readonly what: string;
  /** What the operator can do. */
  readonly fix: string;
}

/** Corruption that a node could not repair, although it has asked all other nodes. */
export interface WireCorruption {
  /** The place and the cause. */
  readonly what: string;
  /** What the operator can do. */
  readonly fix: string;
  /** True if every node has answered, so that waiting does not help. */
  readonly isLost: boolean;
  /** True if the node can commit nothing. Otherwise only reads of the corrupt place fail. */
  readonly stopsLog: boolean;
}

/** Times are microseconds of the node's monotonic clock, as in TraceEvent. */
export interface WireNodeView {
  readonly nowUs: number;
  readonly votedFor: string;
  /** True for a leader that accepts appends. */
  readonly ready: boolean;
  readonly firstIndex: number;
  /** The index of the first corrupt entry. */
  readonly firstFaulty?: number | undefined;
  /** The size at which a segment is closed. */
  readonly segmentBytes?: number | undefined;
  /**
   * The runs of entries with one term, oldest first. If there are very many, only the newest are
   * listed.
   */
  readonly terms: readonly WireTermRun[];
  /** When the node campaigns unless it hears from a leader; unset while it leads. */
  readonly electionDueUs?: number | undefined;
  readonly readers: readonly WireTailReader[];
  readonly events: readonly WireTraceEvent[];
  /** The members in the newest configuration of this node's log. */
  readonly members?: WireViewedMembers | null | undefined;
  /**
   * The offsets and record counts of the newest entries, oldest first. Entries in sealed segments
   * are left out.
   */
  readonly batches: readonly WireBatchRun[];
  /** The time between two heartbeats; set only while the node leads. */
  readonly heartbeatIntervalUs?: number | undefined;
}

/** Consecutive entries that all have the same number of records. That number may be 0. */
export interface WireBatchRun {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly baseOffset: number;
  readonly recordCount: number;
}

export interface WireViewedMembers {
  /** The index of the entry that names these members, or 0 if they founded the cluster. */
  readonly index: number;
  readonly voters: readonly string[];
  /** The previous voters, while a change of voters is in progress. */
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
  /** The direction is "sending" or "receiving". */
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
  /** When the leader last heard from the peer, in microseconds of the leader's monotonic clock. */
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
  /** The size on this node's disk. It is set only if the file is compressed. */
  readonly storedBytes?: number | undefined;
  /** Why the segment is still kept. This is set only in answers to Watch. */
  readonly reason?: string | undefined;
}

export interface TraceRequest {
  /** The node sends only the events after this sequence number. */
  readonly afterSeq: number;
  /**
   * Asks for the Raft messages that the node has sent, instead of its events. The node records them
   * from the first such request until five seconds after the last one, and keeps the newest 1024.
   */
  readonly messages?: boolean | undefined;
  /** Includes heartbeats and their answers in the messages. */
  readonly heartbeats?: boolean | undefined;
  /**
   * The recording to which `after_seq` refers. If the node has another one, it sends no messages.
   */
  readonly recordingId?: number | undefined;
}

export interface TraceResponse {
  readonly nodeId: string;
  readonly events: readonly WireTraceEvent[];
  /**
   * The time at which the node's monotonic clock was 0, in microseconds since 1970. It allows the
   * events of several nodes to be sorted.
   */
  readonly clockZeroUs: number;
  /** Identifies the recording of messages. It is set if the request asks for messages. */
  readonly recordingId?: number | undefined;
  /** The sequence number of the newest message in that recording. */
  readonly lastSeq?: number | undefined;
}

export interface WireTraceEvent {
  /** The number of the event, counted from 1 within one run of the node. */
  readonly seq: number;
  /** The time of the event, in microseconds of the node's monotonic clock. */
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
  /**
   * The log's id, which no other log ever has, not even a later one of the same name. It is empty
   * for the default log.
   */
  readonly id: string;
  /** The total number of partitions, if the log is one of several. */
  readonly partitions?: number | undefined;
  /** The ids of all those partitions, in order. */
  readonly partitionIds: readonly string[];
  /**
   * The number of partitions, if there are several and each key is in the partition of its hash.
   */
  readonly hashPartitions?: number | undefined;
}

export interface ListLogsRequest {
  readonly consistency: WireConsistency;
  /** Leave out the sizes, whose cost grows with the number of segments. */
  readonly brief: boolean;
}

export interface ListLogsResponse {
  /** The default log, then the others in the order of their creation. */
  readonly logs: readonly WireListedLog[];
  /** How many logs are omitted because the caller has no right to them. */
  readonly hidden: number;
}

export interface WireListedLog {
  /** This has the same meaning as in ResolveLogResponse. */
  readonly id: string;
  readonly name: string;
  /** The log's status, without segments. Unset if this node has not opened the log yet. */
  readonly status: WireNodeStatus | null;
  /** The size of the log's segments on this node's disk. */
  readonly bytes: number;
  /**
   * No majority has confirmed the status, so it may be old. If the default log is unconfirmed, so
   * is the list itself: it may lack new logs, or have deleted ones.
   */
  readonly unconfirmed?: boolean | undefined;
  /** This node has closed the log or has not opened it yet, so it does not know `bytes`. */
  readonly notOpen?: boolean | undefined;
  /** Set for a restored or copied log that derives its cipher keys from this id. */
  readonly cipherId?: string | undefined;
}
