import type { Log } from "../../client/index.ts";

/** Returns the offset of the first record that is younger than `ageMs`, or the end of the log. */
export async function firstYoung(log: Log, ageMs: number | null): Promise<number> {
  if (ageMs === null || ageMs > Date.now() / 2) return 0;
  // This tail yields no record. It only looks up the offset of the time.
  const empty = log.tail({ from: { timestamp: Date.now() - ageMs }, to: 0 });
  await empty[Symbol.asyncIterator]().next();
  return empty.position ?? 0;
}
