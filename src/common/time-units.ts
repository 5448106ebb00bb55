// Balsa counts times in milliseconds since 1970. Other programs count seconds or microseconds, and
// such a number is a valid time too, only in January 1970 or in 50 000 years.

/** Names the unit in which a number is a time of this century, unless that is milliseconds. */
export function otherUnitOf(time: number): "seconds" | "microseconds" | undefined {
  if (time >= 1e9 && time < 1e10) return "seconds";
  // Larger numbers, such as the latest Date, are a common way to say "never".
  return time >= 1e15 && time < 4e15 ? "microseconds" : undefined;
}

const YEAR_MS = 366 * 86_400_000;

/** Whether a number is a Unix time, in any unit, of the last ten years or of the next one. */
export function isRecentTime(number: number, nowMs: number): boolean {
  const isRecent = (ms: number) => ms > nowMs - 10 * YEAR_MS && ms < nowMs + YEAR_MS;
  return number >= 1e9 && [number * 1000, number, number / 1000].some(isRecent);
}
