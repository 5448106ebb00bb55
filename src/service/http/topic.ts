import { invalid, type LogError } from "../../common/errors.ts";
import type { LogRef } from "../../common/log-id.ts";
import { partitionName, partitionOf, type TopicName } from "../../common/partition-name.ts";
import { topicOf } from "../../common/topics.ts";
import type { CatalogueConsistency } from "../../node/node-api.ts";
import type { ServiceContext } from "../context.ts";
import { knownPartitions } from "../logs.ts";
import { partitionsBeside } from "../partitions-beside.ts";
import type { ServedLogs } from "../served-logs.ts";

/** A log that a request concerns. */
export interface HttpPartition extends LogRef {
  /** Its number in its topic. A plain log has 0. */
  readonly number: number;
}

/** The partitions that the URL of one request means: all for `orders`, and one for `orders@2`. */
export class HttpTopic {
  /** The context of the first partition that the URL means. */
  readonly context: ServiceContext;
  /** Whether partitions that are added to the topic belong to the request too. */
  readonly isWhole: boolean;
  /** The partition that has made the request fail. */
  failed: HttpPartition | undefined;
  readonly #logs: ServedLogs;
  #partitions: readonly HttpPartition[];

  constructor(context: ServiceContext, logs: ServedLogs, isWhole: boolean) {
    this.context = context;
    this.isWhole = isWhole;
    this.#logs = logs;
    this.#partitions = [numbered(context.log)];
  }

  get name(): TopicName {
    return topicOf(this.context.log.name);
  }

  /** The partitions in the order of their numbers, as {@link lookUp} has last found them. */
  get partitions(): readonly HttpPartition[] {
    return this.#partitions;
  }

  /** Whether the topic has several partitions, so that answers must say which one they mean. */
  get isSplit(): boolean {
    if (this.isWhole) return this.#partitions.length > 1;
    return this.#partitions[0]?.number !== 0 || partitionsBeside(this.context) !== undefined;
  }

  /** The partition that an error is about, if the topic has several. */
  get culprit(): HttpPartition | undefined {
    if (!this.isSplit) return undefined;
    return this.isWhole ? this.failed : this.#partitions[0];
  }

  /** Finds the partitions that the topic has now. */
  async lookUp(consistency: CatalogueConsistency): Promise<void> {
    if (!this.isWhole) return;
    const { log, node } = this.context;
    const listed = await node.catalogue.list(consistency);
    const next = partitionName(this.name, this.#partitions.length);
    if (node.named(next) === undefined && !listed.some(({ name }) => name === next)) return;

    const all = await knownPartitions(node, this.name);
    // Otherwise these are the partitions of a later topic with the same name.
    const isSame = all[0]?.id === log.id;
    if (isSame && all.length > this.#partitions.length) this.#partitions = all.map(numbered);
  }

  /** @throws LogError UNAVAILABLE while the partition is not open on this node */
  contextOf({ id }: HttpPartition): ServiceContext {
    return id === this.context.log.id ? this.context : this.#logs.contextOf(id);
  }

  /** Runs `work`, and notes the partition if it is the first one that fails. */
  async at<Result>(partition: HttpPartition, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (thrown) {
      this.failed ??= partition;
      throw thrown;
    }
  }

  /**
   * Returns the error for a parameter with an offset.
   * @param otherWay what works on the whole topic
   */
  needsPartition(parameter: string, otherWay: string): LogError {
    const { name, partitions } = this;
    const last = partitionName(name, partitions.length - 1);
    return invalid(
      `${parameter} needs a partition, because each has its own offsets`,
      `name one in the path, from ${partitionName(name, 0)} to ${last}; or ${otherWay}`,
    );
  }
}

function numbered({ id, name }: LogRef): HttpPartition {
  return { id, name, number: partitionOf(name).partition };
}
