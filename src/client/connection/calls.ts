import { copyError, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { liftDefaultLimit } from "../../common/many-listeners.ts";
import type { Clock, Random, Scheduler } from "../../common/platform.ts";
import { abortError, Scope } from "../../common/scope.ts";
import { storedName } from "../../common/stored-name.ts";
import type { CallNetwork, RequestOf, ResponseOf, UnaryName } from "../../wire/call-network.ts";
import type { OffsetsRequest } from "../../wire/messages/log-messages.ts";
import type { AppendSpan } from "../../wire/tracing.ts";
import { shownOption } from "../shown-values.ts";
import type { TimeLimit } from "../producer/backlog.ts";
import { refuseOtherLog } from "../log-option.ts";
import type { UsageChecks, Names } from "../usage-checks.ts";
import type { ReadWindow } from "../reading/read-window.ts";
import { isFinal, Retries, type RetryContext } from "./retries.ts";

/**
 * The interfaces through which a client uses time, randomness and the network, real or simulated.
 */
export interface ClientDependencies {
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
  /** Checks options, and gives warnings. Undefined if only Balsa uses the client. */
  readonly mistakes?: UsageChecks | undefined;
  /** The host and the id of the process, by which operators recognize its workers. */
  readonly processName?: string | undefined;
}

/** The state that is shared by all parts of a client that work on one log. */
export interface ClientContext extends Omit<ClientDependencies, "network">, RetryContext {
  /**
   * Returns the context of the default log, or a new context for a named log. If `id` is given, the
   * named log must have that id.
   */
  readonly forLog: (name: string, id?: string) => ClientContext;
  /** Counts the batches that the producers of all logs have sent and that await their answer. */
  readonly unanswered: { batches: number };
  /** Limits the concurrent reads of the client, over all its logs. */
  readonly readWindow: ReadWindow;
  /**
   * For each log whose end a new reader is looking up, a promise that resolves when all such
   * searches so far have ended. An append waits for it, so that those readers get its records.
   */
  readonly pendingStarts: Map<string, Promise<void>>;
  /**
   * The highest end of the log that this handle has seen in acknowledgements and reads. A node
   * answers a local read with `session: true` only when it has reached this offset.
   */
  seenEnd: number;
  /**
   * Aborts with `CLOSED` when the client closes, or `CLUSTER_MISMATCH` when its cluster is gone.
   */
  readonly closing: AbortSignal;
}

/** Records an end of the log that an acknowledgement or a read has shown. */
export function recordLogEnd(context: ClientContext, end: number): void {
  context.seenEnd = Math.max(context.seenEnd, end);
}

/**
 * Opens a scope that ends when the caller's signal aborts, the timeout expires, or the client
 * closes. The default timeout does not expire while a slow link is moving data.
 * @param sinceProgress the milliseconds since other progress that postpones it in the same way
 */
export function openScope(
  context: ClientContext,
  options?: CallOptions,
  sinceProgress = (): number => Number.POSITIVE_INFINITY,
): Scope {
  // Plain JavaScript may pass null.
  options ??= {};
  checkCallOptions(options);
  refuseOtherLog(options, context.binding.key);
  const scope = new Scope().follow(context.closing).follow(shared(options.signal));
  const { binding, policy, scheduler } = context;
  const sinceCongested = binding.congestion();
  return options.timeoutMs === undefined || options.timeoutMs === null
    ? scope.limit(scheduler, policy.maxElapsedMs, () => Math.min(sinceCongested(), sinceProgress()))
    : scope.limit(scheduler, options.timeoutMs);
}

/** Returns a caller's signal, to which any number of calls may listen without a warning. */
export function shared(signal: AbortSignal | undefined): AbortSignal | undefined {
  if (signal !== undefined) liftDefaultLimit(signal);
  return signal;
}

/**
 * Creates the retry state for a call. The retries may go on for as long as the call's timeout, and
 * this limit is never extended. In contrast, {@link openScope} extends the default timeout on a
 * slow link, so that the current attempt can finish transferring its data.
 */
export function callRetries(
  context: ClientContext,
  target: "leader" | "member",
  options: CallOptions | null,
): Retries {
  return new Retries(context, target, {
    timeLimitMs: options?.timeoutMs ?? context.policy.maxElapsedMs,
  });
}

/** Returns the time limit that the caller has set, or else the client's. */
export function timeLimitOf({ policy }: ClientContext, options?: CallOptions): TimeLimit {
  const timeoutMs = options?.timeoutMs ?? undefined;
  const hasSignal = timeoutMs === undefined && options?.signal !== undefined;
  return { timeoutMs: timeoutMs ?? policy.maxElapsedMs, hasSignal };
}

/** The client gives up on a member that does not answer a read in this time: it may be paused. */
export const READ_TIMEOUT_MS = 3000;
/** After a linearizable read that took this long, the next one goes to another member. */
const SLOW_READ_MS = 1500;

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
  readTimeoutMs: number = READ_TIMEOUT_MS,
): Promise<ResponseOf<Name>> {
  const { endpoints, binding, clock, scheduler } = context;
  const isChange = kind === "change";
  const isLocal =
    name === "Status" ||
    name === "GetSettings" ||
    (request as Partial<OffsetsRequest>).consistency === "CONSISTENCY_LOCAL";

  using scope = openScope(context, options);
  const retries = callRetries(context, isChange ? "leader" : "member", options);
  const sinceMs = clock.nowMs();
  const limit = timeLimitOf(context, options);

  /** True if an earlier attempt may have made the change. */
  let maybeDone = false;
  try {
    for (;;) {
      scope.signal.throwIfAborted();
      using slot = isChange
        ? undefined
        : await context.readWindow.enter(scope.signal, sinceMs, limit, retries.last !== undefined);

      const { address } = retries;
      const startedMs = clock.nowMs();
      let isSent = false;
      try {
        using attempt = new Scope().follow(scope.signal);
        // Only reads have a timeout for each attempt. A change may legitimately take long, for
        // example while the leader finishes a large segment file. If the leader dies meanwhile, the
        // connection's keepalive pings detect that.
        if (!isChange) attempt.limit(scheduler, readTimeoutMs, binding.congestion(address));
        const channel = await binding.channel(address, attempt.signal, isLocal);
        isSent = true;
        const answer = await channel.unary(name, request, attempt.signal, isChange);

        retries.accepted();
        const isSlow = clock.nowMs() - startedMs > SLOW_READ_MS;
        if (isSlow && !isChange && !isLocal) endpoints.avoid(address);
        return answer;
      } catch (thrown) {
        const error = LogError.from(thrown);
        slot?.failed(error);
        const isOver = scope.signal.aborted;
        maybeDone ||= isChange && isSent && (error.outcome === "unknown" || isOver);

        // A change is not retried if the leader has answered with an error that a retry would not
        // fix. That includes ABORTED, which here means that a leadership transfer has failed.
        if (isChange && !isOver && (isFinal(error) || error.code === "ABORTED")) {
          throw binding.failed(address, error);
        }
        await retries.after(address, error, scope.signal);
      }
    }
  } catch (thrown) {
    throw withOutcome(errorAbout(binding.name, LogError.from(thrown)), maybeDone);
  }
}

/**
 * Awaits a change that is not idempotent, such as a deletion. If the answer to a successful attempt
 * is lost, the client retries, and the leader refuses the retry. That refusal is ignored if
 * `isApplied` confirms that the change was made, and the result is then undefined.
 */
export async function unlessAlreadyApplied<T>(
  change: Promise<T>,
  isApplied: () => Promise<boolean>,
): Promise<T | undefined> {
  try {
    return await change;
  } catch (thrown) {
    const { code, outcome } = LogError.from(thrown);
    const mayBeApplied = code === "INVALID_ARGUMENT" && outcome === "unknown";
    if (mayBeApplied && (await isApplied().catch(() => false))) return undefined;
    throw thrown;
  }
}

/**
 * Returns the id of the context's log, which is empty for the default log.
 * @throws LogError LOG_NOT_FOUND
 */
export async function logIdOf(context: ClientContext, options?: CallOptions): Promise<string> {
  const { binding, forLog } = context;
  if (!binding.isResolved) {
    const request = {
      name: storedName(binding.key),
      consistency: "CONSISTENCY_LINEARIZABLE",
    } as const;
    const cluster = forLog(DEFAULT_LOG_NAME);
    binding.resolved(await callCluster(cluster, "read", "ResolveLog", request, options));
  }
  return binding.id ?? DEFAULT_LOG.id;
}

/** Makes the outcome of an error unknown if the change, or a part of it, may have been made. */
export function withOutcome(error: LogError, maybeDone: boolean): LogError {
  if (!maybeDone || error.outcome === "unknown") return error;
  const hint = "the change may have been made: check before you try again";
  return copyError(error, { outcome: "unknown", hint });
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
 * Throws `ABORTED` or `TIMEOUT` if the signal is already aborted.
 * @throws LogError INVALID_ARGUMENT if `timeoutMs` is not a valid duration
 */
export function checkCallOptions({ signal, timeoutMs }: CallOptions): void {
  if (timeoutMs !== undefined && !(timeoutMs >= 0)) {
    throw new LogError("INVALID_ARGUMENT", `timeoutMs is ${shownOption(timeoutMs)}`, {
      hint: "give milliseconds, 0 or more",
    });
  }
  if (signal?.aborted === true) throw abortError(signal.reason);
}
