import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { DiskFault } from "../chaos/disk-switch.ts";
import type { NodeProcess } from "../chaos/node-process.ts";
import type { OwnCluster } from "../chaos/own-cluster.ts";
import { invalid } from "../client/append-arguments.ts";
import { type ClientOptions, connect, IDENTITY } from "../client/client.ts";
import { type Client, CLIENT_SETTINGS } from "../client/log-client.ts";
import { refuseOtherLog } from "../client/log-option.ts";
import { refuseMistakes } from "../client/mistakes.ts";
import { LogError } from "../common/errors.ts";
import { DEFAULT_FAULTS, REAL_FAULTS, type RealFault, RealFaults } from "./real-faults.ts";
import { recorderOfProcesses } from "./real-run.ts";
import type { StateCallOptions } from "./replicated-state.ts";
import {
  checkFaultsStopped,
  checkCondition,
  checkDown,
  checkDuration,
  checkFaults,
  checkNode,
  checkShare,
  checkUp,
  DEFAULT_TIMEOUT_MS,
  groupNumbers,
  type TestLogOptions,
  withLog,
} from "./test-arguments.ts";
import type { TestRecorder } from "./test-recorder.ts";

/** Where a node listens, each as `host:port`. The addresses stay the same after a restart. */
export interface NodeAddresses {
  readonly grpc: string;
  readonly http: string;
  readonly kafka: string;
}

export type RealDiskFault = DiskFault["kind"];

const DISK_FAULTS: readonly RealDiskFault[] = [
  "sync-error",
  "no-space",
  "short-write",
  "hang",
  "slow-sync",
  "low-space",
];
const SLOW_SYNC_MS = 200;
const RETRY_MS = 100;
const POLL_MS = 20;
/** The clients get this long to finish their calls before the nodes are killed. */
const CLOSE_CLIENTS_MS = 1000;

/**
 * The methods and properties that only the simulated cluster has, each with advice on what to use
 * in a real cluster.
 */
const SIMULATED_ONLY: Readonly<Record<string, string>> = {
  append: "use client.producer().append(record), with a client from await cluster.connect()",
  read: 'use client.tail({ from: "start", to: "end" }), with a client from await cluster.connect()',
  start: "call your function with a client from await cluster.connect()",
  node: "these nodes have no state machine; cluster.addresses(node) returns their addresses",
  nowMs: "use performance.now()",
  wallMs: "use Date.now()",
  random: "use Math.random()",
  trace: "use cluster.output(node)",
};

/** A cluster of real processes for a test. `startCluster` creates it. */
export class RealCluster implements AsyncDisposable {
  readonly #own: OwnCluster;
  readonly #seed: number;
  readonly #recorder: TestRecorder;
  readonly #clients: Client[] = [];
  /** The nodes that the test itself has killed or paused. */
  readonly #held = new Set<string>();
  readonly #throttled = new Set<string>();
  readonly #injected: string[] = [];
  /** What each node had printed when the cluster was closed. */
  readonly #lastOutputs = new Map<string, string>();
  #faults: RealFaults | undefined;
  #closing: Promise<void> | undefined;

  // Defines a getter for each name in `SIMULATED_ONLY`, which tells a JavaScript caller what to use
  // instead. TypeScript callers already get a compile error.
  static {
    for (const [name, hint] of Object.entries(SIMULATED_ONLY))
      Object.defineProperty(RealCluster.prototype, name, {
        get() {
          throw invalid(`only the simulated cluster has cluster.${name}`, hint);
        },
      });
  }

  constructor(own: OwnCluster, seed: number = randomInt(2 ** 30)) {
    this.#own = own;
    this.#seed = seed;
    this.#recorder = recorderOfProcesses(own, seed, (node) => this.output(node));
  }

  /** The seed of the random faults. */
  get seed(): number {
    return this.#seed;
  }

  /**
   * Returns a short timeline of the run, with the command that replays it on the page. It also
   * works after `close`. Without the option `directory`, the replay is written only now.
   */
  explain(): string {
    return this.#recorder.explain();
  }

  /** The names of the nodes: `n1`, `n2` … */
  get nodes(): readonly string[] {
    return this.#own.nodeIds;
  }

  /** The gRPC addresses of all nodes, to pass to the client library's `connect`. */
  get endpoints(): string[] {
    return [...this.#own.endpoints];
  }

  /** The Kafka addresses of all nodes. */
  get brokers(): string[] {
    return [...this.#own.brokers];
  }

  /** The directory with the data, the configuration and the output of all nodes. */
  get directory(): string {
    return this.#own.directory;
  }

  /** The random faults that have begun so far, such as `kill n2 for 1.3 s`. */
  get faults(): readonly string[] {
    return [...this.#injected];
  }

  addresses(node: string): NodeAddresses {
    checkNode(node, this.nodes);
    const { client, http, kafka } = this.#own.node(node);
    return { grpc: client, http, kafka };
  }

  /** Returns what the node has printed since its first start. Log messages are lines of JSON. */
  output(node: string): string {
    checkNode(node, this.nodes);
    return this.#lastOutputs.get(node) ?? this.#own.output(node);
  }

  /** Connects a client to this cluster, and waits until a node answers. */
  async connect(settings: Omit<ClientOptions, "endpoints"> = {}): Promise<Client> {
    refuseOtherLog(settings);
    refuseMistakes("cluster.connect()", settings, { ...CLIENT_SETTINGS, ...IDENTITY });
    const timeout = AbortSignal.timeout(DEFAULT_TIMEOUT_MS);
    for (;;) {
      this.#checkOpen();
      try {
        const client = await connect({
          tls: this.#own.tls,
          ...settings,
          endpoints: this.endpoints,
        });
        this.#clients.push(client);
        return client;
      } catch (thrown) {
        if (timeout.aborted || !LogError.from(thrown).retryable) throw thrown;
        await sleep(RETRY_MS);
      }
    }
  }

  /** Waits until a majority confirms a leader, and returns its name. */
  leader(options: TestLogOptions = {}): Promise<string> {
    const { log, timeoutMs = DEFAULT_TIMEOUT_MS } = withLog(options);
    refuseMistakes("cluster.leader()", options, { log: true, timeoutMs: true });
    checkDuration("timeoutMs", timeoutMs);
    return this.#own.waitForLeader(log, timeoutMs);
  }

  /** Waits in real time. */
  async sleep(ms: number): Promise<void> {
    this.#checkOpen();
    checkDuration("the time to sleep", ms);
    await sleep(ms);
  }

  /** Waits until the condition is true. @throws LogError TIMEOUT */
  async until(condition: () => unknown, options: StateCallOptions = {}): Promise<void> {
    checkCondition(condition);
    refuseMistakes("cluster.until()", options, { timeoutMs: true });
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    checkDuration("timeoutMs", timeoutMs);
    const startMs = performance.now();
    while (!(await condition())) {
      if (performance.now() - startMs >= timeoutMs)
        throw new LogError("TIMEOUT", `${String(condition)} is not true within ${timeoutMs} ms`, {
          hint: "if it needs longer, give the option timeoutMs",
        });
      await this.sleep(POLL_MS);
    }
  }

  /** Sends SIGKILL to the node at once. Resolves when its process is gone. */
  kill(node: string): Promise<void> {
    checkUp(node, this.#process(node).isUp);
    this.#held.add(node);
    return this.#own.kill(node);
  }

  /** Starts a node that is down, with a disk that works. Resolves when it is listening. */
  async restart(node: string): Promise<void> {
    await this.#down(node);
    this.#held.delete(node);
    this.healDisk(node);
    this.#own.start(node);
    await this.#own.listening(node);
  }

  /**
   * Empties the disk of a node that is down. After a restart, the node does not vote, because it
   * has forgotten its earlier votes and its log.
   */
  wipe(node: string): Promise<void> {
    return this.#down(node).then(() => this.#own.wipe(node));
  }

  /** Freezes the node with SIGSTOP. Its connections stay open, but it answers nothing. */
  pause(node: string): void {
    const running = this.#process(node);
    checkUp(node, running.isUp);
    this.#held.add(node);
    running.setPaused(true);
  }

  resume(node: string): void {
    const running = this.#process(node);
    checkUp(node, running.isUp);
    this.#held.delete(node);
    running.setPaused(false);
  }

  /**
   * Limits the node to this share of a core, above 0 and at most 1. Like a container's CPU limit,
   * the throttle lasts through pauses and restarts. A share of 1 removes it.
   */
  throttle(node: string, share: number): void {
    this.#process(node);
    checkShare(share);
    if (share < 1) this.#throttled.add(node);
    else this.#throttled.delete(node);
    this.#own.throttle(node, share);
  }

  /**
   * Cuts all links between nodes of different groups. The nodes that are not listed form one more
   * group, so `partition(["n1"])` isolates n1. The test itself can still reach all nodes.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    this.#checkOpen();
    const groupOf = groupNumbers(groups, this.nodes);
    for (const from of this.nodes)
      for (const to of this.nodes)
        this.#own.links?.setCut(from, to, groupOf.get(from) !== groupOf.get(to));
  }

  /** Restores all links. */
  heal(): void {
    this.partition();
  }

  /**
   * Gives the node's disk a fault, which replaces any earlier one. `byMs` is the delay for the
   * fault `slow-sync`.
   */
  failDisk(
    node: string,
    kind: RealDiskFault,
    options: { readonly byMs?: number | undefined } = {},
  ): void {
    checkUp(node, this.#process(node).isUp);
    if (!DISK_FAULTS.includes(kind))
      throw invalid(
        `the fault is ${JSON.stringify(kind)}`,
        `give one of ${DISK_FAULTS.join(", ")}`,
      );
    refuseMistakes("cluster.failDisk()", options, { byMs: true });
    if (kind !== "slow-sync" && options.byMs !== undefined)
      throw invalid(
        `${kind} has no byMs`,
        `leave it out; cluster.healDisk("${node}") ends a fault`,
      );
    const { byMs = SLOW_SYNC_MS } = options;
    checkDuration("byMs", byMs);
    this.#own.disks?.set(node, kind === "slow-sync" ? { kind, byMs } : { kind });
  }

  /** Ends the fault of the node's disk. A node that has halted because of it stays down. */
  healDisk(node: string): void {
    this.#process(node);
    this.#own.disks?.set(node, undefined);
  }

  /** Returns whether the node's process exists. A node halts when a write or a sync fails. */
  isRunning(node: string): boolean {
    return this.#process(node).isUp;
  }

  /** Starts injecting random faults of the given kinds. The default is all kinds but `throttle`. */
  startFaults(kinds: readonly RealFault[] = DEFAULT_FAULTS): void {
    this.#checkOpen();
    checkFaults(kinds, REAL_FAULTS);
    checkFaultsStopped(this.#faults !== undefined);
    const seed = this.#seed + this.#injected.length;
    const log = (line: string): void => void this.#injected.push(line);
    const controlled = { held: this.#held, throttled: this.#throttled };
    this.#faults = new RealFaults(this.#own, controlled, kinds, seed, log);
  }

  /**
   * Stops the random faults. It restores all links, and restarts the nodes that are down because of
   * a fault. Resolves when the nodes listen and have a leader.
   */
  async stopFaults(): Promise<void> {
    const faults = this.#faults;
    this.#faults = undefined;
    if (faults !== undefined) {
      await faults.stop();
      this.heal();
      const free = this.nodes.filter((node) => !this.#held.has(node) && this.isRunning(node));
      await Promise.all(free.map((node) => this.#own.listening(node)));
    }
    await this.leader();
  }

  /**
   * Closes the clients from `connect`, kills the nodes, and deletes the cluster's directory if it
   * is a temporary one.
   */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    try {
      await this.#faults?.stop();
      const closed = Promise.allSettled(this.#clients.map((client) => client.close()));
      await Promise.race([closed, sleep(CLOSE_CLIENTS_MS, undefined, { ref: false })]);
      // The output is saved, because a test runner's failure hooks run after the cluster is closed.
      for (const node of this.nodes) this.#lastOutputs.set(node, this.#own.output(node));
      this.#recorder.close();
    } finally {
      await this.#own.close();
    }
  }

  /**
   * Throws if the node is up. Otherwise waits for its process to exit, in case `kill` was not
   * awaited.
   */
  #down(node: string): Promise<unknown> {
    const ended = this.#process(node);
    checkDown(node, ended.isUp);
    return ended.exitCode();
  }

  #process(node: string): NodeProcess {
    this.#checkOpen();
    checkNode(node, this.nodes);
    return this.#own.process(node);
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw new LogError("CLOSED", "the cluster is closed");
  }
}
