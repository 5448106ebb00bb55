import { LogError } from "../common/errors.ts";
import type { Clock, Scheduler } from "../common/platform.ts";
import type { ResolvedSetting } from "../node/config/config.ts";
import type { Counter, NodeMetrics, Series } from "../replica/observers/metrics/metrics.ts";
import type { NodeApi, LogApi } from "../node/node-api.ts";
import type { KeyReads } from "../features/keys/read-newest.ts";
import type { CallNetwork, ServerCall, ServerDuplex } from "../wire/call-network.ts";
import type { WireKafkaBytes } from "../wire/messages/log-messages.ts";
import type { CallQueue } from "../wire/ports/call-queue.ts";
import type { AppendSpan } from "../wire/tracing.ts";
import type { KeyDispatchers } from "./key-dispatcher.ts";
import type { MemberStatusClient } from "./member-status.ts";
import type { ReaderBudget } from "./reader-budget.ts";

/** The state and services that the handlers of one log share. */
export interface ServiceContext {
  /** The log that the handlers serve. */
  readonly log: LogApi;
  /** The node with all its logs. */
  readonly node: NodeApi;
  readonly version: string;
  /** The settings with which the node was started. */
  readonly configuration: readonly ResolvedSetting[];
  /** The client that asks the other members for their status. */
  readonly members: MemberStatusClient;
  /** Reaches the client ports of the other members. */
  readonly network: CallNetwork;
  readonly calls: OpenCalls;
  /** Spreads the work of all clients over the turns of the event loop. */
  readonly queue: CallQueue;
  readonly readers: ReaderBudget;
  readonly keyReads: KeyReads;
  readonly keyDispatchers: KeyDispatchers;
  readonly metrics: ServiceMetrics;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Continues the trace of an append, if the append has one. If omitted, nothing is traced. */
  readonly continueSpan?:
    | ((traceparent: string | undefined, log: string) => AppendSpan | undefined)
    | undefined;
  /** The `host:port` of this node's HTTP port, once the port is open. */
  readonly http: { address?: string };
  /** These are set once the Kafka port is open. The address is the one that clients are given. */
  readonly kafka: { address?: string; serveRelayed?: (call: RelayKafkaCall) => void };
}

export type RelayKafkaCall = ServerDuplex<WireKafkaBytes, WireKafkaBytes>;

/** Counts what clients append and read. It costs a few additions for each batch. */
export class ServiceMetrics {
  readonly #requests: Counter;
  readonly #acknowledged: Series;
  readonly #records: Series;
  readonly #bytes: Series;
  readonly #fetchedOffsets: Series;
  readonly #fetchedBytes: Series;

  constructor(metrics: NodeMetrics, calls: OpenCalls) {
    const counter = (name: string, help: string) => metrics.counter(`balsa_${name}`, help);
    this.#requests = counter("append_requests_total", "Batches that clients sent, by verdict.");
    this.#acknowledged = this.#requests.series({ code: "OK" });

    const series = (name: string, help: string) => counter(name, help).series();
    this.#records = series("append_records_total", "Records acknowledged to clients.");
    this.#bytes = series("append_bytes_total", "Bytes of the batches acknowledged to clients.");
    this.#fetchedOffsets = series(
      "fetch_offsets_total",
      "Offsets sent to readers: records, and the holes that compaction left among them.",
    );
    this.#fetchedBytes = series("fetch_bytes_total", "Bytes of what was sent to readers.");

    metrics.gauge("balsa_client_streams", "Streams of clients that are open, by kind.", () =>
      STREAM_KINDS.map((kind) => ({ labels: { kind }, value: calls.streams(kind) })),
    );
  }

  /** Counts the answer to a batch. */
  answered(result: unknown, recordCount: number, bytes: number): void {
    if (result instanceof LogError) return this.refused(result);
    this.#acknowledged.value++;
    this.#records.value += recordCount;
    this.#bytes.value += bytes;
  }

  refused({ code }: LogError): void {
    this.#requests.add(1, { code });
  }

  fetched(offsets: number, bytes: number): void {
    this.#fetchedOffsets.value += offsets;
    this.#fetchedBytes.value += bytes;
  }
}

/** The default limit on the bytes of records or frames in one answer. */
export const DEFAULT_READ_BYTES = 1 << 20;
/** The most bytes that a reader may request. It equals the size of the largest batch. */
export const MAX_READ_BYTES = 4 << 20;
/** The limit on concurrent calls on one connection. */
export const MAX_CONCURRENT_STREAMS = 1024;
/** How long a linearizable tail stays on a node that knows no leader. */
export const LEADERLESS_TIMEOUT_MS = 3000;
/** How long open calls may take to end when the service closes. */
export const CLOSE_GRACE_MS = 500;
/** The HTTP/2 window of a stream. It is large enough that a client on a LAN need not wait. */
export const FLOW_CONTROL_WINDOW_BYTES = 1 << 20;

const STREAM_KINDS = ["append", "tail"] as const;

/** The name of an open tail and the offset that it sends next. */
interface TailReader {
  readonly name: string;
  nextOffset: number;
}

type StreamKind = (typeof STREAM_KINDS)[number];

/**
 * Gives every call a signal that is aborted when the caller goes away, its deadline passes, or the
 * service closes. Handlers pass it to everything they wait for. (`AbortSignal.any` over one
 * long-lived signal would keep the memory of every call.)
 */
export class OpenCalls {
  /** Called whenever {@link needLeader} registers a call. */
  onLeaderNeeded: (() => void) | undefined;
  readonly #controllers = new Map<AbortSignal, AbortController>();
  readonly #streams = new Map<AbortSignal, StreamKind>();
  readonly #needLeader = new Set<AbortSignal>();
  readonly #readers = new Map<AbortSignal, TailReader>();
  #readersSoFar = 0;
  #closed: LogError | undefined;

  get count(): number {
    return this.#controllers.size;
  }

  /** Returns the number of open streams of this kind. */
  streams(kind: StreamKind): number {
    let count = 0;
    for (const open of this.#streams.values()) if (open === kind) count++;
    return count;
  }

  /**
   * Registers a new call and returns its abort signal.
   * @param stream the kind of the call, if it is counted as a stream
   */
  track(call: Pick<ServerCall, "cancelled" | "onClose">, stream?: StreamKind): AbortSignal {
    const controller = new AbortController();
    if (this.#closed !== undefined) controller.abort(this.#closed);
    else if (call.cancelled) controller.abort(CALLER_GONE);
    else {
      this.#controllers.set(controller.signal, controller);
      if (stream !== undefined) this.#streams.set(controller.signal, stream);
      call.onClose(() => {
        this.#controllers.delete(controller.signal);
        this.#streams.delete(controller.signal);
        this.#needLeader.delete(controller.signal);
        this.#readers.delete(controller.signal);
        controller.abort(CALLER_GONE);
      });
    }
    return controller.signal;
  }

  /** Lists the call among the readers until it ends. The caller keeps `nextOffset` up to date. */
  reader(signal: AbortSignal, nextOffset: number): TailReader {
    const reader = { name: `reader ${++this.#readersSoFar}`, nextOffset };
    if (this.#controllers.has(signal)) this.#readers.set(signal, reader);
    return reader;
  }

  readers(): readonly TailReader[] {
    return [...this.#readers.values()];
  }

  /**
   * Registers a call that must be ended if this node loses contact with the leader or lags behind
   * it.
   */
  needLeader(signal: AbortSignal): void {
    if (this.#controllers.has(signal)) this.#needLeader.add(signal);
    this.onLeaderNeeded?.();
  }

  get isLeaderNeeded(): boolean {
    return this.#needLeader.size > 0;
  }

  /** Ends the calls that need a leader. */
  leaderLost(error: LogError): void {
    for (const signal of this.#needLeader) this.#controllers.get(signal)?.abort(error);
    this.#needLeader.clear();
  }

  /** Ends all open calls. Every later call is ended as soon as it begins. */
  close(reason = shuttingDown()): void {
    this.#closed = reason;
    for (const controller of this.#controllers.values()) controller.abort(this.#closed);
    this.#controllers.clear();
    this.#streams.clear();
    this.#readers.clear();
  }
}

export function shuttingDown(): LogError {
  return new LogError("CLOSED", "the node is shutting down", { hint: "ask another node" });
}

/** The abort reason that all calls share, because creating an error captures a stack each time. */
const CALLER_GONE = new LogError("ABORTED", "the caller went away");
