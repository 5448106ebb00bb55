import { LogError } from "../../common/errors.ts";
import { deletedLog } from "../../common/log-errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { partitionForKey } from "../../common/partitioner.ts";
import { Scope, sleep } from "../../common/scope.ts";
import type { ResolveLogRequest } from "../../wire/messages/log-messages.ts";
import {
  callCluster,
  type CallOptions,
  callRetries,
  type ClientContext,
  logIdOf,
  openScope,
  READ_TIMEOUT_MS,
} from "../connection/calls.ts";

/** How often a client asks whether a topic that it follows has new partitions. */
export const PARTITIONS_EVERY_MS = 3000;

const REFRESH_TIMEOUT_MS = 2000;

interface LookUpOptions extends CallOptions {
  readonly consistency?: "linearizable" | "local" | undefined;
}

const topics = new WeakMap<ClientContext, Topic>();

/**
 * The partitions that the name of a handle means: all for `orders`, and one for `orders@2` or the
 * default log. Each has a context, on which the classes for one log work. The first is the handle's
 * own, so a call on a log with one partition takes no further step.
 */
export class Topic {
  readonly #first: ClientContext;
  #partitions: readonly ClientContext[];

  static of(context: ClientContext): Topic {
    return topics.getOrInsertComputed(context, () => new Topic(context));
  }

  private constructor(first: ClientContext) {
    this.#first = first;
    this.#partitions = [first];
  }

  /** The partitions that the nodes have reported so far, in order. There may be newer ones. */
  get known(): readonly ClientContext[] {
    const { binding, forLog } = this.#first;
    for (let next = this.#partitions.length; next < binding.partitions; next++) {
      const id = binding.partitionIds[next];
      const context = forLog(partitionName(binding.topic, next), id);
      if (id !== undefined) context.binding.resolved({ id });
      context.binding.foundByTopic(binding);
      this.#partitions = [...this.#partitions, context];
    }
    return this.#partitions;
  }

  /** Returns the known partition that the key's hash picks. */
  homeOf(key: string | Uint8Array): ClientContext {
    const { known } = this;
    return known[known.length === 1 ? 0 : partitionForKey(key, known.length)] as ClientContext;
  }

  /**
   * Looks the name up unless that was done, and returns the known partitions. With the consistency
   * `local`, the answer of one node will do if no majority answers.
   */
  async resolved(options: LookUpOptions = {}): Promise<readonly ClientContext[]> {
    const { consistency, signal, timeoutMs } = options;
    const resolve = consistency === "local" ? resolveLocally : logIdOf;
    await resolve(this.#first, { signal, timeoutMs });
    return this.known;
  }

  /**
   * Returns all partitions that exist at the call. That needs a majority for the default log, which
   * stores the list of logs, because a single node may not know the newest partitions.
   */
  current(options: CallOptions = {}): Promise<readonly ClientContext[]> {
    return this.#lookUp("CONSISTENCY_LINEARIZABLE", options);
  }

  /**
   * Like {@link resolved}, but a handle that was opened earlier asks one node again. That needs no
   * majority, and if no node answers, the known partitions will do.
   */
  async refreshed(signal: AbortSignal): Promise<readonly ClientContext[]> {
    if (!this.#first.binding.isResolved) return await this.resolved({ signal });
    const options = { signal, timeoutMs: REFRESH_TIMEOUT_MS };
    return await this.#lookUp("CONSISTENCY_LOCAL", options).catch(() => this.known);
  }

  async #lookUp(
    consistency: ResolveLogRequest["consistency"],
    { signal, timeoutMs }: CallOptions,
  ): Promise<readonly ClientContext[]> {
    const { binding, forLog } = this.#first;
    if (!binding.meansTopic) return this.known;

    const request = { name: binding.topic, consistency };
    const cluster = forLog(DEFAULT_LOG_NAME);
    const answer = await callCluster(cluster, "read", "ResolveLog", request, { signal, timeoutMs });
    if (answer.id !== (binding.id ?? answer.id)) throw deletedLog(binding.topic);
    binding.resolved(answer);
    return this.known;
  }

  /**
   * Calls `onPartition` once for each partition, in order: at once for the known ones, and for the
   * others as they are found, until `signal` aborts. The callback must not throw.
   */
  follow(signal: AbortSignal, onPartition: (partition: ClientContext) => void): void {
    let announced = 0;
    this.watch(signal, () => {
      while (!signal.aborted && announced < this.known.length) {
        onPartition(this.known[announced++] as ClientContext);
      }
    });
  }

  /** Calls `onChange` now and whenever a reader may need more partitions, until `signal` aborts. */
  watch(signal: AbortSignal, onChange: () => void): void {
    if (!signal.aborted) onChange();

    const { binding } = this.#first;
    if (!binding.meansTopic || signal.aborted) return;
    const stopListening = binding.onMorePartitions(onChange);
    signal.addEventListener("abort", stopListening, { once: true });
    signal.addEventListener("abort", PartitionPoll.join(this.#first), { once: true });
  }
}

async function resolveLocally(context: ClientContext, options: CallOptions): Promise<void> {
  const { binding } = context;
  using scope = openScope(context, options);
  const retries = callRetries(context, "member", options);
  while (!binding.isResolved) {
    const { address } = retries;
    await binding
      .channel(address, scope.signal, true)
      .catch((thrown: unknown) => retries.after(address, LogError.from(thrown), scope.signal));
  }
}

/** The polls of each client, by the name of their topic. A client is known by its `closing`. */
const polls = new WeakMap<AbortSignal, Map<string, PartitionPoll>>();

/** Asks for a topic's partitions, once for all handles of a client that follow the topic. */
class PartitionPoll {
  readonly #followers = new Set<{ readonly context: ClientContext }>();
  readonly #running = new Scope();

  /** Returns the function that ends the caller's part in the poll. */
  static join(context: ClientContext): () => void {
    const { topic } = context.binding;
    const ofClient = polls.getOrInsertComputed(context.closing, () => new Map());
    const poll = ofClient.getOrInsertComputed(topic, () => new PartitionPoll(context));

    const follower = { context };
    poll.#followers.add(follower);
    return () => {
      poll.#followers.delete(follower);
      if (poll.#followers.size > 0) return;
      ofClient.delete(topic);
      poll.#running.end(new LogError("CLOSED", "nothing follows the topic"));
    };
  }

  private constructor(context: ClientContext) {
    void this.#run(context);
  }

  /** Asks the nodes in turn, because one that is cut off repeats its old answer forever. */
  async #run(context: ClientContext): Promise<void> {
    const { background, closing, endpoints } = context;
    using running = this.#running.follow(closing);

    for (let turn = 0; !running.signal.aborted; turn++) {
      try {
        await sleep(background, PARTITIONS_EVERY_MS, running.signal);
        const { addresses } = endpoints;
        await this.#ask(context, addresses[turn % addresses.length] as string);
      } catch {
        // The next node may answer. The followers' own calls report a lasting fault.
      }
    }
  }

  async #ask({ binding, forLog, scheduler }: ClientContext, address: string): Promise<void> {
    using scope = new Scope().follow(this.#running.signal).limit(scheduler, READ_TIMEOUT_MS);
    const channel = await forLog(DEFAULT_LOG_NAME).binding.channel(address, scope.signal);
    const request = { name: binding.topic, consistency: "CONSISTENCY_LOCAL" } as const;
    const answer = await channel.unary("ResolveLog", request, scope.signal);

    for (const { context } of this.#followers) {
      if (context.binding.id === answer.id) context.binding.resolved(answer);
    }
  }
}
