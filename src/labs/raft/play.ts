import { unreachable } from "../../common/assert.ts";
import type { SceneRecord } from "../../common/scene/scene.ts";
import { finishes } from "../time-limits.ts";
import { type Call, Cluster, leads, type Machine } from "./cluster.ts";
import { expectFewCopies, expectProgress, expectQuiet, expectSmallDisks } from "./expectations.ts";
import type { Plan, Step } from "./plan.ts";
import type { Program } from "./program.ts";
import { Violation } from "./properties.ts";

export interface RunResult {
  readonly violation: Violation | undefined;
  /** The call that broke the property, if one did. */
  readonly call: Call | undefined;
  readonly endMs: number;
  readonly sentMessages: number;
  readonly records: readonly SceneRecord[];
}

/**
 * The waits of the attempts to elect a node. One is long, because a solution's voters may refuse
 * votes for a while after they have heard a leader.
 */
const ELECTION_ATTEMPTS_MS = [45, 45, 45, 250, 45];
const COMMIT_WAIT_MS = 2000;

/** Runs a plan until it ends or a property breaks. The same plan always gives the same run. */
export function play(program: Program, plan: Plan, isRecorded = false): RunResult {
  let cluster: Cluster | undefined;
  let violation: Violation | undefined;
  const run = (): void => {
    cluster = new Cluster(program, plan, isRecorded);
    for (const machine of cluster.machines) cluster.start(machine);
    for (const step of plan.steps) take(cluster, step);
  };

  try {
    if (!finishes(run, () => cluster?.call?.beganMs)) {
      const { node, name } = cluster?.call ?? {};
      const message = `On ${node}, ${name} does not return: does a loop never end?`;
      violation = new Violation("Termination", message, node);
    }
  } catch (thrown) {
    if (!(thrown instanceof Violation)) throw thrown;
    violation = thrown;
  }

  const { call, time, recorder, network } = cluster as Cluster;
  for (const { packet, dueMs } of network.underWay) recorder?.lost(packet, "ended", dueMs);
  const records = recorder?.finish(violation?.property !== "Termination") ?? [];
  return { violation, call, endMs: time.nowMs, sentMessages: network.sentMessages, records };
}

function take(cluster: Cluster, step: Step): void {
  const { network, recorder } = cluster;
  switch (step.type) {
    case "wait":
      return void cluster.runUntil(step.ms);
    case "timeout":
      return cluster.hurry(cluster.machine(step.node));
    case "elect":
      return elect(cluster, cluster.machine(step.node));
    case "awaitCommit":
      return awaitCommit(cluster, cluster.machine(step.node));
    case "propose":
      for (const machine of step.node ? [cluster.machine(step.node)] : cluster.machines) {
        for (let count = 0; count < step.count && leads(machine); count++) cluster.propose(machine);
      }
      return;
    case "partition":
      return cluster.partition(step.side);
    case "isolateLeader":
      return cluster.leader && cluster.partition([cluster.leader.id]);
    case "unreliable":
      network.isUnreliable = true;
      return recorder?.fault(undefined, "The network begins to lose, repeat and delay messages");
    case "hold":
      network.hold(step.node);
      return recorder?.fault(undefined, `The network holds back the messages of ${step.node}`);
    case "release":
      network.release();
      return recorder?.fault(undefined, "The messages that were held back arrive");
    case "crash":
      return cluster.crash(cluster.machine(step.node));
    case "restart":
      cluster.crash(cluster.machine(step.node));
      cluster.runUntil(1);
      return cluster.start(cluster.machine(step.node));
    case "crashAfter":
      cluster.machine(step.node).crashAfter = step.message;
      return;
    case "expectProgress":
      return expectProgress(cluster, step.among);
    case "expectQuiet":
      return expectQuiet(cluster);
    case "expectFewCopies":
      return expectFewCopies(cluster);
    case "expectSmallDisks":
      return expectSmallDisks(cluster);
    default:
      return unreachable(step);
  }
}

function elect(cluster: Cluster, machine: Machine): void {
  const hasWon = (): boolean => cluster.leader === machine;
  cluster.network.favourite = machine.id;
  for (const waitMs of ELECTION_ATTEMPTS_MS) {
    if (hasWon() || !machine.isUp) break;
    cluster.hurry(machine);
    cluster.runUntil(waitMs, hasWon);
  }
  cluster.network.favourite = undefined;
}

function awaitCommit(cluster: Cluster, machine: Machine): void {
  const { commitIndex } = machine.state;
  cluster.runUntil(COMMIT_WAIT_MS, () => machine.state.commitIndex > commitIndex);
}
