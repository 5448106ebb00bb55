import { setMaxListeners } from "node:events";

/** Stops Node from warning of a leak when many calls listen to the same signals. */
export function allowManyListeners(...signals: readonly [AbortSignal, ...AbortSignal[]]): void {
  try {
    setMaxListeners(0, ...signals);
  } catch {
    // Node refuses the signals of jsdom and happy-dom, which have no such limit.
  }
}
