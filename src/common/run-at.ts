import { MAX_JOB_DELAY_MS } from "./limits.ts";

/**
 * The record header that delays a job. Its value is the earliest time at which the job may run, as
 * a decimal number of milliseconds since 1970.
 */
export const RUN_AT_HEADER = "balsa-run-at";

/** A job's delay may exceed the maximum by this much, because the producer's clock may be ahead. */
const CLOCK_TOLERANCE_MS = 3_600_000;
/**
 * A timestamp in this range is probably in seconds by mistake, because as milliseconds it would be
 * in early 1970.
 */
const SECONDS = { from: 1e9, to: 1e10 };

/**
 * Parses the value of the header `balsa-run-at`. Returns the time, or an error text if the value is
 * invalid. The error text may be stored unencrypted, so it does not quote the value.
 * @param what how the error text refers to the value
 */
export function runAtOf(
  text: string,
  nowMs: number,
  what = `the header ${RUN_AT_HEADER}`,
): number | string {
  if (!/^\d+$/.test(text)) return `${what} is not a whole number of milliseconds since 1970`;
  const timeMs = Number(text);
  if (timeMs > nowMs + MAX_JOB_DELAY_MS + CLOCK_TOLERANCE_MS) {
    return `${what} is more than a year ahead; it counts milliseconds since 1970`;
  }
  if (timeMs >= SECONDS.from && timeMs < SECONDS.to && nowMs >= 1000 * SECONDS.from) {
    return `${what} seems to count seconds; it must count milliseconds since 1970`;
  }
  return timeMs;
}
