// This file moves and deletes groups, with their positions in all partitions.
import { copyError, invalid, LogError } from "../../common/errors.ts";
import { deletedSource, otherSource, unknownGroup } from "../../common/log-errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { exactName, namesOnePartition, needsPartition } from "../../common/partition-name.ts";
import { positionName } from "../../common/position-of-partition.ts";
import { topicOf } from "../../common/topics.ts";
import type { NamesResponse } from "../../wire/messages/log-messages.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  logIdOf,
  unlessAlreadyApplied,
} from "../connection/calls.ts";
import { checkSeekIsGiven } from "../producer/append-arguments.ts";
import { startOffset } from "../reading/positions.ts";
import { checkFrom, type From } from "../reading/read-options.ts";
import { allChanges, allOrFirstError } from "../topics/each-partition.ts";
import { homeOfNewPosition } from "../topics/positions-of-source.ts";
import { Topic } from "../topics/topic.ts";
import { type Position, positionsIn } from "./joined-groups.ts";
import { confirmedNames } from "./names.ts";

export interface SeekGroupOptions extends CallOptions {
  /**
   * The log that a new group reads, or one partition of an existing group's source. The default is
   * the group's current source, or else this log.
   */
  readonly source?: string | undefined;
  /** If true, the group is a Kafka group, and its position in `source` or this log is set. */
  readonly kafka?: boolean | undefined;
  /** If true, a group that does not exist is created. Otherwise the call fails. */
  readonly create?: boolean | undefined;
  /** If true, the group forgets its `key` and `keyPrefix`, and takes those of its next member. */
  readonly newFilter?: boolean | undefined;
  /** If true, the call only returns the offset at which the group would continue. */
  readonly dryRun?: boolean | undefined;
}

/** A position that a seek sets. */
interface Target {
  /** The log that stores the position, and its name there. */
  readonly home: ClientContext;
  readonly name: string;
  /** The partition that it reads. */
  readonly source: ClientContext;
  /** Null for a new position. Undefined for a Kafka group. */
  readonly previousOffset?: number | null;
  readonly mustExist?: true;
}

export interface Move extends Target {
  readonly nextOffset: number;
}

/** Resolves with the sum of the new offsets. */
export async function seekGroup(
  context: ClientContext,
  group: string,
  from: From,
  options: SeekGroupOptions,
): Promise<number> {
  const moves = await planSeek(context, group, from, options);
  if (options.dryRun !== true) await applySeek(moves, options);
  return moves.reduce((sum, { nextOffset }) => sum + nextOffset, 0);
}

/** Finds all new offsets before the first change, so that a refusal changes nothing. */
export async function planSeek(
  context: ClientContext,
  group: string,
  from: From,
  options: SeekGroupOptions,
): Promise<readonly Move[]> {
  checkSeekIsGiven(from);
  checkFrom(from);
  const find = options.kafka === true ? kafkaTargets : groupTargets;
  const targets = await find(context, group, options);

  const [first, second] = targets;
  if (first && second && typeof from === "object" && !("timestamp" in from)) {
    const last = Math.max(...targets.map(({ source }) => source.binding.partition));
    const error = needsPartition(first.source.binding.topic, last + 1);
    const isSource = options.kafka !== true && first.source !== first.home;
    throw isSource ? copyError(error, { hint: `as the source, ${error.hint}` }) : error;
  }

  return allOrFirstError(
    targets.map(async (target) => {
      return { ...target, nextOffset: await startOffset(target.source, from, options) };
    }),
  );
}

export async function applySeek(moves: readonly Move[], options: SeekGroupOptions): Promise<void> {
  const { create, kafka, newFilter } = options;
  await allChanges(moves, async ({ home, mustExist, name, nextOffset, previousOffset, source }) => {
    const isNew = previousOffset === null && !mustExist;
    const sourceId = source === home && !kafka ? undefined : await logIdOf(source, options);
    const { wholeTopic } = source.binding;
    const request = kafka
      ? { group: "", kafkaGroup: name, create }
      : { group: name, create: create || isNew, newFilter, wholeTopic };
    await callCluster(home, "change", "SeekGroup", { ...request, nextOffset, sourceId }, options);
  });
}

async function kafkaTargets(
  context: ClientContext,
  name: string,
  options: SeekGroupOptions,
): Promise<readonly Target[]> {
  const home = context.forLog(DEFAULT_LOG_NAME);
  const partitions = await Topic.of(sourceContext(context, options.source)).current(options);

  if (options.dryRun === true && options.create !== true) {
    const { names } = await confirmedNames(home, options);
    const exists = names.some((one) => one.kind === "kafkaGroup" && one.name === name);
    if (!exists) throw unknownGroup(name, true);
  }
  return partitions.map((source) => ({ home, name, source }));
}

async function groupTargets(
  context: ClientContext,
  group: string,
  options: SeekGroupOptions,
): Promise<readonly Target[]> {
  const about = (error: LogError) => errorAbout(context.binding.name, error);
  const own = await Topic.of(context).current(options);
  const stored = await positionsOf(own, group, options);
  const [first] = stored;
  if (first === undefined && options.create !== true) {
    const isSimple = own.length === 1 && options.source === undefined && options.dryRun !== true;
    if (!isSimple) throw about(unknownGroup(group, false));
    // The leader checks the caller's rights first, and also finds a name that it cannot decrypt.
    return [{ home: context, name: group, source: context, previousOffset: null, mustExist: true }];
  }

  const storedSource = first?.group.source;
  if (storedSource === null && options.source === undefined) throw about(deletedSource(group));
  if (storedSource === "") throw about(hiddenSource());

  const isWhole = stored.some((one) => one.readsWholeTopic && one.group.name === group);
  const known = storedSource && (isWhole || stored.length > 1 ? topicOf : exactName)(storedSource);
  const source = sourceContext(context, options.source ?? known ?? undefined);
  const read = storedSource === undefined ? context.binding.topic : topicOf(storedSource ?? "");
  if (first && read !== source.binding.topic) throw about(otherSource(group));

  const isOwn = source === context;
  const partitions = isOwn ? own : await Topic.of(source).current(options);
  // Under the name of one partition, a position that is not found may be in another partition.
  const adds = options.create || (isWhole && !namesOnePartition(context.binding.givenName));

  const targetsIn = async (partition: ClientContext): Promise<Target[]> => {
    const number = partition.binding.partition;
    const found = stored.find((one) => one.partition === number);
    if (found !== undefined) {
      const { home, storedName: name = group } = found;
      return [{ home, name, source: partition, previousOffset: found.group.nextOffset }];
    }
    if (!adds) return [];
    if (isOwn) return [{ home: partition, name: group, source: partition, previousOffset: null }];

    const index = isWhole || partitions.length > 1 ? number : 0;
    const home = index === 0 ? context : await homeOfNewPosition(context, partition, options);
    return [{ home, name: positionName(group, index), source: partition, previousOffset: null }];
  };
  const targets = (await allOrFirstError(partitions.map(targetsIn))).flat();
  if (targets.length === 0) throw about(otherSource(group));
  return targets;
}

/** Returns the positions of a group that these partitions store. */
async function positionsOf(
  partitions: readonly ClientContext[],
  group: string,
  options: CallOptions,
): Promise<readonly (Position & { readonly home: ClientContext })[]> {
  const all = partitions.map(async (home) =>
    positionsIn(await currentNames(home, options), home.binding.name)
      .filter((one) => !one.isOfKafka && (one.group.name === group || isPositionOf(one, group)))
      .map((position) => ({ ...position, home })),
  );
  return (await allOrFirstError(all)).flat();
}

/** `model@0` and `model@2` each name one position of a group with a source. */
function isPositionOf({ group, partition }: Position, name: string): boolean {
  return group.source !== undefined && `${group.name}@${partition}` === name;
}

/** Asks any node first, because a change must work where only one node's port is reachable. */
async function currentNames(log: ClientContext, options: CallOptions): Promise<NamesResponse> {
  const answer = await callCluster(log, "read", "Names", {}, options);
  return answer.unconfirmed === true ? confirmedNames(log, options) : answer;
}

export async function forgetName(
  context: ClientContext,
  kind: "producer" | "group" | "kafkaGroup",
  name: string,
  options: CallOptions,
): Promise<void> {
  const keeper = kind === "kafkaGroup" ? context.forLog(DEFAULT_LOG_NAME) : context;
  if (kind === "kafkaGroup") await checkOnlyTopic(context, name, options);
  const partitions = await Topic.of(keeper).current(options);
  const found = await placesOf(partitions, kind, name, options);

  // The leader explains an unknown name.
  const places = found.length > 0 ? found : [{ home: keeper, name }];
  await allChanges(places, async ({ home, name: stored }) => {
    const change = callCluster(home, "change", "ForgetName", { kind, name: stored }, options);
    await unlessAlreadyApplied(change, async () => {
      const { names } = await confirmedNames(home, options);
      return !names.some((one) => one.kind === kind && (one.name ?? stored) === stored);
    });
  });
}

/** @throws LogError INVALID_ARGUMENT if a call on a named log would delete positions in others */
async function checkOnlyTopic(log: ClientContext, group: string, call: CallOptions): Promise<void> {
  const { key, meansTopic, topic } = log.binding;
  if (topic === DEFAULT_LOG_NAME) return;

  const partitions = await Topic.of(log).current(call);
  const ids = await Promise.all(partitions.map((partition) => logIdOf(partition, call)));
  const { names } = await confirmedNames(log.forLog(DEFAULT_LOG_NAME), call);
  const positions = names.filter((one) => one.kind === "kafkaGroup" && one.name === group);
  if (positions.every(({ source }) => ids.some((id) => id === source?.id))) return;

  throw invalid(
    `the Kafka group ${JSON.stringify(group)} reads other ` +
      (meansTopic ? `topics than ${topic}` : `logs than ${key}`),
    "with --log default, or with client.admin, its positions in all topics are deleted",
  );
}

async function placesOf(
  partitions: readonly ClientContext[],
  kind: string,
  name: string,
  options: CallOptions,
): Promise<readonly Pick<Target, "home" | "name">[]> {
  if (kind === "group") {
    const positions = await positionsOf(partitions, name, options);
    return positions.map(({ home, storedName = name }) => ({ home, name: storedName }));
  }
  if (partitions.length === 1) return [];

  const all = partitions.map(async (home) => {
    const { names } = await currentNames(home, options);
    return names.some((one) => one.kind === kind && one.name === name) ? [{ home, name }] : [];
  });
  return (await allOrFirstError(all)).flat();
}

function hiddenSource(): LogError {
  const message = "this call needs the right read to the group's source";
  return new LogError("PERMISSION_DENIED", message, { hint: "the nodes' access file gives it" });
}

/** Returns the context of the log that a group reads, which is `context` unless it is another. */
function sourceContext(context: ClientContext, name: string | undefined): ClientContext {
  const source = name === undefined ? context : context.forLog(name);
  return source.binding.key === context.binding.key ? context : source;
}
