import { createRequire } from "node:module";
import type * as library from "@opentelemetry/api";
import type { Attributes, Context, Span, Tracer } from "@opentelemetry/api";
import type { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";

let loaded: typeof library | undefined;

/** Loaded for the first append that may be traced: most nodes never see one. */
function api(): typeof library {
  return (loaded ??= createRequire(import.meta.url)("@opentelemetry/api") as typeof library);
}

/** Gives the library to a process that has imported it, so that nothing is loaded later. */
export function traceWith(imported: typeof library): void {
  loaded = imported;
}

/** The part that a process has in one append: as client, leader or follower. */
const KINDS = {
  append: "PRODUCER",
  "balsa.append": "SERVER",
  "balsa.replicate": "SERVER",
} as const;

/**
 * OpenTelemetry for appends; no other file calls its API. gRPC's metadata belongs to a whole
 * stream, which carries many appends, so each append has a `traceparent` of its own.
 */
export class AppendSpan {
  /** W3C Trace Context: the parent for the spans of the next process. */
  readonly traceparent: string;
  readonly #span: Span;
  #synced = false;

  constructor(span: Span) {
    const { traceId, spanId } = span.spanContext();
    this.traceparent = `00-${traceId}-${spanId}-01`;
    this.#span = span;
  }

  /** This node's disk has the entry. */
  synced(): void {
    if (!this.#synced) this.#span.addEvent("synced");
    this.#synced = true;
  }

  /** A majority has the entry. */
  committed(): void {
    this.#span.addEvent("committed");
  }

  /** The append shares a batch with `first`, whose trace has the spans of the nodes. */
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

/** A client's append, in the trace that is active. Absent unless it is traced. */
export function startAppend(recordCount: number, log: string): AppendSpan | undefined {
  const tracer = registeredTracer();
  if (tracer === undefined) return undefined;
  const attributes = { ...destination(log), "messaging.batch.message_count": recordCount };
  return start(tracer, "append", attributes, api().context.active());
}

/** A node's share in an append. Absent unless both the append and this process are traced. */
export function continueAppend(
  name: "balsa.append" | "balsa.replicate",
  traceparent: string | undefined,
  nodeId: string,
  log: string = DEFAULT_LOG_NAME,
): AppendSpan | undefined {
  if (traceparent === undefined) return undefined;
  const tracer = registeredTracer();
  const parent = parentContext(traceparent);
  if (tracer === undefined || parent === undefined) return undefined;
  return start(tracer, name, { ...destination(log), "balsa.node.id": nodeId }, parent);
}

function destination(log: string): Attributes {
  return { "messaging.system": "balsa", "messaging.destination.name": log };
}

/** What the sampler leaves out is neither sent nor kept. */
function start(
  tracer: Tracer,
  name: keyof typeof KINDS,
  attributes: Attributes,
  parent: Context,
): AppendSpan | undefined {
  const { SpanKind, TraceFlags } = api();
  const span = tracer.startSpan(name, { kind: SpanKind[KINDS[name]], attributes }, parent);
  const sampled = (span.spanContext().traceFlags & TraceFlags.SAMPLED) !== 0;
  return sampled ? new AppendSpan(span) : undefined;
}

/** Absent until the program registers an SDK: then an append costs no more than this look. */
function registeredTracer(): Tracer | undefined {
  const { ProxyTracerProvider, trace } = api();
  const provider = trace.getTracerProvider();
  if (provider instanceof ProxyTracerProvider) return provider.getDelegateTracer("balsa");
  return provider.getTracer("balsa");
}

/** Version, ids, and flags; the lowest flag says that the trace is sampled. */
const SAMPLED = /^[0-9a-f]{2}-(?<traceId>[0-9a-f]{32})-(?<spanId>[0-9a-f]{16})-[0-9a-f][13579bdf]$/;

/** Absent unless it is sampled. The text comes from outside: no append fails if it is invalid. */
function parentContext(traceparent: string): Context | undefined {
  const { traceId = "", spanId = "" } = SAMPLED.exec(traceparent)?.groups ?? {};
  const { isSpanContextValid, ROOT_CONTEXT, trace, TraceFlags } = api();
  const parent = { traceId, spanId, traceFlags: TraceFlags.SAMPLED, isRemote: true };
  return isSpanContextValid(parent) ? trace.setSpanContext(ROOT_CONTEXT, parent) : undefined;
}
