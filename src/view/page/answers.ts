/** What is known about a request. Both are absent until the first answer. */
export interface Answer<T> {
  readonly value?: T | undefined;
  readonly error?: string | undefined;
}

interface Slot extends Answer<unknown> {
  /** What the answer is of, and the state of the node when it was asked. */
  readonly request?: string;
  readonly stamp?: string;
  readonly askedMs: number;
  readonly isBusy: boolean;
}

/** A table of a log that grows is not asked for more often than this. */
const AGAIN_AFTER_MS = 1000;

/** What the page has asked its source for beside the scene: bytes, and tables. */
export class Answers {
  readonly #changed: () => void;
  #slots = new Map<string, Slot>();

  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /**
   * The latest answer to `request`. It is asked for when it is new, or when `stamp` says that the
   * answer may have changed. Each `kind` has one request under way at most.
   */
  get<T>(kind: string, request: object, stamp: string, ask: () => Promise<T>): Answer<T> {
    const text = JSON.stringify(request);
    const slot = this.#slots.get(kind);
    const known = slot?.request === text ? (slot as Answer<T>) : undefined;
    if (slot?.isBusy === true || (known !== undefined && slot?.stamp === stamp)) return known ?? {};
    const askedMs = performance.now();
    if (known !== undefined && askedMs - (slot?.askedMs ?? 0) < AGAIN_AFTER_MS) return known;
    const slots = this.#slots;
    const settle = (answer: Answer<T>): void => {
      slots.set(kind, { ...answer, request: text, stamp, askedMs, isBusy: false });
      this.#changed();
      // By then the stamp may have changed, while nothing else makes the page look again.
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
