import type { Client, Log, LogInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, type LogId, type LogRef } from "../../common/log-id.ts";
import { namesOnePartition, needsPartition } from "../../common/partition-name.ts";
import { logsOfTopic, topicOf } from "../../common/topics.ts";
import type { CatalogueConsistency } from "../../node/node-api.ts";
import { type ListedLogs, listedLogs } from "../../wire/answers/listed-logs.ts";
import type { RequestOf, ResponseOf } from "../../wire/call-network.ts";
import type { Access } from "../../wire/tls/identity.ts";
import type { ResolveLogResponse, WireConsistency } from "../../wire/messages/log-messages.ts";
import { requireCurrent } from "./best-answer.ts";
import { callNode } from "./call-node.ts";
import { type ClusterArguments, clusterFlags, withClient } from "./cluster-client.ts";
import type { Flags } from "../command.ts";
import { resolveEndpoints } from "./endpoints.ts";
import { givenLog, type LogArguments, logFlag } from "../arguments/log-flag.ts";
import { outcomesUntil } from "./outcomes.ts";
import { requireReachable } from "./reachability.ts";

/** The flags of every command that talks to one log of a cluster. */
export const logFlags = { ...logFlag, ...clusterFlags } as const satisfies Flags;

export type LogCommandArguments = ClusterArguments & LogArguments;

/** The arguments that say how to reach the nodes, and how long to wait for them. */
type ConnectArguments = Pick<ClusterArguments, "connection" | "endpoints" | "timeout">;

/** Works like {@link withClient}, and also passes the log that the command line names. */
export function withLog<T>(
  args: LogCommandArguments,
  use: (log: Log, client: Client) => Promise<T>,
): Promise<T> {
  const { logIds } = args.connection;
  const name = givenLog(args) ?? DEFAULT_LOG_NAME;
  let log: Log | undefined;
  const useLog = async (client: Client): Promise<T> => {
    log = client.log(name, { id: logIds.get(name) });
    const result = await use(log, client);
    if (log.id !== undefined) logIds.set(name, log.id);
    return result;
  };
  return withClient(args, useLog, () => log?.id);
}

/**
 * Lists all partitions of the topic to which a log belongs. The list is empty for the default log.
 */
export async function partitionsIn({ logs }: Client, name: string): Promise<readonly LogInfo[]> {
  return name === DEFAULT_LOG_NAME ? [] : logsOfTopic(await logs.list(), name);
}

/**
 * Returns the id of the log that the command line names. A topic has the id of partition 0.
 * @throws LogError LOG_NOT_FOUND
 */
export async function logIdOf(args: LogCommandArguments): Promise<LogId> {
  const name = givenLog(args) ?? DEFAULT_LOG_NAME;
  if (name === DEFAULT_LOG_NAME) return DEFAULT_LOG.id;
  return args.connection.logIds.get(name) ?? (await lookUp(args, name)).id;
}

/** Returns how many partitions the name on the command line means. */
export async function countPartitions(args: LogCommandArguments): Promise<number> {
  const name = givenLog(args) ?? DEFAULT_LOG_NAME;
  if (name === DEFAULT_LOG_NAME || namesOnePartition(name)) return 1;
  return args.connection.partitionCounts.get(name) ?? (await lookUp(args, name)).partitions ?? 1;
}

/** @throws LogError INVALID_ARGUMENT if the command line names a topic with several partitions */
export async function requireOnePartition(args: LogCommandArguments, why?: string): Promise<void> {
  const partitions = await countPartitions(args);
  if (partitions > 1) throw needsPartition(topicOf(givenLog(args) ?? ""), partitions, why);
}

async function lookUp(args: LogCommandArguments, name: string): Promise<ResolveLogResponse> {
  const { logIds, partitionCounts } = args.connection;
  const answer = await askLog(args, name);
  logIds.getOrInsert(name, answer.id);
  partitionCounts.set(name, answer.partitions ?? 1);
  return answer;
}

/** @throws LogError LOG_NOT_FOUND only if a majority confirms that the log does not exist */
export async function askLog(args: ConnectArguments, name: string): Promise<ResolveLogResponse> {
  return (await askCatalogue(args, "ResolveLog", { name })).answer;
}

/** Returns the credentials for direct calls about the one partition that the command line names. */
export async function logAccess(args: LogCommandArguments): Promise<Access> {
  await requireOnePartition(args, "each has its own offsets, entries and leader");
  return args.connection.access(await logIdOf(args));
}

/**
 * Returns the logs that one node lists, with the default log first.
 * @param consistency `local` does not consult a majority, and `linearizable` fails without one. If
 *   omitted, the call tries a majority first.
 */
export async function askLogs(
  args: ClusterArguments,
  consistency?: CatalogueConsistency,
): Promise<ListedLogs> {
  return listedLogs((await askCatalogue(args, "ListLogs", { brief: false }, consistency)).answer);
}

/**
 * Returns all logs, for a command that must not skip any.
 * @throws LogError PERMISSION_DENIED if some logs are hidden from the caller
 */
export async function askEveryLog(
  args: ClusterArguments,
  consistency: CatalogueConsistency = "linearizable",
): Promise<readonly LogRef[]> {
  const { hidden, logs } = await askLogs(args, consistency);
  if (hidden > 0) {
    throw new LogError("PERMISSION_DENIED", `you have no right to ${hidden} of the logs`, {
      hint: "this command concerns all of them: it needs the right `read:*`",
    });
  }
  return logs;
}

/**
 * A command waits only this long for a majority, because diagnostic commands must work without one.
 */
const MAJORITY_TIMEOUT_MS = 1500;

/**
 * Returns the first answer that a majority confirms. Without a majority, returns the first answer
 * of any node. `wanted` restricts the call to one of these two ways.
 */
async function askCatalogue<Name extends "ListLogs" | "ResolveLog">(
  { connection, endpoints: flag, timeout }: ConnectArguments,
  name: Name,
  request: Omit<RequestOf<Name>, "consistency">,
  wanted?: CatalogueConsistency,
): Promise<{ readonly answer: ResponseOf<Name>; readonly isLocal: boolean }> {
  const endpoints = await resolveEndpoints(flag);
  await requireReachable(endpoints);

  const access = await connection.access();
  const statusAt = (endpoint: string, timeoutMs: number) =>
    callNode(endpoint, "Status", { cluster: false, brief: true }, timeoutMs, access).then(
      ({ nodes }) => nodes[0],
      () => undefined,
    );

  // An old copy of a data directory may be a majority by itself, which only other nodes reveal.
  const compared = wanted === "local" || endpoints.length === 1 ? [] : endpoints;
  const askAll = async (consistency: WireConsistency, timeoutMs: number) => {
    const asked = { ...request, consistency } as RequestOf<Name>;
    const statuses = new Map(compared.map((one) => [one, statusAt(one, timeoutMs)]));
    const calls = endpoints.map(async (one) => {
      try {
        return await callNode(one, name, asked, timeoutMs, access);
      } finally {
        // The answer "there is no such log" needs this check too.
        await requireCurrent(one, statuses);
      }
    });
    return { answer: await firstOf(calls), isLocal: consistency === "CONSISTENCY_LOCAL" };
  };

  if (wanted === "local") return askAll("CONSISTENCY_LOCAL", timeout);
  if (wanted === "linearizable") return askAll("CONSISTENCY_LINEARIZABLE", timeout);
  try {
    return await askAll("CONSISTENCY_LINEARIZABLE", Math.min(timeout, MAJORITY_TIMEOUT_MS));
  } catch (thrown) {
    if (isAnswer(thrown)) throw thrown;
    return askAll("CONSISTENCY_LOCAL", timeout);
  }
}

/** Returns whether every node would give this error, so that asking another is pointless. */
function isAnswer(thrown: unknown): boolean {
  const { code } = LogError.from(thrown);
  return code === "LOG_NOT_FOUND" || code === "INVALID_ARGUMENT" || code === "PERMISSION_DENIED";
}

/**
 * Returns the first answer, or throws the first error that every node would give. If there is
 * neither, it prefers the error of a node that is up.
 */
async function firstOf<Response>(calls: readonly Promise<Response>[]): Promise<Response> {
  const outcomes = await outcomesUntil(
    calls,
    (one) => one.status === "fulfilled" || isAnswer(one.reason),
  );

  const errors: LogError[] = [];
  for (const outcome of outcomes) {
    if (outcome.status === "fulfilled") return outcome.value;
    errors.push(LogError.from(outcome.reason));
  }

  throw LogError.from(
    errors.find(isAnswer) ?? errors.findLast(({ code }) => code === "NO_QUORUM") ?? errors.at(-1),
  );
}
