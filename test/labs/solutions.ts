import { findLab } from "../../src/labs/small-labs.ts";
import { skeletonOf } from "../../src/labs/skeleton.ts";

/** The bodies of functions, by their names. */
export type Bodies = Readonly<Record<string, string>>;

/** Returns a lab's skeleton with these bodies filled in. */
export function filledIn(name: string, bodies: Bodies): string {
  let text = skeletonOf(findLab(name)!);
  for (const [written, body] of Object.entries(bodies)) {
    const blank = new RegExp(`(export function ${written}\\([^]*?) {2}throw new Error.*`);
    text = text.replace(blank, (_, head: string) => head + body);
  }
  return text;
}

/** Correct solutions that are written differently from the production code. */
export const SOLUTIONS: Readonly<Record<string, Bodies>> = {
  vote: {
    isUpToDate: `return candidate.term > voter.term ||
      (candidate.term === voter.term && candidate.index >= voter.index);`,
    whyNoVote: `const isFree = !voter.votedFor || voter.votedFor === candidate.candidateId;
      const isGood = isUpToDate(candidate.last, voter.last) && candidate.term === voter.currentTerm;
      return isFree && isGood ? undefined : "no";`,
  },
  matching: {
    matches: `if (prevLogIndex === 0) return true;
      return prevLogIndex <= log.lastIndex && log.termAt(prevLogIndex) === prevLogTerm;`,
    firstConflict: `for (const { index, term } of entries)
        if (log.termAt(index) !== term) return index;
      return undefined;`,
    followerCommit: `if (leaderCommit > follower.commitIndex)
        return Math.min(leaderCommit, lastNewIndex);
      return follower.commitIndex;`,
  },
  commit: {
    storedOnMajority: `const copies = (n: number) => matchIndexes.filter((m) => m >= n).length;
      return Math.max(...matchIndexes.filter((n) => 2 * copies(n) > matchIndexes.length));`,
    nextCommitIndex: `for (let n = log.lastIndex; n > leader.commitIndex; n--)
        if (n <= stored && log.termAt(n) === leader.currentTerm) return n;
      return leader.commitIndex;`,
  },
  lookup: {
    lastAtMost: `let found = -1;
      for (let step = 2 ** 30; step >= 1; step /= 2)
        if (found + step < count && keyAt(found + step) <= target) found += step;
      return found;`,
    segmentHolding:
      "return segments.findIndex((s) => s.baseOffset <= offset && offset < s.nextOffset);",
  },
  recovery: {
    countProven: `let proven = 0;
      for (let at = 0; at < slots; at++) if (isIntact(at)) proven = at + 1;
      return proven;`,
    whySynced: `const { footerLastIndex, nextFirstIndex, lastIndexed, knownCommit } = evidence;
      const end = nextFirstIndex === undefined ? footerLastIndex : nextFirstIndex - 1;
      return index <= (end ?? Math.max(lastIndexed, knownCommit)) ? "synced" : undefined;`,
  },
  truncation: {
    countCovered: `let n = 0;
      for (const { state, lastIndex } of segments) {
        if (state !== "sealed" || lastIndex > snapshotIndex || lastIndex > appliedIndex) break;
        n++;
      }
      return n;`,
    countOverLimit: `let kept = 0;
      for (let at = segments.length - 1; at >= 0; at--) {
        kept += segments[at].bytes;
        if (kept >= retentionBytes) return at;
      }
      return 0;`,
    countReplicated:
      "return segments.filter((s) => matchIndexes.every((m) => m >= s.lastIndex)).length;",
  },
};
