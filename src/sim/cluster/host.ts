import type { NodeId } from "../../common/brand.ts";
import type { FatalError } from "../../common/errors.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { Scheduler } from "../../common/ports.ts";
import type { LogNode } from "../../runtime/node.ts";
import type { NodeService } from "../../service/handlers.ts";
import type { SimDisk } from "../disk/index.ts";
import type { VirtualTime } from "../virtual-time.ts";

/** A machine for one node: its disk stays while processes start and end on it. */
export interface SimHost {
  readonly nodeId: NodeId;
  readonly disk: SimDisk;
  /** Undefined while the process is down or starting. */
  node: LogNode | undefined;
  /** The service that answers clients. Undefined while the process is down or starting. */
  service: NodeService | undefined;
  process: SimProcess;
  /** The logs in which the node won an election and has not stepped down since. */
  readonly leads: Set<LogId>;
  /** The error that made the process end itself. */
  halted: FatalError | undefined;
  /** True if the disk has lost its data, so that the node cannot vote any more. */
  wiped: boolean;
  /**
   * True if the node is new or was removed. No process starts on this host until the node is added.
   */
  retired: boolean;
  /**
   * True if the node's disk did not found the cluster, so that the node has to join the existing
   * members.
   */
  joins: boolean;
  /** The difference between the host's wall clock and the simulation's. */
  wallSkewMs: number;
}

/**
 * Returns true if the node's trace says that it leads the default log. This is cheaper than asking
 * for its status.
 */
export function isLeader(host: SimHost): boolean {
  return host.leads.has(DEFAULT_LOG.id);
}

/**
 * One process of a node or a client. Everything that calls into it goes through `run`. While the
 * process is paused (SIGSTOP, a long garbage collection), calls wait; later they run in order.
 */
export class SimProcess {
  alive: boolean;
  /** True if the process ended in a power loss, which closes no connections. */
  lostPower = false;
  readonly startedMs: number;
  /** The timers of the process. They stop when it ends. */
  readonly scheduler: Scheduler;
  /**
   * The callbacks to run when the process ends. Clients and peers that wait for an answer register
   * here.
   */
  readonly onEnd = new Set<() => void>();
  readonly #time: VirtualTime;
  #waiting: (() => void)[] = [];
  #pauses = 0;
  #busyUntilMs = 0;

  constructor(time: VirtualTime, alive = true) {
    this.#time = time;
    this.startedMs = time.nowMs;
    this.alive = alive;
    const timers = time.schedulerOf(this);
    const after: Scheduler["after"] = (delayMs, run) =>
      timers.after(delayMs + (this.nowMs - time.nowMs), run);
    this.scheduler = { after, defer: (run) => void after(0, run) };
  }

  /** The time as the process sees it: during `work` it is ahead of the simulation. */
  get nowMs(): number {
    return Math.max(this.#time.nowMs, this.#busyUntilMs);
  }

  /**
   * Simulates synchronous work: the clock of the process advances while its timers and messages
   * wait.
   */
  work(ms: number): void {
    this.#busyUntilMs = this.nowMs + ms;
    this.pause();
    this.#time.plan(this.#busyUntilMs - this.#time.nowMs, () => this.resume());
  }

  end(): void {
    this.alive = false;
    for (const ended of [...this.onEnd]) ended();
    this.onEnd.clear();
  }

  get paused(): boolean {
    return this.#pauses > 0;
  }

  run(call: () => void): void {
    if (this.#pauses > 0) this.#waiting.push(call);
    else call();
  }

  /**
   * Pauses the process. Pauses may overlap, and the process continues when `resume` has been called
   * for each.
   */
  pause(): void {
    this.#pauses++;
  }

  /**
   * Ends one pause. After the last one, the waiting calls run in order, each as a separate event.
   */
  resume(): void {
    if (this.#pauses > 0) this.#pauses--;
    if (this.#pauses > 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const call of waiting) this.#time.plan(0, () => this.run(call));
  }
}
