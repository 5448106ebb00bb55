import { readdirSync, readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { CHECKS } from "../../../src/cli/health/checks.ts";
import { TRACE_EVENT_NAMES } from "../../../src/common/trace.ts";
import type { ProblemKind } from "../../../src/common/problems.ts";
import { FAULT_KINDS } from "../../../src/testing/sim/faults/mixes.ts";

/**
 * Everything that needs an operator must show in `balsa check` and have a metric. A new trace
 * event, warning or simulated fault fails this test until it is listed here: either under the sign
 * by which an operator learns of it if it lasts, or as something that needs nobody.
 */
type Sign = ProblemKind | `${string}: balsa_${string}` | "needs nobody";

/** The names, separated by white space, for each sign: a problem, or a check with its metric. */
type Decisions = Partial<Record<Sign, string>>;

const EVENTS: Decisions = {
  "needs nobody": `
    node.started node.ready cluster.formed cluster.joined cluster.upgraded members.changed
    voters.ignored preVote.started election.started election.won vote.granted vote.refused
    leader.noopApplied leader.ready leader.followed transfer.started transfer.failed
    settings.applied key.changed stream.opened entry.appended entry.committed entry.applied
    append.acknowledged append.rejected disk.synced disk.recovered log.opened log.truncated
    log.created log.deleted log.listRepaired segment.rolled segment.sealed segment.deleted
    segment.compressed segment.uploaded segment.rebuilt snapshot.taken period.started
    compaction.started compaction.finished entry.repaired entry.discarded scrub.passed
    snapshot.sent snapshot.received snapshot.installed snapshot.mended
    replica.unfit replica.fit leader.unfit state.saved`,
  "leader: balsa_raft_has_leader": "election.lost leader.steppedDown",
  "members: balsa_node_waiting": "cluster.waiting",
  "members: balsa_peer_reachable": "node.stopped node.halted node.unreached peer.refused",
  "members: balsa_peer_stream_up": "stream.closed",
  "members: balsa_raft_voter": "disk.forgot peer.forgot",
  "lag: balsa_peer_lag_entries": "snapshot.sending snapshot.refused",
  "disk: balsa_disk_low": "disk.low",
  "corruption: balsa_raft_damaged": "entry.damaged entry.unrepaired leader.repairing",
  "corruption: balsa_log_closed": "log.closed",
  "groups: balsa_group_lost_records": "log.trimmed",
  conflict: "log.conflict",
  diskSlow: "disk.slow",
  diskStalled: "disk.stalled",
  fileCorrupt: "snapshot.damaged",
  keyAwaited: "key.awaited",
  keyIndex: "keys.rebuilding",
  linkSlow: "link.slow",
  processorShort: "processor.short",
  remoteDelayed: "remote.delayed",
  sourceUnreadable: "queue.stalled",
  unexpectedError: "error.unexpected",
  unknownDirectory: "log.unknown",
  unknownObjects: "remote.unknown",
  upkeepDelayed: "upkeep.delayed",
};

const FAULTS: Decisions = {
  // The protocol hides the first ones, and the last ones are faults of clients.
  "needs nobody": `
    duplication reorder short-write late-sync old-denial transfer resign demote-member
    remove-member recreate-unseen stalled-readers flood deployments
    client-crash client-pause client-slow client-cut narrow-link address-taken cluster-replaced`,
  // This shows only while the clocks differ. No node can know that all are equally wrong.
  clock: "clock-jump clock-years-ahead all-clocks-wrong",
  "leader: balsa_raft_has_leader": "power-loss-of-all kill-of-all split majority-set-back",
  "members: balsa_peer_reachable": `
    power-loss kill restart pause stall crash-at-disk-operation crash-at-place crash-in-recovery
    crash-at-upkeep crash-in-first-start crash-at-store crash-at-catalogue end-in-transfer absence
    power-loss-after-installation crash-after-truncation write-error sync-error read-error
    isolate one-way-in one-way-out pair-cut ring flapping lasting-cut
    stays-dead stays-paused stays-cut-off`,
  "members: balsa_raft_voter": `
    old-backup older-start any-copy lost-hard-state wipe
    lost-unseen-log older-log lost-log lost-log-list`,
  "ready: balsa_node_ready": `
    add-member promote-member replace-member replace-disk change-all-voters replace-in-place
    unusable-log`,
  "lag: balsa_peer_lag_entries": "stream-break loss delay slow-reader snapshot-again incoming-rot",
  "disk: balsa_disk_low": "full-disk stays-full full-disks",
  "queues: balsa_queue_failed_attempts_total": "broken-worker failing-key",
  "corruption: balsa_raft_damaged": `bit-rot missing-file truncated-file damage-beside-laggard
    damage-beside-new-disk journal-rot journal-extent lost-journal-slot`,
  "groups: balsa_group_stopped": "cluster-restored",
  diskSlow: "slow-disk slow-move stays-slow",
  diskStalled: "stuck-disk lasting-stuck-disk stays-stuck",
  fileCorrupt: "checkpoint-rot compacted-rot manifest-rot missing-snapshot",
  keyIndex: "key-index-rot unusable-keys",
  processorShort: `throttle stays-starved
    overload-pause overload-restart overload-slowdown overload-burst overload-retries`,
  remoteDelayed: "store-trouble",
};

/** The calls of `logger.warn`, by the start of their argument. */
const WARNINGS: Decisions = {
  filesDeleted: "lost",
  // Settings without an effect are reported at the start, to the person who starts the node.
  "needs nobody": "notice notice",
  // This warning shows as the problem `accessFile` or `certificateFiles`.
  accessFile: "what",
  // The other lasting warnings about a state show as `statePaused` or `stateDiverged`.
  stateUnsaved: "aboutState",
  // A stranger at the peer port needs no operator, but a member that is refused there does.
  "members: balsa_peer_reachable": "message revoked",
  "certificates: balsa_certificate_expiry_seconds": "file",
};

function namesIn(decisions: Decisions): readonly string[] {
  return Object.values(decisions).flatMap((names = "") => names.trim().split(/\s+/));
}

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

describe("the list of signs for operators", () => {
  it("covers every trace event", () => {
    expect(namesIn(EVENTS).toSorted()).toEqual(TRACE_EVENT_NAMES.toSorted());
  });

  it("covers every fault of the simulator", () => {
    expect(namesIn(FAULTS).toSorted()).toEqual(FAULT_KINDS.map(({ name }) => name).sort());
  });

  it("covers every warning of a node's process", () => {
    const files = readdirSync(new URL("../../../src/server", import.meta.url));
    const users = files.filter((file) => file !== "node-logger.ts");
    const calls = users.flatMap((file) => [
      ...read(`src/server/${file}`).matchAll(/logger\.warn\(\W*(\w+)/g),
    ]);
    expect(calls.map(([, word = ""]) => word).sort()).toEqual(namesIn(WARNINGS).toSorted());
  });
});

it("names only checks and metrics that exist", () => {
  const signs = [EVENTS, FAULTS, WARNINGS].flatMap((decisions) => Object.keys(decisions));
  const manual = read("docs/reference/metrics.md");
  for (const [check, metric] of signs.map((sign) => sign.split(": "))) {
    if (metric !== undefined) {
      expect([...Object.keys(CHECKS), "ready"]).toContain(check);
      expect(manual).toContain(`| \`${metric}\` |`);
    }
  }
});
