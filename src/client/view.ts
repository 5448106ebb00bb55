import { LogError } from "../common/errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { Scope } from "../common/scope.ts";
import { Semaphore } from "../common/semaphore.ts";
import type { GetResponse, TailResponse } from "../wire/messages/log-messages.ts";
import { invalid, kindOf } from "./append-arguments.ts";
import type { AppendAck } from "./append-buffer.ts";
import {
  CALL_OPTIONS,
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
  sawEnd,
} from "./calls.ts";
import { CONDITION_OPTIONS, type ConditionOptions } from "./conditions.ts";
import { LinearizableGets } from "./get-stream.ts";
import type { Names } from "./mistakes.ts";
import type { Producer } from "./producer.ts";
import { type Codec, codecs, decode } from "./record.ts";
import { type InnerTailOptions, TailIterator } from "./tail.ts";
import { refuseOtherLog } from "./log-option.ts";
import { CONSISTENCIES, READ_OPTIONS, type ReadOptions, type TailOptions } from "./read-options.ts";

export interface ViewOptions<V = Uint8Array> {
  /** Default: values are bytes. */
  readonly codec?: Codec<V> | undefined;
  /** The view is about the keys that begin with it. Default: about all. */
  readonly prefix?: string | undefined;
}

export interface GetOptions extends CallOptions {
  /**
   * `linearizable` (default): the answer reflects everything that was acknowledged before the call.
   * `local`: it reflects what the asked node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
}

export interface ChangeOptions extends CallOptions, ConditionOptions {}

export interface ScanOptions extends CallOptions, Pick<ReadOptions, "key" | "onUndecodable"> {
  /** Only keys that begin with it. Default: the view's prefix. */
  readonly prefix?: string | undefined;
}

export interface WatchOptions extends ScanOptions {
  /** Offset of the first change. Default: `position` of the view. */
  readonly from?: number | undefined;
}

export const VIEW_OPTIONS: Names<ViewOptions> = { codec: "opaque", prefix: true };

const GET_OPTIONS: Names<GetOptions> = { consistency: CONSISTENCIES, ...CALL_OPTIONS };

const CHANGE_OPTIONS: Names<ChangeOptions> = { ...CONDITION_OPTIONS, ...CALL_OPTIONS };

/** How warnings name the appends of a view. */
export const CHANGE_CALL = "put() or del()";

/** A scan passes these on to its tail, so they work although its type lacks them. */
type PassedOn = Pick<TailOptions, "consistency" | "session" | "maxBytes" | "onSkipped">;

const SCAN_OPTIONS: Names<ScanOptions & PassedOn> = {
  prefix: true,
  key: true,
  onUndecodable: true,
  ...CALL_OPTIONS,
  consistency: CONSISTENCIES,
  session: "boolean",
  maxBytes: true,
  onSkipped: true,
};

const WATCH_OPTIONS: Names<WatchOptions & PassedOn & Pick<TailOptions, "to" | "onTrimmed">> = {
  from: true,
  ...SCAN_OPTIONS,
  to: true,
  onTrimmed: READ_OPTIONS.onTrimmed,
};

/** The newest value of a key, and where it is in the log. */
export interface Entry<V = Uint8Array> {
  readonly key: string;
  readonly value: V;
  readonly offset: number;
}

export type KeyChange<V = Uint8Array> =
  | (Entry<V> & { readonly type: "put" })
  | { readonly type: "del"; readonly key: string; readonly value: null; readonly offset: number };

/**
 * The log as a map from keys to values, where it is compacted by key. The nodes know where the
 * newest record of each key is, so a view needs no memory for them. Keys are UTF-8; a view does not
 * show others.
 */
export interface View<V = Uint8Array> extends AsyncDisposable {
  get(key: string, options?: GetOptions): Promise<V | undefined>;
  /** The same with its offset. */
  entry(key: string, options?: GetOptions): Promise<Entry<V> | undefined>;
  put(key: string, value: V, options?: ChangeOptions): Promise<AppendAck>;
  del(key: string, options?: ChangeOptions): Promise<AppendAck>;
  /**
   * All keys that exist, in the order in which their values were written. A key that changes
   * meanwhile may come again with its newer value.
   */
  entries(options?: ScanOptions): AsyncIterable<[key: string, value: V, offset: number]>;
  /**
   * All changes from `position` on, in order, until it is stopped.
   * @throws LogError OFFSET_TRIMMED when the log has lost changes that the program needs: it must
   *   drop what it knows, and call `entries` again
   */
  watch(options?: WatchOptions): AsyncIterable<KeyChange<V>>;
  /** Resolves when a node can answer `get`: after a start, nodes read the whole log first. */
  ready(options?: CallOptions): Promise<void>;
  /**
   * Where `watch` begins. The last `entries` has shown everything before it; if there was none, it
   * is the end of the log at the first `ready`.
   */
  readonly position: number | undefined;
  /** Ends all loops, and flushes the appends. */
  close(): Promise<void>;
}

/** A node takes all calls that have arrived in one turn of its event loop. Further gets wait. */
const MAX_GETS = 64;

export class KeyValueView<V> implements View<V> {
  readonly #context: ClientContext;
  readonly #codec: Codec<V>;
  readonly #prefix: string;
  readonly #linearizable: LinearizableGets;
  readonly #newProducer: () => Producer<V>;
  readonly #closing = new AbortController();
  readonly #gets = new Semaphore(MAX_GETS);
  /** Made when it is needed: reading needs no right to append. */
  #producer: Producer<V> | undefined;
  #position: number | undefined;

  constructor(
    context: ClientContext,
    { codec = codecs.bytes as unknown as Codec<V>, prefix = "" }: ViewOptions<V>,
    newProducer: (codec: Codec<V>) => Producer<V>,
  ) {
    this.#context = context;
    this.#codec = codec;
    this.#prefix = prefix;
    this.#linearizable = new LinearizableGets(context);
    this.#newProducer = () => newProducer(codec);
  }

  get position(): number | undefined {
    return this.#position;
  }

  async get(key: string, options?: GetOptions): Promise<V | undefined> {
    return (await this.entry(key, options))?.value;
  }

  async entry(key: string, options: GetOptions = {}): Promise<Entry<V> | undefined> {
    this.#context.mistakes?.checkOptions("get() or entry()", options, GET_OPTIONS);
    const { record } = await this.#ask(this.#own(key), options);
    if (record === null || record.value === undefined) return undefined;
    const { offset, value } = record;
    return { key, value: decode(value, this.#codec, offset), offset };
  }

  async put(key: string, value: V, options?: ChangeOptions): Promise<AppendAck> {
    if (value === null)
      throw new LogError("INVALID_ARGUMENT", `the value of ${JSON.stringify(key)} is null`, {
        hint: "del deletes a key",
      });
    return this.#append(key, value, options);
  }

  async del(key: string, options?: ChangeOptions): Promise<AppendAck> {
    return this.#append(key, null, options);
  }

  async *entries(
    given: ScanOptions = {},
  ): AsyncGenerator<[key: string, value: V, offset: number], void, void> {
    this.#context.mistakes?.checkOptions("entries()", given, SCAN_OPTIONS);
    const { prefix = this.#prefix, ...options } = given;
    const request = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
    const context = this.#context;
    const ends = await callCluster(context, "read", "Offsets", request, options);
    const { highWatermark, logStartOffset } = ends;
    sawEnd(context, highWatermark);
    const before = this.#position;
    this.#position = highWatermark;
    using stop = new Scope().follow(this.#closing.signal).follow(options.signal);
    const tail = this.#tail(prefix, {
      ...options,
      signal: stop.signal,
      from: { offset: logStartOffset },
      to: highWatermark,
      newestOnly: true,
      // Keys that retention deletes meanwhile are not among the entries.
      onTrimmed: "skip-to-start",
    });
    try {
      for await (const { key, value, offset } of tail)
        if (typeof key === "string" && value !== null) yield [key, value, offset];
      // A tail that is stopped ends without an error, but these would not be all entries.
      if (stop.error !== undefined) throw stop.error;
    } catch (thrown) {
      // A watch must not begin after changes that no list has shown.
      if (this.#position === highWatermark) this.#position = before ?? logStartOffset;
      throw thrown;
    }
  }

  async *watch(given: WatchOptions = {}): AsyncGenerator<KeyChange<V>, void, void> {
    this.#context.mistakes?.checkOptions("watch()", given, WATCH_OPTIONS);
    const { prefix = this.#prefix, from, ...options } = given;
    const offset = from ?? this.#position;
    using stop = new Scope().follow(this.#closing.signal).follow(options.signal);
    const tail = this.#tail(prefix, {
      ...options,
      signal: stop.signal,
      from: offset === undefined ? "end" : { offset },
      check: deletionCheck(offset === 0),
    });
    try {
      for await (const { key, value, offset } of tail)
        if (typeof key === "string")
          yield value === null
            ? { type: "del", key, value: null, offset }
            : { type: "put", key, value, offset };
    } catch (thrown) {
      if (!(thrown instanceof LogError) || thrown.code !== "OFFSET_TRIMMED") throw thrown;
      const { code, logStartOffset, message } = thrown;
      const details = { logStartOffset, hint: LIST_AGAIN, cause: thrown };
      throw errorAbout(this.#context.binding.name, new LogError(code, message, details));
    }
  }

  async ready(options: CallOptions = {}): Promise<void> {
    this.#context.mistakes?.checkOptions("ready()", options, GET_OPTIONS);
    // Any key will do: its answer waits until the node has read all keys.
    const { highWatermark } = await this.#ask(this.#prefix, options);
    this.#position ??= highWatermark;
  }

  async close(): Promise<void> {
    this.#closing.abort(new LogError("CLOSED", "the view is closed"));
    this.#linearizable.close();
    await this.#producer?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #ask(key: string, options: GetOptions): Promise<GetResponse> {
    refuseOtherLog(options, this.#context.binding.name);
    if (this.#gets.tryAcquire()) return this.#askNow(key, options);
    // The wait counts towards the call's time.
    using scope = openScope(this.#context, options);
    await this.#gets.acquire(scope.signal);
    return await this.#askNow(key, { ...options, signal: scope.signal });
  }

  /** Releases a permit of `#gets`. */
  async #askNow(key: string, { consistency, ...options }: GetOptions): Promise<GetResponse> {
    const request = {
      key: Buffer.from(key),
      consistency: consistency === "local" ? "CONSISTENCY_LOCAL" : "CONSISTENCY_LINEARIZABLE",
    } as const;
    try {
      const answer = await (consistency === "local"
        ? callCluster(this.#context, "read", "Get", request, options)
        : this.#linearizable.get(request, options));
      sawEnd(this.#context, answer.highWatermark);
      return answer;
    } finally {
      this.#gets.release();
    }
  }

  #append(key: string, value: V | null, options?: ChangeOptions): Promise<AppendAck> {
    this.#context.mistakes?.checkOptions(CHANGE_CALL, options, CHANGE_OPTIONS);
    this.#producer ??= this.#newProducer();
    return this.#producer.append({ key: this.#own(key), value }, { ...options });
  }

  #tail(prefix: string, options: InnerTailOptions<V>): TailIterator<V> {
    refuseOtherLog(options, this.#context.binding.name);
    const keyPrefix = this.#own(prefix);
    const codec = this.#codec;
    return new TailIterator<V>(this.#context, { ...options, codec, keyPrefix, textKeysOnly: true });
  }

  /** @throws LogError INVALID_ARGUMENT for a key that the view is not about */
  #own(key: string): string {
    if (typeof key !== "string")
      throw invalid(`the key is ${kindOf(key)}, not a string`, "convert it with String()");
    if (key.startsWith(this.#prefix)) return key;
    throw new LogError(
      "INVALID_ARGUMENT",
      `${JSON.stringify(key)} does not begin with ${JSON.stringify(this.#prefix)}`,
      { hint: "a view with a prefix is about the keys that begin with it" },
    );
  }
}

const LIST_AGAIN =
  "drop what you know of the keys, list them again (`entries`, or `balsa kv ls`), " +
  "and watch from there";

/**
 * Ends a watch that is behind a tombstone that compaction has dropped. A watch from the first
 * offset needs no tombstone that was gone when it began: the older values of its key were gone too.
 */
function deletionCheck(isFromFirst: boolean): (message: TailResponse, position: number) => void {
  let neverNeededTo = isFromFirst ? Number.POSITIVE_INFINITY : 0;
  return ({ deletionsDroppedTo: droppedTo = 0 }, position) => {
    // Another node may have compacted less.
    neverNeededTo = Math.min(neverNeededTo, droppedTo);
    if (droppedTo <= Math.max(position, neverNeededTo)) return;
    throw new LogError(
      "OFFSET_TRIMMED",
      `the watch at offset ${position} may miss a deletion: compaction has dropped those ` +
        `before offset ${droppedTo}, which were older than delete.retention.ms`,
    );
  };
}

export { KeyValueView as LogView };
