import { randomInteger } from "../../common/ports.ts";
import { noteChange } from "../clients/log-keeper.ts";
import { isLeader } from "../host.ts";
import { FORGOTTEN_LOG_FAULTS } from "./forgetful-disks.ts";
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
  {
    name: "crash-at-catalogue",
    weight: 8,
    logs: true,
    inject: (injection) => crashAtOneOf(injection, LOG_PLACES),
  },
  ...FORGOTTEN_LOG_FAULTS,
];

/** Deletes a log and creates another of its name while a node is down, which may have led it. */
function recreateUnseen(injection: FaultInjection): void {
  const { random, simulation } = injection;
  const { named } = pick(random, simulation.liveLogs) ?? {};
  const leader = simulation.running.find(isLeader);
  const host = pick(
    random,
    simulation.running.filter((one) => one !== leader),
  );
  const catalogue = leader?.node?.catalogue;
  if (named === undefined || host === undefined || catalogue === undefined) return injection.skip();
  injection.endProcess(host, random.next() < 0.5 ? "power loss" : "kill");
  injection.after(randomInteger(random, 200, 4000), injection.keepDown(host));
  const { id, name } = named;
  const create = () => noteChange(simulation, { name }, () => catalogue.create(name, {}));
  void noteChange(simulation, named, () => catalogue.delete(id))
    .then(() => injection.after(0, () => void create().catch(() => undefined)))
    .catch(() => undefined);
}
