import { LogError } from "../../common/errors.ts";
import type { RemoteSegment } from "../../common/remote-segment.ts";
import { FileCorruption } from "../compaction/types.ts";

interface Loss {
  /** The message that names the lost object and the cause. */
  readonly what: string;
  /** Repeats the read that found the loss. */
  readonly retry: () => Promise<unknown>;
}

/**
 * Remembers the objects in the remote store that were found missing or corrupt, until they can be
 * read again.
 */
export class LostObjects {
  /** The lost objects, by name. The object whose read was retried longest ago comes first. */
  readonly #losses = new Map<string, Loss>();
  readonly #segments: () => readonly RemoteSegment[];

  constructor(segments: () => readonly RemoteSegment[]) {
    this.#segments = segments;
  }

  add(object: string, loss: Loss): void {
    this.#losses.delete(object);
    this.#losses.set(object, loss);
  }

  /** Returns the remote segments that are lost but still belong to the log, oldest first. */
  list(): readonly (RemoteSegment & Pick<Loss, "what">)[] {
    if (this.#losses.size === 0) return [];
    return this.#segments().flatMap((segment) => {
      const loss = this.#losses.get(segment.object);
      return loss === undefined ? [] : { ...segment, what: loss.what };
    });
  }

  /** Retries the read of one lost object, and returns whether that object is no longer lost. */
  async retryNext(): Promise<boolean> {
    const [next] = this.#losses;
    if (next === undefined) return false;

    const [object, loss] = next;
    this.add(object, loss);

    try {
      if (this.#segments().some((one) => one.object === object)) await loss.retry();
    } catch (thrown) {
      if (thrown instanceof LogError || thrown instanceof FileCorruption) return false;
      throw thrown;
    }
    return this.#losses.delete(object);
  }
}
