/**
 * The newest cluster version that this program supports; it supports all older ones too. A new type
 * of entry or format needs a new version. A leader writes it only when the log has reached that
 * version, and so every member supports it.
 *
 * - 1: the first entries and files.
 * - 2: `control: version`, `control: time`; disks that lost state are not counted
 *   (docs/internals/repair.md).
 * - 3: entries that change the members.
 * - 4: `control: key`, encrypted records.
 * - 4: `control: upload`, `uploaded` and `erased`: segments in a remote store.
 * - 5: `control: open`, `position` and `forget`: named producers and groups.
 * - 6: `control: open` with `forgets`: names do not expire.
 * - 7: `control: createLog` and `deleteLog`: named logs, and members that are leaving.
 * - 7: `control: open` with `source`, and `stop`: groups that read another log.
 * - 8: `control: version` in named logs.
 * - 8: `control: createQueue`, `deal`, `renewQueue` and `deleteQueue`: queues.
 * - 8: the setting `key.index`.
 * - 8: idle named logs quiesce, and send no heartbeats.
 * - 8: `control: open` for the producers and groups of the Kafka port.
 * - 9: the setting `retention.keep.unprocessed`, `control: hold`, `endHold` and `consumerLogs`.
 * - 9: `control: uploaded` with `nonDataBytes`.
 * - 9: the files `saved-journal` of a log that is closed.
 * - 9: `control: changeQueue` and `shiftQueues`, deals with keys and times, rows in checkpoints.
 * - 9: the setting `max.compaction.lag.ms`, and `control: snapshot` with `purgeTo`.
 * - 9: the producer's time in records, and the settings for Kafka's topics.
 * - 9: the members of Kafka groups, the metadata of their commits, and more positions.
 * - 9: partitions, Kafka's topic names, and more than 100 logs.
 * - 10: the setting `compaction.keep.last.record`.
 * - 10: `retention.bytes` below `segment.bytes`.
 * - 10: the catalogue remembers which topics were deleted.
 * - 11: `control: reencrypt`.
 * - 12: the checkpoint in a remote object lists at most one earlier object.
 * - 13: the settings `segment.records` and `compaction.window.ms`.
 * - 14: logs that begin with the files of another log.
 * - 14: files that are compressed with lz4.
 * - 14: `control: consumerLogs` lists the logs with queues, without `retention.keep.unprocessed`.
 * - 15: `control: open` with `filter`: the keys that a group reads.
 * - 15: `control: snapshot` with `keepsTombstonesFrom`, and groups with `tombstonesGoneTo`.
 * - 15: `control: snapshot` with `passesNoJob`.
 * - 15: `control: open` and `position` with `progress`: a named producer on a whole topic.
 * - 15: `control: open` of the kind `request`: a name for one request.
 * - 15: groups and queues with `wholeTopic`.
 * - 15: `control: deal` with `allLetterLogs`: a queue remembers more than eight dead-letter logs.
 * - 15: an added partition with `addedAtEpoch`: older Kafka groups read it from its start.
 * - 16: the setting `key.routing`.
 * - 16: `progress` with `inOrder`: a named producer that writes to one partition at a time.
 * - 16: the call `RelayKafka`.
 * - 16: groups with `passedFrom`.
 *
 * Each log has a version of its own. A named log begins at the version of the default log, and its
 * leader raises it after an upgrade of the default log (docs/internals/logs.md).
 */
export const CLUSTER_VERSION = 16;

/**
 * The oldest version at which a log accepts appends. A leader first raises an older log to it, and
 * a node talks only to peers that support it. A feature up to this version needs no gate.
 */
export const OLDEST_RUNNING_VERSION = 13;

/** The version of clusters and programs that do not report one. */
export const FIRST_CLUSTER_VERSION = 1;

/** The versions that gates, and the readers and writers of old data, must tell apart. */
export const SINCE_VERSION = {
  members: 3,
  logs: 7,
  largeQueues: 9,
  partitions: 9,
  shortObjectLists: 12,
  copiedLogs: 14,
  queueLogs: 14,
  lz4: 14,
  groupFilters: 15,
  keptTombstones: 15,
  requestNames: 15,
  topicProducers: 15,
  wholeTopics: 15,
  allLetterLogs: 15,
  addedPartitions: 15,
  keyRouting: 16,
  producersInOrder: 16,
  kafkaRelay: 16,
  passedOffsets: 16,
} as const;
