import { exactName, namesOnePartition, type TopicName } from "../../common/partition-name.ts";
import { groupByKey, type NonEmptyArray } from "../../common/topics.ts";
import type { NamesResponse } from "../../wire/messages/log-messages.ts";
import type { CallOptions, ClientContext } from "../connection/calls.ts";
import { askEachPartition, knownPartitions } from "../topics/each-partition.ts";
import {
  byGroup,
  type ConsumerGroup,
  joinedGroup,
  type Position,
  positionsIn,
} from "./joined-groups.ts";
import { atConfirmedLeader } from "./member-calls.ts";
import { withUnstartedPositions } from "./unstarted-positions.ts";

export interface NamedProducer {
  /** The producer id that the records of this producer carry. */
  readonly id: number;
  /** The name, or undefined if it is encrypted with a key that the node does not have. */
  readonly name: string | undefined;
  /**
   * The sequence of the last record appended under this name, or undefined if there is none. In a
   * topic, all records up to it are stored, and maybe some later ones.
   */
  readonly lastSequence: number | undefined;
  /** The time of the producer's latest entry in the log, in milliseconds since 1970. */
  readonly usedTimestamp: number;
}

export interface Names {
  readonly producers: readonly NamedProducer[];
  readonly groups: readonly ConsumerGroup[];
  /**
   * The groups of Kafka clients, once for each topic, which is the `source`. Their names are
   * separate from those of `groups`, and only the default log lists them.
   */
  readonly kafkaGroups: readonly ConsumerGroup[];
}

export function confirmedNames(
  context: ClientContext,
  options: CallOptions,
): Promise<NamesResponse> {
  return atConfirmedLeader(context, options, (channel, signal) =>
    channel.unary("Names", { local: true }, signal),
  );
}

export async function listNames(context: ClientContext, options: CallOptions): Promise<Names> {
  const answers = await askEachPartition(context, options, async (one, within) => {
    return { log: one.binding.name, answer: await confirmedNames(one, within) };
  });
  const stored = answers.flatMap(({ answer, log }) => positionsIn(answer, log));

  const { binding, forLog } = context;
  const countOf = async (topic: TopicName): Promise<number> =>
    topic === binding.topic
      ? answers.length
      : (await knownPartitions(forLog(topic), options)).length;
  // Under the name of one partition, the other positions of a group may be in other partitions.
  const seesAll = !namesOnePartition(binding.givenName);
  const positions = seesAll
    ? await withUnstartedPositions(context, stored, countOf, options)
    : stored;

  const groupsOf = (isOfKafka: boolean) =>
    byGroup(positions.filter((one) => one.isOfKafka === isOfKafka)).map((all) =>
      groupOf(all, answers.length > 1),
    );
  return {
    producers: joinedProducers(answers.map(({ answer }) => answer)),
    groups: groupsOf(false),
    kafkaGroups: groupsOf(true),
  };
}

/** @param isInTopic whether the log that stores the group has several partitions */
function groupOf(all: NonEmptyArray<Position>, isInTopic: boolean): ConsumerGroup {
  const joined = joinedGroup(all.map(({ group }) => group) as [ConsumerGroup, ...ConsumerGroup[]]);
  if (all.length === 1 && !isInTopic) return joined;

  const partitions = all.map(({ group, log, partition }) => ({
    ...group,
    ...(group.source && all.length > 1 && { source: exactName(group.source) }),
    log,
    partition,
  }));
  return { ...joined, partitions };
}

/** An import may have left gaps below the highest sequence of a topic's partitions. */
function joinedProducers(answers: readonly NamesResponse[]): readonly NamedProducer[] {
  const all = answers.flatMap(({ names }) => names.filter(({ kind }) => kind === "producer"));
  return groupByKey(all, (one) => one.name ?? one).map((rows) => {
    const [{ name, producerId: id }] = rows;
    const storedBelow = answers.length > 1 ? rows[0].storedBelow : undefined;
    const next = storedBelow ?? Math.max(...rows.map((one) => one.next));
    const usedTimestamp = Math.max(...rows.map((one) => one.usedTimestamp));
    return { id, name, lastSequence: next === 0 ? undefined : next - 1, usedTimestamp };
  });
}
