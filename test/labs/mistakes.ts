import { type Bodies, SOLUTIONS } from "./solutions.ts";

/** A typical mistake. Its bodies replace those of the solution. */
export interface Mistake {
  readonly title: string;
  readonly bodies: Bodies;
  /** The scenario in which it does damage. */
  readonly scenario: string;
  readonly damage: RegExp;
  /** The entry at which the page must open. */
  readonly entry?: number;
}

function mistake(title: string, scenario: string, damage: RegExp, bodies: Bodies): Mistake {
  return { title, bodies, scenario, damage };
}

const LOST = /^Order \d+ is lost: n\d acknowledged it at offset .*, but .* gets order \d+ \(entry/;
const MISREAD = /^Order \d+ is misread: n\d acknowledged it at offset .*, but .* gets order \d+/;
const UNREAD = /^Order \d+ cannot be read: n1 acknowledged it at offset .*, but a reader/;
const NOT_IN_SNAPSHOT = /^Order 5 would be deleted too early: .* snapshot would end at entry 6\.$/;
const NO_LEADER = /^Order \d+ is not acknowledged: n\d refuses the vote/;
const STALLED = /^Order 1 is not acknowledged/;
const CUT_OFF = /^Order \d+ is cut off on n2/;
const TOO_LONG = /^Order \d+ is kept too long/;
const TOO_EARLY = /^Order \d+ is deleted too early/;
const STILL_NEEDED = /^Order 2 never reaches n3/;

/** Returns a function of the right solution with one part replaced. */
function changed(name: string, from: string, to: string): Bodies {
  const body = Object.values(SOLUTIONS).find((bodies) => name in bodies)?.[name];
  if (body?.includes(from) !== true) throw new Error(`the solution of ${name} has no ${from}`);
  return { [name]: body.replace(from, to) };
}

function binarySearch(onEqual: string, result: string): string {
  return `let [low, high] = [0, count - 1];
    while (low <= high) {
      const middle = (low + high) >> 1;
      if (keyAt(middle) === target) ${onEqual};
      else if (keyAt(middle) < target) low = middle + 1;
      else high = middle - 1;
    }
    return ${result};`;
}

/**
 * The typical mistakes of each lab. A lab's first mistake must pass all scenarios before its own.
 */
export const MISTAKES: Readonly<Record<string, readonly Mistake[]>> = {
  vote: [
    mistake("the longer log wins", "long-old-log", LOST, {
      isUpToDate: "return candidate.index >= voter.index;",
    }),
    mistake("a later term or a longer log is enough", "long-old-log", LOST, {
      isUpToDate: "return candidate.term > voter.term || candidate.index >= voter.index;",
    }),
    mistake("only the last terms are compared", "short-log", LOST, {
      isUpToDate: "return candidate.term >= voter.term;",
    }),
    mistake("an equal log is not enough", "short-log", /^Order 1 is not acknowledged/, {
      isUpToDate: `return candidate.term > voter.term ||
        (candidate.term === voter.term && candidate.index > voter.index);`,
    }),
    mistake("the vote ignores the logs", "short-log", LOST, {
      whyNoVote: `if (candidate.term < voter.currentTerm) return "old";
        return voter.votedFor && voter.votedFor !== candidate.candidateId ? "no" : undefined;`,
    }),
    mistake("a node votes twice in one term", "two-candidates", LOST, {
      whyNoVote: `if (candidate.term < voter.currentTerm) return "old";
        return isUpToDate(candidate.last, voter.last) ? undefined : "behind";`,
    }),
    mistake("both the term and the index must be as high", "short-new-log", NO_LEADER, {
      isUpToDate: "return candidate.term >= voter.term && candidate.index >= voter.index;",
    }),
    mistake("a longer log is refused", "longer-log", NO_LEADER, {
      ...changed("isUpToDate", ">=", "==="),
    }),
    mistake("an older term gets the vote", "old-request", NO_LEADER, {
      ...changed("whyNoVote", "candidate.term === voter.currentTerm", "true"),
    }),
    mistake("the same candidate may not ask again", "repeated-request", NO_LEADER, {
      ...changed("whyNoVote", "voter.votedFor === candidate.candidateId", "false"),
    }),
  ],
  matching: [
    mistake("nothing is ever deleted", "old-leader", MISREAD, {
      firstConflict: "return undefined;",
    }),
    mistake("any entry at prevLogIndex matches", "third-leader", MISREAD, {
      matches: "return prevLogIndex <= log.lastIndex;",
    }),
    mistake("everything after prevLogIndex is deleted", "late-message", LOST, {
      firstConflict: "return entries[0]?.index;",
    }),
    mistake("the commit follows the leader to the end of the log", "old-leader", MISREAD, {
      followerCommit: "return Math.min(leaderCommit, follower.lastIndex);",
    }),
    mistake("the leader's commitIndex is copied", "old-leader", MISREAD, {
      followerCommit: "return leaderCommit;",
    }),
    {
      ...mistake("the last conflict is returned", "old-leader", MISREAD, {
        firstConflict:
          "return entries.findLast((e) => (log.termAt(e.index) ?? e.term) !== e.term)?.index;",
      }),
      entry: 4,
    },
    mistake("a follower never commits", "old-leader", /n1 does not catch up/, {
      followerCommit: "return follower.commitIndex;",
    }),
    mistake("only an older term conflicts", "newer-conflict", /^Order 2 .* n3/, {
      ...changed("firstConflict", "!==", "<"),
    }),
    mistake("a term is taken for an index", "high-term", STALLED, {
      ...changed("matches", "prevLogIndex <=", "prevLogTerm <="),
    }),
    mistake("entry 1 always matches", "empty-log", STALLED, {
      ...changed("matches", "=== 0", "<= 1"),
    }),
  ],
  commit: [
    mistake("an older entry is committed by counting", "figure-8", /^Order 2 is lost: a reader/, {
      nextCommitIndex: "return Math.max(leader.commitIndex, stored);",
    }),
    mistake("numbers are sorted as text", "lone-leader", LOST, {
      storedOnMajority: "return matchIndexes.sort()[(matchIndexes.length - 1) >> 1];",
    }),
    mistake("two of four are a majority", "two-of-four", /^Order 2 is lost: .* no disk has/, {
      storedOnMajority: "return matchIndexes.sort((a, b) => a - b)[matchIndexes.length >> 1];",
    }),
    mistake("one copy is enough", "lone-leader", LOST, {
      storedOnMajority: "return Math.max(...matchIndexes);",
    }),
    mistake("all voters are needed", "lone-leader", /^Order \d+ is not acknowledged/, {
      storedOnMajority: "return Math.min(...matchIndexes);",
    }),
  ],
  lookup: [
    mistake("the search stops at any equal key", "every-offset", UNREAD, {
      lastAtMost: binarySearch("return middle", "high"),
    }),
    mistake("the search takes the next key", "every-offset", UNREAD, {
      lastAtMost: binarySearch("low = middle + 1", "Math.min(low, count - 1)"),
    }),
    mistake("an equal key is too high", "every-offset", UNREAD, {
      lastAtMost: binarySearch("high = middle - 1", "high"),
    }),
    mistake("nextOffset belongs to the segment", "every-offset", UNREAD, {
      segmentHolding:
        "return segments.findIndex((s) => s.baseOffset <= offset && offset <= s.nextOffset);",
    }),
    mistake("the search never returns -1", "by-time", /^Order 2 is not found/, {
      ...changed("lastAtMost", "-1", "0"),
    }),
  ],
  recovery: [
    mistake("every bad frame of the newest segment is torn", "flipped-bits", LOST, {
      whySynced: `const { footerLastIndex, nextFirstIndex = 0 } = evidence;
        return index <= (footerLastIndex ?? nextFirstIndex - 1) ? "synced" : undefined;`,
    }),
    mistake("the index ends at its first bad slot", "flipped-bits", LOST, {
      countProven: "let n = 0; while (n < slots && isIntact(n)) n++; return n;",
    }),
    mistake("the intact slots are counted", "flipped-bits", LOST, {
      countProven: "let n = 0; for (let at = 0; at < slots; at++) if (isIntact(at)) n++; return n;",
    }),
    mistake("one frame too many is proven", "torn-write", /^Order 1 cannot be read/, {
      whySynced: `const { footerLastIndex, nextFirstIndex, lastIndexed } = evidence;
        const end = footerLastIndex ?? nextFirstIndex ?? lastIndexed + 1;
        return index <= end ? "synced" : undefined;`,
    }),
    mistake("the slots prove only the last frame", "middle-frame", CUT_OFF, {
      ...changed("whySynced", "max(lastIndexed", "max(index === lastIndexed ? index : 0"),
    }),
    mistake("a destroyed slot is a proof", "bad-slots", /^Order 1 cannot be read/, {
      countProven: "return slots;",
    }),
    mistake("knownCommit is ignored", "lost-slots", CUT_OFF, {
      ...changed("whySynced", "Math.max(lastIndexed, knownCommit)", "lastIndexed"),
    }),
    mistake("the next segment is ignored", "closed-segment", UNREAD, {
      ...changed("whySynced", "nextFirstIndex === undefined", "true"),
    }),
    mistake("the footer is ignored", "sealed-segment", UNREAD, {
      ...changed("whySynced", "? footerLastIndex", "? undefined"),
    }),
  ],
  truncation: [
    {
      ...mistake(
        "the snapshot need only cover the first entry",
        "snapshot-inside",
        NOT_IN_SNAPSHOT,
        {
          countCovered: `const upTo = Math.min(snapshotIndex, appliedIndex);
        return segments.filter((s) => s.state === "sealed" && s.firstIndex <= upTo).length;`,
        },
      ),
      entry: 7,
    },
    mistake("everything that is applied is deleted", "snapshot-inside", NOT_IN_SNAPSHOT, {
      countCovered: `const sealed = segments.filter((s) => s.state === "sealed");
        return sealed.filter((s) => s.lastIndex <= appliedIndex).length;`,
    }),
    mistake("segments are deleted until the log is below the limit", "retention", TOO_EARLY, {
      countOverLimit: `let total = segments.reduce((sum, s) => sum + s.bytes, 0);
        let n = 0;
        while (total > retentionBytes) total -= segments[n++].bytes;
        return n;`,
    }),
    mistake("without followers nothing is deleted", "retention", /^Order 1 is never deleted/, {
      countReplicated: `const slowest = matchIndexes.sort((a, b) => a - b)[0] ?? 0;
        return segments.filter((s) => s.lastIndex <= slowest).length;`,
    }),
    mistake("a follower need only have the first entry", "slow-follower", STILL_NEEDED, {
      countReplicated:
        "return segments.filter((s) => matchIndexes.every((m) => m >= s.firstIndex)).length;",
    }),
    mistake("the fastest follower decides", "slow-follower", STILL_NEEDED, {
      countReplicated: `const fastest = matchIndexes.length ? Math.max(...matchIndexes) : Infinity;
        return segments.filter((s) => s.lastIndex <= fastest).length;`,
    }),
    mistake("a segment need not be sealed", "active-segment", /n1 still appends to that file/, {
      ...changed("countCovered", 'state !== "sealed"', "false"),
    }),
    mistake("appliedIndex is ignored", "not-applied", /n1 has applied only 7 entries/, {
      ...changed("countCovered", "lastIndex > appliedIndex", "false"),
    }),
    mistake("a snapshot covers no segment", "retention", /^Order 1 is never deleted/, {
      countCovered: "return 0;",
    }),
    mistake("exactly enough bytes are too few", "exact-limit", TOO_LONG, {
      ...changed("countOverLimit", "kept >=", "kept >"),
    }),
    mistake("a follower must be beyond the segment", "whole-segment", TOO_LONG, {
      ...changed("countReplicated", ">=", ">"),
    }),
  ],
};
