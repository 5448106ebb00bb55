import type { NodeId, Term } from "./brand.ts";
import type { LogId } from "./log-id.ts";

/** The names of all trace events, in log lines, the simulator and the flight recorder. */
export const TRACE_EVENT_NAMES = [
  "node.started",
  "node.ready",
  "node.unreached",
  "node.stopped",
  "node.halted",
  "error.unexpected",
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
  "replica.unfit",
  "replica.fit",
  "leader.unfit",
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
  "link.slow",
  "disk.slow",
  "processor.short",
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
  "state.saved",
  "snapshot.taken",
  "period.started",
  "snapshot.damaged",
  "compaction.started",
  "compaction.finished",
  // In published names, "upkeep" means log maintenance and "damaged" means corrupt.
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
  "log.conflict",
  "cluster.upgraded",
  "log.created",
  "log.deleted",
  "log.closed",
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

export type Fact = string | number | boolean;

/** The details of one event. They are plain values, so that they can be printed and compared. */
export type TraceFacts = Readonly<Record<string, Fact | undefined>>;

/**
 * The fields ("facts") that each trace event always has. The compiler requires them where the event
 * is emitted. Code that formats an event must check any other field for `undefined`.
 */
export const REQUIRED_FACTS = {
  "node.started": ["incarnation"],
  "node.ready": ["lastIndex"],
  "node.unreached": ["peer"],
  "node.halted": ["reason"],
  "cluster.waiting": ["reason"],
  "cluster.formed": ["clusterId"],
  "cluster.joined": ["clusterId"],
  "members.changed": ["voters"],
  "voters.ignored": ["configured", "members"],
  "preVote.started": ["standingFor"],
  "election.lost": ["ofTerm"],
  "vote.granted": ["candidateId", "standingFor"],
  "vote.refused": ["candidateId", "reason"],
  "leader.repairing": ["firstFaulty"],
  "leader.ready": ["highWatermark"],
  "leader.followed": ["leaderId"],
  "replica.unfit": ["reason"],
  "leader.unfit": ["reason", "to"],
  "transfer.started": ["to"],
  "transfer.failed": ["reason"],
  "key.awaited": ["keyId", "lacking"],
  "key.changed": ["from", "keyId"],
  "peer.refused": ["peer", "reason"],
  "peer.forgot": ["peer", "matchIndex"],
  "disk.low": ["freeBytes"],
  "disk.recovered": ["freeBytes"],
  "disk.stalled": ["syncedIndex", "lastIndex"],
  "disk.forgot": ["reason"],
  "log.conflict": ["peer", "index"],
  "queue.stalled": ["reason"],
  "log.truncated": ["from"],
  "log.trimmed": ["logStartOffset"],
  "log.closed": ["reason"],
  "log.unknown": ["path"],
  "log.listRepaired": ["note"],
  "segment.sealed": ["file"],
  "segment.deleted": ["file", "why"],
  "segment.compressed": ["file", "bytes", "storedBytes"],
  "segment.uploaded": ["object"],
  "segment.rebuilt": ["file", "what"],
  "remote.delayed": ["reason"],
  "remote.unknown": ["first", "objects", "place"],
  "period.started": ["timestamp"],
  "compaction.finished": ["upTo", "recordsDropped"],
  "upkeep.delayed": ["reason"],
  "error.unexpected": ["error"],
  "keys.rebuilding": ["reason"],
  "entry.damaged": ["index", "file", "position"],
  "entry.repaired": ["index", "from"],
  "entry.unrepaired": ["reason", "fix"],
  "entry.discarded": ["index"],
  "snapshot.taken": ["upTo"],
  "state.saved": ["logStartOffset", "bytes"],
  "snapshot.damaged": ["file", "reason"],
  "snapshot.sending": ["to", "lastIndex", "totalBytes"],
  "snapshot.received": ["from", "lastIndex"],
  "snapshot.installed": ["lastIndex"],
  "snapshot.refused": ["reason"],
  "snapshot.mended": ["from", "lastIndex"],
} as const satisfies Partial<Record<TraceEventName, readonly string[]>>;

type RequiredFact<Name> = Name extends keyof typeof REQUIRED_FACTS
  ? (typeof REQUIRED_FACTS)[Name][number]
  : never;

export type FactsOf<Name> = TraceFacts & Readonly<Record<RequiredFact<Name>, Fact>>;

/** The names of the trace events that have no required fields. */
export type PlainEventName = Exclude<TraceEventName, keyof typeof REQUIRED_FACTS>;

/** Any trace event, together with its required fields. */
export type EventWithFacts = {
  [Name in TraceEventName]: { readonly event: Name; readonly facts: FactsOf<Name> };
}[TraceEventName];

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
