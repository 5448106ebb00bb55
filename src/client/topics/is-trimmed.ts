import type { ClientContext } from "../connection/calls.ts";
import { startOffset } from "../reading/positions.ts";

/** A broken partition delays a new group or queue in partition 0 by this long. */
const TIMEOUT_MS = 2000;

/**
 * Returns whether one of the partitions that answer begins above offset 0. If none does, a new
 * group or queue that begins at the start need not be told from one that finds new partitions.
 */
export async function isTrimmed(
  partitions: readonly ClientContext[],
  signal: AbortSignal,
): Promise<boolean> {
  const starts = partitions.map((one) =>
    startOffset(one, "start", { signal, timeoutMs: TIMEOUT_MS }).catch(() => 0),
  );
  return (await Promise.all(starts)).some((start) => start > 0);
}
