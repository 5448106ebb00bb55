import type { NodeId } from "./brand.ts";
import { coversLog } from "./partition-name.ts";

/**
 * A *moment* is a named point in a node's code at which a test can inject a fault. This table says
 * when a node reaches each moment. docs/reference/failpoints.md has the details.
 */
const CAUSES = {
  "append.stamped": "a leader accepts records",
  "append.leaderSynced": "a leader syncs records that it has accepted",
  "append.followerSynced": "a follower syncs records, so the cluster needs more than one node",
  "append.committed": "a leader commits records that it has accepted",
  "vote.saved": "a node votes in an election, for example after the leader is killed",
  "election.won": "a node wins an election, for example after the leader is killed",
  "segment.rolled": "a segment is full; a small segmentBytes makes that happen sooner",
  "snapshot.saved": "retention, a trim or a compaction lets a node delete a segment",
  "truncation.halfway": "retention, a trim or a compaction lets a node delete a segment",
  "snapshot.halfway": "a node needs entries that the leader deleted while that node was down",
  "job.dealt": "a queue gives a job to a worker",
  "job.finished": "a worker has finished a job of a queue",
} as const;

export type MomentName = keyof typeof CAUSES;

export const MOMENT_NAMES = Object.keys(CAUSES) as readonly MomentName[];

/** The data that a node reports about the batch of records in one append. */
type BatchFacts = {
  /** The offset of the batch's first record. */
  readonly offset: number;
  readonly records: number;
  readonly index: number;
  readonly term: number;
};

type JobFacts = {
  readonly queue: string;
  readonly offset: number;
  readonly attempt: number;
};

/**
 * The data that a node reports at each moment (a point in its code at which a test can inject a
 * fault). `lastIndex` is the last entry that a snapshot covers.
 */
export interface MomentFacts {
  "append.stamped": BatchFacts;
  "append.leaderSynced": BatchFacts;
  "append.followerSynced": BatchFacts;
  "append.committed": BatchFacts;
  "vote.saved": { readonly term: number; readonly votedFor: string };
  "election.won": { readonly term: number };
  "segment.rolled": { readonly file: string; readonly offset: number };
  "snapshot.saved": { readonly lastIndex: number };
  "truncation.halfway": { readonly lastIndex: number };
  "snapshot.halfway": {
    readonly from: string;
    readonly lastIndex: number;
    readonly bytes: number;
    readonly totalBytes: number;
  };
  "job.dealt": JobFacts;
  "job.finished": JobFacts;
}

/** A report that a node has reached a named point in its code at which a fault can be injected. */
export interface FailpointHit {
  readonly name: MomentName;
  readonly node: NodeId;
  /** The name of the log. */
  readonly log: string;
  readonly facts: Readonly<Record<string, string | number>>;
}

/**
 * A node calls this function at each named point (moment) at which a test can inject a fault. If a
 * failpoint kills the node there, the call does not return.
 */
export type FailpointHook = <Name extends MomentName>(name: Name, facts: MomentFacts[Name]) => void;

/** What a failpoint does to the node. `disconnect` ends the node's connections to its clients. */
export const FAILPOINT_ACTIONS = ["kill", "pause", "disconnect"] as const;

export type FailpointAction = (typeof FAILPOINT_ACTIONS)[number];

/** Says where in a node's code (`moment`) a failpoint injects its fault, and which fault. */
export interface FailpointRule {
  readonly moment: MomentName;
  /** If undefined, every node matches. */
  readonly node?: string | undefined;
  /** A topic, or one partition such as `orders@0`. If undefined, every log matches. */
  readonly log?: string | undefined;
  /** The number of matching occurrences that pass before the failpoint fires. */
  readonly skip: number;
  readonly action: FailpointAction;
}

/** Counts how often the nodes reach the point in their code (the moment) that a failpoint names. */
export class FailpointCounter {
  readonly rule: FailpointRule;
  #matched = 0;
  /**
   * Counts the times that the rule's moment was reached, but on a node or in a log that the rule
   * does not select.
   */
  readonly #elsewhere = new Map<string, number>();

  constructor(rule: FailpointRule) {
    this.rule = rule;
  }

  /** Counts that a node has reached a moment, and returns whether the failpoint should fire. */
  count({ log, name, node }: FailpointHit): boolean {
    const { rule } = this;
    if (name !== rule.moment) return false;
    const isLog = rule.log === undefined || coversLog(rule.log, log);
    if (isLog && (rule.node ?? node) === node) return ++this.#matched > rule.skip;
    const place = isLog ? `on ${node}` : `in the log ${log}`;
    this.#elsewhere.set(place, (this.#elsewhere.get(place) ?? 0) + 1);
    return false;
  }

  /** Explains why the failpoint has not fired, for an error message. */
  get seen(): string {
    const { moment, skip } = this.rule;
    const others = [...this.#elsewhere].map(([place, count]) => `${times(count)} ${place}`);
    if (this.#matched > 0) return `it passed ${times(this.#matched)}, and skip is ${skip}`;
    if (others.length > 0) return `it passed only ${others.join(" and ")}`;
    return `it comes when ${CAUSES[moment]}, and that has not happened since it was armed`;
  }
}

/** The failpoints of one cluster that have not fired yet. */
export class ArmedFailpoints {
  readonly #armed = new Map<FailpointCounter, (hit: FailpointHit) => void>();

  /** The rules, in the order in which they were armed. */
  get rules(): readonly FailpointRule[] {
    return [...this.#armed.keys()].map(({ rule }) => rule);
  }

  /** Adds a failpoint. `fire` is called once, when the conditions of `counter.rule` are met. */
  arm(counter: FailpointCounter, fire: (hit: FailpointHit) => void): void {
    this.#armed.set(counter, fire);
  }

  disarm(counter: FailpointCounter): void {
    this.#armed.delete(counter);
  }

  /**
   * Tells all failpoints that a node has reached a moment, and returns the rule of the one that
   * fires, if any. If several match, only the oldest fires, and the others wait for the next time.
   */
  pass(hit: FailpointHit): FailpointRule | undefined {
    const [due] = [...this.#armed].filter(([counter]) => counter.count(hit));
    if (due === undefined) return undefined;
    const [counter, fire] = due;
    this.#armed.delete(counter);
    fire(hit);
    return counter.rule;
  }
}

/** Returns a text such as `append.committed on n1 in the log orders`. */
export function placeText({ log, moment, node }: Omit<FailpointRule, "action" | "skip">): string {
  const onNode = node === undefined ? "" : ` on ${node}`;
  return `${moment}${onNode}${log === undefined ? "" : ` in the log ${log}`}`;
}

function times(count: number): string {
  return count === 1 ? "once" : `${count} times`;
}
