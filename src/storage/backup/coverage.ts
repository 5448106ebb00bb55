import type { Manifest } from "../compaction/manifest.ts";
import type { BackupPosition } from "./backup-folder.ts";

/** How a copy of a log begins. Its segments follow `start` without a gap. */
export interface CopyStart {
  /** The position before the first segment. */
  readonly start: BackupPosition;
  /** The list of the compacted files, which hold records before `start`. */
  readonly manifest: Manifest | undefined;
}

/** Returns the offset before which a copy has no records. */
export function heldFrom({ manifest, start }: CopyStart): number {
  return manifest?.logStartOffset ?? start.offset;
}

/**
 * Names the records that a copy lacks of a log that begins at `logStartOffset`. Returns undefined
 * if it lacks none. Every command that makes, checks, restores or deletes a backup uses this rule.
 */
export function uncovered(copy: CopyStart, logStartOffset: number): string | undefined {
  const first = heldFrom(copy);
  if (first <= logStartOffset) return undefined;
  return `the records from offset ${logStartOffset} to ${first - 1}`;
}
