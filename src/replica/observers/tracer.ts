import { LogIndex, type NodeId, Term } from "../../common/brand.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { DEFAULT_LOG, isDefaultLog, type LogRef } from "../../common/log-id.ts";
import type { Membership } from "../../common/membership.ts";
import type { Clock } from "../../common/platform.ts";
import type {
  EventWithFacts,
  FactsOf,
  PlainEventName,
  TraceEvent,
  TraceEventName,
  TraceFacts,
} from "../../common/trace.ts";
import type { LogTerms, Message, RaftStatus } from "../../raft/index.ts";
import type { FrameRun } from "../../storage/types.ts";
import { EventRing } from "./event-ring.ts";
import { MessageRecorder, WATCHED_FOR_MS } from "./message-recorder.ts";

/** The number of events that are kept, which is enough for an election or two and their causes. */
export const RECORDED_EVENTS = 4096;

/** Records what happens in one log of one node as numbered trace events. */
export class Tracer {
  readonly #node: NodeId;
  readonly #clock: Clock;
  readonly #sink: (event: TraceEvent) => void;
  /** Whether events for every group of entries are traced, not only state changes. */
  readonly detailed: boolean;
  readonly #log: LogRef | undefined;
  readonly #events: EventRing<TraceEvent>;
  /** The recordings of messages, with and without heartbeats. All watchers share these two. */
  readonly #recorders = new Map<boolean, MessageRecorder>();
  /** Whether somebody watches the Raft messages. */
  isWatched = false;
  /** The current term, which is included in every event. */
  term = Term(0);

  constructor(
    node: NodeId,
    clock: Clock,
    sink: (event: TraceEvent) => void,
    detailed: boolean,
    log = DEFAULT_LOG,
    size = RECORDED_EVENTS,
  ) {
    // The events of the default log do not name their log.
    this.#log = isDefaultLog(log) ? undefined : log;
    this.#events = new EventRing(size);
    this.detailed = detailed;
    this.#node = node;
    this.#clock = clock;
    this.#sink = sink;
  }

  /** Traces an event on the hot path. Does nothing unless details are traced. */
  detail(event: PlainEventName, facts: TraceFacts): void {
    if (this.detailed) this.trace(event, facts);
  }

  trace(event: PlainEventName): void;
  trace<Name extends TraceEventName>(event: Name, facts: FactsOf<Name>): void;
  trace(event: TraceEventName, facts: TraceFacts = {}): void {
    this.#record(event, facts);
  }

  /** Traces an event whose name and facts are in one object, as the Raft core reports them. */
  add({ event, facts }: EventWithFacts): void {
    this.#record(event, facts);
  }

  /** Traces an exception. The stack may quote secrets, so it goes only to the node's own output. */
  exception(error: string, stack: string): void {
    this.#record("error.unexpected", { error }, { stack });
  }

  /**
   * @param privateFacts facts for the node's own output, left out of the trace that clients read
   */
  #record(event: TraceEventName, facts: TraceFacts, privateFacts?: TraceFacts): void {
    const time = this.#clock.nowMs();
    const named = this.#log && { log: this.#log.name, logId: this.#log.id };
    const traced = {
      seq: this.#events.lastSeq + 1,
      node: this.#node,
      time,
      term: this.term,
      event,
      facts: named === undefined ? facts : withLogOption(facts, named.log),
      ...named,
    };

    this.#events.add(traced);
    if (this.isWatched) {
      for (const recorder of this.#recorders.values()) recorder.traced(event, this.term, facts);
    }
    this.#sink(privateFacts ? { ...traced, facts: { ...traced.facts, ...privateFacts } } : traced);
  }

  /** Returns the recorded events after `afterSeq`, oldest first. */
  recorded(afterSeq = 0): readonly TraceEvent[] {
    return this.#events.after(afterSeq);
  }

  /** Begins or prolongs a recording of the Raft messages. */
  watchMessages(withHeartbeats: boolean, durableIndex: number): MessageRecorder {
    const recorder =
      this.#recorders.get(withHeartbeats) ??
      new MessageRecorder(this.#node, this.#clock, withHeartbeats, durableIndex);
    recorder.askedMs = this.#clock.nowMs();
    this.#recorders.set(withHeartbeats, recorder);
    this.isWatched = true;
    return recorder;
  }

  /** Records a message that this node sends, and ends the recordings whose watchers have gone. */
  sent(to: NodeId, message: Message, raft: RaftStatus, run?: FrameRun): void {
    for (const [key, recorder] of this.#recorders) {
      if (this.#clock.nowMs() - recorder.askedMs > WATCHED_FOR_MS) this.#recorders.delete(key);
      else recorder.sent(to, message, raft, run);
    }
    this.isWatched = this.#recorders.size > 0;
  }
}

/**
 * Adds the log's name to every command that the facts suggest, so that the command does not act on
 * the default log.
 */
function withLogOption(facts: TraceFacts, log: string): TraceFacts {
  const named = { ...facts };
  for (const [key, fact] of Object.entries(facts)) {
    if (typeof fact === "string") named[key] = withLogFlag(fact, log);
  }
  return named;
}

/**
 * Formats the terms of a whole log as one fact of a trace event. `0@0 1x12 4x3` is a log that
 * begins after entry 0 of term 0 and holds twelve entries of term 1, then three of term 4.
 */
export function termRunsText({ prev, runs }: LogTerms): string {
  return [`${prev.index}@${prev.term}`, ...runs.map(({ term, count }) => `${term}x${count}`)].join(
    " ",
  );
}

/** Parses the output of `termRunsText`. Throws if the text has another form. */
export function parseTermRuns(text: string): LogTerms {
  const [prev = "", ...runs] = text.split(" ");
  const [index, term] = prev.split("@").map(Number);
  return {
    prev: { index: LogIndex(index ?? Number.NaN), term: Term(term ?? Number.NaN) },
    runs: runs.map((run) => {
      const [ofTerm, count] = run.split("x").map(Number);
      return { term: Term(ofTerm ?? Number.NaN), count: count ?? Number.NaN };
    }),
  };
}

/** This many characters of a disk id are enough to tell the disks of one node apart. */
const DISK_ID_LENGTH = 8;

/** Returns the members as the facts of a trace event. */
export function memberFacts({ learners = [], nodes = [], outgoing, voters }: Membership) {
  const disks = nodes.flatMap(({ diskId, nodeId }) =>
    diskId === undefined ? [] : [`${nodeId}:${diskId.slice(0, DISK_ID_LENGTH)}`],
  );
  return {
    voters: voters.join(", "),
    outgoing: outgoing?.join(", "),
    learners: learners.join(", ") || undefined,
    disks: disks.join(", ") || undefined,
  };
}
