import { types } from "node:util";
import { partitionHandle } from "../../client/topics/partition-handle.ts";
import { usageChecks } from "../../client/client-warnings.ts";
import type { ConditionOptions } from "../../client/producer/conditions.ts";
import { refuseOtherLog } from "../../client/log-option.ts";
import type { Names } from "../../client/usage-checks.ts";
import {
  CONSISTENCIES,
  type ReadOptions,
  refuseMissingKey,
} from "../../client/reading/read-options.ts";
import { invalid, LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type { MomentName } from "../../common/failpoints.ts";
import { isSamePartition, namesOnePartition } from "../../common/partition-name.ts";
import type { Cancel, Random } from "../../common/platform.ts";
import type { LogSettings } from "../../common/log-settings.ts";
import { type Client, CLIENT_SETTINGS, type ClientSettings } from "../../client/log-client.ts";
import type { Producer } from "../../client/producer/producer.ts";
import { type AppendInput, codecs, type LogRecord } from "../../client/record.ts";
import { ClientProcess } from "../sim/calls/client-process.ts";
import type { SimHost } from "../sim/cluster/host.ts";
import { Simulation } from "../sim/cluster/simulation.ts";
import { REAL_LIMITS } from "../sim/options.ts";
import {
  type Failpoint,
  type FailpointOptions,
  failpointRule,
  guardMissingAwait,
} from "../failpoints.ts";
import {
  type AnyStateMachine,
  STATE_CALL_OPTIONS,
  type StateCallOptions,
  type StateMachine,
} from "../../embedding/state-machine.ts";
import {
  checkFaultsStopped,
  checkCondition,
  checkDown,
  checkDuration,
  DEFAULT_TIMEOUT_MS,
  type TestLogOptions,
  withLog,
} from "../arguments.ts";
import { withTime } from "../observed-client.ts";
import { injectAtCalls } from "./call-faults.ts";
import { ClientCalls } from "./client-calls.ts";
import type { ExploredRun } from "./explored-run.ts";
import { External, isObject } from "./external.ts";
import {
  faultKinds,
  faultOptionsOf,
  faultText,
  injectInRounds,
  type RandomFaultOptions,
  type TestFault,
} from "./random-faults.ts";
import { TestNodes } from "./nodes.ts";
import { connectWhenUp, Program, type ProgramCode, type TestProgram } from "./program.ts";
import { type CaughtUpOptions, untilCaughtUp } from "../caught-up.ts";
import type { Cluster } from "../cluster.ts";
import type { TestRecorder } from "../recorder.ts";
import { recorderOfSimulation } from "./run.ts";
import { type StateMachineOptions, type TestNode, TestStateMachines } from "./state-machines.ts";
import { TestTime } from "./time.ts";
import {
  killOptionsOf,
  checkVerbOptions,
  type DiskFaultKind,
  diskFaultOf,
  type DiskFaultOptions,
  type KillOptions,
  type NodeOptions,
} from "../fault-arguments.ts";

/** The acknowledgement that a record is synced to disk on a majority of the nodes. */
export interface AppendAck {
  readonly partition: number;
  readonly offset: number;
  readonly term: number;
}

export interface TestClusterOptions<Machine extends AnyStateMachine = StateMachine>
  extends StateMachineOptions<Machine> {
  /** The seed of all randomness. The same seed and the same calls always produce the same run. */
  readonly seed: number;
  /**
   * The log's settings, as for `admin.changeSettings`. Views and conditions on keys need
   * `keyIndex: true` or `cleanupPolicy: "compact"`.
   */
  readonly settings?: Partial<LogSettings> | undefined;
  /**
   * The test fails after this much simulated time, because it probably waits for something that
   * never happens. The time counts from the first `connect`, `start` or `startFaults`, or from the
   * beginning if the test has `settings`. Default 300 000.
   */
  readonly maxSimulatedMs?: number | undefined;
}

export interface TestReadOptions extends TestLogOptions, Pick<ReadOptions, "key" | "keyPrefix"> {
  /** The first offset to read, which needs one partition. The default is the start of the log. */
  readonly from?: number | undefined;
  /** The node to ask. By default, any node that answers is used. */
  readonly node?: string | undefined;
  /**
   * With `linearizable` (the default), the result has all records that were acknowledged before the
   * call, whichever node is asked. With `local`, it has the records that the node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
}

const LOG_OPTIONS: Names<TestLogOptions> = { log: true, ...STATE_CALL_OPTIONS };

const READ_OPTIONS: Names<TestReadOptions> = {
  from: true,
  key: true,
  keyPrefix: true,
  node: true,
  consistency: CONSISTENCIES,
  ...LOG_OPTIONS,
};

const MAX_SIMULATED_MS = 300_000;
const ONE_ATTEMPT = { timeoutMs: 1500 };
const PAUSE_MS = 20;

const USE_CALLS =
  "The first one may take seconds of simulated time. With " +
  'cluster.startFaults({ timing: "calls" }), faults strike while your program works.';
const MORE_CALLS =
  "These faults strike at calls of clients and external objects, so do more work before " +
  "cluster.stopFaults().";

/** Segments are small, so that a test with a few hundred records fills several. */
const SEGMENT_BYTES = 32_768;

/**
 * A simulated cluster. Time passes only while the test awaits a call of this object, or of a client
 * from `connect`. Between such calls, the cluster and its programs do not run.
 */
export class TestCluster<Machine extends AnyStateMachine = StateMachine> implements Cluster {
  readonly #simulation: Simulation;
  readonly #time: TestTime;
  readonly #recorder: TestRecorder;
  /** Undefined unless `exploreCrashes` has created the cluster. */
  readonly #run: ExploredRun | undefined;
  readonly #nodes: TestNodes;
  /** The simulated process of the test itself. */
  readonly #own: ClientProcess;
  readonly #random: Random;
  readonly #options: TestClusterOptions<Machine>;
  readonly #machines: TestStateMachines<Machine>;
  readonly #programs: Program[] = [];
  /** The nodes that have not started since their disk was empty. */
  readonly #empty: Set<SimHost>;
  /** The client that `append` uses. `#producers` has its producer for each log. */
  #client: Client | undefined;
  readonly #producers = new Map<string, Producer>();
  #stopFaults: Cancel | undefined;
  /** Undefined unless the test has asked for random faults. */
  #noFaultAdvice: string | undefined;

  constructor(nodes: number, options: TestClusterOptions<Machine>, run?: ExploredRun) {
    this.#run = run;
    this.#options = options;

    const simulation = new Simulation(options.seed, {
      nodes,
      ...REAL_LIMITS,
      segmentBytes: SEGMENT_BYTES,
      deps: (nodeId, deps) => ({ ...deps, embedded: this.#machines.embeddedIn(nodeId) }),
    });
    // Clock skew is turned off, so that no record's timestamp is later than `cluster.wallMs`.
    for (const host of simulation.hosts) host.wallSkewMs = 0;

    this.#simulation = simulation;
    this.#empty = new Set(simulation.hosts);
    this.#own = new ClientProcess(simulation, simulation.fork());
    this.#random = simulation.fork();
    this.#recorder = recorderOfSimulation(simulation);

    this.#time = new TestTime({
      time: simulation.time,
      isExplored: run !== undefined,
      check: () => this.#nodes.checkHalts(),
      describe: () => this.#describe(),
      threw: (call, thrown) => this.#recorder.threw(call, thrown),
    });

    this.#nodes = new TestNodes(simulation, this.#time, this.#recorder, run);
    if (options.stateMachine !== undefined) this.#nodes.ignoreStateSnapshots();
    if (run !== undefined) run.abort = (mistake) => this.#time.fail(mistake);
    this.#machines = new TestStateMachines(simulation, this.#time, options);
  }

  get nodes(): readonly string[] {
    return this.#nodes.nodes;
  }

  get seed(): number {
    return this.#simulation.seed;
  }

  /**
   * Returns a short timeline of the run, with the command that replays the run on the web page.
   * This call writes the files for the replay to a temporary directory. It also works after
   * `close`.
   */
  explain(): string {
    return this.#recorder.explain();
  }

  /** The simulated milliseconds since the start. */
  get nowMs(): number {
    return this.#simulation.time.nowMs;
  }

  /** The simulated `Date.now()`. It is the clock from which records get their timestamps. */
  get wallMs(): number {
    return this.#own.clock.wallMs();
  }

  /** The events of the run, one on each line. Two runs with the same seed have the same lines. */
  get trace(): readonly string[] {
    return this.#simulation.events.map((event) => {
      const { time, node = "-", facts = {} } = event;
      const what = "world" in event ? event.world : event.event;
      return `${time.toFixed(3)} ${node} ${what} ${JSON.stringify(facts)}`;
    });
  }

  /** Works like `Math.random`, but the seed determines the results. */
  random(): number {
    return this.#random.next();
  }

  async connect(settings?: ClientSettings): Promise<Client> {
    this.#limitTime();
    refuseOtherLog(settings);
    usageChecks.checkOptions("cluster.connect()", settings, CLIENT_SETTINGS);
    const { clusterId, retry } = settings ?? {};
    const connecting = connectWhenUp(this.#caller, { clusterId, retry });
    const connected = await this.#time.wait("cluster.connect()", connecting);
    return withTime(new ClientCalls(this.#time), "client", connected);
  }

  /**
   * Starts a program in its own simulated process, which can crash. The program runs while the test
   * waits. If it throws, the test's calls fail.
   */
  start<Result>(name: string, code: ProgramCode<Result>): TestProgram<Result> {
    if (typeof name !== "string" || typeof code !== "function") {
      throw new LogError("INVALID_ARGUMENT", "start needs a name and a function", {
        hint: 'write cluster.start("billing", async (client) => { … })',
      });
    }
    this.#limitTime();
    const program = new Program(
      { simulation: this.#simulation, time: this.#time, recorder: this.#recorder, run: this.#run },
      name,
      code,
    );
    this.#programs.push(program as Program);
    if (!this.#time.hasEnded && this.#run === undefined) this.#time.realIo.watchForStall(name);
    return program;
  }

  /**
   * Wraps an object or a function that stands for the outside world, such as a fake database. A
   * crashed program cannot reach it, and `exploreCrashes` crashes programs around its calls.
   */
  external<Fake extends object>(name: string, fake: Fake): Fake {
    const hint = 'write const db = cluster.external("db", fakeDb) before cluster.start';
    if (typeof name !== "string" || name === "" || !isObject(fake) || types.isPromise(fake)) {
      throw invalid("external needs a name, and an object or a function", hint);
    }
    this.#run?.externals.set(name, fake);
    return new External(name, this.#time, this.#run).wrap(fake);
  }

  /** The random faults that have begun so far, such as `kill n2 for 1.3 s`. */
  get faults(): readonly string[] {
    // A halt is the result of a fault that the test has chosen.
    return this.#recorder.randomFaults.filter(({ kind }) => kind !== "halt").map(faultText);
  }

  /** Starts injecting random faults. The argument is an array of kinds, or options. */
  startFaults(faults?: readonly TestFault[] | RandomFaultOptions): void {
    const { kinds: names, timing } = faultOptionsOf(faults);
    const kinds = faultKinds(names, this.#programs);
    checkFaultsStopped(this.#stopFaults !== undefined);
    this.#limitTime();
    this.#recorder.did({ verb: "startFaults" });
    if (kinds.length > 0) this.#noFaultAdvice = timing === "calls" ? MORE_CALLS : USE_CALLS;
    this.#stopFaults =
      timing === "calls"
        ? injectAtCalls(this.#simulation, kinds, this.#recorder, this.#time)
        : injectInRounds(this.#simulation, kinds, this.#recorder);
  }

  /**
   * Stops the random faults. It restores all links, and restarts the nodes and programs that a
   * fault has crashed. Resolves when the nodes have a leader.
   */
  async stopFaults(): Promise<void> {
    if (this.#stopFaults !== undefined) {
      this.#nodes.heal();
      this.#recorder.did({ verb: "stopFaults" });
      this.#stopFaults();
      this.#stopFaults = undefined;
      // The test may go on to another period of faults, and may never close the cluster. An
      // exploration does close it, and forbids its programs the real timer of this wait.
      if (this.#run === undefined) {
        void this.#time.idle().then(() => this.#stopFaults ?? this.#warnIfNoFault());
      }
    }
    const free = this.#simulation.hosts.filter(({ isHeld }) => isHeld !== true);
    await Promise.all(free.map((host) => this.#started(host)));
    await this.leader();
  }

  /** Appends a record once, whatever happens to the leader. Rejects as a producer does. */
  async append(
    input: AppendInput | string | Uint8Array,
    options?: TestLogOptions & ConditionOptions,
  ): Promise<AppendAck> {
    const { log, ...call } = withLog(options);
    const isKnown = this.#producers.has(log);
    const producer = this.#producerOf(log);

    try {
      const { partition, offset, term } = await producer.append(input, call);
      return { partition, offset, term };
    } catch (thrown) {
      const { code, outcome } = LogError.from(thrown);
      if (code !== "LOG_NOT_FOUND") throw thrown;

      // The name may belong to a newer log by now, which needs a new producer.
      if (this.#producers.get(log) === producer) this.#producers.delete(log);
      if (isKnown && outcome === "failed") return await this.append(input, options);
      throw thrown;
    }
  }

  /** Returns the committed records, with their values as text. */
  async read(options: TestReadOptions = {}): Promise<LogRecord<string>[]> {
    const { node, timeoutMs } = withLog(options);
    usageChecks.checkOptions("cluster.read()", options, READ_OPTIONS);
    refuseMissingKey(options);
    const run = this.#runOfTest;
    // A test that never calls `sleep` or `until` has no other wait that could be lengthened.
    if (run?.plan.pauses === 0 && run.isRecovering) await this.#awaitRecovery(run);
    const hosts =
      node === undefined ? this.#simulation.hosts : [this.#nodes.resolve(node, options.log)];
    return this.#time.wait(
      "cluster.read()",
      this.#askAny(hosts, timeoutMs, (host) =>
        this.#at(host, (client) => readAll(client, options)),
      ),
    );
  }

  leader(options?: TestLogOptions): Promise<string> {
    const { log, timeoutMs } = withLog(options);
    usageChecks.checkOptions("cluster.leader()", options, LOG_OPTIONS);

    const { hosts } = this.#simulation;
    const leads = (host: SimHost): boolean => {
      const logs = host.process.alive ? (host.node?.logs() ?? []) : [];
      const found = logs.find(({ name }) => isSamePartition(name, log));
      return found?.status().raft?.role === "leader";
    };

    return this.#time.wait(
      "cluster.leader()",
      this.#askAny(hosts, timeoutMs, async (host) => {
        // For a named log, ask followers too: any node can report that the log does not exist.
        if (leads(host) || log !== DEFAULT_LOG_NAME) {
          await this.#at(host, (client) => partitionHandle(client, log).offsets(ONE_ATTEMPT));
        }
        if (leads(host)) return host.nodeId;
        throw new LogError("NOT_LEADER", `${host.nodeId} does not lead`);
      }),
    );
  }

  /**
   * Waits until the nodes have all records that were acknowledged before the call, in all logs. It
   * leaves out the nodes that the test has killed, paused or cut off from the majority.
   * With the option `stateMachine`, it also waits until the machines have the records.
   */
  caughtUp(options?: CaughtUpOptions): Promise<void> {
    const nodes = this.#nodes;
    const { links } = this.#simulation.network;
    const waiting = untilCaughtUp(
      {
        nodes: this.nodes,
        named: (node, log) => nodes.resolve(node, log).nodeId,
        absence: (node) => nodes.absence(node),
        isCut: (from, to) => links.between(from, to).isHeldCut === true,
        whyHalted: (node) => nodes.host(node).halted?.message,
        ask: async (node, use, call) => {
          const host = nodes.host(node);
          await this.#at(host, use);
          if (this.#options.stateMachine !== undefined) await this.node(node).readable(call);
        },
        nowMs: () => this.nowMs,
        sleep: (ms) => this.#own.sleep(ms),
      },
      options,
    );
    return this.#time.wait("cluster.caughtUp()", waiting);
  }

  /** Returns a running node with its state machine. */
  node(node: string): TestNode<Machine> {
    const found = this.#machines.nodeOn(this.#nodes.resolve(node));
    if (found !== undefined) return found;
    const isPlain = this.#options.stateMachine === undefined;
    throw new LogError("INVALID_ARGUMENT", `${node} has no state machine`, {
      hint: isPlain
        ? "give createTestCluster the option stateMachine"
        : `it is down: await cluster.restart("${node}") starts it with a new one`,
    });
  }

  /** Lets simulated time pass. A program must use this instead of a real timer. */
  async sleep(ms: number): Promise<void> {
    checkDuration("the time to sleep", ms);
    const run = this.#runOfTest;
    const isLast = run?.countPause() === true;
    const { heldMs } = this.#time;
    await this.#time.wait("cluster.sleep()", this.#caller.sleep(ms));
    if (run === undefined) return;
    if (this.#time.heldMs > heldMs) {
      await this.#time.wait("cluster.sleep()", this.#own.sleep(this.#time.heldMs - heldMs));
    }
    // A test without external objects may rely on the exact length of its sleep.
    if (isLast && run.externals.size > 0) await this.#awaitRecovery(run);
  }

  async until(condition: () => unknown, options: StateCallOptions = {}): Promise<void> {
    usageChecks.checkOptions("cluster.until()", options, STATE_CALL_OPTIONS);
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    checkDuration("timeoutMs", timeoutMs);
    checkCondition(condition);

    const run = this.#runOfTest;
    const isLast = run?.countPause() === true;
    using _ = run?.openUntil();

    const endMs = this.nowMs - this.#time.heldMs + timeoutMs;
    while (!(await condition())) {
      if (this.nowMs - this.#time.heldMs >= endMs) {
        const message = `${String(condition)} is not true within ${timeoutMs} ms`;
        throw new LogError("TIMEOUT", `${message}; ${this.#describe()}${this.#time.ioAdvice}`, {
          hint: "if it needs longer, give the option timeoutMs",
        });
      }
      await this.#time.wait("cluster.until()", this.#caller.sleep(PAUSE_MS));
    }

    if (isLast) await this.#awaitRecovery(run);
  }

  failAt<Name extends MomentName>(
    moment: Name,
    options?: FailpointOptions,
  ): Promise<Failpoint<Name>> {
    const arm = async (): Promise<Failpoint<Name>> => {
      const { timeoutMs, ...rule } = failpointRule(moment, options);
      if (this.#time.hasEnded) await this.sleep(0);
      return this.#nodes.failAt(rule, timeoutMs);
    };
    return guardMissingAwait(arm());
  }

  /**
   * Ends the node's process like a power failure, so its disk loses all unsynced writes. Returns
   * the node's name. With the signal SIGTERM, it does what `stop` does.
   */
  kill(node: string, options?: KillOptions & { readonly signal?: "SIGKILL" | undefined }): string;
  kill(node: string, options: KillOptions): string | Promise<string>;
  kill(node: string, options: KillOptions = {}): string | Promise<string> {
    const { log, signal } = killOptionsOf(options);
    return signal === "SIGTERM" ? this.#nodes.stop(node, log) : this.#nodes.kill(node, log);
  }

  stop(node: string, options: NodeOptions = {}): Promise<string> {
    checkVerbOptions("stop", options);
    return this.#nodes.stop(node, options.log);
  }

  pause(node: string, options: NodeOptions = {}): string {
    checkVerbOptions("pause", options);
    return this.#nodes.pause(node, options.log);
  }

  resume(node: string): void {
    this.#nodes.resume(node);
  }

  isRunning(node: string): boolean {
    return this.#nodes.resolve(node).process.alive;
  }

  failDisk(node: string, kind: DiskFaultKind, options: DiskFaultOptions = {}): void {
    this.#nodes.failDisk(node, diskFaultOf(node, kind, options), options.log);
  }

  healDisk(node: string): void {
    this.#nodes.healDisk(node);
  }

  wipe(node: string): void {
    const host = this.#nodes.host(node);
    checkDown(node, host.process.alive);
    this.#recorder.did({ verb: "wipe", node });
    host.disk.wipe();
    this.#empty.add(host);
  }

  /** Starts a node that is down. Resolves when it is listening for the other nodes. */
  async restart(node: string): Promise<void> {
    const host = this.#nodes.host(node);
    const isNewCluster = this.#empty.size === this.nodes.length;
    if (isNewCluster) this.#machines.checks?.forgetLog();
    this.#nodes.start(host);
    // This method also does the first start of each node, before there is a client. That start is
    // left out of the test's timeline.
    if (this.#client !== undefined) this.#recorder.did({ verb: "restart", node });
    this.#empty.delete(host);
    await this.#started(host);
    // A client is bound to the first cluster that it reached, so a new cluster needs a new client.
    if (isNewCluster) await this.#openClient();
  }

  throttle(node: string, share: number): void {
    this.#nodes.throttle(node, share);
  }

  partition(...groups: readonly (readonly string[])[]): void {
    this.#nodes.partition(groups);
  }

  cut(from: string, to: string): void {
    this.#nodes.cut(from, to);
  }

  delay(from: string, to: string, ms: number): void {
    this.#nodes.delay(from, to, ms);
  }

  heal(): void {
    this.#recorder.did({ verb: "heal" });
    this.#nodes.heal();
  }

  /**
   * Stops simulated time permanently. A test needs to call this only if it has started a loop that
   * would otherwise keep running.
   */
  async close(): Promise<void> {
    this.#warnIfNoFault();
    this.#nodes.close();
    this.#recorder.close();
    this.#time.stop(new LogError("CLOSED", "the cluster is closed"));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The process of the calling program, or of the test if no program is calling. */
  get #caller(): ClientProcess {
    return this.#time.client ?? this.#own;
  }

  /** The explored run, if there is one and the test itself is calling. */
  get #runOfTest(): ExploredRun | undefined {
    return this.#time.isTestCalling ? this.#run : undefined;
  }

  /** Lets a restarted program repeat its work, so that the test's assertions see the result. */
  async #awaitRecovery(run: ExploredRun): Promise<void> {
    const ms = run.takeRecoveryMs();
    if (ms === 0) return;
    this.#time.hold(ms);
    await this.#time.wait("the recovery", this.#own.sleep(ms));
  }

  async #openClient(): Promise<void> {
    const connected = await this.#time.wait("cluster.append()", connectWhenUp(this.#own));
    this.#client = withTime(new ClientCalls(this.#time), "cluster", connected);
    this.#producers.clear();
  }

  /** Returns the producer for a log, and creates it on first use. */
  #producerOf(log: string): Producer {
    // A name lets the leader recognize duplicates even after the log is trimmed or compacted. The
    // producers for a topic and for one of its partitions would take the same name from each other.
    const name = namesOnePartition(log) ? "test-cluster-partition" : "test-cluster";
    return this.#producers.getOrInsertComputed(log, () =>
      (this.#client as Client).log(log).producer({ name, maxInFlight: 1 }),
    );
  }

  #warnIfNoFault(): void {
    const advice = this.#noFaultAdvice;
    if (advice === undefined || this.faults.length > 0) return;
    // `exploreCrashes` shortens its other runs, so only the unchanged run may warn.
    if (this.#run?.hasSkipped === true || this.#run?.plan.crash !== undefined) return;
    const text = () => `has injected no fault with the seed ${this.seed}. ${advice}`;
    usageChecks.report("cluster.startFaults()", "no fault", text);
  }

  #limitTime(): void {
    this.#time.limit(this.#options.maxSimulatedMs ?? MAX_SIMULATED_MS);
  }

  /**
   * Resolves when the node is listening and has its state machine, or when its process has ended.
   */
  async #started(host: SimHost): Promise<void> {
    const { process } = host;
    const isPlain = this.#options.stateMachine === undefined;
    while (process.alive && !(isPlain ? host.node : this.#machines.nodeOn(host))) {
      await this.#time.wait(`the start of ${host.nodeId}`, this.#own.sleep(1));
    }
  }

  /** Asks one host after the other until one answers. */
  async #askAny<T>(
    hosts: readonly SimHost[],
    timeoutMs = DEFAULT_TIMEOUT_MS,
    ask: (host: SimHost) => Promise<T>,
  ): Promise<T> {
    const endMs = this.nowMs + timeoutMs;
    for (let last: LogError | undefined; ;) {
      for (const host of hosts) {
        try {
          return await ask(host);
        } catch (thrown) {
          last = LogError.from(thrown);
          if (last.code === "LOG_NOT_FOUND") throw last;
        }
      }

      if (this.nowMs >= endMs) {
        throw new LogError(last?.code ?? "TIMEOUT", `${last?.message}; ${this.#describe()}`, {
          cause: last,
          hint: last?.hint,
        });
      }
      await this.#own.sleep(PAUSE_MS);
    }
  }

  /** Runs `use` with a client that has only this node as its endpoint and does not retry. */
  async #at<T>({ nodeId }: SimHost, use: (client: Client) => Promise<T>): Promise<T> {
    const caller = new ClientProcess(this.#simulation, this.#simulation.fork(), this.#own.process);
    await using client = await caller.connect({ endpoints: [nodeId], retry: false }, ONE_ATTEMPT);
    return await use(client);
  }

  /** Describes the run and its state, for error messages. */
  #describe(): string {
    const { seed, hosts } = this.#simulation;
    const states = hosts.map(({ nodeId, node, process }) => {
      const { role = "starting", currentTerm = 0 } = node?.defaultLog.status().raft ?? {};
      return process.alive ? `${nodeId} ${role} in term ${currentTerm}` : `${nodeId} down`;
    });
    for (const { name, state } of this.#programs) states.push(`${name} ${state}`);
    return `seed ${seed}, after ${Math.round(this.nowMs)} ms: ${states.join(", ")}`;
  }
}

async function readAll(
  client: Client,
  { from, consistency, key, keyPrefix, log = DEFAULT_LOG_NAME }: TestReadOptions,
): Promise<LogRecord<string>[]> {
  const start = from === undefined ? "start" : { offset: from };
  const records: LogRecord<string>[] = [];
  for await (const record of client.log(log).tail({
    from: start,
    to: "end",
    consistency,
    ...(key !== undefined && { key }),
    ...(keyPrefix !== undefined && { keyPrefix }),
    codec: codecs.text,
  })) {
    records.push(record);
  }
  // The order of arrival would depend on the seed.
  return records.sort((one, other) => one.partition - other.partition);
}
