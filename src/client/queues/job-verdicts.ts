// This file has the errors that a job handler throws to postpone its job or to give it up.
import { invalid } from "../../common/errors.ts";
import { MAX_JOB_DELAY_MS } from "../../common/limits.ts";
import { isObjectLiteral } from "../../common/realms.ts";
import type { JobOutcome } from "../../wire/messages/log-messages.ts";
import { kindOf } from "../shown-values.ts";
import { rejectUnknownOptions } from "../usage-checks.ts";
import { thrownText } from "./thrown-text.ts";

type Verdict = Pick<JobOutcome, "giveUp" | "retryAfterMs">;

/**
 * Marks RetryLater and GiveUp. Unlike `instanceof`, a registered symbol also recognizes them if
 * they come from another installed copy of Balsa.
 */
const VERDICT = Symbol.for("balsa.jobVerdict");

/** A handler throws this to run its job again after a delay. That does not count as a failure. */
export class RetryLater extends Error {
  override name = "RetryLater";
  readonly delayMs: number;

  /**
   * @param delayMs from 0 to a year
   * @throws LogError INVALID_ARGUMENT if the delay is invalid; in a handler, this fails the job
   */
  constructor(delayMs: number, options?: { readonly cause?: unknown }) {
    const retryAfterMs = checkedDelay(delayMs);
    checkOptions("new RetryLater()", options);
    // The message omits the delay, because a queue stores only a limited number of distinct error
    // messages.
    super("put off by its handler", options);
    this.delayMs = retryAfterMs;
    mark(this, { retryAfterMs });
  }
}

/** A handler throws this to fail its job for good, however many attempts the job has left. */
export class GiveUp extends Error {
  override name = "GiveUp";

  /** @param reason a text, or the error that the handler has caught */
  constructor(reason: unknown = "the handler gave up", options?: { readonly cause?: unknown }) {
    checkOptions("new GiveUp()", options);
    super(typeof reason === "string" ? reason : thrownText(reason), options);
    mark(this, { giveUp: true });
  }
}

/** Makes `error` fail its job for good, as a GiveUp does. */
export function givingUp<E extends Error>(error: E): E {
  mark(error, { giveUp: true });
  return error;
}

/** Returns what a RetryLater or a GiveUp asks for, and undefined for any other value. */
export function verdictOf(value: unknown): Verdict | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  try {
    return Object.getOwnPropertyDescriptor(value, VERDICT)?.value as Verdict | undefined;
  } catch {
    // Reading a property throws if the value is a revoked `Proxy`.
    return undefined;
  }
}

/** An error also fits the type of the options, and its other fields are no mistake. */
function checkOptions(call: string, options: unknown): void {
  if (isObjectLiteral(options)) rejectUnknownOptions(call, options, { cause: true });
}

function mark(error: Error, verdict: Verdict): void {
  Object.defineProperty(error, VERDICT, { value: verdict });
}

function checkedDelay(delayMs: unknown): number {
  if (typeof delayMs === "number" && delayMs >= 0 && delayMs <= MAX_JOB_DELAY_MS) {
    return Math.ceil(delayMs);
  }
  throw invalid(
    `the delay of RetryLater is ${kindOf(delayMs)}, not a number of milliseconds from 0 to a year`,
    "write new RetryLater(60_000), or new RetryLater(Math.max(0, time - Date.now()))",
  );
}
