/** Says in plain words why a node has refused its vote. `reason` comes from the node's trace. */
export function refusalText(reason: string, candidate: string): string {
  const texts: Readonly<Record<string, string>> = {
    outranked: "both ask at once with equal logs, and then the higher name goes first",
    "has a leader": "the leader still seems to be alive",
    "log is behind": `the log of ${candidate} is less up to date`,
    "a member has more": `the log of ${candidate} lacks entries that another member has`,
    "a voter is starting": "it waits to hear how far the log of another voter reaches",
    "term is older": "that term is over",
    "term is not newer": "that term has already begun",
    "vote is given": "the one vote of this term went to another node",
    "not a voter": "only a voter may vote",
    "candidate is not admitted": `the disk of ${candidate} is not the one that the cluster knows`,
  };
  return texts[reason] ?? reason;
}
