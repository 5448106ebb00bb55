import { ALL_MUTANTS, findMutant } from "../../../scripts/mutants/all-mutants.ts";
import type { Edit } from "../../../scripts/mutants/mutant.ts";

const IN_CORE = /^(common|raft)\//;

/**
 * A bug that another implementation had, as edits to the core. `search/coverage.ts` must list it.
 */
export interface PlantedBug {
  /** Its name in `scripts/mutants`, if it is one of those. */
  readonly name?: string;
  readonly title: string;
  readonly edits: readonly Edit[];
}

/** A bug of `scripts/mutants`, as far as it changes the core. */
export function mutant(wanted: string): PlantedBug {
  const found = findMutant(wanted);
  const edits = found?.edits.filter(({ file }) => IN_CORE.test(file)) ?? [];
  if (found === undefined || edits.length === 0) throw new Error(`${wanted} is no bug of the core`);
  return { name: found.name, title: `${wanted}, ${found.title}`, edits };
}

export const votesBeforeTheyAreStored: PlantedBug = {
  title: "vote-before-sync, and a node that counts its own vote before it is on disk",
  edits: [
    ...mutant("vote-before-sync").edits,
    {
      file: "raft/outbox.ts",
      find: "    return covers(this.#durable, hardState);\n",
      replace: "    return hardState.currentTerm >= 0;\n",
    },
  ],
};

export const dropsWholeLog: PlantedBug = {
  title: "delete-before-checkpoint, entries are dropped from the log that no snapshot covers",
  edits: [
    {
      file: "raft/raft.ts",
      find: "prefixTruncated(state, event.last)",
      replace: "prefixTruncated(state, state.log.last)",
    },
  ],
};

export const installsOlderSnapshot: PlantedBug = {
  title: "older-snapshot-installed, an older snapshot replaces a newer log",
  edits: [
    {
      file: "raft/snapshots.ts",
      find: "  else if (!holds(state, last)) return",
      replace: "  else if (!holds(state, last) || last.index < state.log.lastIndex) return",
    },
  ],
};

export const losesSuffix: PlantedBug = {
  title: "a snapshot that replaces a corrupt entry also replaces the entries after it",
  edits: [
    {
      file: "raft/snapshots.ts",
      find: "return install(state, message, true);\n  else",
      replace: "return install(state, message, false);\n  else",
    },
  ],
};

/** One edit, and what the schedules report. */
function changes(title: string, file: string, find: string, replace: string, finding: RegExp) {
  return { title, edits: [{ file: `raft/${file}`, find, replace }], finding };
}

const LOST = /Election Safety|Leader Completeness|State Machine Safety|Durability|committed here/;
const STUCK = /no leader within 100 tries/;

export const MEMBER_BUGS = [
  changes(
    "a configuration that is used when it is committed",
    "state.ts",
    "{ log }: RaftState): Membership {\n  return log.configurations.current.membership;",
    "{ commitIndex, log }: RaftState): Membership {\n" +
      "  return log.configurations.at(commitIndex).membership;",
    LOST,
  ),
  changes(
    "new voters that decide before the old ones have agreed",
    "reconfiguration.ts",
    "  if (log.configurations.current.index > commitIndex) return;\n  if (!isJoint",
    "  if (!isJoint",
    LOST,
  ),
  {
    title: "a majority of the new voters that is enough during a change",
    edits: [
      {
        file: "common/membership.ts",
        find: "return agree(voters) && (outgoing === undefined || agree(outgoing));",
        replace: "return agree(voters) || (outgoing !== undefined && agree(outgoing));",
      },
    ],
    finding: LOST,
  },
  changes(
    "a learner that counts",
    "commit.ts",
    "storedOnMajority(voters.map(storedBy))",
    "[...voters, ...(membershipOf(state).learners ?? [])]" +
      ".map(storedBy).sort((a, b) => b - a)[voters.length >> 1] ?? 0",
    LOST,
  ),
  changes(
    "two changes at once",
    "reconfiguration.ts",
    "return index <= state.commitIndex && !isJoint(membership) && follows(membership, proposed);",
    "return index >= 0 && proposed.voters.length > 0;",
    LOST,
  ),
  changes(
    "a snapshot without its configuration",
    "snapshots.ts",
    "state.installing = { ...last, keepSuffix, configuration };",
    "state.installing = { ...last, keepSuffix, configuration: configuration && undefined };",
    LOST,
  ),
  changes(
    "a truncated configuration that stays in effect",
    "log.ts",
    "    this.configurations.truncateSuffix(from);\n",
    "",
    /./,
  ),
  changes(
    "a voter that refuses a candidate that its own configuration lacks",
    "election.ts",
    "state.peers.get(candidateId)?.admitted === false && !isNewer(state, configurationIndex)",
    "state.peers.get(candidateId)?.admitted !== true",
    STUCK,
  ),
  changes(
    "a new voter that does not vote before it knows that it is one",
    "election.ts",
    "if (!state.mayVote) return",
    "if (!state.log.configurations.current.membership.voters.includes(state.config.nodeId)) return",
    STUCK,
  ),
  changes(
    "a removed voter that gives up before its removal is committed",
    "state.ts",
    "if (!mayVote || current.index <= commitIndex) return false;",
    "if (!mayVote || current.index > 0) return false;",
    STUCK,
  ),
];

export const newDiskDenies = changes(
  "a new disk that denies what the old disk of its name has stored",
  "membership.ts",
  "(this.#known.at(-2) ?? this.#founding).index",
  "this.#founding.index",
  /n1 deletes entry 1, which is committed/,
);

export const majorityOfNoVoters = changes(
  "a node that joined later and counts a majority of no voters",
  "membership.ts",
  "voters.length > 0 ? voters : undefined",
  "voters",
  /deletes entry \d, which is committed/,
);

export const hiddenChange = changes(
  "a repair that overlooks a change of the members in a corrupt entry",
  "membership.ts",
  " || mayHideChange",
  "",
  /deletes entry \d, which is committed/,
);

export const leadsWithoutVote = changes(
  "a leader that goes on after it has cut off its own promotion",
  "repair.ts",
  "if (!mayLead(state)) return",
  "if (false) return",
  /a leader that is not a voter steps down/,
);

/** Every planted bug that changes the core. */
export const CORE_BUGS: readonly PlantedBug[] = [
  ...ALL_MUTANTS.filter(({ edits }) =>
    edits.some(({ file }) => /^(raft\/|common\/membership)/.test(file)),
  ).map(({ name }) => mutant(name)),
  votesBeforeTheyAreStored,
  dropsWholeLog,
  installsOlderSnapshot,
  losesSuffix,
  ...MEMBER_BUGS,
  newDiskDenies,
  majorityOfNoVoters,
  hiddenChange,
  leadsWithoutVote,
];
