export { type ErrorCode, LogError, type Outcome } from "../common/errors.ts";
export type { ProducerStamp } from "../common/frame.ts";
export type {
  Admin,
  CheckpointInfo,
  ClusterStatus,
  ConsumerGroup,
  LogSettings,
  MemberOptions,
  MemberRole,
  MemberSegments,
  MemberSnapshots,
  MemberStatus,
  NamedProducer,
  Names,
  PeerProgress,
  SeekGroupOptions,
  SegmentInfo,
  SegmentOutlook,
  SnapshotCleanup,
  SnapshotTransfer,
  TriggeredSnapshot,
} from "./admin.ts";
export type { AppendAck, ProducerOptions } from "./append-buffer.ts";
export type { AppendExpectation, ConditionOptions } from "./conditions.ts";
export type { LeaderInfo } from "./endpoints.ts";
export type { OfTopic } from "./further-partitions.ts";
export type { Log, LogOffsets } from "./log.ts";
export type { Client } from "./log-client.ts";
export type { CreateLogOptions, LogInfo, LogOptions, Logs } from "./logs.ts";
export { type ClientOptions, connect } from "./client.ts";
export type { DelayOptions } from "./delays.ts";
export type { GroupAppendOptions, GroupConsumer, GroupOptions } from "./group.ts";
export type { Job, JobFailure } from "./job.ts";
export { GiveUp, RetryLater } from "./job-verdicts.ts";
export type { AppendOptions, Producer } from "./producer.ts";
export type { Queue } from "./queue.ts";
export type { DescribeQueueOptions, JobFilter, QueueChanges } from "./queue-admin.ts";
export type { QueueOptions, WorkOptions } from "./queue-options.ts";
export { type Appendable, type AppendInput, type Codec, codecs, type LogRecord } from "./record.ts";
export type { CallOptions } from "./calls.ts";
export type { RedriveOptions, RedriveResult } from "./queue-redrive.ts";
export { requireKey, requireValue } from "./required-fields.ts";
export type { RetryOptions } from "./retries.ts";
export type {
  OpenJob,
  QueueDetails,
  QueueInfo,
  QueueRate,
  QueueStop,
  QueueTotals,
  QueueWorker,
} from "../wire/answers/queue-info.ts";
export type { TlsFiles } from "../wire/tls/tls.ts";
export type { BatchesOptions, From, ReadOptions, TailOptions } from "./read-options.ts";
export type { Tail } from "./tail.ts";
export type {
  ChangeOptions,
  Entry,
  GetOptions,
  KeyChange,
  ScanOptions,
  View,
  ViewOptions,
  WatchOptions,
} from "./view.ts";
export type { GroupMemberInfo } from "../common/scene.ts";
