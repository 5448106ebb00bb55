// This file handles the calls with which tools list, describe and delete groups.
import { LogError } from "../../common/errors.ts";
import type { Handler, KafkaCall, KafkaContext } from "../context.ts";
import { type KafkaCode, KafkaError } from "../errors.ts";
import type { ResponseOf } from "../protocol/api.ts";
import { OPERATIONS_NOT_ASKED } from "../protocol/connect.ts";
import type { DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS } from "../protocol/groups.ts";
import { notCoordinator } from "./coordination.ts";
import type { GroupView } from "./events.ts";
import { metadataOf, NO_BYTES } from "./group.ts";
import {
  coordinatorOf,
  deniedGroup,
  failureOf,
  groupCodeOf,
  knownTopics,
  mayUse,
  protocolTypeOf,
  subscribedTopics,
  unknownGroup,
} from "./shared.ts";

/** Kafka's name for the rebalance protocol that all groups in Balsa use. */
const GROUP_TYPE = "classic";

/**
 * Pairs each of Balsa's access rights with the Kafka ACL operation (by its numeric code) that the
 * right allows on a consumer group.
 */
const OPERATIONS = [
  ["read", 3],
  ["admin", 6],
  ["inspect", 8],
] as const;

/** A group that has members, or positions in logs that exist. */
interface KnownGroup {
  /** The topics of its members and of its positions. */
  readonly topics: readonly string[];
  readonly protocolType: string;
  /** Undefined if the group has no members. */
  readonly view: GroupView | undefined;
}

type KnownGroups = ReadonlyMap<string, KnownGroup>;
type Description = Omit<
  ResponseOf<typeof DESCRIBE_GROUPS>["groups"][number],
  "error" | "group" | "operations"
>;

/** Returns all groups, once a majority has confirmed this coordinator. */
async function knownGroups(context: KafkaContext, call: KafkaCall): Promise<KnownGroups> {
  if (call.rights.length === 0) throw deniedGroup();
  // One read index would otherwise let any number of callers list all groups in one turn.
  return context.budgets.reads.run(() => listKnownGroups(context));
}

async function listKnownGroups(context: KafkaContext): Promise<KnownGroups> {
  const { running } = context.coordination;
  if (running === undefined) throw notCoordinator();
  const positions = await running.positions.all();
  const names = new Map(
    [...(await knownTopics(context))].flatMap(([topic, ids]) =>
      ids.map((id) => [id, topic] as const),
    ),
  );
  const groups = new Map<string, KnownGroup>();
  for (const group of new Set([...positions.keys(), ...running.groups.keys()])) {
    const view = running.groups.get(group);
    const read = (positions.get(group) ?? []).flatMap(({ source }) => names.get(source) ?? []);
    if (view === undefined && read.length === 0) continue;
    const topics = [...new Set([...read, ...subscribedTopics(view)])];
    groups.set(group, { topics, protocolType: protocolTypeOf(view), view });
  }
  return groups;
}

/**
 * Whether the caller may list and describe a group. A description names the topics of the members,
 * but no positions. Any reader can add a position to an idle group, and that must not hide it.
 */
function maySee(call: KafkaCall, { topics, view }: KnownGroup): boolean {
  if (!mayUse(call, "inspect", subscribedTopics(view))) return false;
  return topics.length === 0 || topics.some((topic) => mayUse(call, "inspect", [topic]));
}

/** Handles ListGroups. Clients ask every broker, so only the coordinator lists any. */
export const listGroups: Handler<typeof LIST_GROUPS> = async (context, request, call) => {
  const log = context.node.defaultLog;
  // Clients ask again after this code. An empty list would say that there are no groups.
  const unknown = { error: "COORDINATOR_LOAD_IN_PROGRESS", groups: [] } as const;
  if (context.coordination.running === undefined && log.healthy) {
    return { error: "NONE", groups: [] };
  }

  const [hasState, hasType] = [filterOf(request.states), filterOf(request.types)];
  try {
    const groups = [...(await knownGroups(context, call))]
      .filter(([, known]) => maySee(call, known))
      .map(([group, { protocolType, view }]) => ({
        group,
        protocolType,
        state: view?.phase ?? "Empty",
        type: GROUP_TYPE,
      }))
      .filter(({ state, type }) => hasState(state) && hasType(type));
    return { error: "NONE", groups };
  } catch (thrown) {
    const error = groupCodeOf(thrown, context);
    return error === "GROUP_AUTHORIZATION_FAILED" ? { error, groups: [] } : unknown;
  }
};

/**
 * Returns a filter that accepts the given words, or every word if the list is empty. It ignores
 * case, because clients capitalize the words differently.
 */
function filterOf(words: readonly string[]): (word: string) => boolean {
  const wanted = new Set(words.map((word) => word.toLowerCase()));
  return (word) => wanted.size === 0 || wanted.has(word.toLowerCase());
}

/** Handles DescribeGroups. As in Kafka, a group that does not exist has the state `Dead`. */
export const describeGroups: Handler<typeof DESCRIBE_GROUPS> = async (context, request, call) => {
  const nothing = { state: "", protocolType: "", protocol: "", members: [] };
  const groups = await answerEach(context, request.groups, call, (_group, known) => {
    const operations = request.asksOperations ? operationsOn(known, call) : OPERATIONS_NOT_ASKED;
    if (known === undefined) return { ...nothing, state: "Dead", operations };
    if (!maySee(call, known)) throw deniedGroup();
    return { ...describe(known), operations };
  });
  return {
    groups: groups.map((answer) => ({ ...nothing, operations: OPERATIONS_NOT_ASKED, ...answer })),
  };
};

function operationsOn(group: KnownGroup | undefined, call: KafkaCall): number {
  const allowed = OPERATIONS.filter(([need]) =>
    need === "inspect" && group !== undefined
      ? maySee(call, group)
      : mayUse(call, need, group?.topics ?? []),
  );
  return allowed.reduce((bits, [, operation]) => bits | (1 << operation), 0);
}

function describe({ protocolType, view }: KnownGroup): Description {
  if (view === undefined) return { state: "Empty", protocolType, protocol: "", members: [] };
  // During a rebalance, the protocol and the assignments are not decided.
  const isStable = view.phase === "Stable";
  const members = [...view.members.values()].map((member) => ({
    memberId: member.id,
    instanceId: member.profile.instanceId,
    clientId: member.profile.clientId,
    clientHost: `/${member.profile.clientHost}`,
    metadata: isStable ? metadataOf(member, view.protocol) : NO_BYTES,
    assignment: isStable ? member.assignment : NO_BYTES,
  }));
  return { state: view.phase, protocolType, protocol: isStable ? view.protocol : "", members };
}

/** Handles DeleteGroups, which deletes the positions of groups that have no members. */
export const deleteGroups: Handler<typeof DELETE_GROUPS> = async (context, request, call) => ({
  groups: await answerEach(context, request.groups, call, async (group, known) => {
    const coordinator = coordinatorOf(context, group, call);
    if (known === undefined) throw unknownGroup();
    if (!mayUse(call, "admin", known.topics)) {
      call.session.administered("ForgetName", "PERMISSION_DENIED");
      throw deniedGroup();
    }
    if (coordinator.groups.has(group)) {
      throw new KafkaError("NON_EMPTY_GROUP", "the group has members");
    }

    const failure = await coordinator.positions.forget(group).catch((why) => LogError.from(why));
    call.session.administered("ForgetName", failure?.code ?? "OK");
    // Another caller has just deleted the group.
    if (failure?.code === "INVALID_ARGUMENT") throw unknownGroup();
    if (failure !== undefined) throw failure;
    return {};
  }),
});

/** Answers each of the named groups once, however often the request names it. */
async function answerEach<Fields extends object>(
  context: KafkaContext,
  names: readonly string[],
  call: KafkaCall,
  answer: (group: string, known: KnownGroup | undefined) => Fields | Promise<Fields>,
): Promise<({ group: string; error: KafkaCode } & Partial<Fields>)[]> {
  const known = await knownGroups(context, call).catch((thrown) => groupCodeOf(thrown, context));
  const none: Partial<Fields> = {};

  const answers = [...new Set(names)].map(async (group) => {
    try {
      if (typeof known === "string") return { ...none, group, error: known };
      return { ...(await answer(group, known.get(group))), group, error: "NONE" as const };
    } catch (thrown) {
      return { ...none, group, ...failureOf(thrown, context, group) };
    }
  });
  return Promise.all(answers);
}
