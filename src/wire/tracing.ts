import { createRequire } from "node:module";
import type * as library from "@opentelemetry/api";
import type { Attributes, Context, Span, Tracer } from "@opentelemetry/api";
import type { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { partitionOf } from "../common/partition-name.ts";

/** All copies of version 1 of the library keep the registered SDK in this global. */
const REGISTRY = Symbol.for("opentelemetry.js.api.1");

let loaded: typeof library | undefined;

/** Loads the library for the first append that may be traced. Most nodes never see one. */
function api(): typeof library {
  return (loaded ??= createRequire(import.meta.url)("@opentelemetry/api") as typeof library);
}

/** Supplies the library if the process has already imported it, so that nothing is loaded later. */
export function traceWith(imported: typeof library): void {
  loaded = imported;
}

/**
 * The span kind for each role that a process has in an append: client, leader or follower. The
 * first would be `PRODUCER` only if its context were stored in the records, for their readers.
 */
const KINDS = {
  append: "CLIENT",
  "balsa.append": "SERVER",
  "balsa.replicate": "SERVER",
} as const;

/**
 * The OpenTelemetry span of an append. No other file calls the OpenTelemetry API. Each append has
 * its own `traceparent`, because gRPC metadata belongs to a whole stream, which carries many
 * appends.
 */
export class AppendSpan {
  /** The W3C Trace Context that makes this span the parent of the next process's spans. */
  readonly traceparent: string;
  readonly #span: Span;
  #synced = false;

  constructor(span: Span) {
    const { traceId, spanId } = span.spanContext();
    this.traceparent = `00-${traceId}-${spanId}-01`;
    this.#span = span;
  }

  /** Records that this node's disk has the entry. */
  synced(): void {
    if (!this.#synced) this.#span.addEvent("synced");
    this.#synced = true;
  }

  /** Records that a majority has the entry. */
  committed(): void {
    this.#span.addEvent("committed");
  }

  /**
   * Links this span to `first`, which is in the same batch and whose trace has the nodes' spans.
   */
  sharesBatchOf(first: AppendSpan): void {
    this.#span.addLink({ context: first.#span.spanContext() });
  }

  end(error?: LogError): void {
    if (error !== undefined) {
      this.#span.setAttribute("error.type", error.code);
      this.#span.setStatus({ code: api().SpanStatusCode.ERROR, message: error.message });
    }
    this.#span.end();
  }
}

/**
 * Starts the span of a client's append in the active trace. Returns undefined if it is untraced.
 */
export function startAppend(recordCount: number, log: string): AppendSpan | undefined {
  const tracer = registeredTracer();
  if (tracer === undefined) return undefined;
  const attributes = {
    "messaging.operation.type": "send",
    ...(recordCount > 1 && { "messaging.batch.message_count": recordCount }),
  };
  return start(tracer, "append", log, attributes, api().context.active());
}

/** Starts a node's span for an append, if both the append and this process are traced. */
export function continueAppend(
  name: "balsa.append" | "balsa.replicate",
  traceparent: string | undefined,
  nodeId: string,
  log: string = DEFAULT_LOG_NAME,
): AppendSpan | undefined {
  if (traceparent === undefined) return undefined;
  const tracer = registeredTracer();
  if (tracer === undefined) return undefined;
  const parent = parentContext(traceparent);
  if (parent === undefined) return undefined;
  return start(tracer, name, log, { "balsa.node.id": nodeId }, parent);
}

/**
 * Starts a span that is named by OpenTelemetry's conventions for messaging. If it is not sampled,
 * this returns undefined, so that nothing is sent or kept.
 */
function start(
  tracer: Tracer,
  operation: keyof typeof KINDS,
  log: string,
  details: Attributes,
  parent: Context,
): AppendSpan | undefined {
  const { topic, partition } = partitionOf(log);
  const attributes = {
    "messaging.system": "balsa",
    "messaging.operation.name": operation,
    "messaging.destination.name": topic,
    "messaging.destination.partition.id": String(partition),
    ...details,
  };

  const { SpanKind, TraceFlags } = api();
  const kind = SpanKind[KINDS[operation]];
  const span = tracer.startSpan(`${operation} ${topic}`, { kind, attributes }, parent);
  const sampled = (span.spanContext().traceFlags & TraceFlags.SAMPLED) !== 0;
  return sampled ? new AppendSpan(span) : undefined;
}

/**
 * Returns undefined until the program registers an SDK. Until then, tracing costs only this check.
 */
function registeredTracer(): Tracer | undefined {
  if (!(REGISTRY in globalThis)) return undefined;
  const { ProxyTracerProvider, trace } = api();
  const provider = trace.getTracerProvider();
  if (provider instanceof ProxyTracerProvider) return provider.getDelegateTracer("balsa");
  return provider.getTracer("balsa");
}

/**
 * Matches a sampled `traceparent`: version, ids, and flags whose lowest bit is set. The version
 * `ff` is invalid, and only versions after `00` may have further fields (W3C Trace Context, 3.2.4).
 */
const SAMPLED =
  /^(?!ff|00.{54})[0-9a-f]{2}-(?<traceId>[0-9a-f]{32})-(?<spanId>[0-9a-f]{16})-[0-9a-f][13579bdf](?:-|$)/s;

/** Parses a sampled `traceparent`. Any other text gives undefined, and does not fail the append. */
function parentContext(traceparent: string): Context | undefined {
  const { traceId = "", spanId = "" } = SAMPLED.exec(traceparent)?.groups ?? {};
  const { isSpanContextValid, ROOT_CONTEXT, trace, TraceFlags } = api();
  const parent = { traceId, spanId, traceFlags: TraceFlags.SAMPLED, isRemote: true };
  return isSpanContextValid(parent) ? trace.setSpanContext(ROOT_CONTEXT, parent) : undefined;
}
