// This file has the client's retry rules: whether to try again, at which node, and after what
// delay.
import { DoublingDelay } from "../../common/doubling-delay.ts";
import { causeOf } from "../../common/error-causes.ts";
import { copyError, type ErrorCode, LogError } from "../../common/errors.ts";
import type { Clock, Random, Scheduler } from "../../common/platform.ts";
import { sleep, within } from "../../common/scope.ts";
import { shownOption } from "../shown-values.ts";
import type { Endpoints } from "./endpoints.ts";
import type { LogBinding } from "./log-binding.ts";
import type { RetryBudget } from "./retry-budget.ts";

/**
 * Options for retries. Before each retry, the client waits a random time between 0 and an upper
 * bound. That bound doubles with each retry.
 */
export interface RetryOptions {
  /**
   * A call that has no `timeoutMs` of its own gives up after this long. Default 30 000. The
   * exceptions are a queue's running worker, and a group's loop that has fetched records: if this
   * option is omitted, they retry for ever.
   */
  readonly maxElapsedMs?: number | undefined;
  /** The upper bound of the first random delay. Default 20. */
  readonly initialMs?: number | undefined;
  /** The value at which the upper bound of the delays stops doubling. Default 500. */
  readonly maxMs?: number | undefined;
}

export interface RetryPolicy {
  /** If false, every call is tried only once. */
  readonly enabled: boolean;
  readonly maxElapsedMs: number;
  /**
   * How long a queue's running worker waits for the log to have a leader. The worker's own option
   * `maxOutageMs` overrides this value.
   */
  readonly maxOutageMs: number;
  readonly initialMs: number;
  readonly maxMs: number;
}

/**
 * Fills in the defaults of the retry options. `false` turns retries off.
 * @throws LogError INVALID_ARGUMENT
 */
export function retryPolicy(options: RetryOptions | false | undefined): RetryPolicy {
  if (options && typeof options !== "object" && typeof options !== "boolean") {
    throw new LogError("INVALID_ARGUMENT", `retry is ${shownOption(options)}`, {
      hint: "write { maxElapsedMs }, or false for no retries",
    });
  }

  const { maxElapsedMs = 30_000, initialMs = 20, maxMs = 500 } = options || {};
  for (const [name, value] of Object.entries({ maxElapsedMs, initialMs, maxMs })) {
    if (!(value >= 0)) {
      throw new LogError("INVALID_ARGUMENT", `retry.${name} is ${shownOption(value)}`, {
        hint: "give milliseconds, 0 or more",
      });
    }
  }
  const { maxElapsedMs: maxOutageMs = Number.POSITIVE_INFINITY } = options || {};
  return { enabled: options !== false, maxElapsedMs, maxOutageMs, initialMs, maxMs };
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

  /** Resets the delays to their shortest range. It is called after a success. */
  reset(): void {
    this.#ceiling.reset();
  }
}

/** Whether another attempt is pointless, at any node. */
export function isFinal(error: LogError): boolean {
  return causeOf(error) === "call";
}

/** Whether the cause of an error may be temporary, so that a later attempt can succeed. */
export function isTransient(error: LogError): boolean {
  return causeOf(error) === "transient";
}

/**
 * Returns the error to throw when a caller stops waiting. If the wait ended by a timeout, this is
 * the last failure, if there was one, because that failure explains more than the timeout does.
 */
export function abandonedCallError(
  end: LogError,
  last: LogError | undefined,
  elapsedMs?: number,
): LogError {
  if (end.code !== "TIMEOUT" || last === undefined) return end;
  const when = elapsedMs === undefined ? `: ${end.message}` : ` after ${Math.round(elapsedMs)} ms`;
  return copyError(last, { message: `${last.message} (gave up${when})`, outcome: "failed" });
}

/** The parts of a client that its retries use. */
export interface RetryContext {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly endpoints: Endpoints;
  /** The client's access to one log. All calls to nodes about that log go through it. */
  readonly binding: LogBinding;
  readonly policy: RetryPolicy;
  /** Limits the rate of retries of the client, over all its logs. */
  readonly retryBudget: RetryBudget;
  /** Asks a node for the addresses of the members, and resolves with whether it has answered. */
  readonly learnMembers: (address: string) => Promise<boolean>;
}

interface RetryLimits {
  /**
   * The retries end after failing for this long. If it is not set, only the caller's signal ends
   * them.
   */
  readonly timeLimitMs?: number;
  /** The longest pause between attempts, even if a node's `retryAfterMs` asks for more. */
  readonly maxPauseMs?: number;
}

/**
 * For this long after a failure, the client assumes that the nodes are electing a leader. Meanwhile
 * it keeps the pauses between retries short (see `ELECTION_PAUSE_MS`), because exponential backoff
 * would sleep long past the end of the election. One election takes a few tenths of a second, but
 * the elections of many logs take seconds.
 */
const ELECTION_MS = 5000;
const ELECTION_PAUSE_SHARE = 0.1;
/**
 * During an election, a pause between retries is limited to the larger of two times: this value,
 * and `ELECTION_PAUSE_SHARE` of the time since the first failure.
 */
const ELECTION_PAUSE_MS = 50;
/**
 * A retry waits for permission from the client's rate limiter (`RetryBudget`), but only for as long
 * as its call has already been failing. That maximum wait is clamped to these bounds.
 */
const MIN_BUDGET_WAIT_MS = 1000;
export const MAX_BUDGET_WAIT_MS = 5000;
/**
 * A leader that finds corrupt data should hand its leadership to another node. If it still leads
 * this long after it first answered `CORRUPT`, the client stops retrying.
 */
const HANDOVER_MS = 5000;
/**
 * A stream that has lasted this long counts as a success, so the backoff is reset when that stream
 * later fails.
 */
export const SETTLED_MS = 1000;

/** These errors say only that a node was the wrong one to ask. */
const WRONG_NODE: ReadonlySet<ErrorCode> = new Set(["NOT_LEADER", "TIMEOUT", "UNAVAILABLE"]);

/**
 * The state of one retry loop. The loop sends each attempt to {@link address}, and reports the
 * outcome here.
 */
export class Retries {
  readonly #context: RetryContext;
  readonly #target: "leader" | "member";
  #limits: RetryLimits;
  readonly #backoff: Backoff;
  /**
   * When the current series of attempts began. After a success, it is undefined until the next
   * failure.
   */
  #sinceMs: number | undefined;
  /** The time from which the retries' time limit (`timeLimitMs`) counts. */
  #waitsSinceMs: number | undefined;
  #last: LogError | undefined;
  /** True if the last error named another leader, which is tried without a pause. */
  #isRedirected = false;
  /** The nodes whose latest answer was `CORRUPT`, each with the time of its first such answer. */
  readonly #corruptSinceMs = new Map<string, number>();
  #hasAskedForMembers = false;
  /** The smallest lag that each node has reported since the last success. */
  readonly #leastLags = new Map<string, number>();
  /**
   * The nodes at which this retry loop has failed, and which it skips. The set is cleared once all
   * nodes are in it. Changing the client's preferred node would not be enough to skip them. All
   * calls share that preference, so another call could set it back to a node that has failed here.
   */
  readonly #tried = new Set<string>();
  /**
   * The leader that a node named when it refused a read. The next attempt goes there, because the
   * leader need not ask another node for the read index.
   */
  #namedLeader: string | undefined;
  /** True from the first pause between attempts until a node accepts an attempt. */
  #isRetrying = false;

  constructor(context: RetryContext, target: "leader" | "member", limits: RetryLimits = {}) {
    this.#context = context;
    this.#target = target;
    this.#limits = limits;
    this.#backoff = new Backoff(context.policy, context.random);
    this.#sinceMs = context.clock.nowMs();
  }

  /** The node for the next attempt. */
  get address(): string {
    const { endpoints } = this.#context;
    if (this.#target === "leader") return endpoints.leaderOrNext(this.#tried);
    return this.#namedLeader ?? endpoints.anyMember(this.#tried);
  }

  /** The failure that best explains why the attempts do not succeed. */
  get last(): LogError | undefined {
    return this.#last;
  }

  /**
   * Handles a failed attempt, and waits until it is time for the next one.
   * @param address the node on which the attempt failed, or undefined if the caller does not choose
   *   the node itself
   * @throws LogError the failure that best explains the problem, if there is to be no further
   *   attempt
   */
  async after(address: string | undefined, thrown: unknown, signal: AbortSignal): Promise<void> {
    if (signal.aborted) throw this.#interrupted(address, signal);
    const { binding } = this.#context;
    const error = address === undefined ? LogError.from(thrown) : binding.failed(address, thrown);
    const end = this.failed(address, error);
    if (end !== undefined) throw end;
    await this.pause(error, signal);
    if (signal.aborted) throw this.#interrupted(undefined, signal);
  }

  /** Records a failure. If there is to be no further attempt, it returns the error to report. */
  failed(address: string | undefined, error: LogError): LogError | undefined {
    const { clock, policy } = this.#context;
    const nowMs = clock.nowMs();
    this.#sinceMs ??= nowMs;
    this.#waitsSinceMs ??= nowMs;

    // A redirect skips the pause, but not twice in a row, because two nodes may redirect to each
    // other.
    this.#isRedirected =
      address !== undefined && this.#avoid(address, error) && !this.#isRedirected;
    const isHopeless = address !== undefined && this.#noteCorruption(address, error);
    const explainsLess = this.#corruptSinceMs.size > 0 && WRONG_NODE.has(error.code);
    if (!explainsLess) this.#last = error;

    if (!policy.enabled || isFinal(error)) return error;
    if (isHopeless) return this.#last;
    if (this.#timeLeftMs > 0) return undefined;
    const waitedMs = nowMs - this.#waitsSinceMs;
    return abandonedCallError(
      new LogError("TIMEOUT", "no node serves the call"),
      this.#last,
      waitedMs,
    );
  }

  /** Waits until it is time to retry after this error, or the signal aborts. Never rejects. */
  async pause({ retryAfterMs = 0 }: LogError, signal: AbortSignal): Promise<void> {
    const { binding, learnMembers, retryBudget, scheduler } = this.#context;
    const [corrupt] = this.#corruptSinceMs.keys();
    if (corrupt !== undefined && !this.#hasAskedForMembers) {
      // Asks the corrupt node for the other members, because one of them may have an intact copy,
      // and a new client knows only the endpoints that it was given.
      await within(signal, learnMembers(corrupt)).catch(() => undefined);
      this.#hasAskedForMembers = true;
    }

    this.#isRetrying = true;
    // After a redirect to the leader, the retry goes out at once, unless the node asked for a
    // delay.
    if (this.#isRedirected && retryAfterMs === 0) return;

    const { maxPauseMs = Number.POSITIVE_INFINITY } = this.#limits;
    const elapsedMs = this.#elapsedMs;
    const isLasting = elapsedMs >= ELECTION_MS;
    const isElecting = this.#target === "leader" && !isLasting;
    const shortMs = Math.max(ELECTION_PAUSE_MS, ELECTION_PAUSE_SHARE * elapsedMs);
    const drawnMs = this.#backoff.next(isElecting ? Math.min(shortMs, maxPauseMs) : maxPauseMs);
    const pauseMs = Math.min(maxPauseMs, Math.max(drawnMs, retryAfterMs));
    await sleep(scheduler, pauseMs, signal).catch(() => undefined);

    const maxWaitMs = Math.min(
      Math.max(MIN_BUDGET_WAIT_MS, elapsedMs),
      MAX_BUDGET_WAIT_MS,
      maxPauseMs - pauseMs,
      Math.max(0, this.#timeLeftMs),
    );
    await retryBudget.turn({ log: binding.key, isLasting, maxWaitMs }, signal);
  }

  /**
   * Records that a node has accepted an attempt. If it was a retry, the client's rate limit on
   * retries then allows more of them.
   */
  accepted(): void {
    if (this.#isRetrying) this.#context.retryBudget.succeeded();
    this.#isRetrying = false;
  }

  /**
   * Forgets all failures and resets the backoff. It is called after a node has served a request.
   */
  reset(): void {
    this.restartTimeLimit();
    this.#sinceMs = undefined;
    this.#backoff.reset();
    this.#isRedirected = false;
    this.#last = undefined;
    this.#corruptSinceMs.clear();
    this.#leastLags.clear();
    this.#tried.clear();
    this.#namedLeader = undefined;
  }

  /**
   * Restarts the time limit of the retries, but keeps the backoff. It is meant for a stream that
   * was opened successfully but broke soon afterwards.
   */
  restartTimeLimit(): void {
    this.#waitsSinceMs = undefined;
  }

  /**
   * Records how many offsets a node must still read before it can serve the call. The time limit
   * restarts only if the node is closer than ever, so it ends if no node catches up.
   */
  lags(address: string, offsets: number): void {
    if (offsets >= (this.#leastLags.get(address) ?? Number.POSITIVE_INFINITY)) return;
    this.#leastLags.set(address, offsets);
    this.restartTimeLimit();
  }

  /** Sets how long the retries may go on failing. The time counts from the next failure. */
  setTimeLimit(timeLimitMs: number): void {
    this.#limits = { ...this.#limits, timeLimitMs };
    this.restartTimeLimit();
  }

  get #elapsedMs(): number {
    return this.#sinceMs === undefined ? 0 : this.#context.clock.nowMs() - this.#sinceMs;
  }

  get #timeLeftMs(): number {
    const nowMs = this.#context.clock.nowMs();
    const { timeLimitMs = Number.POSITIVE_INFINITY } = this.#limits;
    return timeLimitMs - (nowMs - (this.#waitsSinceMs ?? nowMs));
  }

  /**
   * Records that the next attempt should avoid a node. Returns whether the error redirects to a
   * leader.
   */
  #avoid(address: string, error: LogError): boolean {
    const { endpoints } = this.#context;
    const { leader } = error;
    const tried = this.#tried.add(address);
    if (leader !== undefined) endpoints.add(leader);
    if (endpoints.addresses.every((one) => tried.has(one))) tried.clear();
    if (this.#target === "leader") return endpoints.leaderFailed(address, error);
    this.#namedLeader = endpoints.addresses.find((one) => one === leader && !tried.has(one));
    endpoints.avoid(address);
    return false;
  }

  /**
   * Tracks the nodes that answer CORRUPT. Returns true if no node is left that could serve the
   * call.
   */
  #noteCorruption(address: string, error: LogError): boolean {
    const { leader } = error;
    const { clock, endpoints } = this.#context;
    const corrupt = this.#corruptSinceMs;
    const nowMs = clock.nowMs();
    if (causeOf(error) === "node") {
      corrupt.getOrInsert(address, nowMs);
      return this.#hasAskedForMembers && endpoints.addresses.every((one) => corrupt.has(one));
    }
    corrupt.delete(address);
    return leader !== undefined && nowMs - (corrupt.get(leader) ?? nowMs) >= HANDOVER_MS;
  }

  /**
   * Returns the error for a caller that has timed out or aborted. `address` is the node whose
   * answer the caller was waiting for, if any.
   */
  #interrupted(address: string | undefined, signal: AbortSignal): LogError {
    const end = LogError.from(signal.reason);
    // After a timeout, the client avoids the node that did not answer. Otherwise a next call with a
    // short timeout would spend all its time on that node again, and never try another.
    if (address !== undefined && end.code === "TIMEOUT") this.#avoid(address, end);
    return abandonedCallError(end, this.#last, this.#elapsedMs);
  }
}

/** Whether waiting for the cluster can help a named producer that got this error. */
export function isOutage(error: LogError): boolean {
  return (
    isTransient(error) && error.code !== "CLUSTER_MISMATCH" && error.code !== "PRODUCER_FENCED"
  );
}
