// A queue on a topic is stored as one queue for each partition, which is called a *part* here. This
// file finds the parts that a handle's name covers, and makes an operator's change in all of them.
import { LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import {
  exactName,
  namesOnePartition,
  partitionName,
  partitionOf,
} from "../../common/partition-name.ts";
import { nameOfPosition } from "../../common/position-of-partition.ts";
import { Scope, within } from "../../common/scope.ts";
import { topicOf } from "../../common/topics.ts";
import {
  type QueueInfo,
  queueInfoOf,
  type QueuePartition,
  type UnreadPartition,
} from "../../wire/answers/queue-info.ts";
import { sumOfPartitions } from "../../wire/answers/queue-sums.ts";
import type {
  ChangeQueueResponse,
  QueuesRequest,
  QueuesResponse,
  WireQueue,
} from "../../wire/messages/log-messages.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  withOutcome,
} from "../connection/calls.ts";
import { Topic } from "../topics/topic.ts";

/** A queue as one log stores it. */
export interface StoredQueue {
  readonly home: ClientContext;
  readonly name: string;
}

export interface QueuePart extends StoredQueue {
  /** Its description, with the name of the whole queue. */
  readonly info: QueueInfo;
  /** The partition of the source that it reads. */
  readonly partition: number;
  /** The number of the source's partitions, if this is the first part of a queue with several. */
  readonly sourcePartitions: number | undefined;
}

export type AskQueues = (
  log: ClientContext,
  request: QueuesRequest,
  options: CallOptions,
) => Promise<QueuesResponse>;

/** The other partitions are changed after this time, even if partition 0 has not answered. */
const FIRST_PART_MS = 3000;

export class QueueParts {
  readonly #context: ClientContext;
  readonly #ask: AskQueues;

  constructor(context: ClientContext, ask: AskQueues) {
    this.#context = context;
    this.#ask = ask;
  }

  /** Returns the parts of all queues. */
  async all(options: CallOptions): Promise<readonly QueuePart[]> {
    const first = await this.#storedIn(this.#context, options);
    const further = Topic.of(this.#context).known.slice(1);
    return first.concat(...(await Promise.all(further.map((log) => this.#storedIn(log, options)))));
  }

  /** Whether a queue that the handle's first partition stores has no further part. */
  isWhole({ hasSource, sourcePartitions }: WireQueue): boolean {
    return this.#context.binding.partitions === 1 && !(hasSource && sourcePartitions);
  }

  /** Describes the queue that has these parts. There must be at least one. */
  async describe(parts: readonly QueuePart[], options: CallOptions): Promise<QueueInfo> {
    const { info, name, sourcePartitions } = parts[0] as QueuePart;
    const isPlain =
      parts.length === 1 && name === (info.name ?? "") && sourcePartitions === undefined;
    if (isPlain && this.#context.binding.partitions === 1) return info;
    const rows = parts.map((part) => rowOf(part, parts.length));
    return sumOfPartitions(rows, await this.#unread(parts, options));
  }

  /**
   * Makes a change in all parts of a queue, and returns the answers. The first part comes first,
   * because a part that is created meanwhile takes its settings from there.
   * @param apply resolves with undefined if it has made the change, but the answer was lost
   */
  async change<Answer extends ChangeQueueResponse>(
    name: string,
    options: CallOptions,
    apply: (queue: StoredQueue) => Promise<Answer | undefined>,
  ): Promise<readonly (Answer | undefined)[]> {
    const context = this.#context;
    const first = apply({ home: context, name });
    const hasParts = await this.#hasFurtherParts(first);
    if (hasParts === false) return [await first];

    let isFirstStored = false;
    const changeIn = async (log: ClientContext): Promise<(Answer | undefined)[]> => {
      const stored = await this.#storedIn(log, options).catch((thrown: unknown) => {
        if (hasParts) throw thrown;
        return [];
      });
      const parts = stored.filter(({ info }) => info.name === name);
      const further = parts.filter((part) => log !== context || part.name !== name);
      isFirstStored ||= further.length < parts.length;

      const changes = further.map(apply);
      await Promise.allSettled(changes);
      return await Promise.all(changes);
    };

    const ends = await Promise.allSettled([
      first.then((answer) => [answer]),
      ...Topic.of(context).known.map(changeIn),
    ]);
    const answers = ends.flatMap((end) => (end.status === "fulfilled" ? end.value : []));

    // A queue need not have a part in partition 0, for example after an interrupted deletion.
    const isExcused = (error: LogError, at: number): boolean =>
      at === 0 && error.code === "INVALID_ARGUMENT" && !isFirstStored && answers.length > 0;
    for (const [at, end] of ends.entries()) {
      const error = end.status === "rejected" && LogError.from(end.reason);
      if (error && !isExcused(error, at)) throw withOutcome(error, answers.length > 0);
    }
    return answers;
  }

  /** Waits for the change of the first part. Returns undefined if its outcome does not tell. */
  async #hasFurtherParts(
    first: Promise<ChangeQueueResponse | undefined>,
  ): Promise<boolean | undefined> {
    const { binding, scheduler } = this.#context;
    using patience = new Scope().limit(scheduler, FIRST_PART_MS);
    const isSettled = await within(patience.signal, Promise.allSettled([first])).catch(() => false);
    if (!isSettled && binding.partitions > 1) return true;

    try {
      const answer = await first;
      binding.heardOfPartitions(answer?.partitions);
      if (binding.partitions > 1) return true;
      return answer && answer.sourcePartitions !== undefined;
    } catch (thrown) {
      const { code } = LogError.from(thrown);
      if (binding.partitions > 1) return true;
      return code === "INVALID_ARGUMENT" || code === "OFFSET_TRIMMED" ? undefined : false;
    }
  }

  async #storedIn(home: ClientContext, options: CallOptions): Promise<readonly QueuePart[]> {
    const answer = await this.#ask(home, {}, options);
    if (answer.queues.length === 0 && answer.unconfirmed === true) {
      throw errorAbout(home.binding.name, notKnown("whether the log has queues"));
    }
    return answer.queues.map((queue) => partOf(home, queue, answer));
  }

  /** Returns the partitions that no worker has taken up yet. All their records are jobs to do. */
  async #unread(parts: readonly QueuePart[], options: CallOptions): Promise<UnreadPartition[]> {
    const { binding, forLog } = this.#context;
    const { info, sourcePartitions = 0 } = parts.find((part) => part.sourcePartitions) ?? {};
    const { source = binding.topic } = info ?? {};
    if (!source || namesOnePartition(binding.givenName)) return [];

    const lagOf = async (partition: number): Promise<UnreadPartition> => {
      const log = forLog(partitionName(topicOf(source), partition));
      const request = { consistency: "CONSISTENCY_LOCAL" } as const;
      const range = await callCluster(log, "read", "Offsets", request, options);
      return { partition, lag: range.highWatermark - range.logStartOffset };
    };
    const all = Array.from({ length: sourcePartitions }, (_, partition) => partition);
    const isUnread = (one: number): boolean => parts.every(({ partition }) => partition !== one);
    return await Promise.all(all.filter(isUnread).map(lagOf));
  }
}

function partOf(home: ClientContext, queue: WireQueue, answer: QueuesResponse): QueuePart {
  const info = queueInfoOf(queue, answer);
  const { name = "", source } = info;
  if (source === undefined) {
    const sourcePartitions = home.binding.meansTopic ? queue.sourcePartitions : undefined;
    return { home, name, info, partition: home.binding.partition, sourcePartitions };
  }

  // If the source is deleted or hidden, only the queue's name tells the partition.
  const partition = source ? partitionOf(source).partition : Number(/@(\d+)$/.exec(name)?.[1] ?? 0);
  const whole = { ...info, name: info.name && nameOfPosition(name, partition) };
  return { home, name, info: whole, partition, sourcePartitions: queue.sourcePartitions };
}

function rowOf({ home, info, partition }: QueuePart, parts: number): QueuePartition {
  const exact = info.source && parts > 1 && { source: exactName(info.source) };
  return { ...info, ...exact, partition, log: home.binding.name };
}

export function notKnown(what: string): LogError {
  return new LogError("NO_QUORUM", `no majority confirms ${what}`, {
    hint: "a majority of the nodes must be up: `balsa status`",
  });
}
