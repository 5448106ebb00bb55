import type { RunRecord } from "../observations/history.ts";
import { aborted, dirtyRead, duplicate, gap, lost, phantom } from "./appends.ts";
import { bounds, retention, unprocessedKept } from "./bounds.ts";
import { type Check, type CheckLabel, defineCheck, type Violation } from "./check.ts";
import { compaction, purged } from "./compaction.ts";
import { committedKept, oldCopies } from "./disks.ts";
import { durability } from "./durability.ts";
import { chain, divergence, prefix } from "./equal-logs.ts";
import { exceptions } from "./exceptions.ts";
import {
  electionSafety,
  leaderAppendOnly,
  leaderCompleteness,
  logMatching,
  stateMachineSafety,
} from "./figure-3.ts";
import { withoutFinalLog } from "./final-log.ts";
import { history } from "./histories.ts";
import { idleWorkers } from "./idle-workers.ts";
import { jobTimes } from "./job-times.ts";
import { keyHome } from "./key-home.ts";
import { oneLeader } from "./leaders.ts";
import { overload } from "./overload.ts";
import { progress } from "./progress.ts";
import { newestOfKey, realTime } from "./real-time.ts";
import { members } from "./members.ts";
import { catalogue, logMembers, ownLog, titleOf } from "./named-logs.ts";
import { conditions, names } from "./positions.ts";
import { delivery, finishedWork, imports, rightCluster, unexpectedErrors } from "./programs.ts";
import { attempts, keyOrder, noLostJob, oneResult } from "./queues.ts";
import { repeatedFaults, sharedFaults } from "./rounds.ts";
import { monotone, sessionOrder, staleBound } from "./sessions.ts";
import { sharedPartitions } from "./shared-partitions.ts";
import { liveness, promptness, refusals, stability } from "./stability.ts";
import { stamps } from "./stamps.ts";

const notEmpty = defineCheck({
  name: "not-empty",
  id: "K17 not empty",
  sentence: "An append was acknowledged: without one, a run proves nothing.",
  skips: () => [],
  check(record, found) {
    if (record.mayBeEmpty !== true && !hasAcknowledged(record)) {
      found.add("no append was acknowledged");
    }
  },
});

function hasAcknowledged({ appends }: RunRecord): boolean {
  return appends.some(({ outcome }) => outcome === "acknowledged");
}

const nonces = defineCheck({
  name: "nonces",
  id: "K25 nonces",
  sentence: "No two records are encrypted with the same key and nonce.",
  skips: ({ repeatedNonces }) =>
    repeatedNonces === undefined ? ["the run did not record nonces"] : [],
  check({ repeatedNonces = [] }, found) {
    for (const { nodeId, offset } of repeatedNonces) {
      found.add(`${nodeId} encrypts offset ${offset} with a nonce that was used before`, {
        offset,
        nodes: [nodeId],
      });
    }
  },
});

/**
 * The outcome of a run. `unknown` means that no violation was found, but not everything could be
 * checked.
 */
export type RunVerdict = "kept" | "violated" | "unknown";

/**
 * Returns the reasons why a run proves nothing even if no check failed. The list is empty for a
 * useful run.
 */
export function uncheckedIn(record: RunRecord): readonly string[] {
  const nothing = hasAcknowledged(record) ? [] : ["no append was acknowledged"];
  // The checks that apply after a fork need no final log.
  return record.disks?.fork === undefined ? [...withoutFinalLog(record), ...nothing] : nothing;
}

export function outcomeOf(run: {
  readonly violations: readonly Violation[];
  readonly unchecked: readonly string[];
}): RunVerdict {
  if (run.violations.length > 0) return "violated";
  return run.unchecked.length > 0 ? "unknown" : "kept";
}

/**
 * The checks that compare the clients' results with the final log. Together they are exact
 * (docs/reference/checks.md).
 */
export const HISTORY_CHECKS: readonly Check[] = [
  lost,
  phantom,
  aborted,
  duplicate,
  sessionOrder,
  realTime,
  divergence,
  gap,
  dirtyRead,
  monotone,
  staleBound,
];

/** All checks. The properties of Figure 3 in the Raft paper come first. */
export const ALL_CHECKS: readonly Check[] = [
  electionSafety,
  leaderAppendOnly,
  logMatching,
  leaderCompleteness,
  stateMachineSafety,
  ...HISTORY_CHECKS,
  prefix,
  chain,
  oneLeader,
  durability,
  committedKept,
  oldCopies,
  liveness,
  progress,
  overload,
  sharedFaults,
  repeatedFaults,
  notEmpty,
  bounds,
  stability,
  retention,
  unprocessedKept,
  compaction,
  purged,
  stamps,
  promptness,
  members,
  nonces,
  names,
  conditions,
  newestOfKey,
  keyHome,
  history,
  refusals,
  delivery,
  imports,
  finishedWork,
  sharedPartitions,
  rightCluster,
  unexpectedErrors,
  ownLog,
  catalogue,
  logMembers,
  oneResult,
  keyOrder,
  attempts,
  noLostJob,
  jobTimes,
  idleWorkers,
  exceptions,
];

/** The checks that still hold when a restored disk may have begun a second history. */
const FORK_CHECKS: ReadonlySet<Check> = new Set([committedKept, oldCopies, exceptions]);

/** A part of a check that could not be carried out. */
export interface Skipped extends CheckLabel {
  readonly reason: string;
}

export interface Verdict {
  readonly violations: readonly Violation[];
  /** The parts of checks that were skipped, with the reasons. They have not passed. */
  readonly skipped: readonly Skipped[];
}

/**
 * Runs every check on a record and on the records of its named logs. Skipped checks are reported
 * only for the default log.
 */
export function runChecks(record: RunRecord, checks: readonly Check[] = ALL_CHECKS): Verdict {
  const ofNamedLogs = (record.namedLogs?.logs ?? []).flatMap((log) =>
    runChecks(log.record, checks).violations.map((violation) => {
      return { ...violation, logId: log.id, message: `${titleOf(log)}: ${violation.message}` };
    }),
  );

  const applies = (check: Check) => record.disks?.fork === undefined || FORK_CHECKS.has(check);
  const skipsOf = (check: Check) =>
    applies(check) ? check.skips(record) : ["a restored disk may have forked the history"];
  return {
    violations: [
      ...checks.filter(applies).flatMap((check) => check.violations(record)),
      ...ofNamedLogs,
    ],
    skipped: checks.flatMap((check) =>
      skipsOf(check).map((reason) => ({ check: check.id, name: check.name, reason })),
    ),
  };
}

export type { Check, Violation } from "./check.ts";
