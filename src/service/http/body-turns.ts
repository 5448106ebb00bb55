import { type Arrival, LARGE_APPEND_BYTES } from "../../wire/ports/arrivals.ts";
import type { PendingAppends, Release } from "../pending-appends.ts";
import type { Progress } from "./body.ts";

/** A request holds about one batch of this size at a time. */
const STRETCH_BYTES = 1 << 20;

/**
 * Lets a large body take turns with the large appends of all ports. A body may have any length, so
 * each turn is for one stretch of it.
 */
export class BodyTurns implements Disposable {
  readonly #pending: PendingAppends;
  #arrival: Arrival | undefined;

  constructor(pending: PendingAppends) {
    this.#pending = pending;
  }

  /**
   * Returns the function that slows down one pass of a decoder over the body.
   * @param grow receives the bytes that are decoded so far, and may throw to refuse the body
   */
  pace(grow: (bytes: number) => void): Progress {
    let [decodedBytes, turnEndBytes] = [0, LARGE_APPEND_BYTES];
    return async (bytes, heldBackBytes) => {
      grow(bytes);
      this.#arrival?.received(bytes - decodedBytes);
      decodedBytes = bytes;
      if (bytes <= turnEndBytes) return;

      const stretchBytes = Math.max(STRETCH_BYTES, heldBackBytes);
      turnEndBytes = bytes + stretchBytes;
      const turn = Promise.withResolvers<void>();
      this.#arrival?.end();
      this.#arrival = this.#pending.arrivals.announce(stretchBytes, turn.resolve);
      if (!this.#arrival.isAdmitted) await turn.promise;
    };
  }

  /**
   * A body that takes turns is never refused for lack of room, which would leave it half written.
   * @throws LogError BACKPRESSURE
   */
  reserveSingle(batch: Uint8Array): Release {
    const pending = this.#pending;
    return this.#arrival === undefined ? pending.reserveSingle(batch) : pending.reserve(batch);
  }

  [Symbol.dispose](): void {
    this.#arrival?.end();
  }
}
