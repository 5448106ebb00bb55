import {
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerRecordCountAt,
  viewOf,
} from "../../common/frame.ts";
import type { TailResponse } from "../../wire/messages/log-messages.ts";
import type { ClientContext } from "../connection/calls.ts";

/** The small arrays of a reader share this much memory, and the large ones as much again. */
const BUDGET_BYTES = 24 * 1024 * 1024;
/** The memory that an unpacked record takes besides its bytes. */
const RECORD_OVERHEAD_BYTES = 600;
/** A stream reads ahead while its records wait for the program. Only this many may do so. */
const MAX_WAITING_STREAMS = 16;
/** While partitions wait for room, the oldest holder loses its array this often. */
const EVICT_EVERY_MS = 1000;

/** The room for the records of one partition. It is disposed of when the program has taken them. */
export interface Claim extends Disposable {
  /** Resolves when the records may be unpacked. It is undefined if they need not wait. */
  readonly granted: Promise<void> | undefined;
  /** If true, the partition must close its stream, and open another after these records. */
  readonly closesStream: boolean;
}

interface LargeArray {
  readonly bytes: number;
  readonly grant: () => void;
  readonly evict: (() => void) | undefined;
}

/**
 * Bounds what a tail or a group reads ahead in all its partitions. The size of a message is no such
 * bound, because a node sends whole batches, and short records take far more memory than bytes.
 */
export class ReadBudget {
  readonly #topic: ClientContext;
  readonly #mayWait: boolean;
  /** The oldest comes first. */
  readonly #held = new Set<LargeArray>();
  readonly #waiting = new Set<LargeArray>();
  #streams = 0;
  #isEvicting = false;

  /** @param mayWait false if the reader needs the records of all partitions at once */
  constructor(topic: ClientContext, { mayWait = true } = {}) {
    this.#topic = topic;
    this.#mayWait = mayWait;
  }

  /**
   * Claims room for the records of messages. Returns undefined if they have none.
   * @param evict makes the holder drop the records and dispose of the claim
   */
  claim(messages: readonly TailResponse[], evict: (() => void) | undefined): Claim | undefined {
    const bytes = messages.reduce((sum, { frames }) => sum + unpackedBytes(frames), 0);
    if (bytes === 0) return undefined;

    const closesStream = this.#streams >= MAX_WAITING_STREAMS;
    if (!closesStream) this.#streams++;

    const isLarge = this.#mayWait && bytes > BUDGET_BYTES / this.#topic.binding.partitions;
    const { promise, resolve: grant } = Promise.withResolvers<void>();
    const array = { bytes, grant, evict };
    if (isLarge) {
      this.#waiting.add(array);
      this.#admit();
    }

    const dispose = (): void => {
      if (!closesStream) this.#streams--;
      if (this.#held.delete(array) || this.#waiting.delete(array)) this.#admit();
    };
    return { granted: isLarge ? promise : undefined, closesStream, [Symbol.dispose]: dispose };
  }

  #admit(): void {
    for (const array of this.#waiting) {
      const heldBytes = this.#held.values().reduce((sum, { bytes }) => sum + bytes, 0);
      if (heldBytes > 0 && heldBytes + array.bytes > BUDGET_BYTES) return this.#evictLater();
      this.#waiting.delete(array);
      this.#held.add(array);
      array.grant();
    }
  }

  /** A group's partition whose handler hangs must not keep the others waiting. */
  #evictLater(): void {
    if (this.#isEvicting) return;
    this.#isEvicting = true;
    this.#topic.background.after(EVICT_EVERY_MS, () => {
      this.#isEvicting = false;
      const [oldest] = this.#held;
      if (this.#waiting.size > 0) oldest?.evict?.();
    });
  }
}

/** Trusts the headers, because the frames are verified when they are unpacked. */
function unpackedBytes(frames: Uint8Array): number {
  const view = viewOf(frames);
  let records = 0;
  for (let at = 0; at + FRAME_HEADER_BYTES <= frames.length; at += frameLengthAt(view, at)) {
    records += headerRecordCountAt(view, at);
  }
  return records === 0 ? 0 : frames.length + records * RECORD_OVERHEAD_BYTES;
}
