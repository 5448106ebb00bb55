/**
 * A file with the entries from `firstIndex` to `lastIndex`. A log has no holes, so it loses only
 * whole segments, and only at its beginning. Lists of segments have the oldest first.
 */
export interface Segment {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly bytes: number;
  /** Only a `"sealed"` one is final. One that is `"active"` or `"closed"` is still written. */
  readonly state: string;
}

/**
 * How many segments a snapshot lets go (section 7). A segment may go if it is sealed, and each of
 * its entries is both covered by the snapshot and applied on this node.
 *
 * @param snapshotIndex the last entry that the snapshot covers; 0: there is no snapshot
 * @param appliedIndex the last entry that this node has applied
 */
export function countCovered(
  segments: readonly Segment[],
  snapshotIndex: number,
  appliedIndex: number,
): number {
  const upTo = Math.min(snapshotIndex, appliedIndex);
  return countFirst(segments, ({ state, lastIndex }) => state === "sealed" && lastIndex <= upTo);
}

/**
 * How many segments `retention.bytes` lets go. The setting is a promise to readers: a segment goes
 * only if the newer ones alone have at least that many bytes. The caller looks at the state.
 *
 * @param retentionBytes at least 1
 */
export function countOverLimit(segments: readonly Segment[], retentionBytes: number): number {
  let newerBytes = segments.reduce((sum, { bytes }) => sum + bytes, 0);
  return countFirst(segments, ({ bytes }) => {
    newerBytes -= bytes;
    return newerBytes >= retentionBytes;
  });
}

/**
 * How many segments no follower needs any more. A follower that lacks a deleted entry must be sent
 * a whole snapshot, so the leader keeps a segment until all of them have all of it. The caller
 * looks at the state, and limits how long a slow follower is waited for.
 *
 * @param matchIndexes for each follower that answers, the last entry that it has; may be empty
 */
export function countReplicated(
  segments: readonly Segment[],
  matchIndexes: readonly number[],
): number {
  const everywhere = Math.min(...matchIndexes);
  return countFirst(segments, ({ lastIndex }) => lastIndex <= everywhere);
}

/** How many segments come before the first that may not go. */
function countFirst(segments: readonly Segment[], mayGo: (segment: Segment) => boolean): number {
  const stays = segments.findIndex((segment) => !mayGo(segment));
  return stays < 0 ? segments.length : stays;
}
