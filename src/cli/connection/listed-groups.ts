// This file finds the consumer groups for `balsa group`. A Kafka group (one that Kafka clients use)
// may have the same name as one of Balsa's own groups. A Kafka group's positions (its committed
// offsets, one for each partition) are stored in the default log.
import { groupKey, type Position, positionsIn } from "../../client/admin/joined-groups.ts";
import type { CallOptions, Client, ConsumerGroup, Log } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import {
  isSamePartition,
  namesOnePartition,
  partitionOf,
  partitionsOf,
  type TopicName,
} from "../../common/partition-name.ts";
import { printable } from "../../common/text/printable.ts";
import { groupByKey, type NonEmptyArray, topicOf } from "../../common/topics.ts";
import { sourceText } from "../../wire/answers/group-position.ts";
import { EXIT, invalidValue } from "../failure.ts";
import { say } from "../output/terminal.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { withClient } from "./cluster-client.ts";
import { type LogCommandArguments, withLog } from "./cluster-logs.ts";
import { askEachLog, covers, type Stored } from "./each-log.ts";

/** How long a command about a named log waits for the default log. */
const TIMEOUT_MS = 2000;

export type ListedGroup = ConsumerGroup & Stored & { readonly kafka?: true };

/**
 * The groups that a command line selects, and notes for the user about what the list leaves out.
 */
interface SelectedGroups {
  readonly groups: readonly ListedGroup[];
  readonly notes: readonly string[];
}

/** Lists the groups that the command line's log stores or is read by, or else those of all logs. */
export function askGroups(args: LogCommandArguments): Promise<SelectedGroups> {
  return withClient(args, async (client) => {
    const { logs, readers } = await askEachLog(args, client, "groups", async (log, options) =>
      (await storedPositions(log, options)).map((one) => ({
        ...one,
        source: one.group.source ?? null,
      })),
    );
    if (namesOnePartition(givenLog(args) ?? "")) return { groups: readers.map(listed), notes: [] };

    const { withUnstartedPositions } = await import("../../client/admin/unstarted-positions.ts");
    const named = logs.map((name) => ({ name }));
    const countOf = (topic: TopicName) => partitionsOf(named, topic).length;
    const all = await withUnstartedPositions(await contextOf(client), readers, countOf);
    const groups = all.map(listed);
    return { groups, notes: missingPositions(groups, named) };
  });
}

/** Lists the positions of the log's group of this name, and of such a Kafka group. */
export function askGroup(args: LogCommandArguments, only: string): Promise<SelectedGroups> {
  const given = givenLog(args) ?? DEFAULT_LOG_NAME;

  return withLog(args, async (log, client) => {
    const own = (await log.admin.names()).groups
      .filter(({ name }) => name === only)
      .flatMap(({ partitions, ...group }) => partitions ?? { ...group, log: given });
    const ofKafka = (await kafkaReaders(given, client)).filter(({ name }) => name === only);
    const groups = [...own, ...ofKafka];
    if (namesOnePartition(given) || ofKafka.length === 0) return { groups, notes: [] };

    const gaps: string[] = [];
    const logs = await client.logs.list({ timeoutMs: TIMEOUT_MS }).catch((thrown: unknown) => {
      gaps.push(`further partitions may be left out: ${LogError.from(thrown).message}`);
      return [];
    });
    return { groups, notes: [...missingPositions(groups, logs), ...gaps] };
  });
}

/** The library is loaded late, so that other commands start sooner. */
export async function contextOf(log: Log) {
  return (await import("../../client/log.ts")).LogHandle.contextOf(log);
}

async function storedPositions(log: Log, options: CallOptions = {}): Promise<readonly Position[]> {
  const { confirmedNames } = await import("../../client/admin/names.ts");
  return positionsIn(await confirmedNames(await contextOf(log), options), log.name);
}

function listed({ group, isOfKafka, log }: Position): ListedGroup {
  return isOfKafka ? { ...group, kafka: true, log: DEFAULT_LOG_NAME } : { ...group, log };
}

/**
 * Returns a note for each Kafka group that has committed an offset in only some partitions of its
 * topic.
 */
function missingPositions(
  groups: readonly ListedGroup[],
  logs: readonly { readonly name: string }[],
): readonly string[] {
  return groupByKey(groups, topicKeyOf).flatMap((positions) => {
    const [{ kafka, name, source }] = positions;
    if (!kafka || name === undefined || !source) return [];

    const missing = partitionsOf(logs, topicOf(source))
      .filter((log) => positions.every((one) => !isSamePartition(log.name, one.source ?? "")))
      .map((log) => log.name);
    if (missing.length === 0) return [];

    const names =
      missing.length > 3
        ? `${missing.length} partitions of ${topicOf(source)}`
        : missing.join(", ");
    return `${printable(name)} has no position in ${names}, so its lag leaves out those records`;
  });
}

/** Returns the key by which the positions of a group in one topic are merged into one row. */
export function topicKeyOf(group: ListedGroup): unknown {
  return groupKey(group, group.log, group.kafka === true);
}

/**
 * Lists the positions of Kafka groups in a log, or all of them for the default log. A named log can
 * be used without the default log, and without a right to it.
 */
async function kafkaReaders(log: string, client: Client): Promise<readonly ListedGroup[]> {
  if (topicOf(log) === DEFAULT_LOG_NAME) return kafkaPositions(client);
  try {
    const all = await kafkaPositions(client, { timeoutMs: TIMEOUT_MS });
    return all.filter((group) => covers(log, group.source));
  } catch (thrown) {
    const { code, message } = LogError.from(thrown);
    if (code !== "PERMISSION_DENIED") {
      say(`balsa: Kafka groups are left out, as the default log does not answer: ${message}`);
      process.exitCode = EXIT.noQuorum;
    }
    return [];
  }
}

async function kafkaPositions(
  client: Client,
  options?: CallOptions,
): Promise<readonly ListedGroup[]> {
  return (await storedPositions(client, options)).filter(({ isOfKafka }) => isOfKafka).map(listed);
}

/** Whether a Kafka group is known to have this name. The answer serves only as a hint. */
export async function isKafkaGroup(client: Client, group: string): Promise<boolean> {
  const names = await client.admin.names({ timeoutMs: TIMEOUT_MS }).catch(() => undefined);
  return names?.kafkaGroups.some(({ name }) => name === group) === true;
}

/**
 * Returns a Kafka group's positions in `log`, or in the group's only topic if `log` is undefined.
 * @throws Failure if the group reads several topics, and `log` is undefined
 */
export function selectedPositions(
  named: readonly ListedGroup[],
  log: string | undefined,
): NonEmptyArray<ListedGroup> | undefined {
  const numberOf = ({ source }: ListedGroup) => partitionOf(source ?? "").partition;
  const positions = named
    .filter((one) => one.kafka && (log === undefined || covers(log, one.source)))
    .sort((one, other) => numberOf(one) - numberOf(other));
  const byTopic = groupByKey(positions, topicKeyOf);
  if (byTopic.length <= 1) return byTopic[0];
  const topics = byTopic.map(([first]) => topicOf(sourceText(first))).join(", ");
  throw invalidValue("group", `the Kafka group reads ${topics}`, "name one of them with --log");
}

/** @throws Failure unless the Kafka group has a position in exactly one topic */
export async function onlyTopic(client: Client, group: string): Promise<string> {
  const log = selectedPositions(await positionsOf(client, group), undefined)?.[0].source;
  if (log) return topicOf(log);
  throw invalidValue(
    "group",
    "no Kafka group of this name has a position",
    "`balsa group list` shows the groups; for a new one, give --create and --topic",
  );
}

export async function positionsOf(client: Client, group: string): Promise<readonly ListedGroup[]> {
  return (await kafkaPositions(client)).filter(({ name }) => name === group);
}
