import { LogError } from "../../common/errors.ts";
import { MAX_WHOLE_BODY_BYTES, type Place } from "./capacity.ts";

/** Small chunks are joined up to this size, because each one is an object. */
const PIECE_BYTES = 64 << 10;
const MAX_LOOSE_CHUNKS = 256;

/**
 * The body of a request that must be known before any of it is appended, because the request has a
 * digest or an `Idempotency-Key`.
 */
export class WholeBody {
  readonly #pieces: Buffer[] = [];
  readonly #place: Place;
  readonly #takeTurn: () => Promise<void>;

  /**
   * @param announcedBytes the `Content-Length`, or 0
   * @throws LogError RECORD_TOO_LARGE | BACKPRESSURE
   */
  constructor(place: Place, announcedBytes: number, takeTurn: () => Promise<void>) {
    this.#place = place;
    this.#takeTurn = takeTurn;
    this.#reserve(announcedBytes);
  }

  /** @throws LogError RECORD_TOO_LARGE | BACKPRESSURE */
  async receive(chunks: AsyncIterable<Buffer>): Promise<void> {
    const loose: Buffer[] = [];
    let [bytes, joinedBytes] = [0, 0];
    for await (const chunk of chunks) {
      this.#reserve((bytes += chunk.length));
      loose.push(chunk);
      if (bytes - joinedBytes < PIECE_BYTES && loose.length < MAX_LOOSE_CHUNKS) continue;
      this.#pieces.push(Buffer.concat(loose.splice(0)));
      joinedBytes = bytes;
    }
    if (loose.length > 0) this.#pieces.push(Buffer.concat(loose));
  }

  /** Yields the body as it was sent. Other requests are served between its pieces. */
  async *chunks(): AsyncGenerator<Buffer> {
    for (const [at, piece] of this.#pieces.entries()) {
      if (at > 0) await this.#takeTurn();
      yield piece;
    }
  }

  #reserve(bytes: number): void {
    if (bytes <= MAX_WHOLE_BODY_BYTES) return this.#place.hold(bytes);
    throw new LogError(
      "RECORD_TOO_LARGE",
      `a body with a digest or an Idempotency-Key has at most ${MAX_WHOLE_BODY_BYTES >> 20} MiB`,
      { hint: "send smaller requests; or leave the header out, and give ?producer=NAME" },
    );
  }
}
