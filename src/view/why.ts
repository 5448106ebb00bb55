import { listed } from "../common/event-text.ts";
import type { NodeView, SceneHistory } from "./history.ts";
import { Moment } from "./moment.ts";

/** What people ask when something does not happen. */
export type Question =
  /** Why is this entry not committed, or why is it? */
  | { readonly kind: "entry"; readonly node: string; readonly index: number }
  /** Why is this node the leader, or why not? */
  | { readonly kind: "leader"; readonly node: string }
  /** Why does this segment still exist? */
  | { readonly kind: "segment"; readonly node: string; readonly file: string }
  /** Why does a linearizable read at this node wait, or why would it not? */
  | { readonly kind: "read"; readonly node: string };

export interface Answer {
  /** The reason in one sentence or two. */
  readonly reason: string;
  /** The facts from which the reason follows. */
  readonly facts: readonly string[];
  /** The source file that makes this decision, and the section of the Raft paper. */
  readonly source: string;
}

/** A moment that also knows which nodes can reach each other. */
class ClusterMoment extends Moment {
  readonly #cut = this.history.cutLinksAt(this.timeMs);

  runs(node: string): boolean {
    return this.of(node).process === "up";
  }

  /** Whether the two nodes can send to each other. */
  reach(one: string, other: string): boolean {
    const isCut = this.#cut.has(`${one}>${other}`) || this.#cut.has(`${other}>${one}`);
    return one === other || (this.runs(one) && this.runs(other) && !isCut);
  }

  /** The nodes that a node can talk to, itself included. */
  reached(node: string): readonly string[] {
    return this.nodes.filter((other) => this.reach(node, other));
  }

  /** Says why `other` does not answer `node`. Returns undefined if it does answer. */
  trouble(node: string, other: string): string | undefined {
    const { process = "not known yet" } = this.of(other);
    if (process !== "up") return `${other} is ${process}.`;
    return this.reach(node, other) ? undefined : `The link between ${node} and ${other} is cut.`;
  }
}

export function why(history: SceneHistory, nowMs: number, question: Question): Answer {
  const moment = new ClusterMoment(history, nowMs);
  switch (question.kind) {
    case "entry":
      return whyEntry(moment, question.node, question.index);
    case "leader":
      return whyLeader(moment, question.node);
    case "segment":
      return whySegment(moment, question.node, question.file);
    case "read":
      return whyRead(moment, question.node);
  }
}

function termAt({ terms = [] }: NodeView, index: number): number | undefined {
  return terms.findLast(([first]) => first <= index)?.[1];
}

function whyEntry(moment: ClusterMoment, node: string, index: number): Answer {
  const source = "src/raft/commit.ts (Raft paper, section 5.4.2)";
  const view = moment.of(node);
  const answer = (reason: string, facts: readonly string[] = []) => ({ reason, facts, source });
  if (index < (view.firstIndex ?? 1))
    return answer(`It was committed, and a snapshot has replaced it on ${node}.`);
  if (index > (view.lastIndex ?? 0))
    return answer(`${node} has no entry ${index}: its log ends with ${view.lastIndex ?? 0}.`);
  const term = termAt(view, index);
  const having = moment.nodes.filter((other) => {
    const { durableIndex = 0, terms } = moment.of(other);
    return (
      durableIndex >= index && (terms === undefined || termAt(moment.of(other), index) === term)
    );
  });
  const synced = `${listed(having) || "No node"} synced it; ${moment.majorityText}.`;
  const rival = moment.nodes.find((other) => {
    const { commitIndex = 0, firstIndex = 1 } = moment.of(other);
    const otherTerm = termAt(moment.of(other), index);
    const hasCommitted = firstIndex <= index && index <= commitIndex;
    return hasCommitted && term !== undefined && otherTerm !== undefined && otherTerm !== term;
  });
  if (index <= (view.commitIndex ?? 0) && rival !== undefined)
    return answer(
      `${node} takes it for committed, but ${rival} has committed another entry here. ` +
        "That must never happen.",
      [synced],
    );
  if (index <= (view.commitIndex ?? 0))
    return answer(
      "It is committed, so it stays: a leader had it, or a later " +
        "entry, on a majority in the term " +
        "of that entry.",
      [synced],
    );
  const { leader } = moment;
  if (leader === undefined)
    return answer("No node leads, and only a leader commits.", [synced, ...withoutLeader(moment)]);
  const leading = moment.of(leader);
  const leaderTerm = termAt(leading, index);
  if (leaderTerm !== undefined && term !== undefined && leaderTerm !== term)
    return answer(
      `No: the leader ${leader} has another entry ${index}, of term ${leaderTerm}. ` +
        `${node} removes its own when that one arrives.`,
      [synced],
    );
  if (index <= (leading.commitIndex ?? 0))
    return answer(`It is committed. ${node} has not heard of it yet.`, [
      moment.trouble(leader, node) ?? `The next message of ${leader} tells it.`,
    ]);
  if (moment.isMajority(having) && term !== undefined && term < (leading.term ?? 0))
    return answer(
      `A majority has it, but it is of term ${term}, and ${leader} leads term ${leading.term}. A ` +
        "leader commits earlier terms only together with an entry of its own.",
      [synced],
    );
  const troubles = moment.nodes.flatMap((other) => moment.trouble(leader, other) ?? []);
  return answer("Not enough nodes have it on disk yet.", [synced, ...troubles]);
}

function withoutLeader(moment: ClusterMoment): readonly string[] {
  const { running } = moment;
  if (moment.isMajority(running)) return [`${listed(running)} run, and can elect one.`];
  const few = running.length === 0 ? "No node runs" : `Only ${listed(running)} runs`;
  return [`${few}; ${moment.majorityText}.`];
}

function whyLeader(moment: ClusterMoment, node: string): Answer {
  const source = "src/raft/election.ts (Raft paper, sections 5.2 and 5.4.1)";
  const view = moment.of(node);
  const answer = (reason: string, facts: readonly string[] = []) => ({ reason, facts, source });
  const trouble = moment.runs(node) ? undefined : `${node} is ${view.process ?? "not known yet"}.`;
  if (trouble !== undefined) return answer(trouble);
  const { leader } = moment;
  if (view.role === "leader") {
    const voters = votesFor(moment, node, view.term ?? 0);
    const votes = voters.length === 0 ? [] : [`${listed([node, ...voters].sort())} voted for it.`];
    const isAlone = !moment.isMajority(moment.reached(node));
    if (leader !== node)
      return answer(
        `It only believes so. ${leader} leads term ${moment.of(leader ?? "").term}, which is ` +
          `newer; ${node} steps down when it hears of it.`,
        votes,
      );
    return answer(
      `A majority voted for it in term ${view.term}.` +
        (isAlone ? " It reaches no majority any more, and steps down soon." : ""),
      votes,
    );
  }
  if (view.role === "learner") return answer("It is a learner: it gets the log, and has no vote.");
  if (view.role === "nonVoter")
    return answer("Its disk is not the one that the cluster knows, so it may not campaign.");
  if (moment.membershipOf(node) === "learner")
    return answer("It is a learner: it gets the log, and does not vote.");
  if (moment.membershipOf(node) === undefined)
    return answer("It is not a member of the cluster any more, or not yet.");
  if (leader !== undefined && moment.reach(node, leader))
    return answer(`${leader} leads, and ${node} hears from it. It campaigns only after a silence.`);
  const refusals = refusalsOf(moment, node);
  const reached = moment.reached(node);
  if (!moment.isMajority(reached))
    return answer(
      `It reaches only ${listed(reached)}; ${moment.majorityText}.`,
      moment.nodes.flatMap((other) => moment.trouble(node, other) ?? []),
    );
  if (refusals.length > 0) return answer("Others did not vote for it.", refusals);
  const dueMs = view.electionDeadline?.[1] ?? 0;
  const waits = dueMs > moment.timeMs ? ` in ${Math.round(dueMs - moment.timeMs)} ms` : " soon";
  return answer(`It hears from no leader, and campaigns${waits}.`);
}

/** Returns the nodes that voted for `node` in `term`, as far as the events show. */
function votesFor(
  { history, timeMs: nowMs }: ClusterMoment,
  node: string,
  term: number,
): readonly string[] {
  const granted = history.events.filter(
    ({ event, facts, timeMs }) =>
      event === "vote.granted" &&
      timeMs <= nowMs &&
      facts["candidateId"] === node &&
      facts["standingFor"] === term &&
      facts["preVote"] !== true,
  );
  return [...new Set(granted.flatMap(({ node: voter }) => voter ?? []))].sort();
}

/** Refused votes are mentioned for this long. */
const RECENT_MS = 3000;

function refusalsOf({ history, timeMs: nowMs }: ClusterMoment, node: string): readonly string[] {
  const latest = new Map<string, string>();
  for (const { event, facts, timeMs, node: voter = "" } of history.events)
    if (
      event === "vote.refused" &&
      facts["candidateId"] === node &&
      timeMs <= nowMs &&
      timeMs > nowMs - RECENT_MS
    )
      latest.set(voter, `${voter}: ${String(facts["reason"])}.`);
  return [...latest.values()];
}

/** The explanation of each reason that `segments info` gives. */
const SEGMENT_TEXTS: Readonly<Record<string, string>> = {
  active: "New entries are written here.",
  "not sealed yet": "It is full, and its last entries are not committed yet.",
  "no snapshot covers it": "No snapshot covers its entries yet, so a new node would need them.",
  retained: "The settings for retention keep it.",
  "held back for a follower": "A follower that is behind still needs its entries.",
  "pinned by a transfer": "A snapshot that is being sent needs it.",
  "waits for compaction": "It is compacted next.",
  compacted: "It holds only the newest record of each key.",
  "goes next": "Nothing keeps it: it is deleted next.",
};

function whySegment(moment: ClusterMoment, node: string, file: string): Answer {
  const source = "src/runtime/replica/maintenance/retention.ts";
  const { segments = [], snapshotIndex = 0 } = moment.of(node);
  const segment = segments.find((each) => each.file === file);
  if (segment === undefined) return { reason: "It does not: it was deleted.", facts: [], source };
  const { firstIndex, lastIndex, reason = "" } = segment;
  const facts = [
    `It holds entries ${firstIndex} to ${lastIndex}.`,
    snapshotIndex === 0
      ? "There is no snapshot yet."
      : `The newest snapshot covers everything up to entry ${snapshotIndex}.`,
  ];
  return { reason: SEGMENT_TEXTS[reason] ?? `${node} does not say why.`, facts, source };
}

function whyRead(moment: ClusterMoment, node: string): Answer {
  const source = "src/raft/reads.ts (Raft thesis, section 6.4)";
  const answer = (reason: string, facts: readonly string[] = []) => ({ reason, facts, source });
  const { process, appliedIndex = 0 } = moment.of(node);
  if (process !== "up") return answer(`${node} is ${process ?? "not known yet"}.`);
  const { leader } = moment;
  if (leader === undefined)
    return answer(
      "No node leads, and only a leader knows what is committed.",
      withoutLeader(moment),
    );
  if (!moment.reach(node, leader))
    return answer(`${node} asks the leader ${leader} what is committed, and does not reach it.`);
  const { ready, commitIndex = 0, term } = moment.of(leader);
  if (!moment.isMajority(moment.reached(leader)))
    return answer(
      `${leader} must hear from a majority that it still leads, and reaches only ` +
        `${listed(moment.reached(leader))}.`,
    );
  if (ready === false)
    return answer(`${leader} has not committed an entry of its term ${term} yet.`);
  if (appliedIndex < commitIndex)
    return answer(`${node} must first have everything that is committed.`, [
      `It has applied entries up to ${appliedIndex}; ${leader} committed up to ${commitIndex}.`,
    ]);
  return answer(
    "It would not wait: one round of heartbeats confirms the leader, then it is served.",
  );
}
