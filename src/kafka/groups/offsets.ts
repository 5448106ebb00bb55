// This file handles the calls that store, return and delete the committed offsets (*positions*) of
// consumer groups.
import { LogError } from "../../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import { grants, type RightKind } from "../../common/rights.ts";
import type { CommitRefusal } from "../../features/groups/kafka-groups-api.ts";
import type { LogOffsets } from "../../replica/reads/read-api.ts";
import type { Handler, KafkaCall, KafkaContext } from "../context.ts";
import { KafkaError } from "../errors.ts";
import { type ByTopic, mapPartitions } from "../partitions.ts";
import type { RequestOf, ResponseOf } from "../protocol/api.ts";
import { EARLIEST, LATEST } from "../protocol/data.ts";
import {
  CONSUMER,
  MANY_GROUPS_VERSION,
  NO_OFFSET,
  type OFFSET_COMMIT,
  type OFFSET_DELETE,
  type OFFSET_FETCH,
} from "../protocol/groups.ts";
import { forgetDeletedTopics, refersToDeletedTopic, rememberTopic } from "./deleted-topics.ts";
import {
  checkedMember,
  confirmedFailure,
  coordinatorOf,
  failureOf,
  knownTopics,
  type GroupResult,
  protocolTypeOf,
  requireAccepted,
  subscribedTopics,
  type Topics,
  unknownGroup,
} from "./shared.ts";

/** The maximum length of the metadata of a committed offset. It is the same as Kafka's default. */
const MAX_COMMIT_METADATA = 4096;
/** OffsetFetch handles this many groups in one turn of the event loop. */
const GROUPS_AT_ONCE = 16;

/** Clients report these codes and do not retry. Above all, they do not jump to another offset. */
const REFUSALS: Readonly<Record<CommitRefusal, GroupResult>> = {
  stopped: {
    error: "POLICY_VIOLATION",
    message: "a restore or a rescue has lost records that the group had read, so it needs a seek",
  },
  full: {
    error: "INVALID_COMMIT_OFFSET_SIZE",
    message: "there is no room for another position: find unused groups with `balsa group list`",
  },
  metadataFull: {
    error: "OFFSET_METADATA_TOO_LARGE",
    message: "there is no room for more metadata: find unused groups with `balsa group list`",
  },
};

const EARLIER_TOPIC: GroupResult = {
  error: "UNKNOWN_TOPIC_OR_PARTITION",
  message: "the topic was created again: fetch the group's offsets before this commit",
};

/**
 * A partition of a request after validation. `id` is its log's id, and is absent if it is refused.
 */
type Checked = GroupResult & { readonly index: number; readonly id?: LogId };
type FetchedGroup = ResponseOf<typeof OFFSET_FETCH>["groups"][number];
type AskedGroup = RequestOf<typeof OFFSET_FETCH>["groups"][number];

const NO_POSITION = { offset: NO_OFFSET, metadata: "", error: "NONE" } as const;

/** Handles OffsetCommit. All offsets that move forward are stored with a single disk sync. */
export const offsetCommit: Handler<typeof OFFSET_COMMIT> = async (context, request, call) => {
  try {
    return await commit(context, request, call);
  } catch (thrown) {
    const failure = await confirmedFailure(thrown, context, request.group);
    return { topics: mapPartitions(request.topics, ({ index }) => ({ index, ...failure })) };
  }
};

async function commit(
  context: KafkaContext,
  request: RequestOf<typeof OFFSET_COMMIT>,
  call: KafkaCall,
): Promise<ResponseOf<typeof OFFSET_COMMIT>> {
  const hasResets = request.topics.some(({ partitions }) => partitions.some(isReset));
  const ranges = hasResets ? await rangesToReset(context, request, call) : undefined;

  const topics = await knownTopics(context);
  // Nothing may be awaited between the last membership check and the offset commit. Otherwise a
  // rebalance could come in between, and a partition's new owner could fetch the old offset.
  const coordinator = coordinatorOf(context, request.group, call);
  const isMember = checkedMember(coordinator, request, topics, call) !== undefined;
  const confirm = (): void => requireAccepted(coordinator.decide({ type: "commit", ...request }));
  confirm();

  const offsets = new Map<LogId, number | undefined>();
  const metadata = new Map<LogId, string>();
  const checked = mapPartitions(request.topics, (partition, topic): Checked => {
    const { index, offset } = partition;
    const text = partition.metadata ?? "";
    const log = logOf(topics, topic, index, "read", call);
    if (log.id === undefined) return log;
    if (offset > MAX_RECEIVED_NUMBER) return { index, error: "OFFSET_OUT_OF_RANGE" };
    if (text.length > MAX_COMMIT_METADATA) return { index, error: "OFFSET_METADATA_TOO_LARGE" };

    if (isMember || !refersToDeletedTopic(call, topics, topic)) rememberTopic(call, topics, topic);
    // The client is committing for a deleted topic that had the same name. Refuse the offset,
    // because it could skip records of the new topic. Offset 0 skips none, so it is accepted.
    else if (offset !== 0) return { index, ...EARLIER_TOPIC };

    const range = ranges?.get(log.id);
    if (offset === EARLIEST) offsets.set(log.id, range?.logStartOffset);
    else if (offset === LATEST) offsets.set(log.id, range?.highWatermark);
    else offsets.set(log.id, offset < 0 ? undefined : offset);
    metadata.set(log.id, text);
    return log;
  });

  const refusals = await coordinator.positions.commit(request.group, offsets, {
    confirm,
    metadata,
  });
  return { topics: withRefusals(checked, refusals) };
}

function isReset({ offset }: { readonly offset: number }): boolean {
  return offset === EARLIEST || offset === LATEST;
}

/**
 * Looks up the start and the end of each partition for which a commit has `EARLIEST` or `LATEST`,
 * as kafkajs sends to reset a group. OffsetFetch answers -1 too, for "no position". So -1 sets no
 * first position, or else a copy of a group's offsets would skip all records.
 */
async function rangesToReset(
  context: KafkaContext,
  { group, topics: named }: RequestOf<typeof OFFSET_COMMIT>,
  call: KafkaCall,
): Promise<ReadonlyMap<LogId, LogOffsets>> {
  const topics = await knownTopics(context);
  const resets = new Map<LogId, number>();
  for (const { name, partitions } of named) {
    for (const { index, offset } of partitions.filter(isReset)) {
      const { id } = logOf(topics, name, index, "read", call);
      if (id !== undefined) resets.set(id, offset);
    }
  }

  const stored = coordinatorOf(context, group, call).positions;
  const committed = (await stored.positions(group)).map(({ source }) => source);
  const placed = new Set(committed).union(stored.addedPartitions(group));
  const lookups = [...resets]
    .filter(([id, offset]) => offset === EARLIEST || placed.has(id))
    .map(async ([id]) => {
      const { reader } = context.node.logById(id).replica();
      return [id, await reader.offsets("linearizable")] as const;
    });
  return new Map(await Promise.all(lookups));
}

function withRefusals(
  checked: readonly ByTopic<Checked>[],
  refusals: ReadonlyMap<LogId | undefined, CommitRefusal>,
): ByTopic<Checked>[] {
  return mapPartitions(checked, (partition) => {
    const refusal = refusals.get(partition.id);
    return { ...partition, ...(refusal && REFUSALS[refusal]) };
  });
}

/**
 * Handles OffsetDelete, which deletes committed offsets in topics to which no member subscribes.
 */
export const offsetDelete: Handler<typeof OFFSET_DELETE> = async (context, request, call) => {
  const { group } = request;
  try {
    const found = await coordinatorOf(context, group, call).positions.positions(group);
    const topics = await knownTopics(context);
    const coordinator = coordinatorOf(context, group, call);

    const view = coordinator.groups.get(group);
    if (view === undefined && found.length === 0) throw unknownGroup();
    if (protocolTypeOf(view) !== CONSUMER) {
      throw new KafkaError("NON_EMPTY_GROUP", "the group has members that are not consumers");
    }

    const subscribed = new Set(subscribedTopics(view));
    const offsets = new Map<LogId, undefined>();
    const checked = mapPartitions(request.topics, (index, topic): Checked => {
      const log = logOf(topics, topic, index, "admin", call);
      if (log.id === undefined) return log;
      if (subscribed.has(topic)) return { index, error: "GROUP_SUBSCRIBED_TO_TOPIC" };
      offsets.set(log.id, undefined);
      return log;
    });

    const result = await coordinator.positions
      .commit(group, offsets)
      .catch((why) => LogError.from(why));
    const hasFailed = result instanceof LogError;
    if (offsets.size > 0) call.session.administered("ForgetName", hasFailed ? result.code : "OK");
    if (hasFailed) throw result;
    return { error: "NONE", topics: withRefusals(checked, result) };
  } catch (thrown) {
    return { ...failureOf(thrown, context, group), topics: [] };
  }
};

/** A consumer may keep its state in the metadata, so it must not continue without it. */
const KEY_MISSING: GroupResult = {
  error: "POLICY_VIOLATION",
  message: "the node lacks the key of the position's metadata; `balsa check` names it",
};

/** Handles OffsetFetch. The answer reflects every OffsetCommit that was accepted earlier. */
export const offsetFetch: Handler<typeof OFFSET_FETCH> = async (context, request, call) => {
  const answer = (asked: AskedGroup): Promise<FetchedGroup> =>
    fetchOffsets(context, asked, call).catch((thrown: unknown) => {
      const failure = failureOf(thrown, context, asked.group);
      // Version 1 can report an error only per partition. Later versions report it for the group,
      // with no partitions.
      const named = call.version < 2 ? (asked.topics ?? []) : [];
      const topics = mapPartitions(named, (index) => ({ index, ...NO_POSITION, ...failure }));
      return { group: asked.group, ...failure, topics };
    });

  if (call.version < MANY_GROUPS_VERSION) return { ...(await answer(request)), groups: [] };

  // If the request asks several times for all offsets of one group, that group is answered once.
  const distinct = new Map(request.groups.map((one) => [one.topics ?? one.group, one]));
  const waiting = [...distinct.values()];
  const groups: FetchedGroup[] = [];
  while (waiting.length > 0) {
    const part = waiting.splice(0, GROUPS_AT_ONCE);
    groups.push(...(await context.budgets.turns.run(() => Promise.all(part.map(answer)))));
  }
  return { error: "NONE", topics: [], groups };
};

async function fetchOffsets(
  context: KafkaContext,
  { group, topics: asked }: AskedGroup,
  call: KafkaCall,
): Promise<FetchedGroup> {
  const stored = coordinatorOf(context, group, call).positions;
  const positions = new Map((await stored.positions(group)).map((one) => [one.source, one]));
  const topics = await knownTopics(context);
  if (asked === null) forgetDeletedTopics(call, topics);

  const fits = stored.roomFor(group);
  const added = stored.addedPartitions(group);
  const wanted = asked ?? visiblePartitions(topics, positions, call);
  const answers = mapPartitions(wanted, (index, topic) => {
    const none = { index, ...NO_POSITION };
    const { error, id } = logOf(topics, topic, index, "inspect", call);
    // Kafka, too, answers that a group has no position in a topic that does not exist.
    if (id === undefined) return error === "UNKNOWN_TOPIC_OR_PARTITION" ? none : { ...none, error };
    if (asked !== null) rememberTopic(call, topics, topic);

    const position = positions.get(id);
    // If the group has no offset for this partition, and there is no room to store one, fail this
    // OffsetFetch. Failing the later commits would not be enough: clients hide the errors of
    // automatic commits, so the user would not notice.
    if (position === undefined && !fits(id)) return { ...none, ...REFUSALS.full };
    // Without an offset, most clients begin at the end, and skip what a new partition already has.
    if (position === undefined) return added.has(id) ? { ...none, offset: 0 } : none;
    if (position.lacksKey) return { ...none, ...KEY_MISSING };
    const { metadata = "", next, stopped } = position;
    return stopped ? { ...none, ...REFUSALS.stopped } : { ...none, offset: next, metadata };
  });

  return { group, error: "NONE", topics: answers };
}

/**
 * Returns the partitions in which the group has committed an offset, and that the caller may see.
 */
function visiblePartitions(
  topics: Topics,
  positions: ReadonlyMap<LogId, unknown>,
  { rights }: KafkaCall,
): ByTopic<number>[] {
  return [...topics].flatMap(([name, ids]) => {
    const partitions = ids.flatMap((id, partition) => (positions.has(id) ? partition : []));
    return partitions.length > 0 && grants(rights, "inspect", name) ? { name, partitions } : [];
  });
}

function logOf(
  topics: Topics,
  topic: string,
  index: number,
  need: RightKind,
  { rights }: KafkaCall,
): Checked {
  if (!grants(rights, need, topic)) return { index, error: "TOPIC_AUTHORIZATION_FAILED" };
  const id = topics.get(topic)?.[index];
  if (id === undefined) return { index, error: "UNKNOWN_TOPIC_OR_PARTITION" };
  return { index, error: "NONE", id };
}
