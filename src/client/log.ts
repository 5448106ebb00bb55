import { invalid, LogError } from "../common/errors.ts";
import { idIfNamed } from "../common/log-id.ts";
import { type Admin, createAdmin } from "./admin/admin.ts";
import { checkProducerOptions } from "./producer/append-arguments.ts";
import { PRODUCER_OPTIONS, type ProducerOptions } from "./producer/append-buffer.ts";
import { CALL_OPTIONS, type CallOptions, type ClientContext } from "./connection/calls.ts";
import type { LeaderInfo } from "./connection/endpoints.ts";
import { TopicProducer } from "./topics/topic-producer.ts";
import { TopicGroup } from "./groups/topic-group.ts";
import {
  type AutoCommit,
  type Group,
  GROUP_OPTIONS,
  type GroupConsumer,
  type GroupOptions,
} from "./groups/group-api.ts";
import { refuseOtherLog } from "./log-option.ts";
import type { AnyNames } from "./usage-checks.ts";
import type { Producer, Writer, WriterOwner } from "./producer/producer.ts";
import { LogQueue, OpenWorkers, type Queue } from "./queues/queue.ts";
import type { QueueOptions } from "./queues/queue-options.ts";
import {
  refuseMissingKey,
  TAIL_OPTIONS,
  type TailOptions,
  withPlainPositions,
} from "./reading/read-options.ts";
import type { OfTopic } from "./topics/each-partition.ts";
import { type LogOffsets, topicOffsets } from "./topics/topic-offsets.ts";
import { type ReadCallOptions, RecordReader } from "./reading/read-records.ts";
import type { LogRecord } from "./record.ts";
import type { Tail } from "./reading/tail-loops.ts";
import { openTail } from "./reading/topic-tail.ts";
import { KeyValueView, type View, VIEW_OPTIONS, type ViewOptions } from "./reading/view.ts";

/**
 * One log of the cluster. Once the log is deleted, all calls fail with `LOG_NOT_FOUND`, even if a
 * new log gets the same name.
 */
export interface Log {
  /** The name as it was given: `orders` for a whole topic, and `orders@0` for one partition. */
  readonly name: string;
  /**
   * An id that no other log ever has. A program that stores offsets should store it with them.
   * Undefined for the default log, and until the first call has found the log.
   */
  readonly id: string | undefined;
  producer<V = string | Uint8Array>(options?: ProducerOptions<V>): Producer<V>;
  tail<V = Uint8Array>(options?: TailOptions<V>): Tail<V>;
  /** Returns the log as a key-value map. The log needs compaction, or `key.index`. */
  view<V = Uint8Array>(options?: ViewOptions<V>): View<V>;
  /** Returns a member of a consumer group, which a loop can read. */
  group<V = Uint8Array>(
    name: string,
    options: GroupOptions<V> & { readonly autoCommit: AutoCommit },
  ): GroupConsumer<V>;
  /** Returns a member of a consumer group, whose position the log stores. Call its `work`. */
  group<V = Uint8Array>(name: string, options?: GroupOptions<V>): Group<V>;
  /** Returns a work queue. The log stores the state of the queue, and its results. */
  queue<V = Uint8Array>(name: string, options?: QueueOptions<V>): Queue<V>;
  /** Returns the start and the end of the log, confirmed by a majority. A topic has their sums. */
  offsets(options?: CallOptions): Promise<OfTopic<LogOffsets>>;
  readonly admin: Admin;
  /**
   * Calls `listener` whenever a producer finds another leader or a newer term. An error of the
   * listener becomes a process warning.
   */
  on(event: "leader", listener: (leader: LeaderInfo) => void): Log;
  /**
   * Returns up to `count` records from `offset` on, and never waits for new ones. There are fewer
   * only at the end of the log. In a compacted log, they are the next records that are left.
   * With `backward`, it returns the records before `offset`, newest first, and there are fewer only
   * at the start of the log.
   * @param count default 1
   * @throws LogError OFFSET_TRIMMED if a forward read's offset is before the start of the log
   */
  read<V = Uint8Array>(
    offset: number | "start" | "end",
    count?: number,
    options?: ReadCallOptions<V>,
  ): Promise<LogRecord<V>[]>;
}

/** The busy producers, and the open groups and workers of a client, in all its logs. */
export class OpenWriters implements WriterOwner {
  readonly #held = new Set<Writer>();
  readonly workers = new OpenWorkers("client");
  isClosed = false;

  hold(writer: Writer): void {
    this.#held.add(writer);
  }

  release(writer: Writer): void {
    this.#held.delete(writer);
  }

  async close(): Promise<void> {
    // Workers finish first, because their handlers may still need the client.
    const finished = this.workers.close();
    if (!this.workers.isEmpty) await finished;
    this.isClosed = true;
    await Promise.all([...this.#held].map((one) => one.close()));
  }
}

export class LogHandle implements Log {
  readonly admin: Admin;
  readonly #context: ClientContext;
  readonly #writers: OpenWriters;
  readonly #reader: RecordReader;

  constructor(context: ClientContext, writers: OpenWriters) {
    this.#context = context;
    this.#writers = writers;
    this.#reader = new RecordReader(context);
    this.admin = createAdmin(context);
  }

  /** Returns the context of a handle, for tools that make calls which {@link Log} lacks. */
  static contextOf(log: Log): ClientContext {
    return (log as LogHandle).#context;
  }

  get name(): string {
    return this.#context.binding.givenName;
  }

  get id(): string | undefined {
    const { id } = this.#context.binding;
    return id === undefined ? undefined : idIfNamed(id);
  }

  producer<V = string | Uint8Array>(options: ProducerOptions<V> = {}): Producer<V> {
    checkProducerOptions(options);
    this.#check("producer()", options, PRODUCER_OPTIONS);
    return new TopicProducer<V>(this.#context, options, "append()", this.#writers);
  }

  group<V = Uint8Array>(name: string, options?: GroupOptions<V>): GroupConsumer<V> {
    options ??= {};
    refuseMissingKey(options);
    this.#check("group()", options, GROUP_OPTIONS);
    const group: TopicGroup<V> = new TopicGroup<V>(
      this.#context,
      name,
      options,
      this.#writers.workers,
      () => this.#writers.release(group),
    );
    this.#writers.hold(group);
    return group;
  }

  queue<V = Uint8Array>(name: string, options: QueueOptions<V> = {}): Queue<V> {
    this.#checkOpen();
    return new LogQueue<V>(this.#context, name, options, this.#writers.workers);
  }

  async read<V = Uint8Array>(
    offset: number | "start" | "end",
    count?: number,
    options?: ReadCallOptions<V>,
  ): Promise<LogRecord<V>[]> {
    this.#checkOpen();
    return this.#reader.read(offset, count ?? 1, options ?? {});
  }

  tail<V = Uint8Array>(given?: TailOptions<V>): Tail<V> {
    const options = withPlainPositions(given ?? {});
    this.#check("tail()", options, TAIL_OPTIONS);
    refuseMissingKey(options);
    return openTail<V>(this.#context, options, this.#reader.callsFor(options.consistency));
  }

  view<V = Uint8Array>(options?: ViewOptions<V>): View<V> {
    options ??= {};
    this.#check("view()", options, VIEW_OPTIONS);
    refuseMissingKey(options);
    return new KeyValueView<V>(this.#context, options, this.#writers);
  }

  async offsets(options: CallOptions = {}): Promise<OfTopic<LogOffsets>> {
    this.#check("offsets()", options, CALL_OPTIONS);
    return topicOffsets(this.#context, options);
  }

  on(event: "leader", listener: (leader: LeaderInfo) => void): this {
    if (event !== "leader") {
      const hint = 'the only event is "leader"; errors come from the calls, so catch them there';
      throw invalid(`there is no event ${JSON.stringify(event)}`, hint);
    }

    this.#context.endpoints.onLeader(listener, (thrown) => {
      const { message } = LogError.from(thrown);
      const text = () => `has a listener that failed: ${message}. Catch errors in the listener.`;
      this.#context.mistakes?.report("on()", message, text);
    });
    return this;
  }

  #checkOpen(): void {
    if (this.#writers.isClosed) throw new LogError("CLOSED", "the client is closed");
  }

  #check(call: string, options: object, names: AnyNames): void {
    this.#checkOpen();
    refuseOtherLog(options, this.name);
    this.#context.mistakes?.checkOptions(call, options, names);
  }
}
