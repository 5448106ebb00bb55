import { bugIn } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type { FailpointRule, FailpointHit, MomentName } from "../../common/failpoints.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import type { DiskFault } from "../chaos/disk-switch.ts";
import { type SimHost, SimProcess } from "../sim/cluster/host.ts";
import type { Simulation } from "../sim/cluster/simulation.ts";
import { ALL_LOST, type Fault } from "../sim/disk/index.ts";
import { leaveFree } from "../sim/faults/disk-faults.ts";
import { SimFailpoints } from "../sim/faults/failpoints.ts";
import { lowBytes } from "../sim/options.ts";
import { checkLogExists, type Failpoint, Failpoints } from "../failpoints.ts";
import { isStateSnapshotPiece } from "../../embedding/state-snapshots.ts";
import { checkDown, checkNode, checkShare, checkUp, groupNumbers } from "../arguments.ts";
import type { ExploredRun } from "./explored-run.ts";
import type { TestRecorder } from "../recorder.ts";
import type { TestTime } from "./time.ts";
import { checkDelay, linkNamed, type NamedNodes, nodeNamed } from "../fault-arguments.ts";

/**
 * A node that has not shut down gracefully after this time, for example because its disk hangs, is
 * killed.
 */
const STOP_MS = 10_000;
/** A node that `exploreCrashes` has crashed stays down for long enough to be replaced as leader. */
const CRASHED_MS = 1000;

/** The faults that a test chooses for the nodes, disks and links of a simulated cluster. */
export class TestNodes implements NamedNodes {
  readonly #simulation: Simulation;
  readonly #time: TestTime;
  readonly #recorder: TestRecorder;
  readonly #failpoints: Failpoints;
  /** For each disk with a fault, the function that ends the fault. */
  readonly #diskFaults = new Map<SimHost, () => void>();
  /**
   * The node processes to which the test has given a disk fault. If one of them halts on an I/O
   * error, that is not a bug.
   */
  readonly #mayHalt = new WeakSet<SimProcess>();
  /** The Raft entries that store snapshots of the user's state machine, as `"<term> <index>"`. */
  readonly #ownEntries = new Set<string>();

  constructor(
    simulation: Simulation,
    time: TestTime,
    recorder: TestRecorder,
    explored: ExploredRun | undefined,
  ) {
    this.#simulation = simulation;
    this.#time = time;
    this.#recorder = recorder;

    const { armed } = new SimFailpoints(simulation, (moment) => this.#passed(moment, explored));
    const { scheduler } = new SimProcess(simulation.time);
    this.#failpoints = new Failpoints({
      armed,
      after: (ms, run) => scheduler.after(ms, run),
      wait: (what, reached) => {
        const waiting = time.wait(what, reached);
        // If the cluster is closed, the promise from `time.wait` never settles. The race with
        // `reached` lets the test see the failpoint's rejection in that case.
        return time.program === undefined ? Promise.race([waiting, reached]) : waiting;
      },
      fired: ({ facts, log, name: moment, node }, { action }) => {
        if (action !== "disconnect") this.host(node).isHeld = true;
        recorder.did({ verb: "reached", moment, action, node, log, facts });
      },
    });
  }

  get nodes(): readonly string[] {
    return this.#simulation.hosts.map(({ nodeId }) => nodeId);
  }

  host(node: string): SimHost {
    checkNode(node, this.nodes);
    return this.#simulation.hosts.find(({ nodeId }) => nodeId === node) as SimHost;
  }

  logs(): readonly string[] {
    return this.#simulation.logs.map(({ name }) => name);
  }

  leaderOf(log: string): string | undefined {
    const termOf = ({ node, process }: SimHost): number => {
      const copy = node?.logs().find(({ name }) => isSamePartition(name, log));
      const { raft } = copy?.status() ?? {};
      return raft?.role === "leader" && !process.isFrozen ? raft.currentTerm : 0;
    };
    const leaders = this.#simulation.hosts.filter((host) => termOf(host) > 0);
    return leaders.toSorted((one, other) => termOf(other) - termOf(one))[0]?.nodeId;
  }

  /** Like `host`, but `"leader"` means the present leader of the log. */
  resolve(node: string, log?: string): SimHost {
    return this.host(nodeNamed(this, node, log));
  }

  absence(node: string): "down" | "paused" | "removed" | undefined {
    const { halted, isHeld, process } = this.host(node);
    if (isHeld === true) return process.alive ? "paused" : "down";
    return halted?.kind === "removed" ? "removed" : undefined;
  }

  /**
   * Keeps failpoints from firing on the entries that store snapshots of the user's state machine.
   * Such entries look like appends, but the test has not made them.
   */
  ignoreStateSnapshots(): void {
    this.#simulation.watchers.push({
      created: (frames) => {
        for (const [at, { header }] of frames.frames().entries()) {
          const mayBePiece = header.recordCount === 1 && header.producer === undefined;
          if (mayBePiece && isStateSnapshotPiece(frames.payload(at))) {
            this.#ownEntries.add(`${header.term} ${header.index}`);
          }
        }
      },
    });
  }

  failAt<Name extends MomentName>(given: FailpointRule, timeoutMs: number): Failpoint<Name> {
    const { action, log, moment, skip } = given;
    if (log !== undefined) checkLogExists(log, this.logs());
    const node = given.node === undefined ? undefined : this.resolve(given.node, log).nodeId;
    const rule = { moment, node, log, skip, action };
    this.#recorder.did({ verb: "failAt", ...rule });
    return this.#failpoints.arm(rule, timeoutMs);
  }

  kill(node: string, log?: string): string {
    const host = this.#hold("kill", node, log);
    this.#simulation.crash(host, ALL_LOST);
    return host.nodeId;
  }

  /** Takes the steps that a real node takes at SIGTERM. */
  stop(name: string, log?: string): Promise<string> {
    const host = this.#hold("stop", name, log);
    const { node, nodeId, process, service } = host;
    const ended = new Promise<string>((resolve) => process.onEnd.add(() => resolve(nodeId)));

    const end = (): void => {
      if (process.alive) this.#simulation.kill(host);
    };
    const shutDown = async (): Promise<void> => {
      await node?.resign();
      service?.close();
      await node?.close();
      end();
    };

    this.#simulation.thaw(host);
    this.#simulation.time.plan(STOP_MS, end);
    process.scheduler.defer(() => void shutDown().catch((thrown) => this.#time.fail(thrown)));
    return this.#time.wait("cluster.stop()", ended);
  }

  /** Starts a node that is down, with a disk that works. */
  start(host: SimHost): void {
    checkDown(host.nodeId, host.process.alive);
    this.#endDiskFault(host);
    host.isHeld = false;
    this.#simulation.start(host);
  }

  pause(node: string, log?: string): string {
    const host = this.#hold("pause", node, log);
    this.#simulation.freeze(host);
    return host.nodeId;
  }

  resume(node: string): void {
    const host = this.#running(node);
    this.#recorder.did({ verb: "resume", node: host.nodeId });
    host.isHeld = false;
    this.#simulation.thaw(host);
  }

  throttle(node: string, share: number): void {
    const host = this.resolve(node);
    checkShare(share);
    this.#recorder.did({ verb: "throttle", node: host.nodeId, share });
    this.#simulation.throttle(host, share < 1 ? share : undefined);
  }

  failDisk(node: string, fault: DiskFault, log?: string): void {
    const host = this.#running(node, log);
    this.#recorder.did({ verb: "failDisk", node: host.nodeId, kind: fault.kind });
    this.#endDiskFault(host);
    this.#mayHalt.add(host.process);
    this.#diskFaults.set(host, this.#beginDiskFault(host, fault));
  }

  healDisk(node: string): void {
    const host = this.resolve(node);
    this.#recorder.did({ verb: "healDisk", node: host.nodeId });
    this.#endDiskFault(host);
  }

  partition(groups: readonly (readonly string[])[]): void {
    const { nodes } = this;
    const groupOf = groupNumbers(groups, nodes, (node) => this.resolve(node).nodeId);
    this.#recorder.did({ verb: "partition", groupOf });
    this.#endCuts();
    for (const from of nodes) {
      for (const to of nodes) if (groupOf.get(from) !== groupOf.get(to)) this.#cut(from, to);
    }
  }

  cut(sender: string, receiver: string): void {
    const [from, to] = linkNamed(this, sender, receiver);
    this.#recorder.did({ verb: "cut", from, to });
    this.#cut(from, to);
  }

  delay(sender: string, receiver: string, ms: number): void {
    const [from, to] = linkNamed(this, sender, receiver);
    checkDelay(ms);
    this.#recorder.did({ verb: "delay", from, to, ms });
    this.#simulation.network.links.delay(from, to, ms);
  }

  heal(): void {
    const { links } = this.#simulation.network;
    for (const from of this.nodes) for (const to of this.nodes) links.delay(from, to, 0);
    this.#endCuts();
  }

  /**
   * Throws if a node has halted unexpectedly, which means a bug. A halt is expected if the node was
   * removed from the cluster, or if the test has given it a disk fault.
   */
  checkHalts(): void {
    for (const host of this.#simulation.hosts) {
      const { halted, nodeId, process } = host;
      if (halted === undefined || halted.kind === "removed") continue;
      if (halted.kind === "io" && this.#mayHalt.has(process)) continue;
      const cause = bugIn(halted);
      throw new Error(`${nodeId} ended: ${halted.message}`, cause && { cause });
    }
  }

  close(): void {
    this.#failpoints.close();
  }

  /**
   * Called when a node reaches a failpoint location (a moment). It records that, and crashes the
   * node if `explored` says so. Returns whether the test's own failpoints may still fire there.
   */
  #passed(hit: FailpointHit, explored: ExploredRun | undefined): boolean {
    const { facts, log, name, node } = hit;
    const isDefault = log === DEFAULT_LOG_NAME;
    if (isDefault && this.#ownEntries.has(`${facts["term"]} ${facts["index"]}`)) return false;

    this.#recorder.passed(hit);
    const when = `at ${name}${isDefault ? "" : ` in the log ${log}`}`;
    if (explored?.crashesAt({ process: node, isNode: true, when }) !== true) return true;

    this.#recorder.did({ verb: "reached", moment: name, action: "kill", node, log, facts });
    const host = this.host(node);
    const { process } = host;
    this.#simulation.kill(host);

    this.#simulation.time.plan(CRASHED_MS, () => {
      if (host.process !== process) return;
      this.#recorder.did({ verb: "restart", node });
      this.start(host);
    });
    return false;
  }

  #running(node: string, log?: string): SimHost {
    const host = this.resolve(node, log);
    checkUp(host.nodeId, host.process.alive);
    return host;
  }

  /**
   * Notes in the test's timeline that a running node is killed, stopped or paused. Random faults
   * then leave the node alone, until the test restarts or resumes it.
   */
  #hold(verb: "kill" | "stop" | "pause", node: string, log: string | undefined): SimHost {
    const host = this.#running(node, log);
    host.isHeld = true;
    this.#recorder.did({ verb, node: host.nodeId });
    return host;
  }

  /** Returns the function that ends the fault. */
  #beginDiskFault(host: SimHost, fault: DiskFault): () => void {
    const { disk } = host;
    if (fault.kind === "hang") return disk.hold();
    if (fault.kind === "low-space") {
      leaveFree(host, lowBytes(this.#simulation.options) / 2);
      return () => (disk.capacityBytes = Infinity);
    }
    const ends = operationFaults(fault).map((one) => disk.fault({ ...one, isHeld: true }));
    return () => ends.forEach((end) => end());
  }

  #endDiskFault(host: SimHost): void {
    this.#diskFaults.get(host)?.();
    this.#diskFaults.delete(host);
  }

  #cut(from: string, to: string): void {
    const { network } = this.#simulation;
    network.links.between(from, to).isHeldCut = true;
    network.cut(from, to);
  }

  #endCuts(): void {
    const { network } = this.#simulation;
    for (const link of network.links.all()) link.isHeldCut = false;
    network.restoreAll();
  }
}

function operationFaults(fault: DiskFault): readonly Fault[] {
  if (fault.kind === "sync-error") return [{ operation: "sync", effect: "fail", code: "EIO" }];
  if (fault.kind === "no-space") return [{ operation: "write", effect: "fail", code: "ENOSPC" }];
  if (fault.kind !== "slow-sync") return [{ operation: "write", effect: "short", times: Infinity }];
  const slow = { effect: "slow", delayMs: fault.byMs, times: Infinity } as const;
  return [
    { operation: "write", ...slow },
    { operation: "sync", ...slow },
  ];
}
