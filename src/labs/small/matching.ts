import { type Entry, firstConflict, followerCommit, matches } from "../../raft/rules/matching.ts";
import { BOOLEAN, INTEGER, INTEGER_OR_NONE, type Lab, shown, task } from "../lab.ts";
import { MATCHING_SCENARIOS } from "../scenarios/matching.ts";
import { combinations, copyLog, logOf, range, showLog, sortedListsOf } from "./inputs.ts";

const LOG = logOf([1, 1, 2, 2]);
const LOGS = sortedListsOf([1, 2, 3], 3);
const FOLLOWER = { commitIndex: 2, lastIndex: 6 };

function entriesFrom(first: number, terms: readonly number[]): Entry[] {
  return terms.map((term, at) => ({ index: first + at, term }));
}

/** The messages of a leader with these terms that pass the follower's consistency check. */
function messagesTo(follower: readonly number[], leader: readonly number[]): Entry[][] {
  const differs = leader.findIndex((term, at) => term !== follower[at]);
  const shared = differs < 0 ? leader.length : differs;
  // Logs that differ never have a later entry in common.
  if (leader.some((term, at) => at > shared && term === follower[at])) return [];
  return range(0, shared).map((prev) => entriesFrom(prev + 1, leader.slice(prev)));
}

export const MATCHING: Lab = {
  name: "matching",
  title: "How does a follower's log become the leader's? (Raft paper, section 5.3)",
  file: "raft/rules/matching.ts",
  scenarios: MATCHING_SCENARIOS,
  clusters: [{ nodes: 3, faults: "isolate,split,duplication,reorder,stream-break" }],
  tasks: {
    matches: task(matches, {
      returns: BOOLEAN,
      copy: (log, index, term) => [copyLog(log), index, term],
      show: (log, index, term) => `${showLog(log)}, ${index}, ${term}`,
      entry: (_result, _log, prevLogIndex) => prevLogIndex,
      examples: [
        { title: "the first message to an empty log", args: [logOf([]), 0, 0], expected: true },
        { title: "the last entry", args: [LOG, 4, 2], expected: true },
        { title: "an entry in the middle", args: [LOG, 2, 1], expected: true },
        { title: "the log is too short", args: [LOG, 5, 2], expected: false },
        { title: "another term at that index", args: [LOG, 4, 3], expected: false },
      ],
      cases: () => combinations(LOGS.map(logOf), range(1, 4), range(1, 3)),
    }),
    firstConflict: task(firstConflict, {
      returns: INTEGER_OR_NONE,
      // To cut after the end deletes nothing.
      meaning: (index, log) => Math.min(index ?? Infinity, log.lastIndex + 1),
      copy: (log, entries) => [copyLog(log), structuredClone(entries)],
      show: (log, entries) => `${showLog(log)}, ${shown(entries)}`,
      entry: (index, _, entries) => index ?? entries[0]?.index,
      examples: [
        { title: "a heartbeat", args: [LOG, []], expected: undefined },
        { title: "only new entries", args: [LOG, entriesFrom(5, [2, 3])], expected: undefined },
        {
          title: "a late message with entries that the log has",
          args: [LOG, entriesFrom(2, [1, 2])],
          expected: undefined,
        },
        { title: "the first entry conflicts", args: [LOG, entriesFrom(3, [3, 3])], expected: 3 },
        { title: "a later entry conflicts", args: [LOG, entriesFrom(2, [1, 2, 3])], expected: 4 },
        { title: "the leader's entry is older", args: [LOG, entriesFrom(3, [1])], expected: 3 },
      ],
      cases: () =>
        combinations(LOGS, LOGS).flatMap(([follower, leader]) =>
          combinations([logOf(follower)], messagesTo(follower, leader)),
        ),
    }),
    followerCommit: task(followerCommit, {
      returns: INTEGER,
      meaning: (index, follower) => Math.max(index, follower.commitIndex),
      entry: (index) => index,
      examples: [
        { title: "the leader has committed more", args: [FOLLOWER, 4, 6], expected: 4 },
        { title: "a late message", args: [FOLLOWER, 1, 6], expected: 2 },
        { title: "the leader has committed beyond this log", args: [FOLLOWER, 9, 6], expected: 6 },
        {
          title: "the end of the log may not be the leader's",
          args: [FOLLOWER, 6, 3],
          expected: 3,
        },
      ],
      cases: () => combinations([FOLLOWER], range(0, 8), range(0, 6)),
    }),
  },
};
