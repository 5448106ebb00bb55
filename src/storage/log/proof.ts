/**
 * What a starting node knows about a segment, apart from the frames in its `.log` file. Each of
 * these facts was written only after the frames that it covers had been synced.
 */
export interface Evidence {
  /**
   * The last entry according to the footer of a sealed segment. Undefined if there is no footer.
   */
  readonly footerLastIndex: number | undefined;
  /** The first entry of the next segment. Undefined if this segment is the newest. */
  readonly nextFirstIndex: number | undefined;
  /** The last entry that the `.index` file proves. The caller finds it with {@link countProven}. */
  readonly lastIndexed: number;
  /**
   * The node had synced the entries up to this index, and knew that they were committed. The index
   * may belong to another segment.
   */
  readonly knownCommit: number;
}

/**
 * How many frames of a segment, from its first on, the `.index` file proves to have been synced.
 *
 * The file has one slot for each frame, in the same order. A node writes a slot only when that
 * frame and all before it are synced. A crash or a bad disk may have destroyed any of the slots.
 *
 * @param isIntact whether the slot at a position from 0 to `slots - 1` passes its checksum
 */
export function countProven(slots: number, isIntact: (position: number) => boolean): number {
  let proven = slots;
  while (proven > 0 && !isIntact(proven - 1)) proven--;
  return proven;
}

/**
 * Torn or corrupt? The frame of entry `index` is missing or fails its checksum. If it was synced
 * once, it may have been acknowledged: it is corrupt, and is repaired from another node. Otherwise
 * a crash tore its write, or the segment simply ends before it, and the file is cut there.
 *
 * Where a footer or the next segment says where this segment ends, that alone decides: all entries
 * up to the end were synced, and no later one belongs here. The footer counts first. With neither,
 * each of the other two facts is a proof for the entries that it covers.
 *
 * @param index at least the first entry of the segment
 * @returns what proves that the frame was synced, in any words; `undefined` if nothing does.
 */
export function whySynced(index: number, evidence: Evidence): string | undefined {
  const { footerLastIndex, nextFirstIndex, lastIndexed, knownCommit } = evidence;
  if (footerLastIndex !== undefined) {
    return index <= footerLastIndex ? "the footer proves that it was synced" : undefined;
  }
  if (nextFirstIndex !== undefined) {
    return index < nextFirstIndex ? "the next segment proves that it was synced" : undefined;
  }
  if (index <= lastIndexed) return "its index entry proves that it was synced";
  if (index <= knownCommit) return "a later index entry knows that it was committed";
  return undefined;
}
