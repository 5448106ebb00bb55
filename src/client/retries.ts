// This file decides for all loops of the client whether to try again, where, and when.
import { DoublingDelay } from "../common/doubling-delay.ts";
import { copyError, type ErrorCode, LogError } from "../common/errors.ts";
import type { Clock, Random, Scheduler } from "../common/ports.ts";
import { sleep, within } from "../common/scope.ts";
import { shownOption } from "./append-arguments.ts";
import type { Endpoints } from "./endpoints.ts";
import type { LogBinding } from "./log-binding.ts";
import type { RetryBudget } from "./retry-budget.ts";

/** Options for retries. Each retry follows a random delay from 0 to a limit that doubles. */
export interface RetryOptions {
  /**
   * A call that has no `timeoutMs` of its own gives up after this long. Default 30 000. A running
   * worker has this limit only if it is given.
   */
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
  /** How long a running worker waits for a leader, unless it has a limit of its own. */
  readonly maxOutageMs: number;
  readonly initialMs: number;
  readonly maxMs: number;
}

/** @throws LogError INVALID_ARGUMENT */
export function retryPolicy(options: RetryOptions | false | undefined): RetryPolicy {
  const { maxElapsedMs = 30_000, initialMs = 20, maxMs = 500 } = options || {};
  for (const [name, value] of Object.entries({ maxElapsedMs, initialMs, maxMs }))
    if (!(value >= 0))
      throw new LogError("INVALID_ARGUMENT", `retry.${name} is ${shownOption(value)}`, {
        hint: "give milliseconds, 0 or more",
      });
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

  /** Returns to the shortest delays, after a success. */
  reset(): void {
    this.#ceiling.reset();
  }
}

/**
 * Where the cause of each error lies:
 * - `call`: in the call or in what the log says, so every node would give the same answer.
 * - `node`: in the data of one node, so only another node can help.
 * - `moment`: in a state that may pass.
 */
const CAUSES: Readonly<Record<ErrorCode, "call" | "node" | "moment">> = {
  EXPECTATION_FAILED: "call",
  INVALID_ARGUMENT: "call",
  LOG_EXISTS: "call",
  LOG_NOT_FOUND: "call",
  OFFSET_BEYOND_END: "call",
  OFFSET_TRIMMED: "call",
  PERMISSION_DENIED: "call",
  RECORD_TOO_LARGE: "call",
  SEQUENCE_CONFLICT: "call",
  CORRUPT: "node",
  ABORTED: "moment",
  BACKPRESSURE: "moment",
  CLOSED: "moment",
  CLUSTER_MISMATCH: "moment",
  NO_QUORUM: "moment",
  NOT_LEADER: "moment",
  STORAGE_FULL: "moment",
  TIMEOUT: "moment",
  UNAVAILABLE: "moment",
  // The leader may just know a newer stream of the same producer.
  PRODUCER_FENCED: "moment",
};

/** Whether another attempt is pointless, at any node. */
export function isFinal({ code }: LogError): boolean {
  return CAUSES[code] === "call";
}

/** Whether waiting may help a call that has already tried the other nodes. */
export function mayPass({ code }: LogError): boolean {
  return CAUSES[code] === "moment";
}

/**
 * Returns the error for a caller that stops waiting. After a timeout it is the last failure, if
 * there is one, because that says more than the timeout does.
 */
export function gaveUp(end: LogError, last: LogError | undefined, elapsedMs?: number): LogError {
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
  /** All calls to nodes go through this binding. */
  readonly binding: LogBinding;
  readonly policy: RetryPolicy;
  /** All logs of the client share it. */
  readonly retryBudget: RetryBudget;
  /** Asks a node for the addresses of the members, and resolves with whether it has answered. */
  readonly learnMembers: (address: string) => Promise<boolean>;
}

interface RetryLimits {
  /** Ends the retries when they have failed for this long. A call has its signal instead. */
  readonly patienceMs?: number;
  /** No pause is longer than this, whatever a node asks for. */
  readonly maxPauseMs?: number;
}

/**
 * An election takes a few tenths of a second, and those of many logs take turns for seconds.
 * Doubling pauses would outlast them. So for this long, a search for the leader pauses for at most
 * a share of the time that it has taken.
 */
const ELECTION_MS = 5000;
const ELECTION_PAUSE_SHARE = 0.1;
/** The limit of the pauses while that share is less. */
const ELECTION_PAUSE_MS = 50;
/** A loop waits for the budget as long as it has failed so far, but within these limits. */
const MIN_BUDGET_WAIT_MS = 1000;
export const MAX_BUDGET_WAIT_MS = 5000;
/** A leader that reports corruption for this long is not going to be replaced. */
const HANDOVER_MS = 5000;
/** A stream that lasts this long counts as served, so its failure starts a new series. */
export const SETTLED_MS = 1000;

/** These errors say only that a node was the wrong one to ask. */
const WRONG_NODE: ReadonlySet<ErrorCode> = new Set(["NOT_LEADER", "TIMEOUT", "UNAVAILABLE"]);

/** One series of attempts. The loop makes each attempt at {@link address}, and reports failures. */
export class Retries {
  readonly #context: RetryContext;
  readonly #target: "leader" | "member";
  #limits: RetryLimits;
  readonly #backoff: Backoff;
  /** The time at which the series began. After a success, the next failure begins it. */
  #sinceMs: number | undefined;
  /** The time from which `patienceMs` counts. */
  #waitsSinceMs: number | undefined;
  #last: LogError | undefined;
  /** True if the last error named another leader, which is tried without a pause. */
  #isRedirected = false;
  /** The nodes whose latest answer was `CORRUPT`, each with the time of its first such answer. */
  readonly #corruptSinceMs = new Map<string, number>();
  #hasAskedForMembers = false;
  /**
   * The nodes that have failed in this round. All loops of a client share its choice of a member,
   * so without this, the others could send a loop back to the same node every time.
   */
  readonly #tried = new Set<string>();
  /** The leader that a member has named when it refused a read. It needs no other node's answer. */
  #named: string | undefined;
  /** True from a pause until a node serves the loop. */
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
    return this.#named ?? endpoints.anyMember(this.#tried);
  }

  /** The failure that best explains why the attempts do not succeed. */
  get last(): LogError | undefined {
    return this.#last;
  }

  /**
   * Handles a failed attempt, and waits until the next one is due.
   * @param address the node that has failed, or undefined if the loop does not choose its node
   * @throws LogError the last real error, if there is to be no further attempt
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
    // A pause is not skipped twice in a row, because two nodes may name each other.
    this.#isRedirected =
      address !== undefined && this.#leave(address, error) && !this.#isRedirected;
    const isHopeless = address !== undefined && this.#noteCorruption(address, error);
    const explainsLess = this.#corruptSinceMs.size > 0 && WRONG_NODE.has(error.code);
    if (!explainsLess) this.#last = error;
    if (!policy.enabled || isFinal(error)) return error;
    if (isHopeless) return this.#last;
    if (this.#patienceLeftMs > 0) return undefined;
    const waitedMs = nowMs - this.#waitsSinceMs;
    return gaveUp(new LogError("TIMEOUT", "no node serves the call"), this.#last, waitedMs);
  }

  /** Waits until the attempt after this error is due, or the signal aborts. Never rejects. */
  async pause({ retryAfterMs = 0 }: LogError, signal: AbortSignal): Promise<void> {
    const { binding, learnMembers, retryBudget, scheduler } = this.#context;
    const [corrupt] = this.#corruptSinceMs.keys();
    if (corrupt !== undefined && !this.#hasAskedForMembers) {
      // A new client knows only the endpoints that it was given.
      await within(signal, learnMembers(corrupt)).catch(() => undefined);
      this.#hasAskedForMembers = true;
    }
    this.#isRetrying = true;
    // A named leader is likely to serve the loop, so only the node's own wish delays the attempt.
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
      Math.max(0, this.#patienceLeftMs),
    );
    await retryBudget.turn({ log: binding.name, isLasting, maxWaitMs }, signal);
  }

  /** Records that a node has accepted an attempt. If that was a retry, other loops may follow. */
  accepted(): void {
    if (this.#isRetrying) this.#context.retryBudget.succeeded();
    this.#isRetrying = false;
  }

  /** Begins a new series, because a node has served the loop. */
  reset(): void {
    this.renewPatience();
    this.#sinceMs = undefined;
    this.#backoff.reset();
    this.#isRedirected = false;
    this.#last = undefined;
    this.#corruptSinceMs.clear();
    this.#tried.clear();
    this.#named = undefined;
  }

  /** Restarts the time limit, because a node has accepted the loop, if only briefly. */
  renewPatience(): void {
    this.#waitsSinceMs = undefined;
  }

  /** Replaces the time limit. The new one counts from the next failure. */
  setPatience(patienceMs: number): void {
    this.#limits = { ...this.#limits, patienceMs };
    this.renewPatience();
  }

  get #elapsedMs(): number {
    return this.#sinceMs === undefined ? 0 : this.#context.clock.nowMs() - this.#sinceMs;
  }

  get #patienceLeftMs(): number {
    const nowMs = this.#context.clock.nowMs();
    const { patienceMs = Number.POSITIVE_INFINITY } = this.#limits;
    return patienceMs - (nowMs - (this.#waitsSinceMs ?? nowMs));
  }

  /** Turns the client away from a node, and returns whether the error names another leader. */
  #leave(address: string, error: LogError): boolean {
    const { endpoints } = this.#context;
    const { leader } = error;
    const tried = this.#tried.add(address);
    if (leader !== undefined) endpoints.add(leader);
    if (endpoints.addresses.every((one) => tried.has(one))) tried.clear();
    if (this.#target === "leader") return endpoints.leaderFailed(address, error);
    this.#named = leader === undefined || tried.has(leader) ? undefined : leader;
    endpoints.avoid(address);
    return false;
  }

  /** Returns whether corruption has stopped every node that could serve the call. */
  #noteCorruption(address: string, { code, leader }: LogError): boolean {
    const { clock, endpoints } = this.#context;
    const corrupt = this.#corruptSinceMs;
    const nowMs = clock.nowMs();
    if (CAUSES[code] === "node") {
      corrupt.set(address, corrupt.get(address) ?? nowMs);
      return this.#hasAskedForMembers && endpoints.addresses.every((one) => corrupt.has(one));
    }
    corrupt.delete(address);
    return leader !== undefined && nowMs - (corrupt.get(leader) ?? nowMs) >= HANDOVER_MS;
  }

  /** Returns the error for a caller that has stopped waiting, perhaps for the node at `address`. */
  #interrupted(address: string | undefined, signal: AbortSignal): LogError {
    const end = LogError.from(signal.reason);
    // Otherwise all calls with a short time limit would end at the same silent node.
    if (address !== undefined && end.code === "TIMEOUT") this.#leave(address, end);
    return gaveUp(end, this.#last, this.#elapsedMs);
  }
}
