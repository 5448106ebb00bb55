import { isUpToDate, whyNoVote } from "../../raft/rules/vote.ts";
import { HARD_STATE_FILE } from "../../storage/disk/layout.ts";
import { BOOLEAN, isGiven, type Lab, REASON, task } from "../lab.ts";
import { VOTE_SCENARIOS } from "../scenarios/vote.ts";
import { combinations } from "./inputs.ts";

const end = (index: number, term: number) => ({ index, term });
const ENDS = [end(0, 0), end(1, 1), end(2, 1), end(10, 1), end(1, 2), end(2, 2), end(10, 2)];

const VOTER = { currentTerm: 3, votedFor: undefined, last: end(5, 2) };
const CANDIDATE = { candidateId: "n2", term: 3, last: end(5, 2) };

export const VOTE: Lab = {
  name: "vote",
  title: "Who gets a vote? (Raft paper, sections 5.2 and 5.4.1)",
  file: "raft/rules/vote.ts",
  scenarios: VOTE_SCENARIOS,
  clusters: [
    { nodes: 3, faults: "isolate,split,flapping,kill,delay" },
    {
      nodes: 5,
      faults: "isolate,split",
      // Pre-votes leave one candidate for a term, unless that one is slow to store its own vote.
      prepare({ hosts }) {
        const path = new RegExp(HARD_STATE_FILE);
        for (const { disk } of hosts) {
          disk.fault({ operation: "sync", path, effect: "slow", delayMs: 120, times: Infinity });
        }
      },
    },
  ],
  tasks: {
    isUpToDate: task(isUpToDate, {
      returns: BOOLEAN,
      entry: (_result, _candidate, voter) => voter.index,
      examples: [
        { title: "equal logs", args: [end(5, 2), end(5, 2)], expected: true },
        { title: "two empty logs", args: [end(0, 0), end(0, 0)], expected: true },
        { title: "the same last term, and longer", args: [end(6, 2), end(5, 2)], expected: true },
        { title: "the same last term, and shorter", args: [end(4, 2), end(5, 2)], expected: false },
        { title: "shorter, with a later last term", args: [end(3, 3), end(9, 2)], expected: true },
        {
          title: "longer, with an earlier last term",
          args: [end(9, 2), end(3, 3)],
          expected: false,
        },
      ],
      cases: () => combinations(ENDS, ENDS),
    }),
    whyNoVote: task(whyNoVote, {
      returns: REASON,
      meaning: isGiven,
      entry: (_, voter) => voter.last.index,
      examples: [
        { title: "the first candidate of a term", args: [VOTER, CANDIDATE], expected: undefined },
        {
          title: "a request from an earlier term",
          args: [VOTER, { ...CANDIDATE, term: 2 }],
          expected: "refused",
        },
        {
          title: "a second candidate in one term",
          args: [{ ...VOTER, votedFor: "n3" }, CANDIDATE],
          expected: "refused",
        },
        {
          title: "the same candidate asks again",
          args: [{ ...VOTER, votedFor: "n2" }, CANDIDATE],
          expected: undefined,
        },
        {
          title: "a candidate that lacks an entry",
          args: [VOTER, { ...CANDIDATE, last: end(4, 2) }],
          expected: "refused",
        },
      ],
      cases: () =>
        combinations([undefined, "n1", "n2", "n3"], ENDS, [2, 3], ENDS).map(
          ([votedFor, own, term, last]) => [
            { ...VOTER, votedFor, last: own },
            { ...CANDIDATE, term, last },
          ],
        ),
    }),
  },
};
