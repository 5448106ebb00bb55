import type { NodeId } from "../common/brand.ts";
import type { LogId, NamedLog } from "../common/log-id.ts";
import type { Membership } from "../common/membership.ts";
import type { TraceEvent, TraceEventName } from "../common/trace.ts";
import type { AppendOperation, Fault, RunRecord } from "./history.ts";

/** What happened to the named logs of a run. */
export interface NamedLogsRecord {
  readonly changes: readonly CatalogueChange[];
  /** Those that are deleted, too. */
  readonly logs: readonly NamedLogRecord[];
  /** What each member has in the end; absent: the cluster did not have to recover. */
  readonly held: readonly HeldLogs[] | undefined;
}

/** A request to create or delete a log. */
export interface CatalogueChange {
  readonly kind: "create" | "delete";
  readonly name: string;
  /** Of a creation: absent until it is acknowledged. */
  id: LogId | undefined;
  readonly invokedMs: number;
  outcome: AppendOperation["outcome"];
}

export interface NamedLogRecord extends NamedLog {
  /** When the first node deleted it. */
  readonly deletedMs: number | undefined;
  /** The run as if this log were the only one. */
  readonly record: RunRecord;
}

/** The named logs on one member after the run. */
export interface HeldLogs {
  readonly nodeId: NodeId;
  /** Those of its catalogue. */
  readonly listed: readonly LogId[];
  /** Those with a directory; absent: not known. */
  readonly stored: readonly LogId[] | undefined;
  /** Of the default log. */
  readonly members: KnownMembers;
  readonly open: readonly { readonly id: LogId; readonly members: KnownMembers }[];
}

/** The members of a log, as one node knows them. */
export interface KnownMembers {
  /** A text that is equal if the same nodes have the same roles. */
  readonly roles: string;
  /** Whether this node votes with its present disk. */
  readonly votes: boolean;
}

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
