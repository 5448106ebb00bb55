import { shownOption } from "../client/shown-values.ts";
import { invalid, LogError } from "../common/errors.ts";
import type { Scheduler } from "../common/platform.ts";
import { within } from "../common/scope.ts";
import type { StateCallOptions } from "./state-machine.ts";

const DEFAULT_TIMEOUT_MS = 30_000;

/** Returns the time limit of a call. Plain JavaScript may give the number as a string. */
export function timeoutIn(
  call: string,
  options: StateCallOptions,
  defaultMs: number = DEFAULT_TIMEOUT_MS,
): number {
  const given: unknown = options.timeoutMs ?? defaultMs;
  if (!Number.isNaN(Number(given))) return Number(given);
  throw invalid(`timeoutMs of ${call} is ${shownOption(given)}`, "give a number of milliseconds");
}

/**
 * Waits for `work`, which goes on if it takes too long.
 * @throws LogError TIMEOUT with the message from `late`
 */
export function withTimeLimit<T>(
  scheduler: Scheduler,
  timeoutMs: number,
  work: Promise<T>,
  late: () => string,
): Promise<T> {
  const ending = new AbortController();
  const cancel = scheduler.after(timeoutMs, () => ending.abort(new LogError("TIMEOUT", late())));
  return within(ending.signal, work).finally(cancel);
}
