import { LogIndex } from "../../../common/brand.ts";

/** Keeps the entries that one follower needs after its snapshot from being deleted. */
export interface Pin {
  /** Returns the index of the last entry that the follower has, or will have with its snapshot. */
  last: () => LogIndex;
  /**
   * The size of the snapshot that the follower would need if its next entries were deleted. Keeping
   * up to that many bytes of entries is cheaper than sending the snapshot.
   */
  worthBytes: number;
  readonly release: () => void;
}

/**
 * Keeps the parts of the log that followers need from the start of a snapshot's transfer until they
 * have caught up. A follower continues with the entries after its snapshot, and would need another
 * snapshot if they were deleted by then. A pin is dropped when it keeps too much.
 */
export class TransferPins {
  readonly #maxBytes: (worthBytes: number) => number;
  readonly #pins = new Set<Pin>();

  /**
   * @param maxBytes returns how many bytes of entries may be kept for one follower, given the size
   * of the snapshot that the follower would need without them
   */
  constructor(maxBytes: (worthBytes: number) => number) {
    this.#maxBytes = maxBytes;
  }

  /** The lowest pinned index, or undefined if nothing is pinned. */
  get pinnedFrom(): LogIndex | undefined {
    if (this.#pins.size === 0) return undefined;
    return LogIndex(Math.min(...[...this.#pins].map((pin) => pin.last())) + 1);
  }

  /** Keeps all entries after `last` from being deleted. */
  pin(last: LogIndex): Pin {
    const pin: Pin = { last: () => last, worthBytes: 0, release: () => this.#pins.delete(pin) };
    this.#pins.add(pin);
    return pin;
  }

  /**
   * Returns the last entry that may be deleted. That is `upTo` if no entry up to it is pinned.
   * @param bytesFrom returns the size of the log from an index to `upTo`
   */
  allowed(upTo: LogIndex, bytesFrom: (from: LogIndex) => number): LogIndex {
    let allowed: LogIndex = upTo;
    for (const pin of this.#pins) {
      const last = pin.last();
      if (last >= upTo) continue;
      if (bytesFrom(LogIndex(last + 1)) > this.#maxBytes(pin.worthBytes)) pin.release();
      else if (last < allowed) allowed = last;
    }
    return allowed;
  }
}
