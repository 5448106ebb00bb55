import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs, { type Consumer, type Kafka, type Producer } from "kafkajs";
import type { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import type { IdentityFiles } from "../../../src/testing/chaos/process-config.ts";
import type { AppendSeen, CopiedRecord } from "../cluster-history.ts";

export const KAFKA_GROUP = "dashboard";

const BATCH = 4;
/** Short pauses between the attempts let kafkajs go on soon after an election. */
const RETRY = { retries: 200, maxRetryTime: 1000 };
/** The default of one second is too short for a handshake on a busy machine. */
const CONNECT_MS = 60_000;

/** An idempotent producer and a group's member of kafkajs, which run until they are stopped. */
export class KafkaLoad implements AsyncDisposable {
  /** What was sent to each partition. */
  readonly appends: readonly AppendSeen[][];
  /** What the member got from each partition, with any repeats. */
  readonly delivered: readonly CopiedRecord[][];
  readonly errors: string[] = [];
  acknowledged = 0;
  pauseMs = 0;

  readonly #topic: string;
  readonly #kafka: Kafka;
  readonly #consumer: Consumer;
  #producing: Promise<void> | undefined;
  #isStopped = false;

  constructor(cluster: ProcessCluster, topic: string, partitions: number) {
    this.appends = Array.from({ length: partitions }, () => []);
    this.delivered = Array.from({ length: partitions }, () => []);
    this.#topic = topic;
    this.#kafka = kafkaOf(cluster);
    this.#consumer = this.#kafka.consumer({ groupId: KAFKA_GROUP, retry: RETRY });
  }

  async start(): Promise<void> {
    const consumer = this.#consumer;
    consumer.on(consumer.events.CRASH, ({ payload }) => this.errors.push(String(payload.error)));
    await consumer.connect();
    await consumer.subscribe({ topic: this.#topic, fromBeginning: true });
    await consumer.run({
      eachMessage: async ({ message: { offset, value }, partition }) =>
        void this.delivered[partition]?.push({ offset: Number(offset), value: String(value) }),
    });
    this.#producing = this.#produce();
  }

  async stopProducing(): Promise<void> {
    this.#isStopped = true;
    await this.#producing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopProducing();
    await this.#consumer.disconnect();
  }

  /** After a failure, kafkajs would use the same sequences again, so a new producer takes over. */
  async #produce(): Promise<void> {
    for (let turn = 0; !this.#isStopped;) {
      const producer = this.#kafka.producer({ idempotent: true, retry: RETRY });
      try {
        await producer.connect();
        while (!this.#isStopped) {
          await this.#send(producer, turn++);
          await sleep(this.pauseMs);
        }
      } catch (error) {
        this.errors.push(String(error));
      }
      await producer.disconnect();
    }
  }

  async #send(producer: Producer, turn: number): Promise<void> {
    const partition = turn % this.appends.length;
    const values = Array.from({ length: BATCH }, (_, at) => `kafka-${turn}-${at}`.padEnd(200, "x"));
    const startedMs = performance.now();

    let first: number | undefined;
    try {
      const messages = values.map((value) => ({ partition, value }));
      const [answer] = await producer.send({ topic: this.#topic, messages });
      first = Number(answer?.baseOffset);
      this.acknowledged += BATCH;
    } finally {
      const endedMs = performance.now();
      const outcome = first === undefined ? "unknown" : "acknowledged";
      for (const [at, value] of values.entries()) {
        const offset = first === undefined ? undefined : first + at;
        this.appends[partition]?.push({ value, startedMs, endedMs, outcome, offset });
      }
    }
  }
}

function kafkaOf({ brokers, tls }: ProcessCluster): Kafka {
  const files = tls as IdentityFiles;
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) => readFileSync(path));
  return new kafkajs.Kafka({
    brokers: [...brokers],
    ssl: { ca, cert, key },
    connectionTimeout: CONNECT_MS,
    retry: RETRY,
    logLevel: kafkajs.logLevel.NOTHING,
  });
}
