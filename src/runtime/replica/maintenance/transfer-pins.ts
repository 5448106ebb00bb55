import { LogIndex } from "../../../common/brand.ts";

/**
 * The parts of the log that transfers still need: a follower continues after the snapshot, and
 * would need another one if those entries were deleted by then. A pin ends when it keeps more than
 * `maxBytes`, which may change.
 */
export class TransferPins {
  readonly #maxBytes: () => number;
  /** Each pins the log from this index on. */
  readonly #pins = new Set<{ readonly from: LogIndex }>();

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes;
  }

  /** The lowest pinned index; absent: nothing is pinned. */
  get pinnedFrom(): LogIndex | undefined {
    let lowest: LogIndex | undefined;
    for (const { from } of this.#pins) if (lowest === undefined || from < lowest) lowest = from;
    return lowest;
  }

  /** Pins everything after `last`. @returns a function that ends the pin */
  pin(last: LogIndex): () => void {
    const pin = { from: LogIndex(last + 1) };
    this.#pins.add(pin);
    return () => void this.#pins.delete(pin);
  }

  /**
   * The last entry that may be deleted, which is `upTo` where nothing before it is pinned.
   * @param bytesFrom the size of the log from an index to `upTo`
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
