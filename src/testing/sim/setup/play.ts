import { randomInteger } from "../../../common/platform.ts";
import { ClientProcess } from "../calls/client-process.ts";
import { LOG_NAMES, noteChange } from "../clients/log-admin-client.ts";
import type { Workload } from "../clients/workload.ts";
import type { Simulation } from "../cluster/simulation.ts";
import type { Fault } from "../observations/history.ts";
import type { SetupKind } from "./kinds.ts";
import { SetupOperator } from "./operator.ts";
import {
  addVoter,
  replaceDisk,
  replaceMachine,
  replayInPieces,
  retireKey,
  reuseName,
} from "./steps.ts";

const LIMIT_MS = 600_000;
const LOOK_EVERY_MS = 250;
/** In this fraction of the setups, the faults do not wait until the last new disk has caught up. */
const UNFINISHED_SHARE = 0.5;

/** One step of a setup. It resolves with false if it has not had the intended effect. */
type Step = () => Promise<boolean | void>;

/**
 * Plays the setup of a cluster that has just formed. No faults occur meanwhile, so a step that
 * fails is recorded as a violation.
 * @returns the restarts and the new disks, for the checkers
 */
export async function playSetup(workload: Workload): Promise<readonly Fault[]> {
  const { programs, simulation } = workload.operations;
  const faults: Fault[] = [];
  const program = new ClientProcess(simulation, simulation.fork());
  let error: string | undefined = "its steps did not end";
  let isOver = false;

  // Simulated nodes do not announce new members, so the operator names the future machines too.
  const length = simulation.hosts.length + simulation.defaultLog.founders.length;
  void program
    .connect({ endpoints: Array.from({ length }, (_, at) => `n${at + 1}`) })
    .then((client) => playSteps(new SetupOperator(workload, program, client, faults)))
    .then(
      () => (error = undefined),
      (thrown: unknown) => (error = String(thrown)),
    )
    .then(() => (isOver = true));

  await simulation.runUntil(() => isOver, LIMIT_MS);
  program.process.end();
  const timeMs = simulation.time.nowMs;
  if (error !== undefined) programs.surprises.push({ client: "the past", timeMs, error });

  simulation.record("end of the past");
  simulation.encryption?.beginFaults(timeMs);
  endExemptions(simulation, faults);
  workload.start();
  return faults.toSorted((a, b) => a.atMs - b.atMs);
}

/** Once all new disks vote, they must keep their entries like any other disk. */
function endExemptions(simulation: Simulation, faults: readonly Fault[]): void {
  const { hosts, time } = simulation;
  // A fault may remove a node before it has ever opened the log on its new disk.
  const renewed = hosts.filter(({ nodeId }) => faults.some(({ wiped }) => wiped?.includes(nodeId)));
  const areMembers = renewed.every((host) => simulation.members.includes(host));
  if (areMembers && simulation.isReady && simulation.areMembersSettled) {
    for (const fault of faults) fault.excusesUntilMs = time.nowMs;
  } else time.plan(LOOK_EVERY_MS, () => endExemptions(simulation, faults));
}

async function playSteps(operator: SetupOperator): Promise<void> {
  const { client, random, simulation, writer } = operator;
  const { keyedTopic, logs, partitions } = simulation.options;
  const [name] = LOG_NAMES;
  if (logs === true && partitions !== true && keyedTopic !== true) {
    await noteChange(simulation, { name }, () => client.logs.create(name));
  }

  for (const kind of drawOrder(operator)) {
    let hasHappened = true;
    for (const step of stepsOf(kind, operator)) {
      await operator.settle();
      await writer.write();
      for (const watcher of simulation.watchers) watcher.beforeSetupStep?.();
      simulation.record(`past ${kind}`);
      if ((await step()) === false) hasHappened = false;
    }
    if (hasHappened) simulation.setup.add(kind);
  }

  // A single voter could not repair what the faults corrupt.
  if (simulation.membership.voters.length > 1 && random.next() < UNFINISHED_SHARE) return;
  await operator.settle();
  await writer.write();
}

function drawOrder({ random, simulation }: SetupOperator): readonly SetupKind[] {
  const { maintenance, setup = [] } = simulation.options;
  // Where no record may be deleted, the key is retired before the first one is written. All other
  // changes of the members need a cluster of its full size.
  const first: SetupKind[] = maintenance === true ? ["grown"] : ["key-retired", "grown"];
  const rest: SetupKind[] = [];
  for (const kind of new Set(setup)) {
    if (!first.includes(kind)) rest.splice(randomInteger(random, 0, rest.length), 0, kind);
  }
  return [...first.filter((kind) => setup.includes(kind)), ...rest];
}

function stepsOf(kind: SetupKind, operator: SetupOperator): readonly Step[] {
  const { defaultLog, hosts, options } = operator.simulation;
  switch (kind) {
    case "grown":
      return hosts.slice(1, options.founders).map((host) => () => addVoter(operator, host));
    case "founders-gone":
      return hosts
        .filter(({ nodeId }) => defaultLog.founders.includes(nodeId))
        .map((host) => () => replaceMachine(operator, host));
    case "name-reused":
      return [() => reuseName(operator)];
    case "disk-replaced":
      return [() => replaceDisk(operator)];
    case "key-retired":
      return [() => retireKey(operator)];
    case "long-replay":
      return [() => replayInPieces(operator)];
  }
}
