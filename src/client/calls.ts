import { DoublingDelay } from "../common/doubling-delay.ts";
import { LogError } from "../common/errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME } from "../common/log-id.ts";
import type { Clock, Random, Scheduler } from "../common/ports.ts";
import { Scope, sleep } from "../common/scope.ts";
import type { CallNetwork, RequestOf, ResponseOf, UnaryName } from "../wire/call-network.ts";
import type { OffsetsRequest } from "../wire/messages/log-messages.ts";
import type { AppendSpan } from "../wire/tracing.ts";
import { changed } from "./binding.ts";
import type { Endpoints } from "./endpoints.ts";
import type { LogBinding } from "./log-binding.ts";
import { refuseDryRun, refuseOtherLog } from "./log-option.ts";
import type { Mistakes, Names } from "./mistakes.ts";

/** The ports through which a client uses time, randomness and the network, real or simulated. */
export interface ClientPorts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** A scheduler whose timers do not keep the process alive. */
  readonly background: Pick<Scheduler, "after">;
  /** Calls `run` after all pending promise callbacks. */
  readonly endOfTick: (run: () => void) => void;
  readonly random: Random;
  readonly network: CallNetwork;
  /** Starts the tracing span of an append, if the program uses tracing. */
  readonly startSpan?: (recordCount: number, log: string) => AppendSpan | undefined;
  /** Warns about options and fields that are ignored. Undefined if only Balsa uses the client. */
  readonly mistakes?: Mistakes | undefined;
  /** The host and the id of the process, by which operators recognize its workers. */
  readonly processName?: string | undefined;
}

/** The state that is shared by all parts of a client that work on one log. */
export interface ClientContext extends Omit<ClientPorts, "network"> {
  readonly endpoints: Endpoints;
  /** All calls to nodes go through this binding. */
  readonly binding: LogBinding;
  /**
   * Returns the context of the default log, or a new context for a named log. If `id` is given, the
   * named log must have that id.
   */
  readonly forLog: (name: string, id?: string) => ClientContext;
  readonly policy: RetryPolicy;
  /** Counts the batches that the producers of all logs have sent and that await their answer. */
  readonly unanswered: { batches: number };
  /**
   * The highest end of the log that this client has seen in acknowledgements and reads. A node
   * answers a local read with `session: true` only when it has reached this offset.
   */
  seenEnd: number;
  /**
   * Aborts with `CLOSED` when the client closes, or `CLUSTER_MISMATCH` when its cluster is gone.
   */
  readonly closing: AbortSignal;
}

/** Records an end of the log that an acknowledgement or a read has shown. */
export function sawEnd(context: ClientContext, end: number): void {
  context.seenEnd = Math.max(context.seenEnd, end);
}

/**
 * Opens a scope that ends when the caller's signal aborts, the timeout expires, or the client
 * closes. The default timeout does not expire while a slow link is moving data.
 */
export function openScope(context: ClientContext, options: CallOptions): Scope {
  checkCallOptions(options);
  refuseOtherLog(options, context.binding.name);
  const scope = new Scope().follow(context.closing).follow(options.signal);
  const { binding, policy, scheduler } = context;
  return options.timeoutMs === undefined || options.timeoutMs === null
    ? scope.limit(scheduler, policy.maxElapsedMs, binding.congestion())
    : scope.limit(scheduler, options.timeoutMs);
}

/** The client gives up on a member that does not answer a read in this time: it may be paused. */
const READ_TIMEOUT_MS = 3000;

/**
 * Retries a call until it succeeds, fails permanently, or times out. A read goes to any member, and
 * to the next member after a failure. A change goes to the leader, which may receive it twice. If
 * an error names the leader, the client tries that node at once.
 */
export async function callCluster<Name extends UnaryName>(
  context: ClientContext,
  kind: "read" | "change",
  name: Name,
  request: RequestOf<Name>,
  options: CallOptions = {},
): Promise<ResponseOf<Name>> {
  const { endpoints, binding, clock, policy, scheduler } = context;
  const isChange = kind === "change";
  if (isChange) refuseDryRun(options);
  const isLocal =
    name === "Status" || (request as Partial<OffsetsRequest>).consistency === "CONSISTENCY_LOCAL";
  const startedMs = clock.nowMs();
  using scope = openScope(context, options);
  const backoff = new Backoff(policy, context.random);
  let hinted = false;
  /** True if an earlier attempt may have made the change. */
  let maybeDone = false;
  let last: LogError | undefined;
  for (;;) {
    const elapsedMs = clock.nowMs() - startedMs;
    if (scope.error !== undefined)
      throw withOutcome(errorAbout(binding.name, gaveUp(scope.error, last, elapsedMs)), maybeDone);
    const address = isChange ? endpoints.leaderOrNext() : endpoints.anyMember();
    let isSent = false;
    try {
      using attempt = new Scope().follow(scope.signal);
      // A change has no such limit: the leader may have to seal a large segment first. Pings detect
      // a leader that is gone.
      if (!isChange) attempt.limit(scheduler, READ_TIMEOUT_MS, binding.congestion(address));
      const channel = await binding.channel(address, attempt.signal, isLocal);
      isSent = true;
      return await channel.unary(name, request, attempt.signal, isChange);
    } catch (thrown) {
      const error = LogError.from(thrown);
      maybeDone ||=
        isChange && isSent && (error.outcome === "unknown" || scope.error !== undefined);
      if (scope.error !== undefined) continue;
      last = binding.failed(address, error);
      if (!isChange) endpoints.avoid(address);
      const passing = worthRetrying(error) || ["TIMEOUT", "NOT_LEADER"].includes(error.code);
      if (!policy.enabled || !passing) throw withOutcome(last, maybeDone);
      // Skip the pause if the error names the leader, but not twice in a row: two nodes may name
      // each other.
      hinted = isChange && endpoints.leaderFailed(address, error) && !hinted;
    }
    const pauseMs = Math.max(backoff.next(), last?.retryAfterMs ?? 0);
    if (!hinted) await sleep(scheduler, pauseMs, scope.signal).catch(() => undefined);
  }
}

/**
 * Returns the id of the context's log, which is empty for the default log.
 * @throws LogError LOG_NOT_FOUND
 */
export async function logIdOf(context: ClientContext, options?: CallOptions): Promise<string> {
  const { binding, forLog } = context;
  if (!binding.isResolved) {
    const request = { name: binding.name, consistency: "CONSISTENCY_LINEARIZABLE" } as const;
    const cluster = forLog(DEFAULT_LOG_NAME);
    binding.resolved((await callCluster(cluster, "read", "ResolveLog", request, options)).id);
  }
  return binding.id ?? DEFAULT_LOG.id;
}

/**
 * Returns the error for a caller that stops waiting. After a timeout it is the last failure, if
 * there is one, because that says more than the timeout does.
 */
export function gaveUp(end: LogError, last: LogError | undefined, elapsedMs?: number): LogError {
  if (end.code !== "TIMEOUT" || last === undefined) return end;
  const when = elapsedMs === undefined ? `: ${end.message}` : ` after ${Math.round(elapsedMs)} ms`;
  return changed(last, `${last.message} (gave up${when})`, { outcome: "failed" });
}

function withOutcome(error: LogError, maybeDone: boolean): LogError {
  if (!maybeDone || error.outcome === "unknown") return error;
  const hint = "the change may have been made: check before you try again";
  return changed(error, error.message, { outcome: "unknown", hint });
}

/** Options that limit how long the caller waits. */
export interface CallOptions {
  /** Ends the call with `ABORTED`, or with `TIMEOUT` if the signal is a timeout. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The call fails with `TIMEOUT` after this time. The default is the client's
   * `retry.maxElapsedMs`.
   */
  readonly timeoutMs?: number | undefined;
}

export const CALL_OPTIONS: Names<CallOptions> = { signal: true, timeoutMs: true };

/**
 * Throws the reason of the signal if it is already aborted.
 * @throws LogError INVALID_ARGUMENT if `timeoutMs` is not a valid duration
 */
export function checkCallOptions({ signal, timeoutMs }: CallOptions): void {
  if (timeoutMs !== undefined && !(timeoutMs >= 0))
    throw new LogError("INVALID_ARGUMENT", `timeoutMs is ${timeoutMs}`, {
      hint: "give milliseconds, 0 or more",
    });
  if (signal?.aborted === true) throw LogError.from(signal.reason);
}

/** Options for retries. Each retry follows a random delay from 0 to a limit that doubles. */
export interface RetryOptions {
  /** A call that has no `timeoutMs` of its own gives up after this long. Default 30 000. */
  readonly maxElapsedMs?: number | undefined;
  /** The limit of the first delay. Default 20. */
  readonly initialMs?: number | undefined;
  /** The highest limit of a delay. Default 500. */
  readonly maxMs?: number | undefined;
}

export interface RetryPolicy {
  /** If false, every call is tried only once. */
  readonly enabled: boolean;
  readonly maxElapsedMs: number;
  readonly initialMs: number;
  readonly maxMs: number;
}

/** @throws LogError INVALID_ARGUMENT */
export function retryPolicy(options: RetryOptions | false | undefined): RetryPolicy {
  const { maxElapsedMs = 30_000, initialMs = 20, maxMs = 500 } = options || {};
  for (const [name, value] of Object.entries({ maxElapsedMs, initialMs, maxMs }))
    if (!(value >= 0))
      throw new LogError("INVALID_ARGUMENT", `retry.${name} is ${value}`, {
        hint: "give milliseconds, 0 or more",
      });
  return { enabled: options !== false, maxElapsedMs, initialMs, maxMs };
}

/** The delays between retries. They are random, so that clients do not all retry at once. */
export class Backoff {
  readonly #ceiling: DoublingDelay;
  readonly #random: Random;

  constructor(policy: RetryPolicy, random: Random) {
    this.#ceiling = new DoublingDelay(policy.initialMs, policy.maxMs);
    this.#random = random;
  }

  /** Returns the milliseconds to wait before the next attempt, always below `mostMs`. */
  next(mostMs = Number.POSITIVE_INFINITY): number {
    return Math.floor(this.#random.next() * Math.min(mostMs, this.#ceiling.next()));
  }

  /** Returns to the shortest delays, after a success. */
  reset(): void {
    this.#ceiling.reset();
  }
}

/** Whether another attempt, perhaps at another node, may succeed. */
export function worthRetrying(error: LogError): boolean {
  return error.retryable || ["CLOSED", "UNAVAILABLE", "CLUSTER_MISMATCH"].includes(error.code);
}
