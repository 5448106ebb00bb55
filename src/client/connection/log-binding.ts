import { reasonOf } from "../../common/error-reasons.ts";
import { copyError, LogError } from "../../common/errors.ts";
import { deletedLog } from "../../common/log-errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, type LogId } from "../../common/log-id.ts";
import {
  isSamePartition,
  namesOnePartition,
  needsPartition,
  type PartitionName,
  partitionName,
  partitionOf,
  type TopicName,
} from "../../common/partition-name.ts";
import type { Cancel, Scheduler, SinceCongested } from "../../common/platform.ts";
import { Scope } from "../../common/scope.ts";
import { storedName } from "../../common/stored-name.ts";
import type { Channel } from "../../wire/call-network.ts";
import type { ResolveLogResponse, WireConsistency } from "../../wire/messages/log-messages.ts";
import type { ClusterBinding } from "./binding.ts";

/** The client gives up on a node that does not resolve a name in this time: it may be paused. */
const RESOLVE_TIMEOUT_MS = 3000;
/** How long a caller that accepts a local answer waits for a majority first. */
const MAJORITY_TIMEOUT_MS = 500;

type Resolution = Pick<ResolveLogResponse, "id"> & Partial<ResolveLogResponse>;

/**
 * Binds calls to one log of the cluster. The first call resolves the name to an id, which never
 * changes, because offsets, sequences and positions mean nothing in a later log of the same name.
 */
export class LogBinding {
  readonly topic: TopicName;
  /** The partition's name with its number. Unlike {@link name}, it never changes. */
  readonly key: PartitionName;
  /** The name as the caller has given it. */
  readonly givenName: string;
  /** The number of the partition to which the calls go. */
  readonly partition: number;
  /**
   * Whether the caller has named a whole topic, such as `orders`, and not one partition, such as
   * `orders@0`. False for the default log.
   */
  readonly meansTopic: boolean;
  readonly #cluster: ClusterBinding;
  readonly #scheduler: Scheduler;
  /** The id that the named log must have, if the caller gave one. */
  readonly #expected: LogId | undefined;
  #id: LogId | undefined;
  #partitions = 1;
  #hashesKeys: boolean | undefined;
  /** The id of the topic, if the caller has named that and not this partition. */
  #topicId: LogId | undefined;
  #partitionIds: readonly LogId[] = [];
  readonly #onMorePartitions = new Set<() => void>();

  constructor(cluster: ClusterBinding, scheduler: Scheduler, given: string, expected?: LogId) {
    const { partition, topic } = partitionOf(given);
    this.topic = topic;
    this.key = partitionName(topic, partition);
    this.givenName = given;
    this.partition = partition;
    this.meansTopic = topic !== DEFAULT_LOG_NAME && !namesOnePartition(given);
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#expected = expected;
    if (isSamePartition(given, DEFAULT_LOG_NAME)) this.#id = DEFAULT_LOG.id;
  }

  get clusterId(): string | undefined {
    return this.#cluster.clusterId;
  }

  /** Undefined until the name is resolved. */
  get id(): LogId | undefined {
    return this.#id;
  }

  /** The name of the partition to which the calls go, as far as the nodes have reported. */
  get name(): PartitionName {
    return partitionName(this.topic, this.partition, this.#partitions);
  }

  /** How many partitions the name means, as far as the nodes have reported. */
  get partitions(): number {
    return this.meansTopic ? this.#partitions : 1;
  }

  /**
   * Whether the name means several partitions, and each key is in that of its hash, as a node has
   * last reported. Undefined until one has.
   */
  get hashesKeys(): boolean | undefined {
    return this.#hashesKeys;
  }

  /** The ids of the topic's partitions. The last ones may be missing. */
  get partitionIds(): readonly LogId[] {
    return this.#partitionIds;
  }

  /**
   * The field `wholeTopic` for a group or a queue that reads this log. It is undefined where the
   * nodes assume the right value, which they do for a log without partitions.
   */
  get wholeTopic(): boolean | undefined {
    if (this.partition > 0) return this.#topicId !== undefined || undefined;
    return namesOnePartition(this.givenName) ? false : undefined;
  }

  /** Notes that the caller has named this topic, so a partition of a later one will not do. */
  foundByTopic({ id }: LogBinding): void {
    this.#topicId = id;
  }

  get isResolved(): boolean {
    return this.#id !== undefined;
  }

  /** Records the id that a node returned for the name. Later ids do not replace the first. */
  resolved(answer: Resolution): void {
    const { id, partitions = 1, partitionIds = [] } = answer;
    if ((this.#expected ?? id) !== id) throw deletedLog(this.topic);
    if (id !== (this.#id ?? id)) return;
    if (!this.isResolved && this.#topicId !== undefined) {
      const isOfTopic = partitionIds[0] === this.#topicId && partitionIds[this.partition] === id;
      if (!isOfTopic) throw deletedLog(this.topic);
    }
    if (id === DEFAULT_LOG.id && !this.isResolved) {
      throw new LogError("UNAVAILABLE", `the node gave no id for "${this.givenName}"`);
    }

    this.#id = id;
    if (partitionIds.length > this.#partitionIds.length) this.#partitionIds = partitionIds;
    // Only an answer to `ResolveLog` has the ids.
    if (answer.partitionIds !== undefined) this.heardOfKeyRouting(answer);
    this.heardOfPartitions(partitions);
  }

  /** Records what a node has answered to a lookup of the name, or to a read of one key. */
  heardOfKeyRouting({ hashPartitions }: Pick<Resolution, "hashPartitions">): void {
    const hashedBefore = this.#hashesKeys === true;
    this.#hashesKeys = hashPartitions !== undefined;
    this.heardOfPartitions(hashPartitions);
    if (!hashedBefore || this.#hashesKeys) return;
    for (const listener of this.#onMorePartitions) listener();
  }

  /** Records the number of partitions in a node's answer. A topic never loses a partition. */
  heardOfPartitions(partitions = 1): void {
    if (partitions <= this.#partitions) return;
    this.#partitions = partitions;
    for (const listener of this.#onMorePartitions) listener();
  }

  /** Calls `listener` whenever there are more partitions, or a key may be in more of them. */
  onMorePartitions(listener: () => void): Cancel {
    this.#onMorePartitions.add(listener);
    return () => this.#onMorePartitions.delete(listener);
  }

  /**
   * @param partitions the number in a node's answer, which includes partitions that were added
   * @throws LogError INVALID_ARGUMENT if the resolved name means several partitions
   */
  requireOnePartition(partitions = 1): void {
    this.heardOfPartitions(partitions);
    if (this.meansTopic && this.#partitions > 1) throw needsPartition(this.topic, this.#partitions);
  }

  /**
   * Returns a channel for this log's calls to the node at `address`.
   * @param isLocal true if the caller accepts what that node knows when no majority answers
   */
  channel(address: string, signal: AbortSignal, isLocal = false): Promise<Channel> {
    if (this.isResolved) return this.#cluster.channel(address, signal, this.#id);
    return this.#resolve(address, signal, isLocal).then(() => this.channel(address, signal));
  }

  congestion(address?: string): SinceCongested {
    return this.#cluster.congestion(address);
  }

  /**
   * Works like {@link ClusterBinding.failed}, and adds the name of the log to the error. The nodes
   * cannot do that for a deleted log, because they have forgotten its name.
   */
  failed(address: string, thrown: unknown): LogError {
    const error = LogError.from(thrown);
    if (error.code !== "LOG_NOT_FOUND") {
      return errorAbout(this.name, this.#cluster.failed(address, error));
    }
    if (reasonOf(error) !== "deletedLogId") return errorAbout(this.name, error);
    return copyError(error, { message: deletedLog(this.topic).message });
  }

  async #resolve(address: string, signal: AbortSignal, isLocal: boolean): Promise<void> {
    const channel = await this.#cluster.channel(address, signal);

    const ask = async (consistency: WireConsistency, timeoutMs: number): Promise<void> => {
      using scope = new Scope()
        .follow(signal)
        .limit(this.#scheduler, timeoutMs, this.congestion(address));
      const request = { name: storedName(this.key), consistency };
      this.resolved(await channel.unary("ResolveLog", request, scope.signal));
    };

    try {
      await ask("CONSISTENCY_LINEARIZABLE", isLocal ? MAJORITY_TIMEOUT_MS : RESOLVE_TIMEOUT_MS);
    } catch (thrown) {
      const error = LogError.from(thrown);
      if (!error.retryable && error.code !== "TIMEOUT") throw thrown;

      // Drop the leader that the error may name, because it is the leader of the default log.
      const undecided = copyError(error, { leader: undefined, term: undefined });
      if (!isLocal) throw undecided;
      await ask("CONSISTENCY_LOCAL", RESOLVE_TIMEOUT_MS).catch((local: unknown) => {
        // A node that is behind may still have an earlier log of this name. If it runs an earlier
        // release, it also answers LOG_NOT_FOUND for every log that it does not know yet.
        throw LogError.from(local).code === "LOG_NOT_FOUND" ? undecided : local;
      });
    }
  }
}
