import { getMaxListeners, setMaxListeners } from "node:events";

/** Stops Node from warning of a leak when many calls listen to the same signals. */
export function allowManyListeners(...signals: readonly [AbortSignal, ...AbortSignal[]]): void {
  try {
    setMaxListeners(0, ...signals);
  } catch {
    // Node refuses the signals of jsdom and happy-dom, which have no such limit.
  }
}

/** The number of listeners above which Node warns, unless a program sets another. */
const DEFAULT_LIMIT = 10;

/** Does the same for a program's signal, unless the program has chosen a limit for it. */
export function liftDefaultLimit(signal: AbortSignal): void {
  try {
    if (getMaxListeners(signal) === DEFAULT_LIMIT) setMaxListeners(Infinity, signal);
  } catch {
    // The signal is not one of Node's, or has no limit.
  }
}
