import { LogError } from "../../common/errors.ts";
import type { RequestKind } from "./headers.ts";

/** Each read holds a page of text, so there are fewer reads than the connections would allow. */
const MAX_READS = 256;
/** The bytes of their bodies that all appends may hold before a large one is refused. */
export const MAX_UPLOAD_BYTES = 32 << 20;
/** The limit on a body that is held whole. */
export const MAX_WHOLE_BODY_BYTES = 16 << 20;
/** Large bodies that are held whole leave this much, or two slow senders could stop all others. */
const SPARED_BYTES = 8 << 20;
/** An append holds about one batch at a time, however long its body is. */
const MAX_HELD_BY_ONE = 1 << 20;
/** The number of connections limits what such appends hold, so they are never refused for it. */
const SMALL_BYTES = 16 << 10;

/** The place of one request. */
export interface Place {
  /**
   * Notes that the request's body has at least this many bytes.
   * @throws LogError BACKPRESSURE if `mayRefuse` is true, and the other appends hold too much.
   */
  grow(bytes: number, mayRefuse: boolean): void;
  /**
   * Notes that the request holds this many bytes at once.
   * @throws LogError BACKPRESSURE if the other appends hold too much.
   */
  hold(bytes: number): void;
  release(): void;
}

/**
 * Limits the requests for records. Each kind has its own share of the port's connections, and all
 * shares together are less than one address may use. So these requests cannot lock probes out.
 */
export class Capacity {
  /** Counts the refused requests. */
  readonly refused = { busy: 0 };
  readonly #limits: Readonly<Record<RequestKind, number>>;
  readonly #open: Record<RequestKind, number> = { appends: 0, reads: 0, "event streams": 0 };
  #heldBytes = 0;

  constructor(connections: number) {
    const fifth = Math.max(1, Math.floor(connections / 5));
    const appends = Math.max(1, Math.floor(connections / 3));
    const reads = Math.min(fifth, MAX_READS);
    this.#limits = { appends, reads, "event streams": fifth };
  }

  /** @throws LogError BACKPRESSURE if this kind has used up its share. */
  take(kind: RequestKind): Place {
    const limit = this.#limits[kind];
    if (this.#open[kind] >= limit) throw this.#refusal(`serves ${limit} ${kind} already`);

    this.#open[kind]++;
    let held = 0;
    let isReleased = false;

    const hold = (bytes: number, mayRefuse = true): void => {
      const added = bytes - held;
      if (added <= 0 || isReleased) return;
      const limitBytes = MAX_UPLOAD_BYTES - (bytes > MAX_HELD_BY_ONE ? SPARED_BYTES : 0);
      if (mayRefuse && bytes > SMALL_BYTES && this.#heldBytes + added > limitBytes) {
        throw this.#refusal(`would hold more than ${limitBytes >> 20} MiB of appends`);
      }
      held += added;
      this.#heldBytes += added;
    };

    return {
      grow: (bytes, mayRefuse) => hold(Math.min(bytes, MAX_HELD_BY_ONE), mayRefuse),
      hold,
      release: () => {
        isReleased = true;
        this.#open[kind]--;
        this.#heldBytes -= held;
      },
    };
  }

  #refusal(cause: string): LogError {
    this.refused.busy++;
    return new LogError("BACKPRESSURE", `this node ${cause}`, {
      hint: "send again a little later, or to another node",
    });
  }
}
