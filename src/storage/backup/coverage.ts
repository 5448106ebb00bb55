import type { Manifest } from "../compaction/manifest.ts";
import { type OffsetRange, rangesIn } from "../log-layout.ts";
import type { BackupPosition } from "./backup-folder.ts";

/** How a copy of a log begins. Its segments follow `start` without a gap. */
export interface CopyStart {
  /** The position before the first segment. */
  readonly start: BackupPosition;
  /** The list of the compacted files, which hold records before `start`. */
  readonly manifest: Manifest | undefined;
}

/** A copy has no remote part, so it can lack only one range, which begins at the log start. */
function gapIn({ manifest, start }: CopyStart, logStartOffset: number): OffsetRange | undefined {
  return rangesIn({ logStartOffset, start, compacted: manifest }, "unlocated")[0];
}

/** Returns the offset before which a copy has no records. */
export function heldFrom(copy: CopyStart): number {
  return gapIn(copy, 0)?.nextOffset ?? 0;
}

/**
 * Names the records that a copy lacks of a log that begins at `logStartOffset`. Returns undefined
 * if it lacks none. Every command that makes, checks, restores or deletes a backup uses this rule.
 */
export function uncovered(copy: CopyStart, logStartOffset: number): string | undefined {
  const gap = gapIn(copy, logStartOffset);
  return gap && `the records from offset ${gap.baseOffset} to ${gap.nextOffset - 1}`;
}
