// The part of `failAt` that the simulated and the real test cluster share: its types, the checks of
// its arguments, and the object that it returns.
import { invalid, shownOption } from "../client/append-arguments.ts";
import { refuseMistakes } from "../client/mistakes.ts";
import { LogError } from "../common/errors.ts";
import { checkLogName } from "../common/log-id.ts";
import {
  type ArmedFailpoints,
  coversLog,
  FAILPOINT_ACTIONS,
  type FailpointAction,
  FailpointCounter,
  type FailpointRule,
  type Moment,
  MOMENT_NAMES,
  type MomentFacts,
  type MomentName,
  placeText,
} from "../common/moments.ts";
import { nearest } from "../common/nearest.ts";
import type { Cancel } from "../common/ports.ts";
import { deferred } from "../common/promises.ts";
import { checkDuration, DEFAULT_TIMEOUT_MS } from "./test-arguments.ts";

export interface FailpointOptions {
  /** Only this node's moments count. `"leader"` means the present leader. Default: any node. */
  readonly node?: string | undefined;
  /** Only this log's moments count. A topic's name covers all its partitions. Default: any log. */
  readonly log?: string | undefined;
  /** The number of occurrences that pass before the failpoint fires. Default 0. */
  readonly skip?: number | undefined;
  /** What happens to the node. Default `kill`. */
  readonly action?: FailpointAction | undefined;
  /** How long `reached` waits, counted from when it is first awaited. Default 30 000. */
  readonly timeoutMs?: number | undefined;
}

/** Where a failpoint has fired, and the facts of its moment. */
export type Reached<Name extends MomentName = MomentName> = {
  readonly moment: Name;
  readonly node: string;
  readonly log: string;
} & MomentFacts[Name];

/** A fault that waits for its moment. It fires once. */
export interface Failpoint<Name extends MomentName = MomentName> {
  /**
   * Resolves when the action has happened. If it rejects, the failpoint is disarmed.
   * @throws LogError TIMEOUT | CLOSED | ABORTED
   */
  readonly reached: Promise<Reached<Name>>;
  /** Disarms the failpoint, unless it has fired. */
  cancel(): void;
}

const OPTIONS = { node: true, log: true, skip: true, action: true, timeoutMs: true } as const;

/**
 * Checks the arguments of `failAt`. The cluster must still check the node, or resolve `"leader"`.
 * @throws LogError INVALID_ARGUMENT
 */
export function failpointRule(
  moment: MomentName,
  options: FailpointOptions = {},
): FailpointRule & { readonly timeoutMs: number } {
  checkMoment(moment);
  refuseMistakes("cluster.failAt()", options, OPTIONS);
  const { action = "kill", log, node, skip = 0, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  if (!FAILPOINT_ACTIONS.includes(action))
    throw invalid(
      `the action is ${shownOption(action)}`,
      `give one of ${FAILPOINT_ACTIONS.join(", ")}`,
    );
  if (!Number.isSafeInteger(skip) || skip < 0)
    throw invalid(`skip is ${shownOption(skip)}`, "give a whole number, 0 or more");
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

/** Guesses by the last word first, because `append.synced` is spelt most like `append.stamped`. */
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
  /** Called whenever `reached` is awaited. The simulated cluster lets time pass meanwhile. */
  wait?<T>(what: string, reached: Promise<T>): Promise<T>;
  /** Called when the failpoint fires. `reached` waits for the result. */
  fired(moment: Moment, rule: FailpointRule): void | Promise<void>;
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
    const result = deferred<Reached<Name>>();
    // A test need not await `reached`.
    result.promise.catch(() => undefined);
    let cancelTimer: Cancel | undefined;
    const giveUp = (code: LogError["code"], when: string): void => {
      // A real node may have reached the moment just now, and then `disarm` fires the failpoint.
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
 * Makes `failAt(…).reached` throw. Without this, a JavaScript test that forgets an `await` would
 * wait for undefined, and pass.
 */
export function needingAwait<T>(arming: Promise<T>): Promise<T> {
  return Object.defineProperty(arming, "reached", {
    get() {
      throw invalid(
        "failAt returns a promise",
        "write const crash = await cluster.failAt(…), and later await crash.reached",
      );
    },
  });
}

/** A promise that notices when it is awaited, and then follows the result of `awaited`. */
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
