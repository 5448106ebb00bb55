import type { Part } from "../../../src/labs/raft/plan.ts";
import { type Edits, solutionOf } from "../whole-solution.ts";

export type { Edits };

export function solution(name: string, edits: Edits = {}): string {
  return solutionOf("raft", "/** Starts a node", name, edits);
}

const STALE_RESULT = "if (message.term < this.term) return;";
const UP_TO_DATE = "lastLogTerm === this.lastTerm ? isLong : lastLogTerm > this.lastTerm";
const OWN_TERM = " && this.termAt(index) === this.term";
const BATCH = "slice(prevLogIndex - this.baseIndex)";
const KEEPS_REST = "this.termAt(index) === lastIncludedTerm";

export const WITH_NO_OP: Edits = { "= 0; } this.broadcast();": "= 0; } this.propose(null!);" };
export const SINGLE_ENTRIES: Edits = { [BATCH]: `${BATCH}.slice(0, 1)` };

/** Classic mistakes, as edits of the plain solution, by the part that must find them. */
export const MISTAKES: Readonly<Record<Part, Readonly<Record<string, Edits>>>> = {
  elections: {
    "has a fixed election timeout": { "150 * this.host.random()": "50" },
    "sends only one heartbeat": { "this.host.setTimer(50);": "" },
    "floods the network with heartbeats": { "setTimer(50)": "setTimer(1)" },
    "does not reset its timer on a heartbeat": {
      "this.resetTimer(); return true;": "return true;",
    },
    "does not campaign again after a split vote": { "[this.id]; this.resetTimer();": "[this.id];" },
    "votes twice in a term": { " && (this.vote ?? from) === from": "" },
    "does not vote for itself": { "this.vote = this.id;": "this.vote = null;" },
    "keeps its vote in a new term": { "this.vote = null;": "" },
    "forgets its vote on a heartbeat": { "return true;": "this.vote = null; return true;" },
    "counts votes of an earlier term": {
      [STALE_RESULT]: `if (message.type !== "RequestVoteResult") ${STALE_RESULT}`,
    },
    "counts a repeated vote twice": { " || this.votes.includes(from)": "" },
    "takes half of the nodes for a majority": { "2 * count >": "2 * count >=" },
    "keeps leading in a newer term": { 'this.role = "follower"; this.term =': "this.term =" },
  },
  replication: {
    "ignores the logs when it votes": { [UP_TO_DATE]: "true" },
    "lets the longer log win a vote": { [UP_TO_DATE]: "isLong" },
    "votes only if `term >= && index >=`": {
      [UP_TO_DATE]: "lastLogTerm >= this.lastTerm && isLong",
    },
    "accepts entries from an earlier leader": {
      "if (term < this.term) return false;": "if (term < this.term) return true;",
    },
    "ignores `prevLogTerm`": { "=== prevLogTerm": "!== undefined" },
    "always truncates on AppendEntries": { " || this.termAt(index) === entry.term": "" },
    "keeps the entries after a conflict": { "Infinity, entry": "1, entry" },
    "reports its whole log as matching": {
      "success, matchIndex });": "success, matchIndex: this.lastIndex });",
    },
    "takes a result for that of its newest request": {
      "[from]!, matchIndex)": "[from]!, this.lastIndex)",
    },
    "believes results of an earlier term": {
      [STALE_RESULT]: `if (message.type === "RequestVoteResult") ${STALE_RESULT}`,
    },
    "keeps `matchIndex` from its last leadership": { "[peer] = 0": "[peer] ??= 0" },
    "commits an earlier term by counting (Figure 8)": { [OWN_TERM]: "" },
    "relies on a no-op against Figure 8": { ...WITH_NO_OP, ...SINGLE_ENTRIES, [OWN_TERM]: "" },
    "commits beyond the last new entry": {
      ...SINGLE_ENTRIES,
      "leaderCommit, matchIndex": "leaderCommit, this.lastIndex",
    },
    "commits beyond a large batch, after a long step back": {
      [BATCH]: `${BATCH}.slice(0, 64)`,
      "this.nextIndex[from]! - 1": "1",
      "leaderCommit, matchIndex": "leaderCommit, this.lastIndex",
    },
    "waits for all followers": { "this.isMajority(copies)": "copies > this.peers.length" },
    "never lowers `nextIndex`": {
      "this.nextIndex[from]! - 1); return this.replicate(from);": "this.nextIndex[from]!); return;",
    },
    "always sends its whole log": { "this.nextIndex[peer]! - 1": "0" },
  },
  persistence: {
    "does not save the term": { "saved?.term ?? 0": "0" },
    "does not save a term that it learns": { "null; this.save();": "null;" },
    "does not save the vote": { "vote: this.vote": "vote: null" },
    "does not save the log": { "log: this.log": "log: []" },
    "does not save when it campaigns": { "this.id; this.save();": "this.id;" },
    "does not save its own entries as a leader": { "command }); this.save();": "command });" },
    "saves its log only when the length changes": {
      "if (success) {": "if (success) { const { length } = this.log;",
      "entries.length > 0": "this.log.length !== length",
    },
    "sends its vote before it saves": {
      "from; this.save();": "from;",
      "voteGranted });": "voteGranted }); this.save();",
    },
    "acknowledges entries before it saves": {
      "if (entries.length > 0) this.save();": "",
      "success, matchIndex });": "success, matchIndex }); this.save();",
    },
    "takes its saved log for committed": {
      "this.restore(this.base);": "this.restore(this.base); this.commit(this.lastIndex);",
    },
  },
  snapshots: {
    "never truncates its log": { "const lastIncludedTerm =": "return; const lastIncludedTerm =" },
    "drops the entries after its own snapshot": {
      "this.log = this.log.slice(index - this.baseIndex);": "this.log = [];",
    },
    "gives a snapshot its current term": { "= this.termAt(index)!": "= this.term" },
    "forgets the snapshot's term when it votes": {
      "this.termAt(this.lastIndex)!": "this.log.at(-1)?.term ?? 0",
    },
    "never sends a snapshot": {
      'this.host.send(peer, { type: "InstallSnapshot", term, snapshot })': "",
    },
    "installs an older snapshot": {
      " && index > this.commitIndex) { const keepsRest": ") { const keepsRest",
    },
    "takes a result for that of its newest snapshot": {
      "{ success: true, ...message }": `{ success: true, ...message,
        ...(message.type === "InstallSnapshotResult" && { matchIndex: this.baseIndex }) }`,
    },
    "drops matching entries after a received snapshot": { [KEEPS_REST]: "false" },
    "keeps conflicting entries after a received snapshot": { [KEEPS_REST]: "true" },
    "does not save a received snapshot": { "= snapshot; this.save();": "= snapshot;" },
    "does not restore its snapshot after a crash": {
      "this.restore(this.base);": "this.commitIndex = this.lastApplied = this.baseIndex;",
    },
  },
};
