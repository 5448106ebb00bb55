import type { LogId } from "../common/log-id.ts";
import type { SpaceMarks } from "../storage/disk/reserve.ts";

/** A byte of a frame takes at most about this much space, with index entries and footers. */
const SPACE_PER_BYTE = 2;
/** With more logs than this, their shares of the kept space shrink, so that all of them fit. */
const FULL_SHARES = 100;
/** The space is checked early when the frames since the last check reach this share of the mark. */
const UNCHECKED_SHARE = 1 / 16;
/** At this share, a follower takes no more frames until that check has ended. */
const MAX_UNCHECKED_SHARE = 1 / 8;

/**
 * Divides the space below the low mark, for all logs of a node together
 * (docs/internals/crash-safety.md). The upper half is the *allowance*, with which queues and groups
 * go on, so that retention can delete what they have finished. The next quarter takes the entries
 * that were under way. The rest is for votes, trims and checkpoints.
 */
export class LowDisk {
  readonly #lowBytes: number;
  #changed: () => void = () => undefined;
  #checkDue: () => void = () => undefined;
  /** The frames since the latest check, while the disk is not low. */
  #uncheckedBytes = 0;
  /** The free space at the latest check. It is infinite while the disk is not low. */
  #measuredBytes = Number.POSITIVE_INFINITY;
  /** The space that only small entries may use. */
  #keptBytes = 0;
  #takenSinceCheck = 0;
  /** These entries still count, because the check may have come before their writes. */
  #takenBeforeCheck = 0;
  /** The bytes that each log has taken of the kept space. */
  readonly #ofKept = new Map<LogId, number>();

  constructor({ lowBytes }: SpaceMarks) {
    this.#lowBytes = lowBytes;
  }

  get isLow(): boolean {
    return Number.isFinite(this.#measuredBytes);
  }

  /** Whether the disk is low, but some of its allowance is left. */
  get hasAllowance(): boolean {
    return this.isLow && this.#freeBytes > this.#lowBytes / 2;
  }

  /** Sets the function that is called when `isLow` or `hasAllowance` changes. */
  onChange(changed: () => void): void {
    this.#changed = changed;
  }

  /** Sets the function that is called when the logs have written too much to rely on the check. */
  onCheckDue(checkDue: () => void): void {
    this.#checkDue = checkDue;
  }

  /** Takes the result of a check of the free space. */
  measured(low: boolean, freeBytes: number): void {
    const { hasAllowance, isLow } = this;
    if (low && !isLow) {
      // Another program may have taken nearly all space at once.
      this.#keptBytes = Math.min(this.#lowBytes / 4, freeBytes / 2);
      this.#ofKept.clear();
    }
    this.#measuredBytes = low ? freeBytes : Number.POSITIVE_INFINITY;
    this.#takenBeforeCheck = this.#takenSinceCheck;
    this.#takenSinceCheck = 0;
    this.#uncheckedBytes = 0;
    if (low !== isLow || this.hasAllowance !== hasAllowance) this.#changed();
  }

  /** Counts frames that a log is about to store. */
  take(bytes: number): void {
    if (!this.isLow) {
      // Another program may have filled the disk since the check.
      this.#uncheckedBytes += bytes;
      if (this.#uncheckedBytes >= UNCHECKED_SHARE * this.#lowBytes) this.#checkDue();
      return;
    }
    const { hasAllowance } = this;
    this.#takenSinceCheck += bytes;
    if (this.hasAllowance !== hasAllowance) this.#changed();
  }

  /** Whether the disk is low, but has room for these bytes outside the kept space. */
  fits(bytes: number): boolean {
    return this.isLow && this.#freeBytes - SPACE_PER_BYTE * bytes >= this.#keptBytes;
  }

  /** Returns whether a log may store these frames from its leader, and counts them if so. */
  mayReceive(logId: LogId, bytes: number, checkpointBytes = 0): boolean {
    // Frames may arrive faster than the check that they have asked for ends.
    if (!this.isLow && this.#uncheckedBytes >= MAX_UNCHECKED_SHARE * this.#lowBytes) return false;
    const counted = bytes + checkpointBytes / SPACE_PER_BYTE;
    if (this.isLow && !this.fits(counted)) {
      // Each log has a small share of its own, so that no other log can keep a trim from it.
      const ofKept = (this.#ofKept.get(logId) ?? 0) + bytes;
      const shares = Math.max(FULL_SHARES, this.#ofKept.size);
      if (ofKept > this.#lowBytes / (20 * shares)) return false;
      this.#ofKept.set(logId, ofKept);
    }
    this.take(counted);
    return true;
  }

  get #freeBytes(): number {
    return this.#measuredBytes - SPACE_PER_BYTE * (this.#takenBeforeCheck + this.#takenSinceCheck);
  }
}
