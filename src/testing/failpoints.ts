// The part of `failAt` that the simulated and the real test cluster share: its types, the checks of
// its arguments, and the object that it returns.
import { shownOption } from "../client/shown-values.ts";
import { rejectUnknownOptions } from "../client/usage-checks.ts";
import { invalid, LogError } from "../common/errors.ts";
import { checkLogName } from "../common/log-id.ts";
import {
  type ArmedFailpoints,
  FAILPOINT_ACTIONS,
  type FailpointAction,
  FailpointCounter,
  type FailpointRule,
  type FailpointHit,
  MOMENT_NAMES,
  type MomentFacts,
  type MomentName,
  placeText,
} from "../common/failpoints.ts";
import { coversLog } from "../common/partition-name.ts";
import { nearest } from "../common/text/nearest.ts";
import type { Cancel } from "../common/platform.ts";
import { checkDuration, DEFAULT_TIMEOUT_MS } from "./arguments.ts";

export interface FailpointOptions {
  /**
   * The failpoint fires only on this node. `"leader"` means the node that leads when `failAt` is
   * called. Default: any node.
   */
  readonly node?: string | undefined;
  /**
   * The failpoint fires only in this log. A topic's name covers all its partitions. Default: any
   * log.
   */
  readonly log?: string | undefined;
  /** How many times the failpoint is reached without firing, before it fires. Default 0. */
  readonly skip?: number | undefined;
  /** What happens to the node. Default `kill`. */
  readonly action?: FailpointAction | undefined;
  /**
   * How long the failpoint's promise `reached` waits for it to fire, counted from when the promise
   * is first awaited. Default 30 000.
   */
  readonly timeoutMs?: number | undefined;
}

/** Where a failpoint has fired, and what the node has reported there, such as an offset. */
export type Reached<Name extends MomentName = MomentName> = {
  readonly moment: Name;
  readonly node: string;
  readonly log: string;
} & MomentFacts[Name];

/** A fault that is injected once, when a node reaches a named point in its code (a moment). */
export interface Failpoint<Name extends MomentName = MomentName> {
  /**
   * Resolves when the fault has been injected. If the promise rejects, the failpoint will not fire.
   * @throws LogError TIMEOUT | CLOSED | ABORTED
   */
  readonly reached: Promise<Reached<Name>>;
  /** Disarms the failpoint, unless it has fired. */
  cancel(): void;
}

const OPTIONS = { node: true, log: true, skip: true, action: true, timeoutMs: true } as const;

/**
 * Checks the arguments of `failAt`, except the option `node`. The caller must check that the node
 * exists, or replace `"leader"` by the leader's name.
 * @throws LogError INVALID_ARGUMENT
 */
export function failpointRule(
  moment: MomentName,
  options: FailpointOptions = {},
): FailpointRule & { readonly timeoutMs: number } {
  checkMoment(moment);
  rejectUnknownOptions("cluster.failAt()", options, OPTIONS);

  const { action = "kill", log, node, skip = 0, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  if (!FAILPOINT_ACTIONS.includes(action)) {
    throw invalid(
      `the action is ${shownOption(action)}`,
      `give one of ${FAILPOINT_ACTIONS.join(", ")}`,
    );
  }
  if (!Number.isSafeInteger(skip) || skip < 0) {
    throw invalid(`skip is ${shownOption(skip)}`, "give a whole number, 0 or more");
  }
  if (log !== undefined) checkLogName(log);
  checkDuration("timeoutMs", timeoutMs);

  return { moment, node, log, skip, action, timeoutMs };
}

/** @throws LogError INVALID_ARGUMENT */
export function checkMoment(moment: MomentName): void {
  if (MOMENT_NAMES.includes(moment)) return;
  const meant = typeof moment === "string" ? meantBy(moment) : undefined;
  const guess = meant === undefined ? "" : `did you mean ${meant}? `;
  throw invalid(
    `there is no moment ${JSON.stringify(moment)}`,
    `${guess}the moments are ${MOMENT_NAMES.join(", ")}`,
  );
}

/**
 * Returns the valid names that the user may have meant by a wrong one. It first looks for names
 * with the same ending, because by spelling alone, `append.synced` would suggest `append.stamped`
 * instead of `append.leaderSynced`.
 */
function meantBy(given: string): string | undefined {
  const word = given.toLowerCase().split(".").at(-1) || given;
  const alike = MOMENT_NAMES.filter((name) => name.toLowerCase().endsWith(word));
  return word !== "" && alike.length > 0 ? alike.join(" or ") : nearest(given, MOMENT_NAMES);
}

/**
 * Refuses a failpoint for a log that does not exist, because it would never fire.
 * @throws LogError LOG_NOT_FOUND
 */
export function checkLogExists(log: string, existing: readonly string[]): void {
  if (existing.some((name) => coversLog(log, name))) return;
  const meant = nearest(log, existing);
  const guess = meant === undefined ? "" : `did you mean ${meant}? `;
  throw new LogError(
    "LOG_NOT_FOUND",
    `there is no log ${JSON.stringify(log)}: ${guess}create the log before this call, ` +
      "or leave out the option log",
  );
}

/** What a failpoint needs from its cluster. */
export interface FailpointCluster {
  readonly armed: ArmedFailpoints;
  /** Starts a timer on the cluster's clock. */
  after(ms: number, run: () => void): Cancel;
  /**
   * Called whenever a test awaits a failpoint's promise `reached`. The simulated cluster uses it to
   * advance simulated time until that promise settles.
   */
  wait?<T>(what: string, reached: Promise<T>): Promise<T>;
  /**
   * Called when a failpoint fires. If it returns a promise, the failpoint's own promise `reached`
   * resolves only after that one.
   */
  fired(hit: FailpointHit, rule: FailpointRule): void | Promise<void>;
  /** Called when a failpoint is disarmed without having fired. */
  disarmed?(): void;
}

/** Arms the failpoints of one cluster, and ends those that never fire. */
export class Failpoints {
  readonly #cluster: FailpointCluster;
  /** For each failpoint that has not fired, the function that disarms it and rejects `reached`. */
  readonly #pending = new Set<(code: LogError["code"], when: string) => void>();

  constructor(cluster: FailpointCluster) {
    this.#cluster = cluster;
  }

  arm<Name extends MomentName>(rule: FailpointRule, timeoutMs: number): Failpoint<Name> {
    const cluster = this.#cluster;
    const counter = new FailpointCounter(rule);
    const what = `the moment ${placeText(rule)}`;

    const result = Promise.withResolvers<Reached<Name>>();
    // This prevents an unhandled rejection if the test never awaits the failpoint's `reached`.
    result.promise.catch(() => undefined);

    let cancelTimer: Cancel | undefined;
    const giveUp = (code: LogError["code"], when: string): void => {
      // A node may have reached the failpoint a moment ago. In that case `disarm` runs the callback
      // that was passed to `arm`, which removes `giveUp` from `#pending`. The failpoint has then
      // fired, so its promise must not be rejected.
      cluster.armed.disarm(counter);
      if (!this.#pending.delete(giveUp)) return;
      cancelTimer?.();
      cluster.disarmed?.();
      result.reject(new LogError(code, `${what} was not reached ${when}: ${counter.seen}`));
    };
    this.#pending.add(giveUp);

    cluster.armed.arm(counter, (moment) => {
      this.#pending.delete(giveUp);
      cancelTimer?.();
      const { facts, log, name, node } = moment;
      const reached = { moment: name, node, log, ...facts } as Reached<Name>;
      Promise.resolve(cluster.fired(moment, rule)).then(
        () => result.resolve(reached),
        result.reject,
      );
    });

    const reached = new WatchedPromise(() => {
      if (!this.#pending.has(giveUp)) return result.promise;
      cancelTimer ??= cluster.after(timeoutMs, () => giveUp("TIMEOUT", `within ${timeoutMs} ms`));
      return cluster.wait?.(what, result.promise) ?? result.promise;
    });
    return { reached, cancel: () => giveUp("ABORTED", "before it was cancelled") };
  }

  close(): void {
    for (const giveUp of [...this.#pending]) giveUp("CLOSED", "before the cluster was closed");
  }
}

/**
 * Makes it an error to read `.reached` on the promise that `failAt` returns. A JavaScript test that
 * forgets to await `failAt` would otherwise get undefined from `.reached`, and pass without waiting
 * for the fault.
 */
export function guardMissingAwait<T>(arming: Promise<T>): Promise<T> {
  return Object.defineProperty(arming, "reached", {
    get() {
      throw invalid(
        "failAt returns a promise",
        "write const crash = await cluster.failAt(…), and later await crash.reached",
      );
    },
  });
}

/**
 * A lazy promise. Each time it is awaited, it calls the function `awaited`, and settles like the
 * promise that this function returns.
 */
class WatchedPromise<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;
  readonly #awaited: () => Promise<T>;

  constructor(awaited: () => Promise<T>) {
    super(() => undefined);
    this.#awaited = awaited;
  }

  // oxlint-disable-next-line unicorn/no-thenable
  override then<Value = T, Other = never>(
    resolved?: ((value: T) => Value | PromiseLike<Value>) | null,
    rejected?: ((reason: unknown) => Other | PromiseLike<Other>) | null,
  ): Promise<Value | Other> {
    return this.#awaited().then(resolved, rejected);
  }
}
