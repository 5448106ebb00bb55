import { copyError, LogError } from "../../common/errors.ts";
import { within } from "../../common/scope.ts";
import type { AppendAck } from "../producer/append-buffer.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
} from "../connection/calls.ts";
import type { DelayOptions } from "../producer/delays.ts";
import { allOrFirstError, furtherPartitions, type OfTopic } from "./further-partitions.ts";
import { LogProducer, type WriterOwner } from "../producer/producer.ts";

interface Partition {
  readonly context: ClientContext;
  readonly producer: LogProducer<Uint8Array>;
}

/**
 * Deletes a record key from partitions 1 and up of a topic; the caller deletes it from partition 0.
 * The key may be in any partition, because Kafka clients hash keys in different ways, and adding
 * partitions changes the partition of most keys.
 */
export class TopicDeletions {
  readonly #context: ClientContext;
  readonly #call: string;
  readonly #partitions = new Map<string, Partition>();
  readonly #running = new Set<Promise<unknown>>();
  readonly #owner: WriterOwner | undefined;
  /** The running deletions and the busy producers. The owner holds this object while it has any. */
  readonly #busy = new Set<object>();
  #lastLookup: Promise<unknown> = Promise.resolve();
  #nextLookup: Promise<readonly string[]> | undefined;

  /** @param call the name of the API call, for warnings */
  constructor(context: ClientContext, call: string, owner: WriterOwner | undefined) {
    this.#owner = owner;
    this.#context = context;
    this.#call = call;
  }

  /**
   * Deletes the key in the other partitions, once the deletion in partition 0 has succeeded.
   * @param first the deletion in partition 0. If it fails, nothing else is deleted.
   */
  follow(
    first: Promise<AppendAck>,
    key: string,
    options: CallOptions & DelayOptions,
  ): Promise<OfTopic<AppendAck>> {
    const deletion = this.#follow(first, key, options);
    const forget = (): void => {
      this.#running.delete(ended);
      this.#release(ended);
    };

    const ended: Promise<unknown> = deletion.then(forget, forget);
    this.#running.add(ended);
    this.#hold(ended);
    return deletion;
  }

  /** Waits for the deletions that have begun. */
  async close(): Promise<void> {
    await Promise.all(this.#running);
    await Promise.all([...this.#partitions.values()].map(({ producer }) => producer.close()));
  }

  #hold(work: object): void {
    this.#busy.add(work);
    this.#owner?.hold(this);
  }

  #release(work: object): void {
    this.#busy.delete(work);
    if (this.#busy.size === 0) this.#owner?.release(this);
  }

  async #follow(
    first: Promise<AppendAck>,
    key: string,
    options: CallOptions & DelayOptions,
  ): Promise<OfTopic<AppendAck>> {
    const lookup = this.#lookUp();
    // If the options are invalid, `openScope` throws before `first` is awaited. `first` then
    // rejects too, and this handler prevents an unhandled rejection.
    first.catch(() => undefined);
    using scope = openScope(this.#context, options);
    const ack = await first;

    try {
      const further = await within(scope.signal, lookup);
      const limited = { ...options, signal: scope.signal };
      if (further.length === 0) return ack;
      const acks = await allOrFirstError(further.map((log) => this.#deleteIn(log, key, limited)));
      return { ...ack, partitions: [{ log: this.#context.binding.name, ...ack }, ...acks.flat()] };
    } catch (thrown) {
      throw copyError(LogError.from(thrown), {
        outcome: "unknown",
        hint: "the key is deleted in partition 0, but may remain in others: delete it again",
      });
    }
  }

  /**
   * Looks up the topic's partitions. Concurrent deletions share one request. A deletion never uses
   * a request that was sent before the deletion began, because the answer could miss a new
   * partition.
   */
  #lookUp(): Promise<readonly string[]> {
    if (this.#nextLookup !== undefined) return this.#nextLookup;
    const lookup = this.#lastLookup.then(() => {
      this.#nextLookup = undefined;
      return furtherPartitions(this.#context);
    });
    this.#lastLookup = lookup.catch(() => undefined);
    return (this.#nextLookup = lookup);
  }

  async #deleteIn(
    log: string,
    key: string,
    options: CallOptions & DelayOptions,
  ): Promise<readonly (AppendAck & { readonly log: string })[]> {
    const { context, producer } = this.#partition(log);
    if (!(await mayHave(context, key, options))) return [];
    return [{ log, ...(await producer.append({ key, value: null }, options)) }];
  }

  #partition(log: string): Partition {
    const known = this.#partitions.get(log);
    if (known !== undefined) return known;

    const context = this.#context.forLog(log);
    const producer = new LogProducer<Uint8Array>(context, {}, this.#call, {
      // A deletion that has begun may still append while the client closes.
      isClosed: false,
      hold: (writer) => this.#hold(writer),
      release: (writer) => this.#release(writer),
    });
    this.#partitions.set(log, { context, producer });
    return { context, producer };
  }
}

async function mayHave(
  context: ClientContext,
  key: string,
  { signal, timeoutMs }: CallOptions,
): Promise<boolean> {
  const request = { key: Buffer.from(key), consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  try {
    const { record } = await callCluster(context, "read", "Get", request, { signal, timeoutMs });
    return record?.value !== undefined;
  } catch (thrown) {
    // The lookup fails if the caller lacks the right to read, or if the log does not support
    // lookups by key. The key is then assumed to exist.
    const { code } = LogError.from(thrown);
    if (code === "PERMISSION_DENIED" || code === "INVALID_ARGUMENT") return true;
    throw thrown;
  }
}
