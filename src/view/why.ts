import { joinNames } from "../common/event-text.ts";
import type { NodeView, SceneHistory } from "./history.ts";
import { Moment } from "./moment.ts";
import { refusalText } from "./vote-refusals.ts";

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
    return this.viewOf(node).process === "up";
  }

  /** Whether the messages of `sender` arrive at `node`. */
  hears(node: string, sender: string): boolean {
    return !this.#cut.has(`${sender}>${node}`);
  }

  /** Whether the two nodes can send to each other. */
  reach(one: string, other: string): boolean {
    const isCut = !this.hears(one, other) || !this.hears(other, one);
    return one === other || (this.runs(one) && this.runs(other) && !isCut);
  }

  /** The nodes that a node can talk to, itself included. */
  reached(node: string): readonly string[] {
    return this.nodes.filter((other) => this.reach(node, other));
  }

  /** Says why `other` does not answer `node`. Returns undefined if it does answer. */
  trouble(node: string, other: string): string | undefined {
    const { process = "not known yet" } = this.viewOf(other);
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
  const source = "src/raft/commit.ts (Raft paper, sections 5.3 and 5.4.2)";
  const view = moment.viewOf(node);
  const answer = (reason: string, facts: readonly string[] = []) => ({ reason, facts, source });
  if (index < (view.firstIndex ?? 1))
    return answer(`It was committed, and a snapshot has replaced it on ${node}.`);
  if (index > (view.lastIndex ?? 0))
    return answer(`${node} has no entry ${index}: its log ends with ${view.lastIndex ?? 0}.`);
  const term = termAt(view, index);
  const having = moment.nodes.filter((other) => {
    const { durableIndex = 0, firstIndex = 1, terms } = moment.viewOf(other);
    // The snapshot of that node has the committed entry, which may not be this one.
    if (index < firstIndex) return index <= (view.commitIndex ?? 0);
    return (
      durableIndex >= index && (terms === undefined || termAt(moment.viewOf(other), index) === term)
    );
  });
  const synced = `${joinNames(having) || "No node"} synced it; ${moment.majorityText}.`;
  const rival = moment.nodes.find((other) => {
    const { commitIndex = 0, firstIndex = 1 } = moment.viewOf(other);
    const otherTerm = termAt(moment.viewOf(other), index);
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
  const { reason, facts } = whyPending(moment, { node, index, term, having, synced, rival });
  return answer(reason, facts);
}

/** An entry that its node does not know to be committed. */
interface Pending {
  readonly node: string;
  readonly index: number;
  readonly term: number | undefined;
  /** The nodes that have synced it, and a sentence that names them. */
  readonly having: readonly string[];
  readonly synced: string;
  /** A node that has committed another entry at this index. */
  readonly rival: string | undefined;
}

function whyPending(moment: ClusterMoment, entry: Pending): Omit<Answer, "source"> {
  const { node, index, term, having, synced, rival } = entry;
  const answer = (reason: string, facts: readonly string[] = [synced]) => ({ reason, facts });
  const { leader } = moment;
  const hasCommitted = (other: string) =>
    index <= (moment.viewOf(other).commitIndex ?? 0) && moment.termAt(other, index) === term;
  if (moment.nodes.some(hasCommitted))
    return answer(`It is committed. ${node} has not heard of it yet.`, [
      leader === undefined
        ? "The next leader tells it."
        : (moment.trouble(leader, node) ?? `The next message of ${leader} tells it.`),
    ]);
  const leaderTerm = leader === undefined ? undefined : moment.termAt(leader, index);
  const isOlder = leader !== undefined && term !== undefined && term < moment.termOf(leader);
  if (isOlder && leaderTerm !== undefined && leaderTerm !== term)
    return answer(
      `No: the leader ${leader} has another entry ${index}, of term ${leaderTerm}. ` +
        `${node} removes its own when that one arrives.`,
    );
  if (rival !== undefined)
    return answer(`No: ${rival} has committed another entry ${index}. ${node} loses its own.`);
  if (leader === undefined)
    return answer("No node leads, and only a leader commits.", [synced, ...withoutLeader(moment)]);
  const { firstIndex = 1, lastIndex = 0, term: led } = moment.viewOf(leader);
  if (index < firstIndex)
    return answer(
      `An entry ${index} is committed, and a snapshot has replaced it on ${leader}. ` +
        `${node} has not heard yet whether it is this one.`,
      [],
    );
  if (isOlder && index > lastIndex)
    return answer(
      `No: it is of term ${term}, and the leader ${leader} does not have it. ` +
        `${node} removes it when the leader's entries arrive.`,
    );
  if (isOlder && moment.isMajority(having))
    return answer(
      `A majority has it, but it is of term ${term}, and ${leader} leads term ${led}. A ` +
        "leader commits earlier terms only together with an entry of its own.",
    );
  const troubles = moment.known.flatMap((other) => moment.trouble(leader, other) ?? []);
  const reason = moment.isMajority(having)
    ? `A majority has it on disk, but the leader ${leader} has not heard that yet.`
    : "Not enough nodes have it on disk yet.";
  return answer(reason, [synced, ...troubles]);
}

function withoutLeader(moment: ClusterMoment): readonly string[] {
  const { running, majorityText } = moment;
  if (running.length === 0) return [`No node runs; ${majorityText}.`];
  const run = `${joinNames(running)} ${running.length === 1 ? "runs" : "run"}`;
  if (!moment.isMajority(running)) return [`Only ${run}; ${majorityText}.`];
  const canElect = running.some((node) => moment.isMajority(moment.reached(node)));
  return [canElect ? `${run}, and can elect one.` : `${run}, but none reaches a majority.`];
}

function whyLeader(moment: ClusterMoment, node: string): Answer {
  const source = "src/raft/election.ts (Raft paper, sections 5.2 and 5.4.1)";
  const view = moment.viewOf(node);
  const answer = (reason: string, facts: readonly string[] = []) => ({ reason, facts, source });
  const trouble = moment.runs(node) ? undefined : `${node} is ${view.process ?? "not known yet"}.`;
  if (trouble !== undefined) return answer(trouble);
  const { leader } = moment;
  if (view.role === "leader") {
    const voters = votesFor(moment, node, view.term ?? 0);
    const votes =
      voters.length === 0 ? [] : [`${joinNames([node, ...voters].sort())} voted for it.`];
    const isAlone = !moment.isMajority(moment.reached(node));
    const twin = moment.running.find(
      (other) =>
        other !== node &&
        moment.viewOf(other).role === "leader" &&
        moment.termOf(other) === view.term,
    );
    if (twin !== undefined)
      return answer(`${twin} leads term ${view.term} too. That must never happen.`, votes);
    if (leader !== node)
      return answer(
        `It only believes so. ${leader} leads term ${moment.viewOf(leader ?? "").term}, which is ` +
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
  if (leader !== undefined && moment.hears(node, leader))
    return answer(`${leader} leads, and ${node} hears from it. It campaigns only after a silence.`);
  const refusals = refusalsOf(moment, node);
  const reached = moment.reached(node);
  if (!moment.isMajority(reached))
    return answer(
      `It reaches only ${joinNames(reached)}; ${moment.majorityText}.`,
      moment.known.flatMap((other) => moment.trouble(node, other) ?? []),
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
  for (const { event, facts, node: voter = "" } of history.eventsBetween(
    nowMs - RECENT_MS,
    nowMs,
  )) {
    if (facts["candidateId"] !== node) continue;
    if (event === "vote.granted") latest.delete(voter);
    if (event === "vote.refused")
      latest.set(voter, `${voter} refused: ${refusalText(String(facts["reason"]), node)}.`);
  }
  return [...latest.values()];
}

/** The explanation of each reason that `segments info` gives. */
const SEGMENT_TEXTS: Readonly<Record<string, string>> = {
  active: "New entries are written here.",
  "not sealed yet": "It is full, and its last entries are not committed yet.",
  "no snapshot covers it": "No snapshot covers its entries yet, so a new node would need them.",
  retained: "The settings for retention keep it.",
  unprocessed: "Retention waits until queues, groups or a program have processed its records.",
  "held back for a follower": "A follower that is behind still needs its entries.",
  "pinned by a transfer": "A snapshot that is being sent needs it.",
  "waits for compaction": "It is compacted next.",
  compacted: "It holds only the newest record of each key.",
  "goes next": "Nothing keeps it: it is deleted next.",
};

function whySegment(moment: ClusterMoment, node: string, file: string): Answer {
  const source = "src/runtime/replica/maintenance/retention.ts";
  const { segments = [], snapshotIndex = 0 } = moment.viewOf(node);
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
  const { process, appliedIndex = 0 } = moment.viewOf(node);
  if (process !== "up") return answer(`${node} is ${process ?? "not known yet"}.`);
  const { leader } = moment;
  if (leader === undefined)
    return answer(
      "No node leads, and only a leader knows what is committed.",
      withoutLeader(moment),
    );
  if (!moment.reach(node, leader))
    return answer(`${node} asks the leader ${leader} what is committed, and does not reach it.`);
  const { ready, commitIndex = 0, term } = moment.viewOf(leader);
  if (!moment.isMajority(moment.reached(leader)))
    return answer(
      `${leader} must hear from a majority that it still leads, and reaches only ` +
        `${joinNames(moment.reached(leader))}.`,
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
