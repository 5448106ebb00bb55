import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { deferred } from "../common/promises.ts";
import type { Client } from "../client/log-client.ts";
import type { Producer } from "../client/producer.ts";
import { type AppendInput, codecs, type LogRecord } from "../client/record.ts";
import { ClientProcess } from "../sim/calls/client-process.ts";
import { ALL_LOST } from "../sim/disk/index.ts";
import { isLeader, type SimHost, type SimProcess } from "../sim/host.ts";
import { Simulation } from "../sim/simulation.ts";
import { stepByStep } from "../sim/virtual-time.ts";
import {
  ReplicatedState,
  type StateCallOptions,
  type StateMachine,
  type StateNode,
} from "./replicated-state.ts";

export type { AppendInput, LogRecord } from "../client/record.ts";
export { LogError } from "../common/errors.ts";
export type { StateMachine, StateNode } from "./replicated-state.ts";

/** On disk, synced, on a majority. */
export interface AppendAck {
  readonly offset: number;
  readonly term: number;
}

export interface TestClusterOptions<Machine extends StateMachine = StateMachine> {
  /** Decides all that is random. The same seed and the same calls always give the same run. */
  readonly seed: number;
  /** Makes the state machine of a node, at every start of its process. Absent: there are none. */
  readonly stateMachine?: ((nodeId: string) => Machine) | undefined;
  /** Bytes of records after which the state is saved in the log. Default 16 KiB. */
  readonly snapshotEveryBytes?: number | undefined;
}

/** A running node of the cluster, with the state machine that it has since its last start. */
export interface TestNode<Machine extends StateMachine> extends StateNode<ResultOf<Machine>> {
  readonly stateMachine: Machine;
}

type ResultOf<Machine extends StateMachine> = Awaited<ReturnType<Machine["apply"]>>;

export interface TestReadOptions extends StateCallOptions {
  /** Default: the start of the log. */
  readonly from?: number | undefined;
  /** The node that is asked; default: any that answers. */
  readonly node?: string | undefined;
  /**
   * `linearizable` (default): with all records acknowledged before the call, whichever node is
   * asked. `local`: with those that the node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
}

const DEFAULT_TIMEOUT_MS = 30_000;
const ONE_ATTEMPT = { timeoutMs: 1500 };
const PAUSE_MS = 20;
const SNAPSHOT_EVERY_BYTES = 16 << 10;
/** So small that most snapshots have several pieces. */
const PIECE_BYTES = 1024;
/** More than production clusters have. */
const MAX_NODES = 9;

/** So small that segments fill in a test of a few hundred records. */
const SIZES = {
  segmentBytes: 32_768,
  maxInflightMessages: 16,
  maxAppendEntriesBytes: 16_384,
  maxUncommittedBytes: 8 << 20,
};

/**
 * Starts a simulated cluster of production nodes, named `n1`, `n2` …, for a test. Resolves when it
 * has a leader.
 * @throws LogError INVALID_ARGUMENT
 */
export async function createTestCluster<Machine extends StateMachine>(
  nodes: number,
  options: TestClusterOptions<Machine>,
): Promise<TestCluster<Machine>> {
  const { seed } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > MAX_NODES)
    throw new LogError("INVALID_ARGUMENT", `a cluster of ${nodes} nodes`, {
      hint: `give 1 to ${MAX_NODES}; three survive the loss of one`,
    });
  if (!Number.isSafeInteger(seed))
    throw new LogError("INVALID_ARGUMENT", `the seed is ${seed}`, {
      hint: "give an integer, as in createTestCluster(3, { seed: 1 })",
    });
  const cluster = new TestCluster(nodes, options);
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
  await cluster.leader();
  return cluster;
}

/**
 * A simulated cluster, and its only client. Time passes only while a call of this object is waited
 * for; between the calls the cluster stands still.
 */
export class TestCluster<Machine extends StateMachine = StateMachine> {
  readonly #simulation: Simulation;
  readonly #own: ClientProcess;
  #producer: Promise<Producer> | undefined;
  readonly #options: TestClusterOptions<Machine>;
  readonly #states = new Map<SimHost, TestNode<Machine>>();
  /** Calls that wait: time passes for them. */
  #waiting = 0;
  #isRunning = false;
  /** Rejected when a node ends itself, which only a bug can cause here. */
  readonly #broken = deferred<never>();

  constructor(nodes: number, options: TestClusterOptions<Machine>) {
    this.#options = options;
    this.#simulation = new Simulation(options.seed, { nodes, ...SIZES });
    this.#own = new ClientProcess(this.#simulation, this.#simulation.fork());
    // Without a call that waits nobody is there to hear of it.
    this.#broken.promise.catch(() => undefined);
  }

  /** `n1`, `n2` … */
  get nodes(): readonly string[] {
    return this.#simulation.hosts.map(({ nodeId }) => nodeId);
  }

  /** Simulated milliseconds since the start. */
  get nowMs(): number {
    return this.#simulation.time.nowMs;
  }

  /** What the nodes did, a line for each event: two runs with the same seed have the same lines. */
  get trace(): readonly string[] {
    return this.#simulation.trace.map(
      ({ time, node, event, facts }) =>
        `${time.toFixed(3)} ${node} ${event} ${JSON.stringify(facts ?? {})}`,
    );
  }

  /** Appends a record once, whatever happens to the leader. Rejects as a producer does. */
  async append(input: AppendInput, options?: StateCallOptions): Promise<AppendAck> {
    const producer = await this.#ownProducer();
    const { offset, term } = await this.#whileTimePasses(producer.append(input, options));
    return { offset, term };
  }

  /** The committed records, with their values as text. */
  async read(options: TestReadOptions = {}): Promise<LogRecord<string>[]> {
    const { node, timeoutMs } = options;
    const hosts = node === undefined ? this.#simulation.hosts : [this.#host(node)];
    return this.#whileTimePasses(
      this.#askAny(hosts, timeoutMs, (host) =>
        this.#at(host, (client) => readAll(client, options)),
      ),
    );
  }

  /** The node that leads, confirmed by a majority. Waits for it. */
  leader({ timeoutMs }: StateCallOptions = {}): Promise<string> {
    const { hosts } = this.#simulation;
    return this.#whileTimePasses(
      this.#askAny(hosts, timeoutMs, async (host) => {
        if (isLeader(host)) await this.#at(host, (client) => client.offsets(ONE_ATTEMPT));
        if (isLeader(host)) return host.nodeId;
        throw new LogError("NOT_LEADER", `${host.nodeId} does not lead`);
      }),
    );
  }

  /** A running node with its state machine. */
  node(node: string): TestNode<Machine> {
    const found = this.#states.get(this.#host(node));
    if (found !== undefined) return found;
    const isPlain = this.#options.stateMachine === undefined;
    throw new LogError("INVALID_ARGUMENT", `${node} has no state machine`, {
      hint: isPlain
        ? "give createTestCluster the option stateMachine"
        : `it is down: await cluster.restart("${node}") starts it with a new one`,
    });
  }

  /** Lets time pass. */
  sleep(ms: number): Promise<void> {
    return this.#whileTimePasses(this.#own.sleep(ms));
  }

  /** Ends the node's process as a power failure does: its disk loses what was not synced. */
  kill(node: string): void {
    const host = this.#host(node);
    if (!host.process.alive)
      throw new LogError("INVALID_ARGUMENT", `${node} is down already`, {
        hint: `await cluster.restart("${node}") starts it`,
      });
    this.#simulation.crash(host, ALL_LOST);
  }

  /**
   * Gives a node that is down an empty disk. Later it receives everything again, and does not vote:
   * it cannot know any more what it has promised.
   */
  wipe(node: string): void {
    const host = this.#host(node);
    if (host.process.alive)
      throw new LogError("INVALID_ARGUMENT", `${node} is running`, {
        hint: `cluster.kill("${node}") ends it`,
      });
    host.disk.wipe();
  }

  /** Starts a node that is down. Resolves when it listens to the others. */
  async restart(node: string): Promise<void> {
    const host = this.#host(node);
    if (host.process.alive)
      throw new LogError("INVALID_ARGUMENT", `${node} is running`, {
        hint: `cluster.kill("${node}") ends it`,
      });
    this.#simulation.start(host);
    await this.#whileTimePasses(this.#started(host));
    // A client connects only while a node runs, and the test may kill all before its first append.
    if (host.process.alive) await this.#ownProducer();
  }

  /**
   * Cuts all links between nodes of different groups. Nodes that are in no group are another one:
   * `partition(["n1"])` isolates n1. The test itself still reaches all nodes.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    const groupOf = new Map<NodeId, number>();
    groups.forEach((group, number) => {
      for (const node of group) {
        if (groupOf.has(this.#host(node).nodeId))
          throw new LogError("INVALID_ARGUMENT", `${node} is in two groups`);
        groupOf.set(node, number);
      }
    });
    this.heal();
    for (const from of this.nodes)
      for (const to of this.nodes)
        if (groupOf.get(from) !== groupOf.get(to)) this.#simulation.network.cut(from, to);
  }

  /** Restores all links. */
  heal(): void {
    this.#simulation.network.restoreAll();
  }

  #host(node: string): SimHost {
    const host = this.#simulation.hosts.find(({ nodeId }) => nodeId === node);
    if (host !== undefined) return host;
    throw new LogError("INVALID_ARGUMENT", `there is no node ${JSON.stringify(node)}`, {
      hint: `the nodes are ${this.nodes.join(", ")}`,
    });
  }

  async #started(host: SimHost): Promise<void> {
    const { process } = host;
    while (process.alive && host.node === undefined) await this.#own.sleep(1);
    if (process.alive) await Promise.race([this.#addState(host), ended(process)]);
  }

  async #addState(host: SimHost): Promise<void> {
    const { node, nodeId, process } = host;
    const { snapshotEveryBytes = SNAPSHOT_EVERY_BYTES, stateMachine } = this.#options;
    if (node === undefined || stateMachine === undefined) return;
    const program = new ClientProcess(this.#simulation, this.#simulation.fork(), process);
    program.link.isCut = (other) => this.#simulation.isCut(nodeId, other);
    const client = await program.connect({ endpoints: [nodeId] });
    const machine = stateMachine(nodeId);
    const state = new ReplicatedState<ResultOf<Machine>>({
      node,
      machine: machine as StateMachine<ResultOf<Machine>>,
      producer: client.producer(),
      clock: this.#simulation.time.clock(() => 0),
      scheduler: this.#simulation.time.schedulerOf(process),
      random: this.#simulation.fork(),
      snapshotEveryBytes,
      pieceBytes: PIECE_BYTES,
      fail: (error) => this.#broken.reject(error),
    });
    this.#states.set(host, {
      nodeId,
      stateMachine: machine,
      append: (input, options) => this.#whileTimePasses(state.append(input, options)),
      readable: (options) => this.#whileTimePasses(state.readable(options)),
    });
    process.onEnd.add(() => {
      this.#states.delete(host);
      state.stop();
    });
  }

  /** Asks one host after the other until one answers. */
  async #askAny<T>(
    hosts: readonly SimHost[],
    timeoutMs = DEFAULT_TIMEOUT_MS,
    ask: (host: SimHost) => Promise<T>,
  ): Promise<T> {
    const endMs = this.nowMs + timeoutMs;
    for (let last: LogError | undefined; ; ) {
      for (const host of hosts) {
        try {
          return await ask(host);
        } catch (thrown) {
          last = LogError.from(thrown);
        }
      }
      if (this.nowMs >= endMs)
        throw new LogError(last?.code ?? "TIMEOUT", `${last?.message}; ${this.#describe()}`, {
          cause: last,
          hint: last?.hint,
        });
      await this.#own.sleep(PAUSE_MS);
    }
  }

  /** Uses a client that asks no other node. */
  async #at<T>({ nodeId }: SimHost, use: (client: Client) => Promise<T>): Promise<T> {
    await using client = await this.#own.connect(
      { endpoints: [nodeId], retry: false },
      ONE_ATTEMPT,
    );
    return await use(client);
  }

  /** It has a name, so the log recognises a repetition also where it is trimmed or compacted. */
  #ownProducer(): Promise<Producer> {
    return (this.#producer ??= this.#whileTimePasses(this.#own.connect()).then((client) =>
      client.producer({ name: "test-cluster", maxInFlight: 1 }),
    ));
  }

  /** Lets time pass until the call has ended. */
  async #whileTimePasses<T>(call: Promise<T>): Promise<T> {
    this.#waiting++;
    if (!this.#isRunning) this.#run();
    try {
      return await Promise.race([call, this.#broken.promise]);
    } finally {
      this.#waiting--;
    }
  }

  #run(): void {
    this.#isRunning = true;
    stepByStep(() => {
      this.#isRunning = this.#waiting > 0 && this.#simulation.time.advance();
      for (const { nodeId, halted } of this.#simulation.hosts)
        if (halted !== undefined) throw new Error(`${nodeId} ended: ${halted.message}`);
      return this.#isRunning;
    }).catch((thrown: unknown) => {
      const message = thrown instanceof Error ? thrown.message : String(thrown);
      this.#broken.reject(new Error(`${message}; ${this.#describe()}`, { cause: thrown }));
    });
  }

  /** The run and its state, for the messages of errors. */
  #describe(): string {
    const { seed, hosts } = this.#simulation;
    const states = hosts.map(({ nodeId, node, process }) => {
      const { role = "starting", currentTerm = 0 } = node?.status().raft ?? {};
      return process.alive ? `${nodeId} ${role} in term ${currentTerm}` : `${nodeId} down`;
    });
    return `seed ${seed}, after ${Math.round(this.nowMs)} ms: ${states.join(", ")}`;
  }
}

function ended(process: SimProcess): Promise<void> {
  return new Promise((resolve) => process.onEnd.add(resolve));
}

async function readAll(
  client: Client,
  { from, consistency }: TestReadOptions,
): Promise<LogRecord<string>[]> {
  const start = from === undefined ? "start" : { offset: from };
  const records: LogRecord<string>[] = [];
  for await (const record of client.tail({
    from: start,
    to: "end",
    consistency,
    codec: codecs.text,
  }))
    records.push(record);
  return records;
}
