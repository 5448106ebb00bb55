import type { NodeId } from "../../../common/brand.ts";
import { DEFAULT_LOG_NAME, type LogId, type NamedLog } from "../../../common/log-id.ts";
import { isSamePartition } from "../../../common/partition-name.ts";
import type {
  HeldLogs,
  NamedLogRecord,
  NamedLogsRecord,
  RunRecord,
} from "../observations/history.ts";
import { defineCheck, type Findings } from "./check.ts";
import { factOf } from "./cluster-logs.ts";
import { MemberLogs, type SeenMembers } from "./members.ts";

/**
 * Returns the name and id of a log. The name alone is ambiguous, because a later log may reuse it.
 */
export function titleOf({ id, name }: NamedLog): string {
  return `${name} (${id})`;
}

function withoutNamedLogs({ namedLogs }: RunRecord): readonly string[] {
  return namedLogs === undefined ? ["the run had no named logs"] : [];
}

function withoutEnd(record: RunRecord): readonly string[] {
  const isUnknown = record.namedLogs !== undefined && record.namedLogs.held === undefined;
  return isUnknown ? ["the nodes were not asked for their logs"] : withoutNamedLogs(record);
}

export const ownLog = defineCheck({
  name: "own-log",
  id: "K35 own log",
  sentence:
    "A record is never in another log than the one it was appended to, not even in a later one " +
    "of the same name.",
  skips: withoutNamedLogs,
  check(record, found) {
    if (record.namedLogs === undefined) return;
    const records = new Map(record.namedLogs.logs.map((log) => [titleOf(log), log.record]));
    records.set(DEFAULT_LOG_NAME, record);
    const owners = new Map<string, string>();
    for (const [title, { appends }] of records) {
      for (const { values } of appends) for (const value of values) owners.set(value, title);
    }
    for (const [title, ofLog] of records) {
      for (const value of new Set(valuesSeenIn(ofLog))) {
        const owner = owners.get(value) ?? title;
        if (owner !== title) found.add(`${value} was appended to ${owner}, and is in ${title}`);
      }
    }
  },
});

function* valuesSeenIn({ logs, programs, reads }: RunRecord): Iterable<string> {
  for (const { entries } of logs) for (const { values } of entries) yield* values;
  for (const { answer } of reads) yield* answer?.values ?? [];
  for (const { records } of programs?.deliveries ?? []) yield* records.map(({ value }) => value);
}

export const catalogue = defineCheck({
  name: "catalogue",
  id: "K36 catalogue",
  sentence:
    "A log is created and deleted only on request. In the end each member has all logs that " +
    "exist, and neither a replica nor a file of a deleted one.",
  skips: withoutEnd,
  check({ namedLogs }, found) {
    if (namedLogs === undefined) return;
    checkRequests(namedLogs, found);
    for (const held of namedLogs.held ?? []) checkHeld(held, namedLogs, found);
  },
});

function checkRequests({ changes, logs }: NamedLogsRecord, found: Findings): void {
  const possible = changes.filter(({ outcome }) => outcome !== "failed");
  for (const log of logs) {
    const { deletedMs } = log;
    // A request that is repeated after its first log was deleted creates a second one.
    const isAsked = possible.some(
      ({ kind, name }) => kind === "create" && isSamePartition(name, log.name),
    );
    if (!isAsked) found.add(`${titleOf(log)} exists, and no request can have created it`);

    if (deletedMs === undefined) continue;
    const mayGo = possible.some(
      ({ kind, id, invokedMs }) => kind === "delete" && id === log.id && invokedMs <= deletedMs,
    );
    if (!mayGo) {
      found.add(`${titleOf(log)} is deleted, and no request can have done so`, {
        timeMs: deletedMs,
      });
    }
  }
}

function checkHeld(held: HeldLogs, { changes, logs }: NamedLogsRecord, found: Findings): void {
  const { listed, nodeId, open, stored } = held;
  const add = (what: string) => found.add(`${nodeId} ${what}`, { nodes: [nodeId] });
  const hasDeletion = (id: LogId, outcomes: readonly string[]) =>
    changes.some((one) => one.kind === "delete" && one.id === id && outcomes.includes(one.outcome));

  const created = changes.flatMap(({ kind, id }) => (kind === "create" && id) || []);
  for (const id of new Set([...created, ...logs.map((log) => log.id)])) {
    if (!listed.includes(id) && !hasDeletion(id, ["acknowledged", "unknown"])) {
      add(`does not list the log ${id}, which nobody has deleted`);
    }
  }

  for (const id of listed) {
    if (hasDeletion(id, ["acknowledged"])) add(`lists the deleted log ${id}`);
    else if (!open.some((log) => log.id === id)) add(`has no replica of the log ${id}`);
  }
  for (const { id } of open) if (!listed.includes(id)) add(`runs the deleted log ${id}`);
  for (const id of stored ?? []) {
    if (!listed.includes(id)) add(`keeps the directory of the deleted log ${id}`);
  }
}

export const logMembers = defineCheck({
  name: "log-members",
  id: "K37 log members",
  sentence:
    "All nodes begin a log with the same founders, a node leaves the default log only when no " +
    "other log needs its vote, and in the end every log has the members of the default log.",
  skips: withoutEnd,
  check(record, found) {
    for (const log of record.namedLogs?.logs ?? []) {
      checkFounders(log, found);
      checkLeaving(record, log, found);
    }
    for (const { members, nodeId, open } of record.namedLogs?.held ?? []) {
      for (const { id, members: ofLog } of open) {
        const add = (what: string) => found.add(`on ${nodeId} ${what}`, { nodes: [nodeId] });
        if (ofLog.roles !== members.roles) {
          add(`the log ${id} has ${ofLog.roles}, and the default log has ${members.roles}`);
        } else if (ofLog.votes !== members.votes) {
          add(`the disk counts in only one of the default log and the log ${id}`);
        }
      }
    }
  },
});

function checkFounders(log: NamedLogRecord, found: Findings): void {
  const [first, ...later] = log.record.trace.filter(({ event }) => event === "log.created");
  const expected = first?.facts["founders"];
  for (const { facts, node, time } of later) {
    if (facts["founders"] !== expected) {
      found.add(`${node} begins ${titleOf(log)} with ${facts["founders"]}, not ${expected}`, {
        timeMs: time,
        nodes: [node],
      });
    }
  }
}

/**
 * Checks that a node leaves the default log only after it has stopped voting in `log`. A removed
 * node exits once the default log has committed its removal.
 */
function checkLeaving(record: RunRecord, log: NamedLogRecord, found: Findings): void {
  const ofLog = committedMembers(log.record);
  const createdMs = log.record.trace.find(({ logId }) => logId === log.id)?.time ?? Infinity;
  const { changes = [] } = record.namedLogs ?? {};
  // A leader knows of a deletion before any node has carried it out.
  const deletion = changes.find(
    ({ kind, id, outcome }) => kind === "delete" && id === log.id && outcome !== "failed",
  );

  const needed = new Set<NodeId>();
  for (const { electorates, fromMs, index, learners } of committedMembers(record)) {
    if (fromMs < createdMs || fromMs >= (deletion?.invokedMs ?? Infinity)) continue;
    const members = [...electorates.flat(), ...learners];
    const voters = ofLog.findLast((one) => one.fromMs <= fromMs)?.electorates.flat();
    for (const voter of voters ?? log.record.nodes) {
      if (members.includes(voter) || needed.has(voter)) continue;
      needed.add(voter);
      found.add(`entry ${index} removes ${voter}, which still votes in ${titleOf(log)}`, {
        index,
        timeMs: fromMs,
        nodes: [voter],
      });
    }
  }
}

/**
 * Returns the committed configurations of a log, each with the time when a node first knew it to be
 * committed.
 */
function committedMembers({
  nodes,
  trace,
}: RunRecord): readonly (SeenMembers & { readonly fromMs: number })[] {
  const logs = new MemberLogs(nodes);
  const committed: (SeenMembers & { readonly fromMs: number })[] = [];
  for (const event of trace) {
    logs.follow(event);

    if (event.event !== "entry.committed") continue;
    const index = factOf(event, "index") ?? 0;
    const [seen] = logs.since(event.node, index);
    if (seen === undefined || seen.index > index) continue;
    if (seen.index > (committed.at(-1)?.index ?? 0)) {
      committed.push({ ...seen, fromMs: event.time });
    }
  }
  return committed;
}
