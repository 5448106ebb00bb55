export interface Leader {
  readonly currentTerm: number;
  readonly commitIndex: number;
}

export interface LeaderLog {
  readonly lastIndex: number;
  /**
   * The term of an entry from `commitIndex` to `lastIndex`. Terms never decrease along a log.
   * `undefined` after the end, and where a snapshot has replaced the entry.
   */
  termAt(index: number): number | undefined;
}

/**
 * The highest index that a majority has stored: more than half of the voters.
 *
 * @param matchIndexes for each voter, also the leader, up to where it has stored the leader's log;
 *   0 for none of it. There is at least one. The array is in no order, and may be changed.
 */
export function storedOnMajority(matchIndexes: number[]): number {
  const highestFirst = matchIndexes.sort((a, b) => b - a);
  return highestFirst[Math.floor(matchIndexes.length / 2)] ?? 0;
}

/**
 * The leader's commitIndex (Figure 2, last rule for leaders). Counting copies commits only an entry
 * of the leader's own term, and with it all before it: an older entry on a majority may still be
 * overwritten (section 5.4.2, Figure 8).
 *
 * @param stored a majority has the log up to here, which may be less than `commitIndex`
 * @returns the highest index that is committed now; `leader.commitIndex` if nothing more is.
 */
export function nextCommitIndex(leader: Leader, log: LeaderLog, stored: number): number {
  if (stored <= leader.commitIndex) return leader.commitIndex;
  return log.termAt(stored) === leader.currentTerm ? stored : leader.commitIndex;
}
