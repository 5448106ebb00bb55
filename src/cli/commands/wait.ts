import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterMember } from "../../client/admin/members.ts";
import { whyDown } from "../../common/connection-failures.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, idIfNamed } from "../../common/log-id.ts";
import { namesOnePartition } from "../../common/partition-name.ts";
import { InvalidValue } from "../../common/text/quantity.ts";
import type { WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { logsOfTopic } from "../../common/topics.ts";
import { CatchUp } from "../connection/catch-up.ts";
import { clientWarnings, leaderOf } from "../connection/cluster-client.ts";
import {
  type LogCommandArguments,
  logFlags,
  logIdOf,
  requireOnePartition,
} from "../connection/cluster-logs.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { defineCommand } from "../command.ts";
import { EXIT, Failure } from "../failure.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { askLogsOnNodes, type LogOnNodes } from "../connection/log-statuses.ts";
import { printObject } from "../output/output.ts";
import { sayWhileWaiting } from "../output/terminal.ts";
import { noteOn } from "../members/member-text.ts";

export const wait = defineCommand({
  details:
    "leader      a leader takes appends\n" +
    "healthy     a leader takes appends, and every node is up and follows it;\n" +
    "            without --log, in every log that you have a right to\n" +
    "caught-up   healthy, and every node has stored all that was committed before the wait\n" +
    "offset=N    the high watermark has reached N: the N records before it are committed\n" +
    "voter=n4    n4 is a member that votes\n" +
    "learner=n4  n4 is a member that does not vote, and has the log\n\n" +
    "With the name of a topic, the first three cover all its partitions.\n" +
    "Exit code 124 when the time runs out first.",
  flags: {
    for: {
      default: "leader",
      read: parseCondition,
      describe: "The condition: leader, healthy, caught-up, offset=N, voter=NODE, learner=NODE",
    },
    ...logFlags,
    timeout: {
      ...logFlags.timeout,
      default: "30s",
      describe: "Give up after this long: 5s, 1m",
    },
  },
  examples: [
    ["wait --for healthy && balsa append hello", "in a script"],
    ["wait --for leader --timeout 5s", "at most five seconds"],
    ["wait --for offset=1000", "until there are a thousand records"],
    ["wait --for voter=n4 --timeout 1h", "until n4 has caught up and votes"],
  ],
  async run({ for: condition, timeout, writeOut, ...args }) {
    const name = nameOf(condition);
    const deadlineMs = Date.now() + timeout;
    const catchUp = new CatchUp();
    let missing: string | undefined;
    using _notice = sayWhileWaiting(() =>
      withLogFlag(missing ?? "no node has answered", givenLog(args)),
    );

    do {
      const leftMs = Math.max(1, deadlineMs - Date.now());
      // Resolve the endpoints each time, because a starting cluster writes them to
      // data/cluster.json.
      const endpoints = await resolveEndpoints(args.endpoints);
      const seen = await look(endpoints, condition, catchUp, {
        ...args,
        timeout: Math.min(leftMs, QUESTION_MS),
      });
      if (typeof seen !== "string") {
        const { leader, term, highWatermark } = seen;
        const end = name.startsWith("offset") ? `, high watermark ${highWatermark}` : "";
        return printObject(writeOut, seen, `${name}: ${leader} leads term ${term}${end}`);
      }

      // The deadline may have cut off the last answer, so the one before it is more useful.
      if (missing === undefined || Date.now() < deadlineMs) missing = seen;
      await sleep(Math.min(POLL_MS, leftMs));
    } while (Date.now() < deadlineMs);

    throw new Failure(EXIT.timeout, "TIMEOUT", `not ${name} in time: ${missing}`);
  },
});

const NO_LEADER = "no node leads";
const POLL_MS = 100;
/** The time limit for one answer, so that a paused node does not use up the whole timeout. */
const QUESTION_MS = 2_000;

type Condition =
  | "leader"
  | "healthy"
  | "caught-up"
  | { readonly offset: number }
  | { readonly role: string; readonly nodeId: string };

function parseCondition(text: string): Condition {
  if (text === "leader" || text === "healthy" || text === "caught-up") return text;
  const [, role, nodeId] = /^(voter|learner)=(.+)$/.exec(text) ?? [];
  if (role !== undefined && nodeId !== undefined) return { role, nodeId };
  const offset = Number(/^offset=(\d+)$/.exec(text)?.[1]);
  if (Number.isSafeInteger(offset)) return { offset };
  throw new InvalidValue(
    `"${text}" is none of leader, healthy, caught-up, offset=N, voter=NODE, learner=NODE`,
  );
}

function needsAllNodes(condition: Condition): boolean {
  return condition === "healthy" || condition === "caught-up";
}

function nameOf(condition: Condition): string {
  if (typeof condition === "string") return condition;
  if ("offset" in condition) return `offset ${condition.offset}`;
  return `${condition.role} ${condition.nodeId}`;
}

interface Leading {
  readonly leader: string;
  readonly term: number;
  readonly highWatermark: number;
}

/** Returns the leader if the condition holds, or else the reason why it does not. */
async function look(
  endpoints: readonly string[],
  condition: Condition,
  catchUp: CatchUp,
  args: LogCommandArguments,
): Promise<Leading | string> {
  const { timeout: timeoutMs } = args;
  try {
    const isOffset = typeof condition === "object" && "offset" in condition;
    if (isOffset) await requireOnePartition(args);
    const id = idIfNamed(await logIdOf(args));
    const nodes = await args.connection.askStatus(endpoints, timeoutMs, id);
    const leader = leaderOf(nodes);
    const unmet = whyUnmet(condition, catchUp, { id: id ?? DEFAULT_LOG.id, nodes });
    if (leader === undefined || unmet !== undefined) return unmet ?? NO_LEADER;

    const named =
      typeof condition === "string"
        ? await whyUnmetInOtherLogs(condition, catchUp, nodes, args)
        : undefined;
    if (named !== undefined) return named;

    const { connect } = await import("../../client/index.ts");
    const retry = { maxElapsedMs: timeoutMs };
    await clientWarnings();
    await using client = await connect({
      endpoints: [leader.clientAddress],
      retry,
      ...args.connection.identity(),
    });
    const log = client.log(givenLog(args) ?? DEFAULT_LOG_NAME, {
      id,
    });

    // This is a linearizable read, which only a ready leader with a majority can answer.
    const { highWatermark } = await log.offsets().catch((thrown: unknown) => {
      // A health check needs no right to read, and every node is known to follow this leader.
      if (needsAllNodes(condition) && LogError.from(thrown).code === "PERMISSION_DENIED") {
        return leader;
      }
      throw thrown;
    });

    if (isOffset && highWatermark < condition.offset) {
      return `the high watermark is ${highWatermark}`;
    }
    const unlike =
      typeof condition === "object" && "role" in condition
        ? whyNot(condition, await log.admin.members(), nodes)
        : undefined;
    if (unlike !== undefined) return unlike;

    return { leader: leader.nodeId, term: leader.term, highWatermark };
  } catch (thrown) {
    if (thrown instanceof LogError && thrown.code === "INVALID_ARGUMENT") throw thrown;

    // While a cluster starts, no node accepts connections.
    const isDown = thrown instanceof Failure && thrown.code === "UNAVAILABLE";
    if (thrown instanceof LogError || isDown) return thrown.message;
    throw thrown;
  }
}

/** Returns why a node does not have the wanted role yet, or undefined if it has. */
function whyNot(
  { nodeId, role }: { readonly nodeId: string; readonly role: string },
  members: readonly ClusterMember[],
  nodes: readonly WireNodeStatus[],
): string | undefined {
  const found = members.find((one) => one.nodeId === nodeId);
  if (found === undefined) return `${nodeId} is not a member`;
  if (found.role !== role) return `${nodeId}: ${[found.role, noteOn(found)].join(", ")}`;
  if (role === "voter" && nodes.some((one) => one.nodeId === nodeId && one.role === "nonVoter")) {
    return `${nodeId} runs on another disk than the cluster knows`;
  }
  return role === "voter" || found.catchUp?.close === true
    ? undefined
    : noteOn(found) || "no progress is known";
}

/** Returns why the awaited condition is false for one log, or undefined if it is true. */
function whyUnmet(
  condition: Condition,
  catchUp: CatchUp,
  log: Pick<LogOnNodes, "id" | "nodes">,
): string | undefined {
  const { nodes } = log;
  const leader = leaderOf(nodes);
  if (leader === undefined) return whyStopped(nodes) ?? NO_LEADER;
  if (!needsAllNodes(condition)) return whyStopped([leader]);
  const unhealthy = whyStopped(nodes) ?? whyUnhealthy(nodes, leader);
  if (unhealthy !== undefined || condition === "healthy") return unhealthy;
  return nodes.flatMap(({ nodeId }) => catchUp.whyBehind(nodeId, log) ?? [])[0];
}

function whyStopped(nodes: readonly WireNodeStatus[]): string | undefined {
  const stopped = nodes.find(({ corruption }) => corruption?.stopsLog === true);
  return stopped && `${stopped.nodeId}: ${stopped.waiting}`;
}

/**
 * Returns why the condition does not hold in the other logs that the command covers. These are the
 * other partitions of a topic, or all named logs for `healthy` and `caught-up` without `--log`.
 * They need a check of their own, because a starting node opens them later.
 */
async function whyUnmetInOtherLogs(
  condition: Condition,
  catchUp: CatchUp,
  ofFirst: readonly WireNodeStatus[],
  args: LogCommandArguments,
): Promise<string | undefined> {
  const topic = givenLog(args);
  const isAlone =
    topic === undefined
      ? condition === "leader"
      : topic === DEFAULT_LOG_NAME || namesOnePartition(topic);
  if (isAlone) return undefined;

  const { failure, logs } = await askLogsOnNodes(args.connection, ofFirst, args.timeout);
  if (failure !== undefined && (needsAllNodes(condition) || logs.length === 0)) {
    return `the logs are not known: ${failure}`;
  }

  const others = topic === undefined ? logs : logsOfTopic(logs, topic).slice(1);
  // All logs are checked, so that each gets its goal in the same round.
  return others.flatMap((log) => {
    const why = whyUnmet(condition, catchUp, log);
    return why === undefined ? [] : `log ${log.name}: ${why}`;
  })[0];
}

function whyUnhealthy(
  nodes: readonly WireNodeStatus[],
  leader: WireNodeStatus,
): string | undefined {
  for (const { nodeId, role, leaderId, clientAddress, error } of nodes) {
    if (!["leader", "follower", "learner"].includes(role)) {
      return `${nodeId} is ${role}${error === "" ? "" : ` (${whyDown({ clientAddress, error })})`}`;
    }
    if (leaderId !== leader.nodeId) return `${nodeId} does not follow ${leader.nodeId} yet`;
  }
  return undefined;
}
