import { nextCommitIndex, storedOnMajority } from "../../raft/rules/commit.ts";
import { INTEGER, type Lab, shown, task } from "../lab.ts";
import { COMMIT_SCENARIOS } from "../scenarios/commit.ts";
import { combinations, copyLog, listsOf, logOf, range, showLog, sortedListsOf } from "./inputs.ts";

/** The leader of Figure 8 (c) and (e). */
const LEADER = { currentTerm: 4, commitIndex: 1 };
const LOG = logOf([1, 2, 4, 4]);

export const COMMIT: Lab = {
  name: "commit",
  title: "When is an entry committed? (Raft paper, section 5.4.2 and Figure 8)",
  file: "raft/rules/commit.ts",
  scenarios: COMMIT_SCENARIOS,
  clusters: [
    {
      nodes: 3,
      faults: "kill,power-loss,isolate,slow-disk",
      sizes: { maxAppendEntriesBytes: 512 },
    },
  ],
  tasks: {
    storedOnMajority: task(storedOnMajority, {
      returns: INTEGER,
      entry: (index) => index,
      examples: [
        { title: "a cluster of one", args: [[7]], expected: 7 },
        { title: "only the leader has the newest entries", args: [[7, 4, 4]], expected: 4 },
        { title: "one of three is behind", args: [[7, 0, 7]], expected: 7 },
        { title: "five voters", args: [[3, 8, 1, 9, 5]], expected: 5 },
        { title: "half of four voters is not a majority", args: [[8, 8, 3, 2]], expected: 3 },
        { title: "numbers of different lengths", args: [[100, 9, 10]], expected: 10 },
      ],
      cases: () => combinations(listsOf([0, 9, 10], 5).slice(1)),
    }),
    nextCommitIndex: task(nextCommitIndex, {
      returns: INTEGER,
      meaning: (index, leader) => Math.max(index, leader.commitIndex),
      copy: (leader, log, stored) => [{ ...leader }, copyLog(log), stored],
      show: (leader, log, stored) => `${shown(leader)}, ${showLog(log)}, ${stored}`,
      entry: (index) => index,
      examples: [
        { title: "nothing new is on a majority", args: [LEADER, LOG, 1], expected: 1 },
        { title: "a new leader knows of no copies yet", args: [LEADER, LOG, 0], expected: 1 },
        { title: "Figure 8 (c): an entry of an earlier term", args: [LEADER, LOG, 2], expected: 1 },
        { title: "Figure 8 (e): an entry of its own term", args: [LEADER, LOG, 3], expected: 3 },
        { title: "several entries at once", args: [LEADER, LOG, 4], expected: 4 },
      ],
      cases: () =>
        sortedListsOf([1, 2, 3], 4).flatMap((terms) => {
          const indexes = range(0, terms.length);
          const leaders = indexes.map((commitIndex) => ({ currentTerm: 3, commitIndex }));
          return combinations(leaders, [logOf(terms)], indexes);
        }),
    }),
  },
};
