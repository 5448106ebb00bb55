// A group has one position for each partition that it reads. This file shows them as one group.
import { exactName, partitionOf } from "../../common/partition-name.ts";
import { nameOfPosition } from "../../common/position-of-partition.ts";
import { largest } from "../../common/scene/overview.ts";
import type { GroupActivity, GroupMemberInfo } from "../../common/scene/scene.ts";
import { groupByKey, type NonEmptyArray, topicOf } from "../../common/topics.ts";
import { positionOf } from "../../wire/answers/group-position.ts";
import type { NamesResponse, WireName } from "../../wire/messages/log-messages.ts";

export interface ConsumerGroup extends Partial<GroupActivity> {
  /**
   * The id that identifies the group in the metric `balsa_group_lag`. It is also the producer id of
   * the records that the group appends.
   */
  readonly id: number;
  /** The name, or undefined if it is encrypted with a key that the node does not have. */
  readonly name: string | undefined;
  /** The group has processed all records below this offset. */
  readonly nextOffset: number;
  /**
   * The number of records from `nextOffset` to the high watermark of the log that the group reads,
   * not counting lost records.
   */
  readonly lag: number;
  /**
   * The number of records that retention or a trim deleted before the group committed them.
   * Undefined if there are none.
   */
  readonly lost?: number;
  /**
   * The name of the log that the group reads, if that is another log. It is `null` if that log was
   * deleted, and `""` if the caller has no right to it. In both cases `lag` is 0.
   */
  readonly source?: string | null;
  /**
   * True if a restore or a rescue lost records of the source that the group had already processed.
   * The group then needs a seek.
   */
  readonly stopped?: boolean;
  /** True if no majority confirms the end of the source, so the real lag may be higher. */
  readonly unconfirmed?: true;
  /** The time of the group's latest entry in the log, in milliseconds since 1970. */
  readonly usedTimestamp: number;
  /** True in a partition in which the group has no position yet, and will begin at the start. */
  readonly notStarted?: true;
  /** In a topic with several partitions, the row of each. The numbers above are their sums. */
  readonly partitions?: readonly GroupPartition[];
}

/** The position of a group in one partition of the topic that it reads. */
export interface GroupPartition extends Omit<ConsumerGroup, "partitions"> {
  readonly partition: number;
  /** The partition that stores the position, such as `orders@0`. */
  readonly log: string;
}

/** The position of a group in one partition. */
export interface Position {
  readonly group: ConsumerGroup;
  readonly isOfKafka: boolean;
  /** The log that stores the position. */
  readonly log: string;
  /** The name under which it is stored, which ends with the partition if that is of a source. */
  readonly storedName: string | undefined;
  /** The number of the partition that the position reads. */
  readonly partition: number;
  readonly readsWholeTopic: boolean;
}

/** Returns the positions of all groups and Kafka groups in the answer of the log `log`. */
export function positionsIn({ names, ...range }: NamesResponse, log: string): readonly Position[] {
  return names
    .filter(({ kind }) => kind === "group" || kind === "kafkaGroup")
    .map((stored) => {
      const { kind, producerId: id, usedTimestamp, wholeTopic } = stored;
      const isOfKafka = kind === "kafkaGroup";
      const partition = partitionRead(stored, log);
      const hasSuffix = !isOfKafka && Boolean(stored.source);
      const name = stored.name && hasSuffix ? nameOfPosition(stored.name, partition) : stored.name;

      const { nextOffset, lag, ...rest } = positionOf(stored, range);
      const exact = wholeTopic === false && rest.source && { source: exactName(rest.source) };
      const group = { id, name, nextOffset, lag, usedTimestamp, ...rest, ...exact };
      const readsWholeTopic = !isOfKafka && (wholeTopic ?? partition === 0);
      return { group, isOfKafka, log, storedName: stored.name, partition, readsWholeTopic };
    });
}

function partitionRead({ name = "", source, wholeTopic }: WireName, log: string): number {
  if (!source) return partitionOf(log).partition;
  if (source.name) return partitionOf(source.name).partition;
  // The source is deleted or hidden, so only the name of the position says it.
  return wholeTopic === true ? Number(/@(\d+)$/.exec(name)?.[1] ?? 0) : 0;
}

/** Returns a key that is the same for all positions of one group in one topic. */
export function groupKey(
  group: Pick<ConsumerGroup, "name" | "source">,
  log: string,
  isOfKafka: boolean,
): unknown {
  const { name, source } = group;
  if (name === undefined || (isOfKafka && !source)) return group;
  const read = source === undefined ? "own" : [source && topicOf(source)];
  return JSON.stringify([isOfKafka, topicOf(log), name, read]);
}

/** Gathers the positions of each group, in the order of their partitions. */
export function byGroup(positions: readonly Position[]): readonly NonEmptyArray<Position>[] {
  const partitionOrder = (a: Position, b: Position) => a.partition - b.partition;
  return groupByKey(positions, ({ group, isOfKafka, log }) => groupKey(group, log, isOfKafka)).map(
    (all) => all.toSorted(partitionOrder) as [Position, ...Position[]],
  );
}

/** Combines a group's positions in the partitions of a topic into one row for the whole topic. */
export function joinedGroup<Group extends ConsumerGroup>(all: NonEmptyArray<Group>): Group {
  const [first] = all;
  if (all.length === 1) return first;

  const sum = (of: "lag" | "lost" | "nextOffset") => all.reduce((s, one) => s + (one[of] ?? 0), 0);
  const lagMs = largest(all.map((one) => (one.lag > 0 ? one.lagMs : undefined)));
  const stalledMs = largest(all.map((one) => one.stalledMs));
  const { notStarted: _, ...shared } = first;
  const source: ConsumerGroup["source"] = first.source && topicOf(first.source);
  return {
    ...shared,
    ...(source && { source }),
    nextOffset: sum("nextOffset"),
    lag: sum("lag"),
    usedTimestamp: Math.max(...all.map((one) => one.usedTimestamp)),
    ...(sum("lost") > 0 && { lost: sum("lost") }),
    ...(all.some((one) => one.members) && { members: joinedMembers(all) }),
    ...(lagMs !== undefined && { lagMs }),
    ...(stalledMs !== undefined && { stalledMs }),
    ...(all.some((one) => one.stopped) && { stopped: true }),
    ...(all.some((one) => one.unattended) && { unattended: true }),
    ...(all.some((one) => one.unconfirmed) && { unconfirmed: true }),
  } as Group;
}

/** Lists each member once. It is active if it is so in some partition. */
function joinedMembers(all: readonly ConsumerGroup[]): readonly GroupMemberInfo[] {
  const found = new Map<string, GroupMemberInfo>();
  for (const { members = [] } of all) {
    // Several members may have the same name.
    for (const alike of groupByKey(members, ({ name }) => name)) {
      for (const [at, member] of alike.entries()) {
        const key = `${at} ${member.name}`;
        if (!found.has(key) || member.state === "active") found.set(key, member);
      }
    }
  }
  return [...found.values()];
}
