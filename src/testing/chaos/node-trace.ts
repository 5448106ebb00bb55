import { type NodeId, Term } from "../../common/brand.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { exactName, type PartitionName } from "../../common/partition-name.ts";
import { TRACE_EVENT_NAMES, type TraceEvent, type TraceEventName } from "../../common/trace.ts";
import { parseObject } from "../sim/campaign/trace-file.ts";
import { LEADERSHIP_ENDS } from "../sim/checkers/leaders.ts";

const NAMES: ReadonlySet<string> = new Set(TRACE_EVENT_NAMES);
/** The fields of a log line that are not facts of its event. */
const COMMON_FIELDS: ReadonlySet<string> = new Set([
  "level",
  "time",
  "node",
  "pid",
  "hostname",
  "seq",
  "log",
  "logId",
  "atMs",
  "term",
  "event",
  "msg",
  "err",
]);

/** Collects the trace of real nodes from their JSON output, and tracks the current leaders. */
export class NodeTrace {
  readonly #events: TraceEvent[] = [];
  /** The newest name of each log. The maps have keys that an extension does not change. */
  readonly #names = new Map<PartitionName, string>();
  /** For each log, the nodes that claim to lead it, with their terms. */
  readonly #leaderTerms = new Map<string, Map<NodeId, number>>();

  /** Adds a line of the log of `nodeId`. Lines that are not trace events are ignored. */
  add(nodeId: NodeId, line: string): void {
    const event = traceEventOf(nodeId, line);
    if (event === undefined) return;
    this.#events.push(event);
    const { log = DEFAULT_LOG_NAME } = event;
    this.#names.set(exactName(log), log);
    const terms = this.#leaderTerms.getOrInsertComputed(exactName(log), () => new Map());
    if (event.event === "leader.ready") terms.set(nodeId, event.term);
    else if (LEADERSHIP_ENDS.has(event.event)) terms.delete(nodeId);
  }

  /** Records that the node's process has ended, which it may do without a log line. */
  ended(nodeId: NodeId): void {
    for (const terms of this.#leaderTerms.values()) terms.delete(nodeId);
  }

  /** The node that leads the newest term of the default log. */
  get leader(): NodeId | undefined {
    return this.leadersOf(DEFAULT_LOG_NAME)[0];
  }

  /** Returns the nodes that claim to lead the log, beginning with the newest term. */
  leadersOf(log: string): readonly NodeId[] {
    const terms = [...(this.#leaderTerms.get(exactName(log)) ?? [])];
    return terms.sort(([, a], [, b]) => b - a).map(([nodeId]) => nodeId);
  }

  /** The names of the logs that the nodes have mentioned. */
  get logs(): readonly string[] {
    return [...this.#names.values()];
  }

  /** All events, sorted by time. The events of one node keep the order of its output. */
  get events(): readonly TraceEvent[] {
    const latest = new Map<NodeId, number>();
    const monotonic = this.#events.map((event) => {
      // A wall clock may be set back, but the order of the lines in a log is certain.
      const time = Math.max(event.time, latest.get(event.node) ?? 0);
      latest.set(event.node, time);
      return { ...event, time };
    });
    return monotonic.sort((a, b) => a.time - b.time);
  }
}

function traceEventOf(node: NodeId, line: string): TraceEvent | undefined {
  const fields = parseObject(line) ?? {};
  const { event, log, logId, seq, time, term } = fields;
  if (typeof event !== "string" || !NAMES.has(event)) return undefined;
  if (typeof seq !== "number" || typeof time !== "number" || typeof term !== "number") {
    return undefined;
  }

  const facts: Record<string, string | number | boolean | undefined> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (!COMMON_FIELDS.has(name) && isPlain(value)) facts[name] = value;
  }

  return {
    seq,
    node,
    ...(typeof log === "string" && typeof logId === "string" && { log, logId }),
    // This converts milliseconds since 1970 to the driver's clock.
    time: time - performance.timeOrigin,
    term: Term(term),
    event: event as TraceEventName,
    facts,
  };
}

function isPlain(value: unknown): value is string | number | boolean {
  return typeof value === "string" || typeof value === "number" || typeof value === "boolean";
}
