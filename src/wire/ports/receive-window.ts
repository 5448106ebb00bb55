import type { Http2Session } from "node:http2";

/** The window with which HTTP/2 begins. */
const LEAST_BYTES = 65_535;

/**
 * Keeps the receive window of a connection at the number of bytes that arrive in one second. Node
 * reads nothing while a write is blocked, so a sender that is allowed to write megabytes to a slow
 * link would hear no answer for many seconds.
 */
export class ReceiveWindow {
  readonly #session: Pick<Http2Session, "setLocalWindowSize">;
  readonly #maxBytes: number;
  #bytes = LEAST_BYTES;

  constructor(session: Pick<Http2Session, "setLocalWindowSize">, maxBytes: number) {
    this.#session = session;
    this.#maxBytes = maxBytes;
  }

  /**
   * Shrinks the window only on a slow link. Otherwise a low rate just means that little is sent.
   */
  fit(bytesPerSecond: number, isSlow: boolean): void {
    const kept = isSlow ? this.#bytes / 2 : this.#bytes;
    const bytes = Math.floor(Math.min(this.#maxBytes, Math.max(LEAST_BYTES, kept, bytesPerSecond)));
    if (bytes !== this.#bytes) this.#session.setLocalWindowSize(bytes);
    this.#bytes = bytes;
  }
}
