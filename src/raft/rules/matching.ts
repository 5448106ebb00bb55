/** The log of a follower. Its entries have the indexes 1 to `lastIndex`. */
export interface FollowerLog {
  /** 0 if the log is empty. */
  readonly lastIndex: number;
  /**
   * The term of an entry: 0 for index 0, `undefined` after `lastIndex`. Ask for none before
   * the message's `prevLogIndex`: a snapshot may have replaced it.
   */
  termAt(index: number): number | undefined;
}

/** An entry of the leader, without its payload. */
export interface Entry {
  readonly index: number;
  readonly term: number;
}

export interface Follower {
  readonly commitIndex: number;
  /** The end of its log, with the entries of the message. */
  readonly lastIndex: number;
}

/**
 * The consistency check of AppendEntries (Figure 2, receiver, step 2): whether the follower has the
 * entry that the leader has before the new ones. Entries are the same if index and term are.
 */
export function matches(log: FollowerLog, prevLogIndex: number, prevLogTerm: number): boolean {
  return log.termAt(prevLogIndex) === prevLogTerm;
}

/**
 * Where the follower must cut its log (step 3). An entry conflicts with one of the leader if it has
 * the same index and another term. Nothing else is a reason to delete: the message may be late or
 * repeated, and the follower may have acknowledged more since.
 *
 * The caller deletes that entry and all after it, and then appends what the log lacks (step 4).
 *
 * @param entries of a message that has passed `matches`, with consecutive indexes. There may be
 *   none, and they may reach beyond the end of the log.
 * @returns the index of the first entry that conflicts; `undefined` if none does.
 */
export function firstConflict(log: FollowerLog, entries: readonly Entry[]): number | undefined {
  const conflicts = ({ index, term }: Entry) => (log.termAt(index) ?? term) !== term;
  return entries.find(conflicts)?.index;
}

/**
 * The follower's commitIndex after the message (step 5). It follows the leader's, but only through
 * entries that are known to be the leader's: those after them may come from an earlier leader.
 *
 * @param lastNewIndex the paper's "last new entry": the logs are known to be equal up to here. The
 *   caller finds it, also for a message without entries.
 * @returns the new commitIndex. The caller ignores one that is not above the present one.
 */
export function followerCommit(
  follower: Follower,
  leaderCommit: number,
  lastNewIndex: number,
): number {
  return Math.max(follower.commitIndex, Math.min(leaderCommit, lastNewIndex));
}
