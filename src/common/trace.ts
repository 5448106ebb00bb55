import type { NodeId, Term } from "./brand.ts";
import type { LogId } from "./log-id.ts";

/** The names of all trace events, in log lines, the simulator and the flight recorder. */
export const TRACE_EVENT_NAMES = [
  "node.started",
  "node.ready",
  "node.unreached",
  "node.stopped",
  "node.halted",
  "cluster.waiting",
  "cluster.formed",
  "cluster.joined",
  "members.changed",
  "voters.ignored",
  "preVote.started",
  "election.started",
  "election.won",
  "election.lost",
  "vote.granted",
  "vote.refused",
  "leader.repairing",
  "leader.noopApplied",
  "leader.ready",
  "leader.followed",
  "leader.steppedDown",
  "transfer.started",
  "transfer.failed",
  "settings.applied",
  "key.awaited",
  "key.changed",
  "stream.opened",
  "stream.closed",
  "peer.refused",
  "entry.appended",
  "entry.committed",
  "entry.applied",
  "append.acknowledged",
  "disk.synced",
  "disk.low",
  "disk.recovered",
  "disk.stalled",
  "disk.slow",
  "queue.stalled",
  "log.opened",
  "log.truncated",
  "segment.rolled",
  "segment.sealed",
  "segment.deleted",
  "segment.compressed",
  "segment.uploaded",
  "remote.delayed",
  "remote.unknown",
  "log.trimmed",
  "snapshot.taken",
  "period.started",
  "snapshot.damaged",
  "compaction.started",
  "compaction.finished",
  "upkeep.delayed",
  "keys.rebuilding",
  "append.rejected",
  "entry.damaged",
  "entry.repaired",
  "entry.unrepaired",
  "entry.discarded",
  "segment.rebuilt",
  "scrub.passed",
  "peer.forgot",
  "disk.forgot",
  "cluster.upgraded",
  "log.created",
  "log.deleted",
  "log.unknown",
  "log.listRepaired",
  "snapshot.sending",
  "snapshot.sent",
  "snapshot.received",
  "snapshot.installed",
  "snapshot.refused",
  "snapshot.mended",
] as const;

export type TraceEventName = (typeof TRACE_EVENT_NAMES)[number];

/** The details of one event. They are plain values, so that they can be printed and compared. */
export type TraceFacts = Readonly<Record<string, string | number | boolean | undefined>>;

export interface TraceEvent {
  /** The number of this event among the events of its log on its node. */
  readonly seq: number;
  readonly node: NodeId;
  /** The name and the id of the log. Undefined for events of the default log or of the node. */
  readonly log?: string;
  readonly logId?: LogId;
  /** Milliseconds of the injected clock. */
  readonly time: number;
  readonly term: Term;
  readonly event: TraceEventName;
  readonly facts: TraceFacts;
}
