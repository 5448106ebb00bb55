import { DEFAULT_LOG_NAME, type NamedLog } from "../common/log-id.ts";
import type { NodeStatus } from "./node-api.ts";

/** More missing entries than a follower lacks for a moment under load. */
export const MAX_LAG_ENTRIES = 1000;

/** One log on a node, as far as readiness depends on it. */
export interface ReadinessOfLog {
  /** Whether the node takes appends, or knows the leader. */
  readonly healthy: boolean;
  /** Why the node does not keep up with the leader; absent: it does. */
  readonly behind: string | undefined;
  status(): Pick<NodeStatus, "corruption" | "raft" | "voter" | "waiting">;
}

/**
 * Why another node must not be stopped while the cluster relies on this one; absent: this node is
 * ready. A disruption budget of Kubernetes counts only readiness, so a ready voter must be able to
 * form a majority in every log.
 * @param catalogue the named logs of the cluster
 * @param find the log on this node, if it is open
 */
export function whyNotReady(
  defaultLog: ReadinessOfLog,
  catalogue: readonly NamedLog[],
  find: (log: NamedLog) => ReadinessOfLog | undefined,
): string | undefined {
  const { raft, waiting } = defaultLog.status();
  if (raft === undefined || !defaultLog.healthy)
    return waiting ?? (raft?.leaderId === undefined ? NO_LEADER : "not yet ready");
  const { learners = [], promotions = [] } = raft.configuration.membership;
  // A learner that stays one is never needed for a majority.
  const mustVote =
    !learners.includes(raft.nodeId) || promotions.some(({ nodeId }) => nodeId === raft.nodeId);
  const ofDefault = whyNotIn(defaultLog, mustVote);
  if (ofDefault !== undefined) return `log ${DEFAULT_LOG_NAME}: ${ofDefault}`;
  const reasons = catalogue.flatMap((log) => {
    const reason = whyNotIn(find(log), mustVote);
    return reason === undefined ? [] : `log ${log.name}: ${reason}`;
  });
  const [first] = reasons;
  return reasons.length > 1 ? `${first} (${reasons.length} logs are not ready)` : first;
}

const NO_LEADER = "no leader is known";

function whyNotIn(log: ReadinessOfLog | undefined, mustVote: boolean): string | undefined {
  const { corruption, raft, voter, waiting } = log?.status() ?? {};
  if (log === undefined || raft === undefined) return "it is not open here yet";
  // No node that answers has the entry. If this counted, one log would take every node out of
  // service, and no rolling update could finish.
  if (corruption?.stopsLog === true) return undefined;
  if (mustVote && !raft.configuration.membership.voters.includes(raft.nodeId))
    return "this node does not vote yet";
  if (mustVote && voter !== true) return waiting ?? "this node does not vote";
  return raft.leaderId === undefined ? NO_LEADER : log.behind;
}
