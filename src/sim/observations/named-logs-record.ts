import type { NodeId } from "../../common/brand.ts";
import type { LogId } from "../../common/log-id.ts";
import type { Membership } from "../../common/membership.ts";
import type { TraceEvent, TraceEventName } from "../../common/trace.ts";
import type { Fault, HeldLogs } from "./history.ts";

/** Whether the node has created and deleted all that its catalogue says. */
export function hasFollowedCatalogue({ listed, open, stored = listed }: HeldLogs): boolean {
  const areListed = (ids: readonly LogId[]) =>
    ids.length === listed.length && ids.every((id) => listed.includes(id));
  return areListed(stored) && areListed(open.map(({ id }) => id));
}

/** `voters n1 n2, learners n4` */
export function rolesText({ learners = [], outgoing = [], voters }: Membership): string {
  return Object.entries({ voters, outgoing, learners })
    .filter(([, nodes]) => nodes.length > 0)
    .map(([role, nodes]) => `${role} ${nodes.toSorted().join(" ")}`)
    .join(", ");
}

/** What the events of a node mean for each of its logs. The default log's checks judge a halt. */
const NODE_EVENTS: Partial<Record<TraceEventName, TraceEventName>> = {
  "node.started": "node.started",
  "node.stopped": "node.stopped",
  "node.halted": "node.stopped",
  "disk.low": "disk.low",
  "disk.recovered": "disk.recovered",
};

/** The events of one named log, and those of the nodes with the terms of that log. */
export function traceOfLog(events: readonly TraceEvent[], id: LogId): readonly TraceEvent[] {
  const terms = new Map<NodeId, TraceEvent["term"]>();
  return events.flatMap((traced) => {
    const { event, logId, node, term } = traced;
    if (logId === id || event === "node.started") terms.set(node, term);
    if (logId !== undefined) return logId === id ? [traced] : [];
    const meant = NODE_EVENTS[event];
    return meant === undefined ? [] : [{ ...traced, event: meant, term: terms.get(node) ?? term }];
  });
}

/** The faults as they concern one log: where only its own data was lost, the disk is wiped. */
export function faultsOfLog(faults: readonly Fault[], id: LogId): readonly Fault[] {
  return faults.map((fault) => {
    const { wipedLog } = fault;
    const isHit = wipedLog !== undefined && (wipedLog.logId ?? id) === id;
    return isHit ? { ...fault, wiped: [wipedLog.nodeId] } : fault;
  });
}
