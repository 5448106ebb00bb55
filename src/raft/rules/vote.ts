/** The last entry of a log. An empty log has index 0 and term 0. */
export interface LastEntry {
  readonly index: number;
  readonly term: number;
}

/** The node that is asked for its vote. */
export interface Voter {
  readonly currentTerm: number;
  /** The candidate that got its vote in `currentTerm`, which may be itself; absent: none did. */
  readonly votedFor: string | undefined;
  readonly last: LastEntry;
}

/** The node that asks, as its RequestVote describes it. */
export interface Candidate {
  readonly candidateId: string;
  readonly term: number;
  readonly last: LastEntry;
}

/**
 * Whether the candidate's log is at least as up-to-date as the voter's (section 5.4.1). The log
 * whose last entry has the later term is more up-to-date; with equal terms, the longer one is.
 */
export function isUpToDate(candidate: LastEntry, voter: LastEntry): boolean {
  if (candidate.term !== voter.term) return candidate.term > voter.term;
  return candidate.index >= voter.index;
}

/**
 * RequestVote, receiver (Figure 2). A voter votes for one candidate in a term, who may ask again,
 * and only for one that is in the voter's term and whose log is at least as up-to-date as its own.
 *
 * The caller has adopted a newer term already, so `candidate.term` is at most `voter.currentTerm`.
 * It also stores the vote and answers.
 *
 * @returns why the voter refuses, in any words; `undefined` if it grants its vote.
 */
export function whyNoVote(voter: Voter, candidate: Candidate): string | undefined {
  const { currentTerm, votedFor } = voter;
  if (candidate.term < currentTerm) return "term is older";
  if (votedFor !== undefined && votedFor !== candidate.candidateId) return "vote is given";
  return isUpToDate(candidate.last, voter.last) ? undefined : "log is behind";
}
