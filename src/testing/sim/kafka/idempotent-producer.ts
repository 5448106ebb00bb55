import { encodeInputs, plainValues } from "../../../client/record.ts";
import { decodeRecordBatch } from "../../../wire/records/record-batch.ts";
import type { RequestOf, ResponseOf } from "../../../kafka/protocol/api.ts";
import { PRODUCE } from "../../../kafka/protocol/data.ts";
import { type KafkaProducer, writeBatches } from "../../../kafka/records/batches.ts";
import type { DrawnBatch } from "../clients/batch.ts";
import type { SimHost } from "../cluster/host.ts";
import type { AppendOperation } from "../observations/history.ts";
import { BACKOFF_MS, type KafkaClient } from "./client.ts";
import { createTimeOf } from "./create-times.ts";
import { type KafkaTopic, partitionOf } from "./topic.ts";

/** `max.in.flight.requests.per.connection`. A new leader means a new connection. */
const MAX_IN_FLIGHT = 5;
const FLUSH_CHECK_MS = 10;

type Answer = ResponseOf<typeof PRODUCE>["topics"][number]["partitions"][number];

interface Batch {
  readonly drawn: DrawnBatch;
  readonly operation: AppendOperation;
  /** Undefined until the batch is first sent. */
  sequence: number | undefined;
  /** The broker whose answer the batch waits for. */
  sentTo: SimHost | undefined;
  attempts: number;
}

/**
 * Sends batches by the rules of the Java client with `enable.idempotence`. It differs in one: when
 * a batch expires, all others fail with it. Java sends those again in its next epoch, and no broker
 * could recognise them if their first copies arrived late.
 */
export class IdempotentProducer {
  readonly #client: KafkaClient;
  readonly #id: number;
  readonly #deliveryTimeoutMs: number;
  /** The batches that are neither acknowledged nor given up, in their order. */
  #batches: Batch[] = [];
  #epoch: number;
  #nextSequence = 0;
  /** The sequence after the last acknowledged record. */
  #acknowledged = 0;
  #appends = 0;
  #isBackingOff = false;

  constructor(client: KafkaClient, id: number, epoch: number, deliveryTimeoutMs: number) {
    this.#client = client;
    this.#id = id;
    this.#epoch = epoch;
    this.#deliveryTimeoutMs = deliveryTimeoutMs;
  }

  get waiting(): number {
    return this.#batches.length;
  }

  send(drawn: DrawnBatch): void {
    const { host, name, topic } = this.#client;
    const operation = topic.operations.beginAppend(name, drawn, this.#appends++);
    const batch: Batch = { drawn, operation, sequence: undefined, sentTo: undefined, attempts: 0 };
    this.#batches.push(batch);
    host.process.scheduler.after(this.#deliveryTimeoutMs, () => {
      if (this.#batches.includes(batch)) this.#giveUp();
    });
    this.#drain();
  }

  /** Waits until all batches are acknowledged or given up. */
  async flush(): Promise<void> {
    while (this.waiting > 0) await this.#client.host.sleep(FLUSH_CHECK_MS);
  }

  #drain(): void {
    const client = this.#client;
    for (const [at, batch] of this.#batches.entries()) {
      if (batch.sentTo !== undefined) continue;
      // A batch is sent again only when all earlier ones are done.
      if (this.#isBackingOff || (batch.sequence !== undefined && at > 0)) return;
      if (client.leader === undefined) return this.#backOff();
      if (client.connectionTo(client.leader, "records").inFlight >= MAX_IN_FLIGHT) return;
      void this.#attempt(batch, client.leader);
    }
  }

  #backOff(): void {
    if (this.#isBackingOff) return;
    this.#isBackingOff = true;
    const client = this.#client;
    const found = client.leader === undefined ? client.refresh() : undefined;
    void Promise.all([found, client.host.sleep(BACKOFF_MS)]).then(() => {
      this.#isBackingOff = false;
      this.#drain();
    });
  }

  async #attempt(batch: Batch, leader: SimHost): Promise<void> {
    const { timeoutMs, topic } = this.#client;
    const { operations } = topic;
    const connection = this.#client.connectionTo(leader, "records");
    if (this.#batches.some(({ sentTo = leader }) => sentTo !== leader)) {
      operations.report("kafka.overtaking");
    }

    const sequence = (batch.sequence ??= this.#takeSequence(batch));
    const producer = { id: this.#id, epoch: this.#epoch, sequence };
    batch.sentTo = leader;
    batch.attempts++;

    const call = connection.call(PRODUCE, produceRequest(topic, batch.drawn, producer), timeoutMs);
    if (connection.inFlight === MAX_IN_FLIGHT) operations.report("kafka.fiveInFlight");
    const answer = partitionOf(await call);
    batch.sentTo = undefined;

    // Like Kafka's own client, this one looks up the leader again after a lost connection, even if
    // the batch has already timed out.
    if (answer === undefined) this.#client.leader = undefined;
    const isWritten = answer?.error === "NONE" || answer?.error === "DUPLICATE_SEQUENCE_NUMBER";
    if (isWritten) this.#complete(batch, answer.baseOffset);
    else if (this.#batches.includes(batch)) this.#refused(batch, answer, producer.epoch);
    this.#drain();
  }

  #complete(batch: Batch, offset: number): void {
    const { operations } = this.#client.topic;
    const { drawn, operation, sequence = 0 } = batch;
    operations.acknowledge(operation, offset);
    if (batch.attempts > 1) operations.report("kafka.resent");
    if (!this.#batches.includes(batch)) return;
    this.#batches = this.#batches.filter((other) => other !== batch);
    this.#acknowledged = Math.max(this.#acknowledged, sequence + drawn.values.length);
  }

  #refused(batch: Batch, answer: Answer | undefined, epoch: number): void {
    const client = this.#client;
    const isCurrent = epoch === this.#epoch;
    if (answer?.error === "OUT_OF_ORDER_SEQUENCE_NUMBER") {
      client.topic.operations.report("kafka.outOfOrder");
      // If all earlier batches are acknowledged, the broker must have lost one.
      if (isCurrent && batch.sequence === this.#acknowledged) this.#raiseEpoch();
    } else if (answer?.error === "UNKNOWN_PRODUCER_ID") {
      if (isCurrent && answer.logStartOffset >= 0) this.#raiseEpoch();
    } else if (answer?.error === "INVALID_PRODUCER_EPOCH" && !isCurrent) {
      this.#giveUp();
    } else {
      client.expectRetriable(answer?.error, PRODUCE);
      client.leader = undefined;
    }
    this.#backOff();
  }

  /** Fails all batches. Those that were sent may still be written. */
  #giveUp(): void {
    const { nowMs } = this.#client.topic.operations;
    for (const { operation } of this.#batches.splice(0)) operation.settledMs = nowMs;
    if (this.#acknowledged < this.#nextSequence) this.#raiseEpoch();
  }

  /** Begins a new epoch without asking a broker, and numbers the sent batches again from 0. */
  #raiseEpoch(): void {
    this.#client.topic.operations.report("kafka.epochRaised");
    this.#epoch++;
    this.#nextSequence = this.#acknowledged = 0;
    for (const batch of this.#batches) {
      if (batch.sequence !== undefined) batch.sequence = this.#takeSequence(batch);
    }
  }

  #takeSequence({ drawn }: Batch): number {
    const sequence = this.#nextSequence;
    this.#nextSequence += drawn.values.length;
    return sequence;
  }
}

export function produceRequest(
  topic: KafkaTopic,
  { inputs }: DrawnBatch,
  producer: KafkaProducer | undefined,
): RequestOf<typeof PRODUCE> {
  const records = decodeRecordBatch(encodeInputs(inputs, plainValues)).map((record) => ({
    ...record,
    createTime: createTimeOf(record),
  }));
  const batch = { baseOffset: 0, nextOffset: records.length, timestamp: 0, producer, records };
  const topics = topic.asking({ records: writeBatches([batch]) });
  return { transactionalId: null, acks: -1, topics };
}
