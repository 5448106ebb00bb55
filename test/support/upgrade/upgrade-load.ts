import { expect } from "vitest";
import * as present from "../../../src/index.ts";
import type { Client } from "../../../src/index.ts";
import type { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import { AppendingClients } from "../cluster-clients.ts";
import { type AppendSeen, contradictions, type Copy } from "../cluster-history.ts";
import { copyOf } from "../cluster-state.ts";
import type { Library } from "../previous-release.ts";
import { eventually } from "../until.ts";
import { KAFKA_GROUP, KafkaLoad } from "./kafka-load.ts";
import { PositionWatch } from "./position-watch.ts";
import { Processors, RESULT_LOGS } from "./processors.ts";
import { connectTo } from "./secured-cluster.ts";

export const TOPIC = "events";
export const PARTITIONS = [`${TOPIC}@0`, `${TOPIC}@1`] as const;
/** The logs to which the load writes. The default log has the Kafka group. */
export const LOADED_LOGS = ["default", ...PARTITIONS, RESULT_LOGS.queue, RESULT_LOGS.group];
/** The number of records that each part of the load handles in `progress`. */
const PROGRESS = 12;

const REMOTE = { remoteStorageEnable: true, localRetentionBytes: 8192 };
/** Appends in flight share batches, so `PROGRESS` takes few commits. */
const IN_FLIGHT = 4;
/** The load never stops, but is light enough to leave CPU time for the nodes that start. */
const LONG_PAUSE_MS = 8000;
const SHORT_PAUSE_MS = 300;

interface Parts {
  readonly client: Client;
  readonly appenders: readonly AppendingClients[];
  readonly kafka: KafkaLoad;
}

/**
 * The programs that run through an upgrade. Producers of the old library and of kafkajs append to a
 * topic in the remote storage. A Kafka group reads all of it, and an old queue and an old group
 * read its partition 0.
 */
export class UpgradeLoad implements AsyncDisposable {
  readonly #cluster: ProcessCluster;
  readonly #parts: Parts;
  readonly #watch: PositionWatch;
  readonly #clients: Client[];
  readonly #allProcessors: Processors[];
  #processors: Processors;

  private constructor(cluster: ProcessCluster, parts: Parts) {
    this.#cluster = cluster;
    this.#parts = parts;
    this.#clients = [parts.client];
    this.#processors = new Processors(parts.client, PARTITIONS[0]);
    this.#allProcessors = [this.#processors];
    this.#watch = new PositionWatch(parts.client, ["default", RESULT_LOGS.group]);
    this.#pause(LONG_PAUSE_MS);
  }

  static async start(cluster: ProcessCluster, library: Library): Promise<UpgradeLoad> {
    const { endpoints, tls } = cluster;
    const client = await connectTo(cluster, library);
    await client.logs.create(TOPIC, REMOTE, { partitions: PARTITIONS.length });
    for (const name of Object.values(RESULT_LOGS)) await client.logs.create(name);

    const kafka = new KafkaLoad(cluster, TOPIC, PARTITIONS.length);
    await kafka.start();
    const load = { inFlight: IN_FLIGHT, pauseMs: LONG_PAUSE_MS, library, tls };
    const appenders = await Promise.all(
      PARTITIONS.map((log) => AppendingClients.start(1, endpoints, { ...load, log })),
    );
    return new UpgradeLoad(cluster, { client, appenders, kafka });
  }

  /** Runs `work` under so much load that calls are pending while a node stops or is upgraded. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#pause(SHORT_PAUSE_MS);
    // Wait until every client has finished its last long pause.
    await this.#advance(IN_FLIGHT + 1);
    const result = await work();
    this.#pause(LONG_PAUSE_MS);
    return result;
  }

  progress(): Promise<void> {
    return this.during(() => this.#advance(PROGRESS));
  }

  /** Replaces the worker and the member by those of this build, which read the whole topic. */
  async upgradeProcessors(): Promise<void> {
    const client = await connectTo(this.#cluster, present);
    this.#clients.push(client);
    await this.#processors.stop();
    this.#processors = new Processors(client, TOPIC);
    this.#allProcessors.push(this.#processors);
  }

  /** Stops the producers, and waits until all consumers have stored the end of the topic. */
  async finish(): Promise<void> {
    const { appenders, client, kafka } = this.#parts;
    await Promise.all([...appenders.map((one) => one.stop()), kafka.stopProducing()]);

    const endOf = async (log: string) => (await client.log(log).offsets()).highWatermark;
    const records = (await endOf(PARTITIONS[0])) + (await endOf(PARTITIONS[1]));
    for (const log of Object.values(RESULT_LOGS)) {
      await eventually(`all results in ${log}`, async () => (await endOf(log)) >= records);
    }
    await eventually(`${KAFKA_GROUP} has committed all records`, async () => {
      const own = (await client.admin.names()).kafkaGroups.filter(
        ({ name }) => name === KAFKA_GROUP,
      );
      return own.reduce((sum, { nextOffset }) => sum + nextOffset, 0) === records;
    });
    await eventually(
      "both groups were seen in each partition",
      () => this.#watch.highest.size >= 2 * PARTITIONS.length,
    );
    await Promise.all([this.#processors.stop(), this.#watch.stop()]);
  }

  /** Compares the acknowledged records with the copy of each node, which must have caught up. */
  async check(): Promise<void> {
    const { appenders, kafka } = this.#parts;
    const inputs: string[][] = [];
    for (const [partition, log] of PARTITIONS.entries()) {
      const appends = [
        ...(appenders[partition]?.appends ?? []),
        ...(kafka.appends[partition] ?? []),
      ];
      const copies = await this.#copiesOf(log);
      expect(contradictions({ appends, copies }), log).toEqual([]);

      // A Kafka group may get records again, but it gets each one first in its order.
      const records = copies[0]?.records ?? [];
      const delivered = new Set(kafka.delivered[partition]?.map(lineOf));
      expect([...delivered], `what ${KAFKA_GROUP} got from ${log}`).toEqual(records.map(lineOf));
      inputs.push(records.map((record) => `${partition} ${lineOf(record)}`));
    }

    for (const { records } of await this.#copiesOf(RESULT_LOGS.queue)) {
      expect(records.map(({ value }) => value).toSorted()).toEqual(inputs.flat().toSorted());
    }
    for (const { records } of await this.#copiesOf(RESULT_LOGS.group)) {
      const results = records.map(({ value }) => value);
      expect(results.toSorted((a, b) => parseInt(a) - parseInt(b))).toEqual(inputs.flat());
    }

    expect(this.#watch.stepsBack).toEqual([]);
  }

  /** What the programs have met. It depends on the machine, so no test checks it. */
  get figures(): object {
    const { appenders, kafka } = this.#parts;
    const figuresOf = (appends: readonly AppendSeen[]) => ({
      appends: appends.length,
      unacknowledged: appends.filter(({ outcome }) => outcome !== "acknowledged").length,
      longestMs: Math.round(Math.max(...appends.map((one) => one.endedMs - one.startedMs))),
    });
    return {
      library: figuresOf(appenders.flatMap(({ appends }) => appends)),
      kafkajs: figuresOf(kafka.appends.flat()),
      handled: this.#allProcessors.map(({ handled }) => handled),
      notices: this.#allProcessors.flatMap(({ notices }) => notices),
      errors: [...kafka.errors, ...this.#watch.errors],
    };
  }

  /** Ends the programs, also after a failure. The nodes must still run. */
  async [Symbol.asyncDispose](): Promise<void> {
    const { appenders, kafka } = this.#parts;
    await Promise.allSettled([
      ...appenders.map((one) => one.stop()),
      kafka[Symbol.asyncDispose](),
      this.#processors.stop(),
      this.#watch.stop(),
    ]);
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #pause(pauseMs: number): void {
    for (const one of [...this.#parts.appenders, this.#parts.kafka]) one.pauseMs = pauseMs;
  }

  async #advance(count: number): Promise<void> {
    const { appenders, kafka } = this.#parts;
    const counts = () => [
      ...[...appenders, kafka].map(({ acknowledged }) => acknowledged),
      ...kafka.delivered.map(({ length }) => length),
      this.#processors.progress,
    ];
    const goals = counts().map((before) => before + count);
    await eventually(`every program has handled ${count} more records`, () =>
      counts().every((now, at) => now >= (goals[at] ?? 0)),
    );
  }

  #copiesOf(log: string): Promise<Copy[]> {
    return Promise.all(this.#cluster.nodeIds.map((id) => copyOf(this.#cluster, id, log)));
  }
}

function lineOf({ offset, value }: Copy["records"][number]): string {
  return `${offset} ${value}`;
}
