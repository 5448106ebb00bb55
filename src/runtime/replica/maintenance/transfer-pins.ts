import { LogIndex } from "../../../common/brand.ts";

/**
 * Keeps the parts of the log that snapshot transfers still need. A follower continues with the
 * entries after its snapshot, and would need another snapshot if they were deleted by then. A pin
 * is dropped when it keeps more than `maxBytes()`.
 */
export class TransferPins {
  readonly #maxBytes: () => number;
  /** Each pin keeps the log from its index on. */
  readonly #pins = new Set<{ readonly from: LogIndex }>();

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes;
  }

  /** The lowest pinned index, or undefined if nothing is pinned. */
  get pinnedFrom(): LogIndex | undefined {
    let lowest: LogIndex | undefined;
    for (const { from } of this.#pins) if (lowest === undefined || from < lowest) lowest = from;
    return lowest;
  }

  /** Pins all entries after `last`, and returns a function that removes the pin. */
  pin(last: LogIndex): () => void {
    const pin = { from: LogIndex(last + 1) };
    this.#pins.add(pin);
    return () => void this.#pins.delete(pin);
  }

  /**
   * Returns the last entry that may be deleted. That is `upTo` if no entry up to it is pinned.
   * @param bytesFrom returns the size of the log from an index to `upTo`
   */
  allowed(upTo: LogIndex, bytesFrom: (from: LogIndex) => number): LogIndex {
    let allowed: LogIndex = upTo;
    for (const pin of this.#pins) {
      if (pin.from > upTo) continue;
      if (bytesFrom(pin.from) > this.#maxBytes()) this.#pins.delete(pin);
      else if (pin.from <= allowed) allowed = LogIndex(pin.from - 1);
    }
    return allowed;
  }
}
