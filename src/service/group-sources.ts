import { LogError } from "../common/errors.ts";
import { FIRST_NAMED_ID } from "../common/frame.ts";
import { deletedSource } from "../common/log-errors.ts";
import { isDefaultLog } from "../common/log-id.ts";
import { ALL_RIGHTS, grants, type RightKind } from "../common/rights.ts";
import { storedName } from "../common/stored-name.ts";
import { topicOf } from "../common/topics.ts";
import type { NodeApi, LogApi } from "../node/node-api.ts";
import type { PositionStatus } from "../features/groups/positions-api.ts";
import type { SourceId } from "../statemachine/positions.ts";
import type { ServerCall } from "../wire/call-network.ts";
import type { WireGroupSource } from "../wire/messages/log-messages.ts";
import type { ServiceContext } from "./context.ts";
import { type Caller, denied, may } from "./logs.ts";

/**
 * Checks the source that a caller names for a group, and returns it in the form that the log
 * stores: undefined if the source is the log itself.
 * @throws LogError PERMISSION_DENIED unless the caller may read both this source and the group's
 *   current source
 * @throws LogError LOG_NOT_FOUND if either source is deleted
 */
export function checkedSource(
  { node, log }: ServiceContext,
  group: string,
  given: SourceId | undefined,
  { rights = ALL_RIGHTS }: ServerCall,
): SourceId | undefined {
  const stored = log.replica().positions.find("group", group)?.source;
  const other = given === log.id ? undefined : given;
  for (const id of new Set([stored, other])) {
    if (id === undefined) continue;
    log.replica().sources.need(id);
    checkSource(node, group, id, "inspect", rights);
  }
  return other;
}

/** Whether the caller lacks the right `read` to a group's source. That matters for retention. */
export function onlyObserves(node: NodeApi, source: SourceId | undefined, caller: Caller): boolean {
  const log = source === undefined ? undefined : sourceLog(node, source);
  return log !== undefined && !may(caller, "read", log.name);
}

/** Returns a warning if a group's source deletes nothing because the caller may only inspect it. */
export function retentionWarning(
  node: NodeApi,
  source: SourceId | undefined,
  caller: Caller,
): string | undefined {
  // Only a right to all logs covers the empty name.
  if (source === undefined || may(caller, "read", "")) return undefined;

  const log = node.logs().find(({ id }) => id === source);
  if (log?.recoveredReplica === undefined || may(caller, "read", log.name)) return undefined;
  const { maintenance, settings } = log.recoveredReplica;
  if (settings.current()?.retentionKeepUnprocessed !== true) return undefined;

  // A node that does not know all consumers yet warns too, because the group may never join again.
  const by = maintenance.unprocessed()?.by;
  if (by !== "only observers" && by !== "unknown") return undefined;

  const topic = topicOf(log.name);
  return (
    `has only the right inspect to the log ${topic}, which has retention.keep.unprocessed. ` +
    "Such a log deletes nothing until a consumer has the right read. " +
    `Give this program the right read:${topic}, and restart it.`
  );
}

/**
 * Checks the producer id of an append. An append moves the position with that id, and such ids are
 * easy to guess. So the caller needs the rights with which it could have opened the position.
 * @throws LogError PERMISSION_DENIED, UNAVAILABLE
 */
export function checkProducerId({ log, node }: ServiceContext, id: number, caller: Caller): void {
  const position = id < FIRST_NAMED_ID ? undefined : log.replica().positions.stamped(id);
  if (position === undefined || position.kind === "producer" || position.kind === "request") return;
  if (position.kind !== "group") {
    throw new LogError("PERMISSION_DENIED", `the producer id ${id} belongs to a Kafka client`, {
      hint: `use the id that OpenName returns, or a random one below ${FIRST_NAMED_ID}`,
    });
  }

  if (!may(caller, "read", log.name)) throw denied("read", log.name);
  // Only a right to all logs covers the empty name. Then the source need not be open on this node.
  if (position.source === undefined || may(caller, "read", "")) return;

  const source = sourceLog(node, position.source);
  if (source === undefined || may(caller, "read", source.name)) return;
  if (!may(caller, "inspect", source.name)) throw denied("read", undefined, "the group's source");
  // A member gets here if it has lost the right `read` since it joined, and must be able to go on.
  if (!position.observes) {
    throw new LogError("UNAVAILABLE", "the group was joined with other rights to its source", {
      hint: "join the group again",
    });
  }
}

/**
 * Checks the log in which a caller moves a Kafka group. It needs the same right as a commit there.
 * @throws LogError PERMISSION_DENIED, LOG_NOT_FOUND
 */
export function checkedTopic(
  node: NodeApi,
  group: string,
  id: SourceId,
  { rights = ALL_RIGHTS }: ServerCall,
): SourceId {
  checkSource(node, group, id, "read", rights);
  return id;
}

/**
 * Checks that a caller who changes a Kafka group has a right to every log in which the group has a
 * position, because the change also ends the memberships of the group.
 * @throws LogError PERMISSION_DENIED
 */
export function checkKafkaGroup(
  { node, log }: ServiceContext,
  group: string,
  need: RightKind,
  { rights = ALL_RIGHTS }: ServerCall,
): void {
  for (const { kind, name, source } of log.replica().positions.all()) {
    if (kind !== "kafkaGroup" || name !== group || source === undefined) continue;
    const topic = sourceLog(node, source);
    if (topic !== undefined && !grants(rights, need, topic.name)) {
      throw denied(need, isShown(topic, rights) ? topic.name : undefined, "a topic of the group");
    }
  }
}

function checkSource(
  node: NodeApi,
  group: string,
  id: SourceId,
  need: RightKind,
  rights: readonly string[],
): void {
  const source = sourceLog(node, id);
  if (source === undefined) throw deletedSource(group);
  const { name } = source;
  if (!grants(rights, need, name)) {
    throw denied("read", isShown(source, rights) ? name : undefined, "the group's source");
  }
}

/** Describes the source of each group that has one. The keys are the ids of the groups. */
export async function describeSources(
  node: NodeApi,
  positions: readonly PositionStatus[],
  { rights = ALL_RIGHTS }: ServerCall,
): Promise<ReadonlyMap<number, WireGroupSource>> {
  const groups = positions.flatMap(({ source, ...group }) =>
    source === undefined ? [] : [{ ...group, source }],
  );
  // The reads run concurrently, so that those of the same log share one confirmation.
  const described = groups.map(async ({ id, source, stopped = false }) => {
    return [id, await describeSource(node, source, stopped, rights)] as const;
  });
  return new Map(await Promise.all(described));
}

/** Describes the source of a group or a queue, as far as the caller may see it. */
export async function describeSource(
  node: NodeApi,
  id: SourceId,
  stopped: boolean,
  rights: readonly string[],
): Promise<WireGroupSource> {
  const log = sourceLog(node, id);
  return { id, highWatermark: 0, stopped, ...(log && (await factsOf(log, rights))) };
}

async function factsOf(
  log: LogApi,
  rights: readonly string[],
): Promise<Pick<WireGroupSource, "highWatermark" | "logStartOffset" | "name" | "unconfirmed">> {
  if (!isShown(log, rights)) return { name: "", highWatermark: 0 };
  const asked = log.recoveredReplica?.reader.offsets("linearizable");
  const confirmed = await asked?.catch(log.unexpected);
  const { highWatermark, logStartOffset } = confirmed ?? log.status();
  const facts = { name: storedName(log.name), highWatermark, logStartOffset };
  return confirmed === undefined ? { ...facts, unconfirmed: true } : facts;
}

/** Returns whether the caller may see this log. The rule is the same as for the list of logs. */
export function isShown(log: LogApi, rights: readonly string[]): boolean {
  return isDefaultLog(log) || grants(rights, "any", log.name);
}

/**
 * Returns the source log, or undefined if it is deleted.
 * @throws LogError UNAVAILABLE while the log is not open on this node
 */
export function sourceLog(node: NodeApi, id: SourceId): LogApi | undefined {
  try {
    return node.logById(id);
  } catch (thrown) {
    if (LogError.from(thrown).code === "LOG_NOT_FOUND") return undefined;
    throw thrown;
  }
}
