import { DoublingDelay } from "../common/doubling-delay.ts";
import { LogError } from "../common/errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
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

/** All that a client gets from the world: from the machine, or from a simulation. */
export interface ClientPorts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Its timers do not keep the process alive. */
  readonly background: Pick<Scheduler, "after">;
  /** Calls `run` after all promise callbacks that are ready. */
  readonly endOfTick: (run: () => void) => void;
  readonly random: Random;
  readonly network: CallNetwork;
  /** Begins the span of an append, if the program is traced. */
  readonly startSpan?: (recordCount: number, log: string) => AppendSpan | undefined;
  /** Warns of options and fields that are not followed. Absent where only Balsa's code calls. */
  readonly mistakes?: Mistakes | undefined;
}

/** What the parts of a client share that work on one log. */
export interface ClientContext extends Omit<ClientPorts, "network"> {
  readonly view: Endpoints;
  /** The only way to a node. */
  readonly binding: LogBinding;
  /** That of the default log, or a new one for another name, which must have `id` if given. */
  readonly forLog: (name: string, id?: string) => ClientContext;
  readonly policy: RetryPolicy;
  /**
   * The highest end of the log that this client knows, from acknowledgements and reads. A local
   * read with `session: true` is answered only by a node that has reached it.
   */
  seenEnd: number;
  /** Aborted with `CLOSED` when the client closes, `CLUSTER_MISMATCH` when its cluster is gone. */
  readonly closing: AbortSignal;
}

/** Notes an end of the log from an acknowledgement or a read. */
export function sawEnd(context: ClientContext, end: number): void {
  context.seenEnd = Math.max(context.seenEnd, end);
}

/**
 * A scope that ends with the caller's signal, its time, or the client. The default time does not
 * run out while a slow link moves data.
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

/** A member that does not answer a read within this is given up: it may be paused. */
const READ_TIMEOUT_MS = 3000;

/**
 * Makes a call until it succeeds, fails for good, or its time is over. A read goes to any member,
 * and to the next one after a failure. A change goes to the leader, where it may arrive twice; a
 * hint about the leader is followed at once.
 */
export async function callCluster<Name extends UnaryName>(
  context: ClientContext,
  kind: "read" | "change",
  name: Name,
  request: RequestOf<Name>,
  options: CallOptions = {},
): Promise<ResponseOf<Name>> {
  const { view, binding, clock, policy, scheduler } = context;
  const isChange = kind === "change";
  if (isChange) refuseDryRun(options);
  const isLocal =
    name === "Status" || (request as Partial<OffsetsRequest>).consistency === "CONSISTENCY_LOCAL";
  const startedMs = clock.nowMs();
  using scope = openScope(context, options);
  const backoff = new Backoff(policy, context.random);
  let hinted = false;
  /** An earlier attempt may have made the change. */
  let maybeDone = false;
  let last: LogError | undefined;
  for (;;) {
    const elapsedMs = clock.nowMs() - startedMs;
    if (scope.error !== undefined)
      throw withOutcome(errorAbout(binding.name, gaveUp(scope.error, last, elapsedMs)), maybeDone);
    const address = isChange ? view.leaderOrNext() : view.anyMember();
    let isSent = false;
    try {
      using attempt = new Scope().follow(scope.signal);
      // A leader may have to seal a large segment first; one that is gone is found by pings.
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
      if (!isChange) view.avoid(address);
      const passing = worthRetrying(error) || ["TIMEOUT", "NOT_LEADER"].includes(error.code);
      if (!policy.enabled || !passing) throw withOutcome(last, maybeDone);
      // A named leader is asked at once, but two nodes that name each other are not asked in turn.
      hinted = isChange && view.leaderFailed(address, error) && !hinted;
    }
    const pauseMs = Math.max(backoff.next(), last?.retryAfterMs ?? 0);
    if (!hinted) await sleep(scheduler, pauseMs, scope.signal).catch(() => undefined);
  }
}

/** The id of the context's log; empty for the default log. @throws LogError LOG_NOT_FOUND */
export async function logIdOf(context: ClientContext, options?: CallOptions): Promise<string> {
  const { binding, forLog } = context;
  if (!binding.isResolved) {
    const request = { name: binding.name, consistency: "CONSISTENCY_LINEARIZABLE" } as const;
    const cluster = forLog(DEFAULT_LOG_NAME);
    binding.resolved((await callCluster(cluster, "read", "ResolveLog", request, options)).id);
  }
  return binding.id ?? "";
}

/**
 * The error of a caller that waits no longer. If its time is over, the last failure, if any, says
 * more than a timeout.
 */
export function gaveUp(end: LogError, last: LogError | undefined, elapsedMs?: number): LogError {
  if (end.code !== "TIMEOUT" || last === undefined) return end;
  const when = elapsedMs === undefined ? `: ${end.message}` : ` after ${Math.round(elapsedMs)} ms`;
  return changed(last, `${last.message} (gave up${when})`, { outcome: "failed" });
}

function withOutcome(error: LogError, maybeDone: boolean): LogError {
  if (!maybeDone || error.outcome === "unknown") return error;
  const hint = "it may have been done: look before asking again";
  return changed(error, error.message, { outcome: "unknown", hint });
}

/** How long the caller waits. */
export interface CallOptions {
  /** Ends the call with `ABORTED`, or `TIMEOUT` where the signal is a timeout. */
  readonly signal?: AbortSignal | undefined;
  /** Ends the call with `TIMEOUT`. Default: `retry.maxElapsedMs` of the client. */
  readonly timeoutMs?: number | undefined;
}

export const CALL_OPTIONS: Names<CallOptions> = { signal: true, timeoutMs: true };

/** @throws LogError INVALID_ARGUMENT when `timeoutMs` is no duration; the signal's reason */
export function checkCallOptions({ signal, timeoutMs }: CallOptions): void {
  if (timeoutMs !== undefined && !(timeoutMs >= 0))
    throw new LogError("INVALID_ARGUMENT", `timeoutMs is ${timeoutMs}`, {
      hint: "give milliseconds, 0 or more",
    });
  if (signal?.aborted === true) throw LogError.from(signal.reason);
}

/** How failed calls are tried again: after a random delay from 0 to a limit that doubles. */
export interface RetryOptions {
  /** A call that has no `timeoutMs` of its own gives up after this long. Default 30 000. */
  readonly maxElapsedMs?: number | undefined;
  /** First limit of the delay. Default 20. */
  readonly initialMs?: number | undefined;
  /** Last limit of the delay. Default 500. */
  readonly maxMs?: number | undefined;
}

export interface RetryPolicy {
  /** False: every call is tried once. */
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

/** Delays of one series of attempts. They are random, so that clients do not return all at once. */
export class Backoff {
  readonly #ceiling: DoublingDelay;
  readonly #random: Random;

  constructor(policy: RetryPolicy, random: Random) {
    this.#ceiling = new DoublingDelay(policy.initialMs, policy.maxMs);
    this.#random = random;
  }

  /** Milliseconds to wait before the next attempt, always below `mostMs`. */
  next(mostMs = Number.POSITIVE_INFINITY): number {
    return Math.floor(this.#random.next() * Math.min(mostMs, this.#ceiling.next()));
  }

  /** Starts a new series, after a success. */
  reset(): void {
    this.#ceiling.reset();
  }
}

/** Whether another attempt, perhaps at another node, may succeed. */
export function worthRetrying(error: LogError): boolean {
  return error.retryable || ["CLOSED", "UNAVAILABLE", "CLUSTER_MISMATCH"].includes(error.code);
}
