import type { Http2Session } from "node:http2";

/** The window with which HTTP/2 begins. */
const LEAST_BYTES = 65_535;

/**
 * Keeps the window of a connection at what arrives in one second. Node reads nothing while a write
 * is blocked, so a sender that may hand over megabytes to a slow link hears no answer for many
 * seconds.
 */
export class ReceiveWindow {
  readonly #session: Pick<Http2Session, "setLocalWindowSize">;
  readonly #maxBytes: number;
  #bytes = LEAST_BYTES;

  constructor(session: Pick<Http2Session, "setLocalWindowSize">, maxBytes: number) {
    this.#session = session;
    this.#maxBytes = maxBytes;
  }

  /** Only on a slow link does a low rate say more than that there is little to send. */
  fit(bytesPerSecond: number, isSlow: boolean): void {
    const kept = isSlow ? this.#bytes / 2 : this.#bytes;
    const bytes = Math.floor(Math.min(this.#maxBytes, Math.max(LEAST_BYTES, kept, bytesPerSecond)));
    if (bytes !== this.#bytes) this.#session.setLocalWindowSize(bytes);
    this.#bytes = bytes;
  }
}
