/** A delay that doubles with each use, from `firstMs` up to `maxMs`. */
export class DoublingDelay {
  readonly #firstMs: number;
  readonly #maxMs: number;
  #currentMs: number;

  constructor(firstMs: number, maxMs: number) {
    this.#firstMs = Math.min(firstMs, maxMs);
    this.#maxMs = maxMs;
    this.#currentMs = this.#firstMs;
  }

  /** The delay that {@link next} will return. */
  get currentMs(): number {
    return this.#currentMs;
  }

  /** Returns the current delay in milliseconds, and doubles it for the next call. */
  next(): number {
    const delayMs = this.#currentMs;
    this.#currentMs = Math.min(2 * delayMs, this.#maxMs);
    return delayMs;
  }

  /** Skips to the longest delay, for a failure that will not pass soon. */
  exhaust(): void {
    this.#currentMs = this.#maxMs;
  }

  /** Returns to the first delay. */
  reset(): void {
    this.#currentMs = this.#firstMs;
  }
}
