import { invalid, type LogError } from "../../common/errors.ts";
import { needsPartitionOfJob, unknownQueue } from "../../common/log-errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { needsPartition } from "../../common/partition-name.ts";
import { nearest } from "../../common/text/nearest.ts";
import {
  type QueueDetails,
  queueDetailsOf,
  type QueueInfo,
  queueInfoOf,
} from "../../wire/answers/queue-info.ts";
import type { QueuesRequest } from "../../wire/messages/log-messages.ts";
import type { CallOptions, ClientContext } from "../connection/calls.ts";
import {
  type AskQueues,
  notKnown,
  type QueuePart,
  type QueueParts,
  type StoredQueue,
} from "./queue-parts.ts";

interface PageOptions extends CallOptions {
  readonly partition?: number | undefined;
  readonly from?: number | undefined;
  readonly maxJobs?: number | undefined;
  readonly filter?: string | undefined;
}

/** Describes whole queues. One without partitions takes a single request. */
export class QueueDescriptions {
  readonly #context: ClientContext;
  readonly #ask: AskQueues;
  readonly #parts: QueueParts;

  constructor(context: ClientContext, ask: AskQueues, parts: QueueParts) {
    this.#context = context;
    this.#ask = ask;
    this.#parts = parts;
  }

  async all(options: CallOptions): Promise<readonly QueueInfo[]> {
    // A name that cannot be decrypted matches no other.
    const queues = Map.groupBy(await this.#parts.all(options), (part) => part.info.name ?? part);
    return await Promise.all(queues.values().map((parts) => this.#parts.describe(parts, options)));
  }

  async one(name: string, options: PageOptions): Promise<QueueDetails> {
    if (options.partition !== undefined) {
      const part = await this.part(name, options.partition, options);
      return { ...(await this.ofStored(part, options)), name };
    }

    const whole = await this.#withoutParts(name, options);
    if (whole !== undefined) return whole;

    const parts = await this.#partsOf(name, options);
    if (options.from !== undefined && parts.length > 1) {
      throw needsPartitionOfJob(name, parts.length);
    }

    const pages = await Promise.all(parts.map((part) => this.#pageOf(part, options)));
    const queue = await this.#parts.describe(pages, options);
    const [first, second] = pages;
    const hasMore = pages.some(({ page }) => page.moreJobsFrom !== undefined);
    return {
      ...queue,
      jobs: pages.flatMap(({ page, partition }) => page.jobs.map((job) => ({ partition, ...job }))),
      ...(hasMore && { moreJobsFrom: (second ? undefined : first?.page.moreJobsFrom) ?? 0 }),
    };
  }

  /** Returns each stored part of a queue. */
  async stored(
    name: string,
    options: CallOptions,
  ): Promise<readonly Pick<QueuePart, "home" | "info">[]> {
    const info = await this.#withoutParts(name, { ...options, maxJobs: 1 });
    return info ? [{ home: this.#context, info }] : await this.#partsOf(name, options);
  }

  /** @throws LogError INVALID_ARGUMENT if the queue does not read that partition */
  async part(name: string, partition: number, options: CallOptions): Promise<QueuePart> {
    const parts = await this.#partsOf(name, options);
    const [part, other] = parts.filter((one) => one.partition === partition);
    const { binding } = this.#context;
    if (other !== undefined) throw needsPartition(binding.topic, binding.partitions);
    if (part !== undefined) return part;

    throw invalid(
      `the queue ${JSON.stringify(name)} has no jobs from partition ${partition}`,
      `give one of its partitions: ${parts.map((one) => one.partition).join(", ")}`,
    );
  }

  async ofStored(queue: StoredQueue, options: PageOptions): Promise<QueueDetails> {
    return (await this.#pageOf(queue, options)).page;
  }

  /** Adds a page of jobs, and the counts of the same moment. */
  async #pageOf<Queue extends StoredQueue & { readonly info?: QueueInfo }>(
    queue: Queue,
    options: PageOptions,
  ): Promise<Queue & { readonly page: QueueDetails }> {
    const { home, name } = queue;
    const answer = await this.#ask(home, requestFor(name, options), options);
    const [found] = answer.queues;
    if (found === undefined) {
      const error = answer.unconfirmed ? unconfirmedQueue(name) : unknownQueue(name);
      throw errorAbout(home.binding.name, error);
    }

    const info = { ...queueInfoOf(found, answer), name: queue.info?.name };
    return { ...queue, info, page: queueDetailsOf(found, answer) };
  }

  /** Describes the queue if the handle's log stores it, and it has no further parts. */
  async #withoutParts(name: string, options: PageOptions): Promise<QueueDetails | undefined> {
    const { binding } = this.#context;
    if (binding.partitions > 1) return undefined;

    const answer = await this.#ask(this.#context, requestFor(name, options), options);
    const [found] = answer.queues;
    if (found !== undefined) {
      return this.#parts.isWhole(found) ? queueDetailsOf(found, answer) : undefined;
    }
    if (answer.unconfirmed === true) throw errorAbout(binding.name, unconfirmedQueue(name));
    return undefined;
  }

  /** @throws LogError INVALID_ARGUMENT if there is no such queue */
  async #partsOf(name: string, options: CallOptions): Promise<readonly QueuePart[]> {
    const all = await this.#parts.all(options);
    const parts = all.filter(({ info }) => info.name === name);
    if (parts.length > 0) return parts.sort((one, other) => one.partition - other.partition);

    const guess = nearest(
      name,
      all.flatMap(({ info }) => info.name ?? []),
    );
    const isUnconfirmed = all.some(({ info }) => info.unconfirmed);
    const { binding } = this.#context;
    if (isUnconfirmed && binding.partitions > 1) {
      throw errorAbout(binding.topic, unconfirmedQueue(name));
    }
    throw errorAbout(binding.meansTopic ? binding.topic : binding.name, unknownQueue(name, guess));
  }
}

function requestFor(queue: string, { filter, from, maxJobs }: PageOptions): QueuesRequest {
  return { queue, jobsFrom: from, maxJobs, jobsFilter: filter };
}

function unconfirmedQueue(name: string): LogError {
  return notKnown(`whether there is a queue ${JSON.stringify(name)}`);
}
