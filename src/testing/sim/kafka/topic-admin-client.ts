import { checkTopicName, DEFAULT_LOG } from "../../../common/log-id.ts";
import { partitionName } from "../../../common/partition-name.ts";
import { randomInteger } from "../../../common/platform.ts";
import { movedKeysText } from "../../../common/topics.ts";
import type { KafkaCode } from "../../../kafka/errors.ts";
import type { Api } from "../../../kafka/protocol/api.ts";
import { METADATA } from "../../../kafka/protocol/connect.ts";
import { CREATE_PARTITIONS, CREATE_TOPICS } from "../../../kafka/protocol/topics.ts";
import { SingleCalls } from "../clients/single-calls.ts";
import { BACKOFF_MS, type KafkaClient } from "./client.ts";
import { FIRST_PARTITIONS } from "./ports.ts";
import { KafkaProgram } from "./program.ts";
import { StoppedGroup } from "./stopped-group.ts";
import type { KafkaTopic } from "./topic.ts";

const TOPIC = checkTopicName("_events");
/**
 * The topic's final number of partitions. It is small, because simulating a log costs as much as
 * simulating a small cluster.
 */
const LAST_PARTITIONS = 3;
/**
 * The longest pause before the topic is created or extended. It is short enough that both happen
 * while faults are injected.
 */
const PAUSE_MS_MAX = 6000;

/**
 * A simulated client that creates a topic with several partitions, and later adds one more. It
 * either asks for the topic explicitly, or looks it up so that it is created automatically. It
 * checks that no node reports fewer partitions than an earlier answer did. If the topic has
 * `retention.keep.unprocessed`, a {@link StoppedGroup} commits an offset before the partition is
 * added.
 */
export class TopicAdminClient extends KafkaProgram {
  /** The number of partitions that the topic certainly has. */
  #known = 0;
  #calls: SingleCalls | undefined;
  readonly #stoppedGroup: StoppedGroup | undefined;

  constructor(name: string, owner: KafkaTopic, thinkMsMax: () => number) {
    super(name, owner, thinkMsMax);
    const keeps = owner.operations.simulation.options.settings?.retentionKeepUnprocessed === true;
    this.#stoppedGroup = keeps ? new StoppedGroup(TOPIC, owner) : undefined;
  }

  protected async main(client: KafkaClient): Promise<void> {
    const isByUse = this.random.next() < 0.5;
    await this.#grow(client, FIRST_PARTITIONS, () =>
      isByUse ? this.#lookUp(client) : this.#create(client),
    );
    while (!this.isStopped && this.#stoppedGroup?.hasCommitted === false) {
      await this.#stoppedGroup.commit(client);
      await client.host.sleep(BACKOFF_MS);
    }
    await this.#grow(client, LAST_PARTITIONS, () => this.#extend(client));
    await this.#watch(client, Infinity);
  }

  async #grow(client: KafkaClient, count: number, attempt: () => Promise<void>): Promise<void> {
    await this.#watch(client, randomInteger(this.random, 1, PAUSE_MS_MAX));

    const { nowMs: invokedMs, simulation } = this.operations;
    for (let partition = this.#known; partition < count; partition++) {
      const name = partitionName(TOPIC, partition);
      simulation.catalogueChanges.push({
        kind: "create",
        name,
        id: undefined,
        invokedMs,
        outcome: "unknown",
      });
    }

    while (!this.isStopped && this.#known < count) {
      await attempt();
      await client.host.sleep(BACKOFF_MS);
    }
  }

  async #watch(client: KafkaClient, forMs: number): Promise<void> {
    const untilMs = this.operations.nowMs + forMs;
    while (!this.isStopped && this.operations.nowMs < untilMs) {
      if (this.#known > 0) await this.#lookUp(client);
      await client.host.sleep(2 * BACKOFF_MS);
    }
  }

  async #lookUp(client: KafkaClient): Promise<void> {
    const none = { asksClusterOperations: false, asksTopicOperations: false };
    const answer = await client.askAny(METADATA, {
      ...none,
      topics: [TOPIC],
      allowsCreation: true,
    });
    const topic = answer?.topics[0];
    if (topic?.error !== "NONE") return client.expectRetriable(topic?.error, METADATA);
    const least = Math.max(FIRST_PARTITIONS, this.#known);
    this.#known = topic.partitions.length;
    if (this.#known < least) {
      client.reportUnexpected(`Metadata with ${this.#known} of ${least} partitions`);
    }
  }

  async #create(client: KafkaClient): Promise<void> {
    const topics = [
      { name: TOPIC, partitions: -1, replicationFactor: -1, assignments: [], settings: [] },
    ];
    const answer = await client.askAny(CREATE_TOPICS, { topics, ...changeOptions(client) });
    const error = answer?.topics[0]?.error;
    if (error === "NONE" || error === "TOPIC_ALREADY_EXISTS") this.#known = FIRST_PARTITIONS;
    else expectTransient(client, error, CREATE_TOPICS);
  }

  async #extend(client: KafkaClient): Promise<void> {
    const topics = [{ name: TOPIC, partitions: LAST_PARTITIONS, assignments: null }];
    const answer = await client.askAny(CREATE_PARTITIONS, { topics, ...changeOptions(client) });
    const { error, message } = answer?.topics[0] ?? {};
    // INVALID_PARTITIONS means that an earlier attempt has already added the partition.
    if (error === "NONE" || error === "INVALID_PARTITIONS") this.#known = LAST_PARTITIONS;
    else if (message?.includes(movedKeysText(TOPIC)) === true) await this.#confirmExtension();
    else expectTransient(client, error, CREATE_PARTITIONS);
  }

  /** Does what `balsa log extend --yes` does. The next attempt shows whether it has worked. */
  async #confirmExtension(): Promise<void> {
    const calls = (this.#calls ??= new SingleCalls(this.operations.simulation, DEFAULT_LOG.id));
    const host = calls.anyHost(this.random);
    const id = host.node?.named(partitionName(TOPIC, 0))?.id;
    if (id === undefined) return;
    await calls.call(host, "AddPartitions", { id, partitions: LAST_PARTITIONS, token: "" });
  }
}

function changeOptions({ timeoutMs }: KafkaClient): { timeoutMs: number; validateOnly: boolean } {
  return { timeoutMs, validateOnly: false };
}

function expectTransient(client: KafkaClient, error: KafkaCode | undefined, api: Api): void {
  if (error !== "NOT_CONTROLLER") client.expectRetriable(error, api);
}
