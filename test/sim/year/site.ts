import type { Client, Log } from "../../../src/client/index.ts";
import { LogError } from "../../../src/common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../../src/common/log-id.ts";
import { NODE_LIMITS } from "../../../src/common/node-limits.ts";
import { exactName } from "../../../src/common/partition-name.ts";
import { type Random, randomInteger, seededRandom } from "../../../src/common/ports.ts";
import { ClientProcess } from "../../../src/sim/calls/client-process.ts";
import type { SimHost } from "../../../src/sim/cluster/host.ts";
import { SimRemoteStore } from "../../../src/sim/cluster/remote-store.ts";
import { Simulation } from "../../../src/sim/cluster/simulation.ts";
import { SimDisk } from "../../../src/sim/disk/index.ts";
import { KafkaPorts } from "../../../src/sim/kafka/ports.ts";
import { VirtualTime } from "../../../src/sim/virtual-time.ts";
import { aesCipher } from "../../../src/storage/encryption/aes-gcm.ts";
import { age, demand, type Moment, type ToldLog, Violation } from "./model.ts";
import type { Happening } from "./happenings.ts";

const WAIT_MS = 30_000;
const ATTEMPTS = 5;

/** One cluster, with all that a restore or a rescue leaves behind. */
export class Cluster {
  readonly simulation: Simulation;
  readonly kafka: KafkaPorts;
  readonly backupDisk = new SimDisk();
  /** The state of the logs when each backup was made, and whether the command succeeded. */
  readonly backups = new Map<string, Moment & { readonly isComplete: boolean }>();
  readonly moments: Moment[] = [];
  /** The disks that were replaced, and those of removed members. */
  readonly oldDisks: Pick<SimHost, "disk" | "nodeId">[] = [];
  /** The time at which the last backup ended. */
  copiedMs = -Infinity;
  /** The member that the operator has stopped. */
  stopped: SimHost | undefined;
  /** The member whose disk has a fault during this step. */
  faulty: SimHost | undefined;

  constructor(simulation: Simulation) {
    this.simulation = simulation;
    this.kafka = new KafkaPorts(simulation);
    // The model computes ages and restore points with one clock.
    for (const host of simulation.hosts) host.wallSkewMs = 0;
  }
}

/** The machines, keys and notes of an operator. */
export class Site {
  readonly time = new VirtualTime();
  readonly random: Random;
  readonly store: SimRemoteStore;
  readonly story: string[] = [];
  readonly happened: Happening[] = [];
  /** The key file, which is empty if nothing is encrypted. */
  readonly keys: Uint8Array[] = [];
  readonly retiredKeys: Uint8Array[] = [];
  cluster: Cluster;
  logs: ToldLog[] = [];
  /** True after a rescue has named corruption that keeps new nodes from joining. */
  isOver = false;
  /** True while a restore or a rescue is only tried out, on one node beside the real cluster. */
  isDrill = false;
  #connection: { readonly program: ClientProcess; readonly client: Client } | undefined;
  #serial = 3;

  constructor(seed: number) {
    this.random = seededRandom(seed);
    this.store = new SimRemoteStore(this.time, seededRandom(seed + 1));
    this.cluster = this.newCluster(["n1", "n2", "n3"]);
  }

  get simulation(): Simulation {
    return this.cluster.simulation;
  }

  get connection(): { readonly program: ClientProcess; readonly client: Client } {
    if (this.#connection === undefined) throw new Error("the operator has not connected yet");
    return this.#connection;
  }

  get client(): Client {
    return this.connection.client;
  }

  get wallMs(): number {
    return this.time.clock(() => 0).wallMs();
  }

  newCluster(nodeIds: readonly string[]): Cluster {
    const pieces = this.chance(0.5) && { unappliedBytes: 1024, replayBytes: 256 };
    const options: Simulation["options"] = {
      nodes: nodeIds.length,
      nodeIds,
      segmentBytes: this.oneOf([1024, 2048, 16_384]),
      maxInflightMessages: 8,
      maxAppendEntriesBytes: 16_384,
      maxUncommittedBytes: 1 << 20,
      heartbeatIntervalMs: 250,
      journalBytes: 64 << 10,
      kafka: true,
      limits: { ...NODE_LIMITS, ...pieces, inflightBytes: 1 << 20, remoteCacheBytes: 1 << 20 },
      ports: (nodeId, ports) => ({
        ...ports,
        traceDetails: false,
        remoteStore: this.store.forNode(
          nodeId,
          this.simulation.hosts.find((host) => host.nodeId === nodeId)?.process,
        ),
        encryption: this.keys.length > 0 ? aesCipher([...this.keys]) : undefined,
      }),
    };
    return new Cluster(new Simulation(this.between(0, 1 << 30), options, this.time));
  }

  /** Replaces the client by one that knows nothing yet, as that of a new command. */
  async connect(): Promise<void> {
    this.#connection?.program.process.end();
    const program = new ClientProcess(this.simulation, this.simulation.fork());
    this.#connection = { program, client: await program.connect() };
  }

  handle({ name }: Pick<ToldLog, "name">): Log {
    return name === DEFAULT_LOG_NAME ? this.client : this.client.log(exactName(name));
  }

  /** Returns a number that no name, value or key has yet. */
  serial(): number {
    return ++this.#serial;
  }

  chance(share: number): boolean {
    return this.random.next() < share;
  }

  between(least: number, most: number): number {
    return randomInteger(this.random, least, most);
  }

  oneOf<T>(values: readonly T[]): T {
    return values[this.between(0, values.length - 1)] as T;
  }

  shuffled<T>(values: readonly T[]): T[] {
    const left = [...values];
    return values.flatMap(() => left.splice(this.between(0, left.length - 1), 1));
  }

  note(what: Happening, details = ""): void {
    this.happened.push(what);
    this.story.push(`${(this.time.nowMs / 1000).toFixed(3)} s  ${what}  ${details}`);
  }

  moment(): Moment {
    for (const log of this.logs) age(log, this.wallMs);
    const logs = this.logs.map((log) => ({
      ...log,
      records: log.records.map((one) => ({ ...one })),
    }));
    return { wallMs: this.wallMs, logs };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.plan(ms, resolve));
  }

  /** Returns whether the condition is met in time. */
  async within(ms: number, isMet: () => boolean | Promise<boolean>): Promise<boolean> {
    const endMs = this.time.nowMs + ms;
    for (let pauseMs = 20; !(await isMet()); pauseMs = Math.min(1.5 * pauseMs, 1000)) {
      if (this.time.nowMs >= endMs) return false;
      await this.sleep(Math.min(pauseMs, endMs - this.time.nowMs + 1));
    }
    return true;
  }

  async until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
    demand(await this.within(WAIT_MS, isMet), `the operator has waited in vain until ${what}`);
  }

  /** Repeats a command that fails, as an operator would. */
  async insist<T>(what: string, command: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++)
      try {
        return await command();
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
        if (attempt === ATTEMPTS) throw new Violation(`cannot ${what}: ${thrown.message}`);
        await this.sleep(500 * attempt);
      }
  }
}
