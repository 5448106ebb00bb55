import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import type { WireMember } from "../../wire/messages/admin-messages.ts";
import type { WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { callNode } from "../connection/call-node.ts";
import { type ClusterArguments, leaderOf } from "../connection/cluster-client.ts";
import { askLogsOnNodes, type LogOnNodes } from "../connection/log-statuses.ts";
import { requireReachable } from "../connection/reachability.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { type MetricsPage, parseMetrics } from "./metrics-page.ts";
import { askQueueFacts, type QueueFacts } from "./observed-queues.ts";
import { withOddStates } from "./odd-states.ts";

/** The state of the cluster that the checks examine. */
export interface ClusterObservation {
  /** The name of the log. Undefined for the default log. */
  readonly name?: string;
  readonly nodes: readonly WireNodeStatus[];
  /** Why no majority has confirmed the leader. Undefined if one has. */
  readonly unconfirmed?: LogError | undefined;
  /** The members. The list is empty if no node has opened the log. */
  readonly members: readonly WireMember[];
  /** The metrics of each node, or the error with which the request for them failed. */
  readonly metrics: ReadonlyMap<string, MetricsPage | LogError>;
  /** Undefined if the log has no queue or no leader. */
  readonly queueFacts?: QueueFacts | undefined;
  /** The observations of each named log. The other fields describe the default log. */
  readonly named?: readonly ObservedLog[];
  /** Why the list of named logs may be incomplete. */
  readonly unseen?: string | undefined;
}

interface ObservedLog extends ClusterObservation {
  readonly name: string;
}

/** What it takes to ask the nodes. */
type Asking = Pick<ClusterArguments, "connection" | "endpoints" | "timeout">;

/** So many logs are asked at the same time. */
const LOGS_AT_ONCE = 10;

/**
 * A consumer that has not read a segment yet can keep retention from deleting it. To find that
 * consumer's name, `balsa check` looks at this many of the oldest segments.
 */
const OLDEST_SEGMENTS = 100;

/**
 * The beginnings of the names of all metrics that the checks read. All metrics of 100 logs are a
 * megabyte, and a node sends no heartbeat while it computes them.
 */
export const CHECKED_METRICS: readonly string[] = [
  "balsa_certificate_",
  "balsa_disk_",
  "balsa_embedded_",
  "balsa_file_hash",
  "balsa_group_",
  "balsa_kafka_positions_",
  "balsa_log_disk_bytes",
  "balsa_log_size_bytes",
  "balsa_node_ready",
  "balsa_peer_reachable",
  "balsa_queue_",
  "balsa_raft_damaged",
];

export function isDown({ role }: WireNodeStatus): boolean {
  return role === "down";
}

/** Returns the corruption that stops the leader or, if there is none, any of the nodes. */
export function stoppingCorruptions(
  nodes: ClusterObservation["nodes"],
): readonly NonNullable<WireNodeStatus["corruption"]>[] {
  const leader = leaderOf(nodes);
  const asked = leader === undefined ? nodes : [leader];
  return asked.flatMap(({ corruption }) => (corruption?.stopsLog === true ? corruption : []));
}

/** How many entries each node that answers lacks, as the leader sees it. */
export function lagsOf({ nodes }: ClusterObservation): ReadonlyMap<string, number> {
  const leader = leaderOf(nodes);
  const up = new Set(nodes.filter((node) => !isDown(node)).map(({ nodeId }) => nodeId));
  const peers = (leader?.peers ?? []).filter(({ nodeId }) => up.has(nodeId));
  return new Map(
    peers.map(({ nodeId, matchIndex }) => {
      return [nodeId, Math.max(0, (leader?.lastIndex ?? 0) - matchIndex)];
    }),
  );
}

/** Asks all nodes. A node that does not answer becomes a finding, not an error. */
export async function observe(args: Asking): Promise<ClusterObservation> {
  const endpoints = await resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const nodes = await args.connection.askStatus(endpoints, args.timeout);
  return args.connection.sharing(() => observeLogs(nodes, args));
}

async function observeLogs(
  nodes: ClusterObservation["nodes"],
  args: Asking,
): Promise<ClusterObservation> {
  const [texts, ofDefault, { logs, unseen }] = await Promise.all([
    askMetrics(nodes, args),
    askLeader(nodes, undefined, args),
    askLogsOnNodes(args.connection, nodes, args.timeout),
  ]);
  const metrics = new Map(
    texts.map(([nodeId, text]) => [
      nodeId,
      text instanceof LogError ? text : parseMetrics(text, logs),
    ]),
  );

  const named: ObservedLog[] = [];
  const observeLog = async ({ id, name, nodes: ofLog }: LogOnNodes): Promise<ObservedLog[]> => {
    const log = { name, nodes: withLogNames(ofLog, logs), metrics };
    try {
      const ofLeader = await askLeader(ofLog, id, args);
      const held = await withBlockingConsumer(log.nodes, id, args);
      return [{ ...log, nodes: held, ...ofLeader, queueFacts: await askQueueFacts(log, id, args) }];
    } catch (thrown) {
      const unconfirmed = LogError.from(thrown);
      if (unconfirmed.code === "LOG_NOT_FOUND") return [];
      return [{ ...log, members: ofDefault.members, unconfirmed }];
    }
  };

  for (let at = 0; at < logs.length; at += LOGS_AT_ONCE) {
    named.push(...(await Promise.all(logs.slice(at, at + LOGS_AT_ONCE).map(observeLog))).flat());
  }

  const queueFacts = await askQueueFacts({ nodes, metrics }, undefined, args);
  const held = await withBlockingConsumer(withLogNames(nodes, logs), undefined, args);
  return { nodes: withOddStates(held, metrics), ...ofDefault, metrics, queueFacts, named, unseen };
}

/**
 * Adds log names to the nodes' problem reports. When a problem mentions another log, the node gives
 * only that log's id, because some callers have no right to see the name.
 */
function withLogNames(
  nodes: ClusterObservation["nodes"],
  logs: readonly LogOnNodes[],
): ClusterObservation["nodes"] {
  const named = (what: string): string =>
    logs.reduce((text, { id, name }) => text.replaceAll(id, `${id} (${name})`), what);
  return nodes.map((node) => ({
    ...node,
    problems: (node.problems ?? []).map((problem) =>
      problem.kind === "sourceUnreadable" ? { ...problem, what: named(problem.what) } : problem,
    ),
  }));
}

/**
 * Adds a consumer's name to the leader's problem report `retentionHeld`, which says that a slow
 * consumer keeps old segments from being deleted. The report omits the name, because not every
 * caller may see it. The leader's list of segments shows it to callers who may.
 */
async function withBlockingConsumer(
  nodes: ClusterObservation["nodes"],
  logId: LogId | undefined,
  { connection, timeout: timeoutMs }: Asking,
): Promise<ClusterObservation["nodes"]> {
  const leader = leaderOf(nodes);
  const held = leader?.problems?.find(({ kind }) => kind === "retentionHeld");
  if (leader === undefined || held === undefined) return nodes;

  const access = await connection.access(logId);

  const oldest = { fromIndex: 0, maxSegments: OLDEST_SEGMENTS };
  const asking = callNode(leader.clientAddress, "Segments", oldest, timeoutMs, access);
  const answer = await asking.catch(() => undefined);
  const segment = answer?.segments.find(({ reason }) => reason === "unprocessed");
  if (segment === undefined) return nodes;

  const what = `${held.what}: ${segment.explanation}`;
  const problems = (leader.problems ?? []).map((one) => (one === held ? { ...one, what } : one));
  return nodes.map((node) => (node === leader ? { ...node, problems } : node));
}

async function askMetrics(
  nodes: ClusterObservation["nodes"],
  { connection, timeout: timeoutMs }: Asking,
): Promise<readonly (readonly [nodeId: string, text: string | LogError])[]> {
  const access = await connection.access();

  const up = nodes.filter((node) => !isDown(node));
  const pages = up.map(async ({ clientAddress, nodeId }) => {
    const request = { metricPrefixes: CHECKED_METRICS };
    const page = await callNode(clientAddress, "Diagnostics", request, timeoutMs, access).then(
      (answer) => answer.metrics,
      (thrown: unknown) => LogError.from(thrown),
    );
    return [nodeId, page] as const;
  });
  return await Promise.all(pages);
}

async function askLeader(
  nodes: ClusterObservation["nodes"],
  logId: LogId | undefined,
  { connection, timeout: timeoutMs }: Asking,
): Promise<Pick<ClusterObservation, "members" | "unconfirmed">> {
  const access = await connection.access(logId);

  const leader = leaderOf(nodes);
  const knowing = leader ?? nodes.find((node) => !isDown(node) && node.role !== "waiting");
  // The check `members` says what the nodes wait for.
  if (knowing === undefined) return { members: [] };
  const asked = knowing.clientAddress;

  // Only a leader that a majority follows answers a linearizable read.
  const read = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  const confirmed = leader && callNode(asked, "Offsets", read, timeoutMs, access);
  const unconfirmed = confirmed?.then(
    () => undefined,
    (thrown: unknown) => LogError.from(thrown),
  );

  const { members } = await callNode(asked, "Members", {}, timeoutMs, access);
  return { members, unconfirmed: await unconfirmed };
}
