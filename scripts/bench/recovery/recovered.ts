export const LOGS = 60;
export const PER_SECOND = 6;
/** An append counts as served if it is acknowledged within this time. */
export const SERVED_MS = 2000;
/** A cluster that has not recovered after this time counts as one that never does. */
export const NEVER_MS = 70_000;
/**
 * A pass is one append to each log. A cluster has recovered after this many good passes in a row.
 */
export const PASSES = 2;
const ENOUGH = 0.9;

export interface Append {
  readonly sentMs: number;
  ackedMs?: number;
}

export function isServed({ sentMs, ackedMs = Infinity }: Append): boolean {
  return ackedMs - sentMs <= SERVED_MS;
}

/**
 * Returns the time of the recovery: the acknowledgement of the first append that begins `PASSES`
 * passes in each of which nine tenths of the appends are served.
 */
export function recoveredAtMs(appends: readonly Append[]): number | undefined {
  const isGoodPass = (first: number): boolean => {
    const pass = appends.slice(first, first + LOGS);
    return pass.length === LOGS && pass.filter(isServed).length >= ENOUGH * LOGS;
  };
  const passes = Array.from({ length: PASSES }, (_, at) => at * LOGS);
  return appends.find(
    (append, at) => isServed(append) && passes.every((offset) => isGoodPass(at + offset)),
  )?.ackedMs;
}
