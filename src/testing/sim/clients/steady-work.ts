import { partitionHandle } from "../../../client/topics/partition-handle.ts";
import { LogError } from "../../../common/errors.ts";
import { isDefaultLog, type LogId } from "../../../common/log-id.ts";
import { allowManyListeners } from "../../../common/many-listeners.ts";
import { randomInteger } from "../../../common/platform.ts";
import { ClientProcess } from "../calls/client-process.ts";
import type { ClientProgress } from "../observations/progress-record.ts";
import * as programs from "./steady-programs.ts";
import type { Workload } from "./workload.ts";

/**
 * Each client must make progress within this time, which allows for a lost connection and an
 * election.
 */
const STEP_LIMIT_MS = 10_000;
/**
 * The time within which a queue's worker must make progress. It is longer than for other clients,
 * because the queue may have to wait for a dead worker's lease to expire. Also, the queue's leader
 * may be unable to read the log that holds the jobs. It then needs 15 s to notice that and to hand
 * over its leadership.
 */
const WORKER_LIMIT_MS = 20_000;
/**
 * The time within which a Kafka client must make progress. It is long, because these clients ask a
 * random node who leads, and often pick the failing node.
 */
const KAFKA_LIMIT_MS = 20_000;
const FLOODING_PRODUCERS = 4;

/** The clients that must make progress during a permanent fault. Each log gets one of each kind. */
export class SteadyWork {
  readonly #workload: Workload;
  readonly #clients = new Map<Workload, ClientProgress[]>();
  readonly #stop = new AbortController();
  #running = 0;

  constructor(workload: Workload) {
    this.#workload = workload;
    allowManyListeners(this.#stop.signal);
  }

  /** The progress of all clients, except the clients of logs that may have been deleted. */
  get clients(): readonly ClientProgress[] {
    return [...this.#clients].flatMap(([{ operations }, all]) =>
      operations.mayBeDeleted ? [] : all,
    );
  }

  get done(): boolean {
    return this.#running === 0;
  }

  /** Starts the clients of each log that has none yet. */
  startOnNewLogs(): void {
    for (const workload of [this.#workload, ...this.#workload.named.values()]) {
      if (!this.#clients.has(workload) && !workload.operations.mayBeDeleted) {
        this.#startOn(workload);
      }
    }
  }

  flood(logId: LogId): void {
    const workload = [...this.#clients.keys()].find((one) => one.operations.log.id === logId);
    for (let number = 1; number <= FLOODING_PRODUCERS; number++) {
      this.#start(workload ?? this.#workload, `flood${number}`, programs.flood);
    }
  }

  /** Starts a program that must end without an error, however long its steps take. */
  start(workload: Workload, role: string, program: programs.SteadyProgram): void {
    this.#start(workload, role, program, Infinity);
  }

  stop(): void {
    this.#stop.abort();
  }

  #startOn(workload: Workload): void {
    const { kafka, operations, queue } = workload;
    const { keyIndex, keys, logs } = operations.simulation.options;
    this.#start(workload, programs.STEADY_WRITER, programs.write);
    this.#start(workload, "steady-tail", programs.follow);
    this.#start(workload, "steady-reader", programs.readToEnd);
    this.#start(workload, "steady-group", programs.consume);

    if (keys !== undefined && keyIndex !== "switched") {
      this.#start(workload, "steady-keys", programs.changeKeys);
    }
    if (queue?.home === operations) {
      this.#start(workload, "steady-worker", programs.workOn(queue), WORKER_LIMIT_MS);
    }
    if (logs === true && isDefaultLog(operations.log)) {
      this.#start(workload, "steady-operator", programs.operate);
    }

    const ofKafka = kafka?.createSteadyPrograms(programs.STEADY_PAUSE_MS_MAX, this.#stop.signal);
    for (const { name, program, stepsMs } of ofKafka ?? []) {
      this.#watch(workload, program.run(), {
        client: name,
        limitMs: KAFKA_LIMIT_MS,
        startedMs: operations.nowMs,
        get stepsMs() {
          return stepsMs();
        },
      });
    }
  }

  #start(
    workload: Workload,
    role: string,
    program: programs.SteadyProgram,
    limitMs = STEP_LIMIT_MS,
  ): void {
    const { operations, prefix } = workload;
    const { simulation } = operations;
    const name = `${prefix}${role}`;
    const random = simulation.fork();
    const host = new ClientProcess(simulation, random);
    const stepsMs: number[] = [];
    const step = (): void => void stepsMs.push(operations.nowMs);

    const main = async (): Promise<void> => {
      const nodes = simulation.members.map(({ nodeId }) => nodeId);
      const last = nodes.splice(0, randomInteger(random, 0, nodes.length - 1));
      const client = await host.connect({ endpoints: [...nodes, ...last] });
      const log = partitionHandle(client, operations.log.name);
      const { signal } = this.#stop;
      await program({ client, log, host, name, operations, random, signal, step });
      await client.close();
    };

    const killed = new Promise<void>((resolve) => host.process.onEnd.add(resolve));
    const ended = Promise.race([main(), killed]).finally(() => host.process.end());
    this.#watch(workload, ended, { client: name, limitMs, startedMs: operations.nowMs, stepsMs });
  }

  #watch(workload: Workload, ended: Promise<void>, progress: ClientProgress): void {
    const failed = (thrown: unknown): void => {
      const { code, message } = LogError.from(thrown);
      progress.error = { timeMs: workload.operations.nowMs, text: `${code}: ${message}` };
    };
    this.#clients.getOrInsert(workload, []).push(progress);
    this.#running++;
    void ended.catch(failed).then(() => this.#running--);
  }
}
