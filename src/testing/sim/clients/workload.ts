import { isDefaultLog, sequenceOf } from "../../../common/log-id.ts";
import { isSamePartition, partitionName, partitionOf } from "../../../common/partition-name.ts";
import { type Random, randomInteger, seededRandom } from "../../../common/platform.ts";
import { byCreation } from "../../../common/topics.ts";
import type { SimHost } from "../cluster/host.ts";
import type { SimLog } from "../cluster/sim-log.ts";
import type { Simulation } from "../cluster/simulation.ts";
import { KafkaWork } from "../kafka/kafka-work.ts";
import { Appender, Session } from "./appender.ts";
import { Importer, Printer } from "./commands.ts";
import { ConditionalWriter } from "./conditional-writer.ts";
import { GroupWorker, TopicWorker } from "./group-worker.ts";
import { GROUP_NAME, GROUP_SOURCE, GroupResults, Processor, SOURCED_GROUP_NAME } from "./groups.ts";
import { HistoryClient, IndexSwitch } from "./histories.ts";
import { LogAdminClient } from "./log-admin-client.ts";
import { Operations } from "./operations.ts";
import { Operator } from "./operator.ts";
import { PolicyOperator } from "./policy-operator.ts";
import { QueueWork } from "./queue-work.ts";
import { Reader } from "./reader.ts";
import { Follower, KeyClient, SessionClient } from "./readers.ts";
import { SingleCalls } from "./single-calls.ts";
import { TopicKeyClient } from "./topic-keys.ts";
import { JobWorker, DelayedJobWriter, QueueOperator } from "./workers.ts";
import { NamedWriter, PlainWriter, QuietWriter } from "./writers.ts";

/** The fraction of the clients' messages that are delayed for seconds. */
const STUCK_SHARE = 0.001;

/**
 * The clients of a deleted log keep working for this long, to show that they never reach a new log
 * of the same name.
 */
const AFTER_DELETION_MS = 1500;

interface Worker {
  run(): Promise<void>;
}

/**
 * The clients of one log. The workload of the default log starts the workloads of named logs. All
 * clients work until `stop` is called.
 */
export class Workload {
  readonly operations: Operations;
  readonly calls: SingleCalls;
  /** The client that appends after the faults, to show that the cluster works. */
  readonly last: Appender;
  /** The workload of each named log, including deleted logs. */
  readonly named = new Map<SimLog, Workload>();
  /** Undefined if the run has no queue. The workloads of all logs share it. */
  readonly queue: QueueWork | undefined;
  /** Undefined if the run has no Kafka clients. */
  readonly kafka: KafkaWork | undefined;
  /** The prefix of the clients' names, which makes records unique across all logs. */
  readonly prefix: string;
  #working = 0;
  /** The clients that wait for the end of the cluster's setup. Undefined once they may work. */
  #waiting: (() => void)[] | undefined;

  constructor(simulation: Simulation, log = simulation.defaultLog, parent?: Workload) {
    const isDefault = isDefaultLog(log);
    if (parent !== undefined) this.#waiting = parent.#waiting;
    else if (simulation.options.setup !== undefined) this.#waiting = [];
    const operations = (this.operations = new Operations(simulation, log));
    const calls = (this.calls = new SingleCalls(simulation, log.id));
    this.prefix = isDefault ? "" : `${partitionOf(log.name).topic}${sequenceOf(log.id)}.`;

    const pace = new ClientPacing(simulation.fork(), simulation.time);
    const clients = this.#createClients(pace);
    this.queue =
      simulation.options.queues === true ? (parent?.queue ?? new QueueWork(operations)) : undefined;
    const others = [
      ...this.#createQueuePrograms(),
      ...this.#createForKeyIndex(pace),
      ...this.#createForTopic(pace, parent),
    ];
    if (simulation.options.kafka === true) {
      this.kafka = new KafkaWork(this.prefix, operations, parent?.kafka);
    }
    const ofKafka = this.kafka?.createPrograms(() => pace.maxPauseMs) ?? [];

    for (const client of [...clients, ...others, ...ofKafka]) {
      this.#working++;
      this.#afterSetup(() => void client.run().then(() => this.#working--));
    }
    this.last = new Appender(`${this.prefix}last`, operations, calls, () => pace.maxPauseMs);
    this.#afterSetup(() => readAtElections(`${this.prefix}w`, operations, calls));

    if (!isDefault) return;
    this.#afterSetup(() => (simulation.calls.stuckShare = STUCK_SHARE));
    simulation.watchers.push({ logCreated: (created) => this.#begin(created) });
  }

  /** True when every client has the outcome of its last operation or has given up. */
  get done(): boolean {
    return this.#working === 0 && [...this.named.values()].every(({ done }) => done);
  }

  /** Starts the clients of a cluster whose setup has ended. Without a setup they start at once. */
  start(): void {
    for (const start of this.#waiting ?? []) start();
    this.#waiting = undefined;
  }

  stop(): void {
    this.operations.simulation.calls.stuckShare = 0;
    for (const { operations } of [this, ...this.named.values()]) operations.stop();
  }

  #afterSetup(start: () => void): void {
    if (this.#waiting === undefined) start();
    else this.#waiting.push(start);
  }

  #begin(log: SimLog): void {
    const { simulation, stopped } = this.operations;
    const workload = new Workload(simulation, log, this);
    const stop = () => workload.operations.stop();
    this.named.set(log, workload);
    if (stopped) stop();
    log.watchers.push({
      traced: ({ event }) => {
        if (event === "log.deleted") simulation.time.plan(AFTER_DELETION_MS, stop);
      },
    });
  }

  #createClients(pace: ClientPacing): readonly Worker[] {
    const { calls, operations } = this;
    const { fewClients, switchesPolicy } = operations.simulation.options;
    if (!isDefaultLog(operations.log) || fewClients === true) return this.#createFew(pace);
    if (switchesPolicy !== true) {
      return [...this.#createPrograms(pace), ...this.#createCareless(pace)];
    }
    const slow = () => 4 * pace.maxPauseMs;
    return [
      new PolicyOperator("operator", operations, slow),
      new Follower("t1", operations, slow),
      new Reader("r1", "linearizable", operations, calls, slow),
      new Reader("r2", "local", operations, calls, slow),
    ];
  }

  /**
   * Creates the clients of a named log. It runs the same code as the default log, so a few slow
   * clients suffice.
   */
  #createFew(pace: ClientPacing): readonly Worker[] {
    const { calls, operations } = this;
    const slow = () => 4 * pace.maxPauseMs;
    const clients = [
      new PlainWriter(`${this.prefix}p1`, operations, () => pace.maxPauseMs),
      new Follower(`${this.prefix}t1`, operations, slow),
      new Appender(`${this.prefix}c1`, operations, calls, slow),
      new Reader(`${this.prefix}r1`, "linearizable", operations, calls, slow),
    ];
    if (operations.simulation.options.names !== true) return clients;
    const results = new GroupResults(`${this.prefix}${SOURCED_GROUP_NAME}`, operations);
    return [...clients, ...[1, 2].map(() => new Processor(results, operations, slow))];
  }

  /** Creates the programs that use the production client. */
  #createPrograms(pace: ClientPacing): readonly Worker[] {
    const { operations } = this;
    const fast = () => pace.maxPauseMs;
    const slower = () => 2 * pace.maxPauseMs;
    const { conditions, keys, logs, maintenance, names, settings } = operations.simulation.options;
    const programs: Worker[] = [
      new PlainWriter("p1", operations, fast),
      new QuietWriter("q1", operations, fast, seededRandom(operations.simulation.seed ^ 0x9e_1e7)),
      new Importer("i1", operations, () => 4 * pace.maxPauseMs, false),
      new SessionClient("s1", operations, slower),
      new Follower("t1", operations, slower),
    ];

    if (maintenance === true) programs.push(new Operator("operator", operations, slower));
    const hasViews = keys !== undefined && settings?.cleanupPolicy?.includes("compact") === true;
    if (hasViews) programs.push(new KeyClient("k1", operations, slower));
    if (operations.simulation.options.keyedTopic === true) {
      const partitions = () =>
        this.named
          .values()
          .map((workload) => workload.operations)
          .toArray()
          .sort((one, other) => byCreation(one.log, other.log));
      const [names, rush] = [["v1", "v2", "v3"], () => RUSH_MS] as const;
      programs.push(...names.map((name) => new TopicKeyClient(name, operations, rush, partitions)));
    } else if (logs === true && operations.simulation.options.partitions !== true) {
      programs.push(new LogAdminClient("keeper", operations, slower));
    }
    if (conditions === true) programs.push(new ConditionalWriter("e1", operations, slower));

    if (names !== true) return programs;
    const results = new GroupResults(GROUP_NAME, operations);
    return [
      ...programs,
      new NamedWriter("n1", operations, fast),
      new Importer("n2", operations, slower, true),
      ...[1, 2].map(() => new Processor(results, operations, fast)),
      ...[1, 2].map(() => new Printer("printer", operations, fast)),
      new GroupWorker("worker", operations, fast),
    ];
  }

  /** Creates the queue's clients, if this log is the queue's source or stores its state. */
  #createQueuePrograms(): readonly Worker[] {
    const { operations, queue } = this;
    if (queue === undefined) return [];
    const writers =
      operations === queue.source ? [new DelayedJobWriter("l1", operations, queue)] : [];
    if (!queue.watch(operations)) return writers;
    const workers = [1, 2].map((n) => new JobWorker(`${this.prefix}j${n}`, operations, queue));
    return [
      ...writers,
      ...workers,
      new QueueOperator(`${this.prefix}queue operator`, operations, queue),
    ];
  }

  /** Creates the members of a group that reads the whole topic, if this log is its partition 0. */
  #createForTopic(pace: ClientPacing, parent: Workload | undefined): readonly Worker[] {
    const { operations } = this;
    const { topic, partition } = partitionOf(operations.log.name);
    const hasTopic = operations.simulation.options.partitions === true;
    if (!hasTopic || parent === undefined || partition > 0) return [];

    const partitionAt = (index: number): Operations => {
      const all = parent.named.values().map((workload) => workload.operations);
      return all.find(({ log }) =>
        isSamePartition(log.name, partitionName(topic, index)),
      ) as Operations;
    };
    const pause = () => pace.maxPauseMs;
    return [1, 2].map(
      (n) => new TopicWorker(`${this.prefix}w${n}`, partitionAt, operations, pause),
    );
  }

  #createForKeyIndex(pace: ClientPacing): readonly Worker[] {
    const { operations } = this;
    const { keyIndex } = operations.simulation.options;
    if (keyIndex === undefined) return [];
    const slower = () => 2 * pace.maxPauseMs;
    const isDefault = isDefaultLog(operations.log);
    const readers = (isDefault ? ["h1", "h2", "h3"] : ["h1"]).map(
      (name) => new HistoryClient(`${this.prefix}${name}`, operations, () => pace.maxPauseMs),
    );
    if (keyIndex === "switched") {
      return [...readers, new IndexSwitch(`${this.prefix}switch`, operations, slower)];
    }
    return isDefault ? [...readers, new KeyClient("k1", operations, slower)] : readers;
  }

  /** Creates the clients that make single calls to any node. */
  #createCareless(pace: ClientPacing): readonly Worker[] {
    const { calls, operations } = this;
    const session = new Session();
    const slow = () => 4 * pace.maxPauseMs;
    return [
      new Appender(GROUP_SOURCE, operations, calls, () => pace.maxPauseMs, session),
      new Reader(GROUP_SOURCE, "session", operations, calls, () => 2 * pace.maxPauseMs, session),
      new Reader("r1", "linearizable", operations, calls, slow),
      new Reader("r2", "local", operations, calls, slow),
    ];
  }
}

/**
 * Looks for stale answers where they are most likely. A client reads from every node that wins an
 * election, before the node can know what is committed. If another node still believes that it
 * leads, the client appends through the new leader and then reads from the old one.
 */
function readAtElections(name: string, operations: Operations, calls: SingleCalls): void {
  const { log, simulation } = operations;
  const pause = () => 0;
  const appender = new Appender(name, operations, calls, pause);
  const reader = new Reader(name, "linearizable", operations, calls, pause);

  const compare = async (newer: SimHost, older: SimHost): Promise<void> => {
    const { outcome } = await appender.appendOne(newer);
    // If the read began at the same instant as the acknowledgement, either answer would be right.
    await operations.sleep(1);
    if (outcome === "acknowledged" && log.isLedBy(older)) await reader.readOne(older);
  };

  log.watchers.push({
    traced: ({ event }, host) => {
      if (event === "election.won" && !operations.stopped) void reader.readOne(host);
      const older = simulation.hosts.find((other) => other !== host && log.isLedBy(other));
      if (event === "leader.ready" && older !== undefined && !operations.stopped) {
        void compare(host, older);
      }
    },
  });
}

/** The longest pause between two requests of one client, for each kind of phase. */
const RUSH_MS = 100;
const ORDINARY_MS = 400;
const QUIET_MS = 1500;

/**
 * Out of this many phases, one is a rush, two are ordinary and the rest are quiet. A long rush
 * costs as much as many simulations and finds nothing that a short one does not.
 */
const PHASES = 8;
const PHASE_MS_MIN = 500;
const PHASE_MS_MAX = 4000;

/** The speed at which the clients of one simulation work. It changes every few seconds. */
export class ClientPacing {
  readonly #random: Random;
  readonly #clock: { readonly nowMs: number };
  #endsMs = 0;
  #maxPauseMs: number = QUIET_MS;

  constructor(random: Random, clock: { readonly nowMs: number }) {
    this.#random = random;
    this.#clock = clock;
  }

  /** The longest pause between two requests of a client in the current phase. */
  get maxPauseMs(): number {
    const random = this.#random;
    while (this.#clock.nowMs >= this.#endsMs) {
      const phase = randomInteger(random, 1, PHASES);
      this.#maxPauseMs = phase === 1 ? RUSH_MS : phase <= 3 ? ORDINARY_MS : QUIET_MS;
      this.#endsMs += randomInteger(random, PHASE_MS_MIN, PHASE_MS_MAX);
    }
    return this.#maxPauseMs;
  }
}
