// These scripts reach states that random faults seldom reach. Their steps watch each node's
// `status()` to know when to go on.
import {
  awaitCommit,
  crashAfter,
  elect,
  HEAL,
  hold,
  type Part,
  partition,
  PROGRESS,
  progressOf,
  propose,
  RELEASE,
  restart,
  type Script,
  type Step,
  timeout,
  wait,
} from "./plan.ts";

/** Waits long enough for a message and its answer. */
const ROUND_TRIP = wait(25);
/** Waits long enough for a leader that sends entries only with its heartbeats. */
const HEARTBEAT = wait(130);

const RESTART_ALL = ["n1", "n2", "n3"].map(restart);

/**
 * Builds the script for a cluster of `size` nodes. The phases only group the steps for the reader.
 */
function script(size: number, ...phases: readonly (readonly Step[])[]): Script {
  return { size, steps: phases.flat() };
}

const ELECTIONS: Readonly<Record<string, Script>> = {
  "first-leader": script(3, [{ type: "expectQuiet" }]),
  "lost-leader": script(3, [elect("n1"), ROUND_TRIP, progressOf("n2", "n3"), PROGRESS]),
  "two-candidates": script(3, [timeout("n1"), timeout("n2"), { type: "expectQuiet" }]),
  "two-of-four": script(4, [partition("n1", "n2"), elect("n1"), elect("n3"), PROGRESS]),
  "late-votes": script(
    3,
    [partition("n3"), hold("n2"), timeout("n1"), ROUND_TRIP],
    [partition("n1"), timeout("n1"), RELEASE, ROUND_TRIP, PROGRESS],
  ),
  "late-candidate": script(
    3,
    [hold("n3"), timeout("n3"), elect("n1"), ROUND_TRIP],
    [RELEASE, ROUND_TRIP, PROGRESS],
  ),
};

/**
 * Returns the case of Figure 8 in the paper. If `entries` is large, a leader that limits its
 * batches replicates old entries without its no-op.
 */
function figure8(entries: number): Script {
  return script(
    3,
    [elect("n1"), partition("n1"), propose("n1", entries)],
    [elect("n3"), partition("n3"), propose("n3")],
    [elect("n1"), awaitCommit("n1")],
    [partition("n1"), elect("n3"), PROGRESS],
  );
}

/** After these steps n1 has the longest log, but the other logs end in a later term. */
const LONG_OLD_LOG: readonly Step[] = [
  [elect("n1"), PROGRESS, partition("n1"), propose("n1", 4)],
  [elect("n2"), progressOf("n2", "n3")],
].flat();

const REPLICATION: Readonly<Record<string, Script>> = {
  "first-command": script(3, [PROGRESS, PROGRESS]),
  "short-log": script(
    3,
    [elect("n1"), PROGRESS, progressOf("n1", "n2")],
    [partition("n1"), elect("n3"), PROGRESS],
  ),
  "long-old-log": script(3, LONG_OLD_LOG, [partition("n2"), elect("n1"), PROGRESS]),
  "bare-majority": script(3, LONG_OLD_LOG, [
    partition("n2"),
    timeout("n3"),
    progressOf("n1", "n3"),
  ]),
  // A leader that steps back by a whole term sends n1 a batch that ends before the logs differ.
  "long-common-log": script(3, [elect("n1"), propose("n1", 70)], LONG_OLD_LOG, [
    elect("n3"),
    progressOf("n2", "n3"),
    PROGRESS,
  ]),
  "late-entries": script(
    3,
    [elect("n1"), PROGRESS, hold("n1"), propose("n1"), timeout("n1")],
    [PROGRESS, RELEASE, ROUND_TRIP, PROGRESS],
  ),
  "late-results": script(
    5,
    [elect("n1"), PROGRESS, partition("n1", "n2"), hold("n2"), propose("n1", 4), HEARTBEAT],
    [elect("n3"), PROGRESS],
    [elect("n1"), partition("n1", "n4"), propose("n1", 3), RELEASE, HEARTBEAT, PROGRESS],
  ),
  "second-leadership": script(
    5,
    [elect("n1"), PROGRESS, partition("n1", "n2"), propose("n1", 5), HEARTBEAT],
    [elect("n3"), PROGRESS],
    [elect("n1"), partition("n1", "n4"), propose("n1"), HEARTBEAT, PROGRESS],
  ),
  "figure-8": figure8(1),
  "figure-8-long": figure8(70),
  "many-commands": script(3, [{ type: "expectFewCopies" }, { type: "expectQuiet" }]),
};

const PERSISTENCE: Readonly<Record<string, Script>> = {
  "power-cut": script(3, [PROGRESS], RESTART_ALL, [PROGRESS]),
  "second-vote": script(
    3,
    [partition("n3"), elect("n1"), partition("n1")],
    [restart("n2"), elect("n3"), PROGRESS],
  ),
  "crash-after-vote": script(
    3,
    [partition("n3"), crashAfter("n2", "RequestVoteResult"), elect("n1")],
    [partition("n1"), elect("n3"), PROGRESS],
  ),
  "crash-after-result": script(
    3,
    [elect("n1"), progressOf("n1", "n2")],
    [crashAfter("n2", "AppendEntriesResult"), propose("n1"), awaitCommit("n1"), PROGRESS],
  ),
  // An entry of n1 is replaced, so its log keeps its length. n1 then crashes before another entry
  // arrives, which exposes a solution that saves only when the length changes.
  "replaced-entry": script(
    3,
    [elect("n1"), partition("n1"), propose("n1")],
    [elect("n2"), partition("n3"), propose("n2"), awaitCommit("n2")],
    [restart("n1"), PROGRESS],
  ),
};

const SNAPSHOTS: Readonly<Record<string, Script>> = {
  "first-snapshot": script(3, [PROGRESS, PROGRESS, PROGRESS, PROGRESS]),
  "far-behind": script(
    3,
    [elect("n1"), partition("n3"), propose("n1", 6), progressOf("n1", "n2")],
    [PROGRESS, progressOf("n2", "n3")],
  ),
  "restart-from-snapshot": script(3, [PROGRESS, PROGRESS, PROGRESS], RESTART_ALL, [PROGRESS]),
  "late-snapshot": script(
    3,
    [elect("n1"), partition("n3"), propose("n1", 3), awaitCommit("n1"), ROUND_TRIP],
    [HEAL, hold("n1"), timeout("n1")],
    [PROGRESS, PROGRESS, PROGRESS, RELEASE, ROUND_TRIP, PROGRESS],
  ),
  "small-disks": script(3, [{ type: "expectSmallDisks" }]),
};

export const SCENARIOS: Readonly<Record<Part, Readonly<Record<string, Script>>>> = {
  elections: ELECTIONS,
  replication: REPLICATION,
  persistence: PERSISTENCE,
  snapshots: Object.fromEntries(
    Object.entries(SNAPSHOTS).map(([name, plain]) => [name, { ...plain, snapshotEvery: 3 }]),
  ),
};
