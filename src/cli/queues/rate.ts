// This file reads and writes the rate limit of a queue, such as `10/s` or `500/15m`.
import type { QueueRate } from "../../client/index.ts";
import { MAX_RATE_JOBS, MAX_RATE_PERIOD_MS } from "../../common/limits.ts";
import {
  formatDuration,
  InvalidValue,
  parseDurationMs,
  quoted,
} from "../../common/text/quantity.ts";

/**
 * Parses a rate limit such as `10/s`, or `off`.
 * @throws InvalidValue
 */
export function parseRate(text: string): QueueRate | "off" {
  if (text === "off") return text;

  const [, count, period] = /^(\d+)\/(.+)$/.exec(text.trim()) ?? [];
  if (count === undefined || period === undefined) {
    throw new InvalidValue(`${quoted(text)} is not a rate such as 10/s, 1/2s or 500/15m, nor off`);
  }

  const jobs = Number(count);
  if (jobs === 0) {
    throw new InvalidValue(
      `${quoted(text)} lets no job start: pause the queue, or give off for no limit`,
    );
  }
  if (jobs > MAX_RATE_JOBS) {
    throw new InvalidValue(`${quoted(text)} has more than ${MAX_RATE_JOBS} jobs`);
  }

  const perMs = parseDurationMs(/^[a-z]/i.test(period) ? `1${period}` : period);
  if (perMs < 1 || perMs > MAX_RATE_PERIOD_MS) {
    throw new InvalidValue(
      `${quoted(text)} needs a time from 1ms to ${formatDuration(MAX_RATE_PERIOD_MS)}`,
    );
  }
  return { jobs, perMs };
}

export function rateText({ jobs, perMs }: QueueRate): string {
  return `${jobs}/${formatDuration(perMs).replace(/^1(?=[a-z])/, "")}`;
}
