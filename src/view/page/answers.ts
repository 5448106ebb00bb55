/** The latest result of a request. Both fields are undefined until the first answer arrives. */
export interface Answer<T> {
  readonly value?: T | undefined;
  readonly error?: string | undefined;
}

interface Slot extends Answer<unknown> {
  /** The request that was answered, and the state of the node when it was sent. */
  readonly request?: string;
  readonly stamp?: string;
  readonly askedMs: number;
  readonly isBusy: boolean;
}

/** The table of a growing log is not requested more often than this. */
const AGAIN_AFTER_MS = 1000;

/** Caches the bytes and tables that the page has requested from its source. */
export class Answers {
  readonly #changed: () => void;
  #slots = new Map<string, Slot>();

  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /**
   * Returns the latest answer to `request`. It calls `ask` if the request is new or has failed, or
   * if `stamp` shows that the answer may have changed. At most one request of each `kind` is in
   * flight.
   */
  get<T>(kind: string, request: object, stamp: string, ask: () => Promise<T>): Answer<T> {
    const text = JSON.stringify(request);
    const slot = this.#slots.get(kind);
    const known = slot?.request === text ? (slot as Answer<T>) : undefined;
    const isCurrent = known !== undefined && known.error === undefined && slot?.stamp === stamp;
    if (slot?.isBusy === true || isCurrent) return known ?? {};

    const askedMs = performance.now();
    if (known !== undefined && askedMs - (slot?.askedMs ?? 0) < AGAIN_AFTER_MS) return known;

    const slots = this.#slots;
    const settle = (answer: Answer<T>): void => {
      slots.set(kind, { ...answer, request: text, stamp, askedMs, isBusy: false });
      this.#changed();
      // The stamp may have changed by then, and nothing else would make the page ask again.
      setTimeout(this.#changed, AGAIN_AFTER_MS);
    };

    slots.set(kind, { ...slot, askedMs, isBusy: true });
    ask().then(
      (value) => settle({ value }),
      (thrown: unknown) => settle({ error: messageOf(thrown) }),
    );
    return known ?? {};
  }

  clear(): void {
    this.#slots = new Map();
  }
}

export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

/**
 * Says why a request to the page's server has failed. A TypeError from `fetch` means no connection.
 */
export function failureOf(thrown: unknown): string {
  return thrown instanceof TypeError
    ? "the program that serves the web UI has ended"
    : messageOf(thrown);
}
