// This file finds the groups that `balsa group` means. Kafka's groups have names of their own, and
// the default log keeps their positions, one for each topic.
import type { Client, ConsumerGroup, Log } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { printable } from "../../common/printable.ts";
import { sourceText } from "../../wire/answers/group-position.ts";
import { invalidValue } from "../failure.ts";
import { say } from "../output/terminal.ts";

/** How long a command about a named log waits for the default log. */
const PATIENCE_MS = 2000;

export type ListedGroup = ConsumerGroup & { readonly kafka?: true };

/** Lists the groups of a log and the Kafka groups that read it, or for the default log all. */
export async function listGroups(log: Log, client: Client): Promise<readonly ListedGroup[]> {
  const { groups, kafkaGroups } = await log.admin.names();
  const ofKafka = log.name === DEFAULT_LOG_NAME ? kafkaGroups : await kafkaReaders(log, client);
  return [...groups, ...ofKafka.map((group) => ({ ...group, kafka: true }) as const)];
}

/** A named log can be used without the default log, and without a right to it. */
async function kafkaReaders(log: Log, client: Client): Promise<readonly ConsumerGroup[]> {
  try {
    const { kafkaGroups } = await client.admin.names({ timeoutMs: PATIENCE_MS });
    return kafkaGroups.filter(({ source }) => source === log.name);
  } catch (thrown) {
    const { code, message } = LogError.from(thrown);
    if (code !== "PERMISSION_DENIED")
      say(`warning: Kafka groups are left out, as the default log does not answer: ${message}`);
    return [];
  }
}

/** Whether a Kafka group is known to have this name. The answer serves only as a hint. */
export async function isKafkaGroup(client: Client, group: string): Promise<boolean> {
  const names = await client.admin.names({ timeoutMs: PATIENCE_MS }).catch(() => undefined);
  return names?.kafkaGroups.some(({ name }) => name === group) === true;
}

/**
 * Returns a Kafka group's position in the log that the command names, or else its only position.
 * @throws Failure if it has several, and the command names no log
 */
export function positionMeant(
  named: readonly ListedGroup[],
  log: string | undefined,
): ListedGroup | undefined {
  const positions = named.filter(({ kafka, source }) => kafka && source === (log ?? source));
  if (positions.length <= 1) return positions[0];
  const topics = positions.map(sourceText).join(", ");
  throw invalidValue("group", `the Kafka group reads ${topics}`, "name one of them with --log");
}

/** @throws Failure unless the Kafka group has a position in exactly one topic */
export async function onlyTopic(client: Client, group: string): Promise<string> {
  const topic = positionMeant(await positionsOf(client, group), undefined)?.source;
  if (topic) return topic;
  throw invalidValue("group", "the Kafka group has no position yet", "name its topic with --log");
}

/** @throws Failure if a command about a named log would delete positions in other logs */
export async function checkOnlyTopic(client: Client, group: string, log: string): Promise<void> {
  if (log === DEFAULT_LOG_NAME) return;
  if ((await positionsOf(client, group)).every(({ source }) => source === log)) return;
  throw invalidValue(
    "--log",
    `the Kafka group ${printable(group)} reads other topics than ${log}`,
    "with --log default, its positions in all topics are deleted",
  );
}

async function positionsOf(client: Client, group: string): Promise<readonly ListedGroup[]> {
  return (await listGroups(client, client)).filter(({ kafka, name }) => kafka && name === group);
}
