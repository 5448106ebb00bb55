import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, type NamedLog, sequenceOf } from "../../common/log-id.ts";
import { withPartitionNames } from "../../common/stored-name.ts";
import type { WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { callNode } from "./call-node.ts";
import type { ClusterConnection } from "./cluster-connection.ts";

/** A named log, with its status on each node. */
export interface LogOnNodes extends NamedLog {
  readonly nodes: readonly WireNodeStatus[];
}

export interface LogsOnNodes {
  /** The logs that at least one node knows, in the order of their creation. */
  readonly logs: readonly LogOnNodes[];
  /** The reason why the list may be incomplete, if there is one. */
  readonly unseen: string | undefined;
  /** The error of a node that did not answer. Another attempt may succeed. */
  readonly failure: string | undefined;
}

/**
 * Asks each node that is up for all its named logs, in one call.
 * @param nodes the status of the default log on all nodes
 */
export async function askLogsOnNodes(
  connection: ClusterConnection,
  nodes: readonly WireNodeStatus[],
  timeoutMs: number,
): Promise<LogsOnNodes> {
  const access = await connection.access();
  const request = { consistency: "CONSISTENCY_LOCAL", brief: true } as const;

  let hidden: string | undefined;
  let failure: string | undefined;
  const answers = await Promise.all(
    nodes.map(async ({ clientAddress, nodeId, role }) => {
      if (role === "down" || role === "waiting") return [];
      try {
        const answer = await callNode(clientAddress, "ListLogs", request, timeoutMs, access);
        if (answer.hidden > 0) hidden = `this client has no right to ${answer.hidden} of them`;
        return listedLogs(answer).logs.filter(({ id }) => id !== DEFAULT_LOG.id);
      } catch (thrown) {
        const { message } = LogError.from(thrown);
        failure = `${nodeId} does not list them: ${message}`;
        return [];
      }
    }),
  );

  // A node may not know of an extension yet.
  const names = new Map(withPartitionNames(answers.flat()).map(({ id, name }) => [id, name]));
  const inOrder = [...names].sort(([a], [b]) => sequenceOf(a) - sequenceOf(b));
  const logs = inOrder.map(([id, name]) => ({
    id,
    name,
    nodes: nodes.map(
      (node, at) => answers[at]?.find((log) => log.id === id)?.status ?? withoutLog(node),
    ),
  }));
  return { logs, unseen: failure ?? hidden, failure };
}

function withoutLog(node: WireNodeStatus): WireNodeStatus {
  if (node.role === "down" || node.role === "waiting") return node;
  const waiting = "it has not opened this log";
  return { ...node, role: "waiting", waiting, leaderId: "", peers: [], corruption: null };
}
