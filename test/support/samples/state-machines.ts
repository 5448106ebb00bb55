import { buffer } from "node:stream/consumers";
import { expect } from "vitest";
import type { LogRecord, Saved, StateMachine } from "../../../src/embedding/create-node.ts";

const PADDING_BYTES = (1 << 20) - 3;

/** Keeps all words in their order, so a record that is lost or applied twice shows. */
export class Words implements StateMachine<number> {
  words: string[] = [];
  wasRestored = false;

  apply({ value }: LogRecord): number {
    const text = Buffer.from(value ?? []).toString();
    return this.words.push(text.trim());
  }

  snapshot(): Uint8Array {
    return Buffer.from(this.words.join());
  }

  restore(snapshot: Uint8Array): void {
    this.wasRestored = true;
    this.words = Buffer.from(snapshot).toString().trim().split(",");
  }
}

/** The same state with the methods for streams. Spaces make its snapshot three pieces long. */
export function streaming(state: Words): StateMachine<number, Saved> {
  return {
    apply: (record) => state.apply(record),
    snapshot: () => [Buffer.alloc(PADDING_BYTES, " "), state.snapshot()],
    restore: () => expect.unreachable("restoreChunks is called in its place"),
    restoreChunks: async (chunks) => state.restore(await buffer(chunks)),
    stateDigest: () => state.words.join(),
  };
}

export function padded(state: Words): StateMachine<number> {
  return {
    apply: (record) => state.apply(record),
    snapshot: () => Buffer.concat([Buffer.alloc(PADDING_BYTES, " "), state.snapshot()]),
    restore: (bytes) => state.restore(bytes),
  };
}

export interface StoredCount {
  count: number;
  position?: string | undefined;
}

/** Stands for a state on disk, if the restarted node gets the same `stored`. */
export function storedCounter(stored: StoredCount): StateMachine<number> {
  return {
    apply: (_: unknown, position?: string) =>
      Object.assign(stored, { count: stored.count + 1, position }).count,
    snapshot: () => Buffer.from(String(stored.count)),
    restore: () => expect.unreachable("the state is on disk"),
    stateDigest: () => String(stored.count),
    storedPosition: () => stored.position,
  };
}
