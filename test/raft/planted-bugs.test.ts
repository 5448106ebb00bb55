import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { findMutant } from "../../scripts/mutants/all-mutants.ts";
import type { Edit } from "../../scripts/mutants/mutant.ts";
import {
  anySchedule,
  anyScheduleWithChanges,
  anyScheduleWithCorruption,
  anyScheduleWithTrims,
  playSchedule,
} from "./support/any-schedule.ts";
import type { TestClusterOptions } from "./support/core-cluster.ts";
import { plantedCore, playScenario } from "./support/planted-core.ts";

/**
 * Bugs that other implementations had, planted into the core one at a time. The properties of
 * Figure 3, or an assertion of the core, must find each; the invariant checker is off.
 */
interface PlantedBug {
  readonly title: string;
  readonly edits: readonly Edit[];
}

/** A bug of `scripts/mutants`, as far as it changes the core. */
function mutant(wanted: string): PlantedBug {
  const found = findMutant(wanted);
  const edits = found?.edits.filter(({ file }) => /^(common|raft)\//.test(file)) ?? [];
  if (found === undefined || edits.length === 0) throw new Error(`${wanted} is no bug of the core`);
  return { title: `${wanted}, ${found.title}`, edits };
}

const votesBeforeTheyAreStored: PlantedBug = {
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

const dropsWholeLog: PlantedBug = {
  title: "delete-before-checkpoint, entries are dropped from the log that no snapshot covers",
  edits: [
    {
      file: "raft/raft.ts",
      find: "prefixTruncated(state, event.last)",
      replace: "prefixTruncated(state, state.log.last)",
    },
  ],
};

const installsOlderSnapshot: PlantedBug = {
  title: "older-snapshot-installed, an older snapshot replaces a newer log",
  edits: [
    {
      file: "raft/snapshots.ts",
      find: "  else if (!holds(state, last)) return",
      replace: "  else if (!holds(state, last) || last.index < state.log.lastIndex) return",
    },
  ],
};

const losesSuffix: PlantedBug = {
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

const MEMBER_BUGS = [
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
    STUCK,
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

describe("random schedules", () => {
  it.each(MEMBER_BUGS)("find, while the members change, $title", async ({ edits, finding }) => {
    const found = await findingOf(edits, anyScheduleWithChanges, { founders: ["n1", "n2", "n3"] });
    expect(found).toMatch(finding);
  });

  it.each([
    { ...votesBeforeTheyAreStored, finding: /Election Safety|Leader Completeness|Durability/ },
    {
      ...mutant("step-down-clears-vote"),
      finding: /Election Safety|only a hard state that was asked for/,
    },
    {
      ...mutant("pre-vote-counts-as-vote"),
      finding: /Election Safety|Leader Completeness|own vote is on disk/,
    },
    {
      ...mutant("commit-unverified-entries"),
      finding: /State Machine Safety|Leader Completeness|Durability/,
    },
    { ...mutant("stale-append-truncates"), finding: /Durability|Leader Completeness|committed/ },
    { ...mutant("read-before-first-commit"), finding: /Linearizable Reads/ },
    { ...mutant("read-without-quorum"), finding: /Linearizable Reads/ },
    { ...mutant("sent-counts-as-stored"), finding: /Durability/ },
    { ...mutant("c05"), finding: /Election Safety|Durability|Linearizable Reads/ },
  ])("find $title", async ({ edits, finding }) => {
    expect(await findingOf(edits, anySchedule)).toMatch(finding);
  });

  it.each([
    {
      ...mutant("corrupt-entry-truncated-early"),
      finding: /State Machine Safety|Leader Completeness|committed/,
    },
    { ...mutant("corrupt-entries-count"), finding: /Durability/ },
  ])("find, with corrupt entries, $title", async ({ edits, finding }) => {
    expect(await findingOf(edits, anyScheduleWithCorruption)).toMatch(finding);
  });

  it("find a no-op before the repair, with the invariant checker", async () => {
    const found = await findingOf(mutant("no-op-before-repair").edits, anyScheduleWithCorruption, {
      checked: true,
    });
    expect(found).toMatch(/a leader appends its no-op to a log without corruption/);
  });

  it.each([
    {
      ...mutant("missing-entry-matches"),
      finding: /are gone|leaves a gap|is not held|Leader Completeness/,
    },
    {
      ...mutant("snapshot-end-missing"),
      finding: /refuses entry|the cluster comes to rest|is committed every/,
    },
    {
      ...mutant("snapshot-keeps-conflict"),
      finding: /State Machine Safety|Leader Completeness|committed/,
    },
    {
      ...mutant("two-snapshots-at-once"),
      finding: /only the snapshot that was asked for is installed/,
    },
    { ...dropsWholeLog, finding: /are gone|only committed entries|State Machine Safety/ },
  ])("find, with truncated logs, $title", async ({ edits, finding }) => {
    expect(await findingOf(edits, anyScheduleWithTrims)).toMatch(finding);
  });
});

/** Bugs that no random schedule of reasonable length meets. */
describe("a scenario", () => {
  it.each([
    {
      ...mutant("commit-older-term"),
      scenario: "figure-8.txt",
      finding: "Leader Completeness: n5 leads term 5 without entry 2",
    },
    {
      ...mutant("stale-denial-counts"),
      scenario: "old-denial.txt",
      finding: "State Machine Safety",
    },
    {
      ...installsOlderSnapshot,
      scenario: "snapshot-of-what-is-held.txt",
      finding: "Durability: n3 installs a snapshot up to 3 over entries up to 6",
    },
    {
      ...losesSuffix,
      scenario: "snapshot-over-damage.txt",
      finding: "Durability: n3 installs a snapshot up to 3 over entries up to 3",
    },
  ])("finds $title", async ({ edits, scenario, finding }) => {
    const RaftClass = await plantedCore(edits);
    expect(() => playScenario(scenario, RaftClass)).toThrow(finding);
  });
});

/** The error that ends the first random schedule in which the bug shows. */
async function findingOf(
  edits: readonly Edit[],
  schedules: typeof anySchedule,
  { checked = false, founders }: Pick<TestClusterOptions, "checked" | "founders"> = {},
): Promise<string> {
  const ids = founders === undefined ? ["n1", "n2", "n3"] : ["n1", "n2", "n3", "n4", "n5"];
  const RaftClass = await plantedCore(edits);
  const property = fc.property(schedules, ({ moves, seed }) => {
    playSchedule(ids, moves, { seed, founders, RaftClass, checked });
  });
  return String(fc.check(property, { seed: 7, numRuns: 10_000, endOnFailure: true }).errorInstance);
}
