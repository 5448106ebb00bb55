import { randomInteger } from "../../../common/platform.ts";
import { topicOf } from "../../../common/topics.ts";
import { noteChange } from "../clients/log-admin-client.ts";
import { isLeader } from "../cluster/host.ts";
import { areDisksIntact, FORGOTTEN_LOG_FAULTS, removeLog } from "./forgetful-disks.ts";
import { canLoseDisk } from "./maintenance-faults.ts";
import { type FaultInjection, type FaultKind, pick } from "./nemesis.ts";
import { crashAtOneOf } from "./process-faults.ts";

/** Disk operations with which a node creates and deletes a log. */
const LOG_PLACES: readonly RegExp[] = [
  /^write .*log-list\.0/,
  /^(write|sync) .*log-list\.1/,
  /^(write|sync) data\/identity/,
  /^(create|write|sync) .*logs\/.*identity/,
  /^(create|write|sync) .*logs\/.*hard-state\.1/,
  /^syncDirectory .*logs$/,
  /^unlink .*logs\/.*(identity|hard-state|disks)/,
];

/** Faults that need named logs. Most other faults hit named logs as well. */
export const LOG_FAULTS: readonly FaultKind[] = [
  { name: "recreate-unseen", weight: 6, logs: true, inject: recreateUnseen },
  { name: "lost-unseen-log", weight: 3, logs: true, inject: loseUnseenLog },
  {
    name: "crash-at-catalogue",
    weight: 8,
    logs: true,
    inject: (injection) => crashAtOneOf(injection, LOG_PLACES),
  },
  ...FORGOTTEN_LOG_FAULTS,
];

/**
 * Deletes a log and creates another with the same name while one node is down. That node may have
 * led the old log.
 */
function recreateUnseen(injection: FaultInjection): void {
  const start = recreateWithout(injection, () => injection.hit());
  if (start !== undefined) injection.after(randomInteger(injection.random, 200, 4000), start);
}

/**
 * Lets all nodes but one write a new log. One of them then loses the log while another is down, and
 * meets the node that has no disk mark for it in that log. If these two counted as a majority of
 * three, records would be lost.
 */
function loseUnseenLog(injection: FaultInjection): void {
  const { random, simulation } = injection;
  if (!canLoseDisk(simulation)) return injection.skip();

  const settledMs = simulation.time.nowMs;
  const isPossible = () => areDisksIntact(simulation) && simulation.diskMarks.changedMs < settledMs;
  const known = simulation.liveLogs;
  const start = recreateWithout(injection);
  if (start === undefined) return;

  injection.after(randomInteger(random, 1000, 3000), () => {
    const log = simulation.liveLogs.find((one) => !known.includes(one));
    const writers = simulation.members.filter(
      (host) => log?.on(host)?.recoveredReplica !== undefined,
    );
    const [loser, keeper] = random.next() < 0.5 ? writers : writers.toReversed();
    if (log !== undefined && loser !== undefined && keeper !== undefined && isPossible()) {
      for (const host of [loser, keeper]) injection.endProcess(host, "kill");
      removeLog(injection, loser, log);
      injection.after(randomInteger(random, 3000, 7000), injection.keepDown(keeper));
    }
    start();
  });
}

/**
 * Stops a follower, and replaces a log by a new one with the same name.
 * @returns A function that starts the follower again, or undefined if the fault is skipped.
 */
function recreateWithout(
  injection: FaultInjection,
  created?: () => void,
): (() => void) | undefined {
  const { random, simulation } = injection;
  const log = pick(random, simulation.liveLogs);
  const leader = simulation.running.find(isLeader);
  const followers = simulation.members.filter((one) => one.process.alive && one !== leader);
  const host = pick(random, followers);
  const catalogue = leader?.node?.catalogue;
  if (log === undefined || host === undefined || catalogue === undefined) {
    injection.skip();
    return undefined;
  }

  injection.endProcess(host, random.next() < 0.5 ? "power loss" : "kill");
  const [id, name] = [log.id, topicOf(log.name)];
  const create = () => noteChange(simulation, { name }, () => catalogue.create(name, {}));
  void noteChange(simulation, { id, name }, () => catalogue.delete(id))
    .then(() =>
      injection.after(
        0,
        () =>
          void create()
            .then(created)
            .catch(() => undefined),
      ),
    )
    .catch(() => undefined);
  return injection.keepDown(host);
}
