import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import type { LogListener } from "../types.ts";
import { indexEntryPosition } from "./index-entry.ts";
import type { LogContents } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import type { Sealer } from "./sealer.ts";
import { isEmptyGroup, shrinkGroup, type WriteGroup } from "./write-group.ts";

/**
 * The second half of a group commit: writes and syncs the index entries of synced frames, while the
 * next group's frames are being written. Groups that arrive during a sync share the next sync.
 */
export class IndexEntryWriter {
  readonly #contents: LogContents;
  readonly #sealer: Sealer;
  readonly #halt: LogHalt;
  readonly #listener: LogListener;
  #waiting: WriteGroup[] = [];
  #writing: WriteGroup[] = [];
  /** The functions to call after the waiting groups have been written. */
  readonly #written: (() => void)[] = [];
  #run: Promise<void> | undefined;

  constructor(contents: LogContents, sealer: Sealer, halt: LogHalt, listener: LogListener) {
    this.#contents = contents;
    this.#sealer = sealer;
    this.#halt = halt;
    this.#listener = listener;
  }

  /** Queues the index entries of `group`, whose frames must be synced. */
  add(group: WriteGroup, written: (() => void) | undefined): void {
    this.#waiting.push(group);
    if (written !== undefined) this.#written.push(written);
    this.#run ??= this.#drain();
  }

  truncate(from: LogIndex): void {
    for (const group of this.#waiting) shrinkGroup(group, from);
    for (const group of this.#writing) shrinkGroup(group, from);
  }

  /** Resolves when no index entry is waiting or being written. */
  async idle(): Promise<void> {
    while (this.#run !== undefined) await this.#run;
  }

  async #drain(): Promise<void> {
    try {
      while (this.#waiting.length > 0) {
        this.#writing = this.#waiting;
        this.#waiting = [];
        const callbacks = this.#written.splice(0);
        await this.#write();
        for (const written of callbacks) written();
      }
      this.#run = undefined;
    } catch (thrown) {
      // `#run` stays set and never resolves, so that work that waits for it does not continue.
      this.#halt.failWriting(thrown);
      await new Promise<never>(() => undefined);
    }
  }

  async #write(): Promise<void> {
    const extent = extentOf(this.#writing);
    if (extent === undefined) return;

    const { segment, first, last } = extent;
    const { files } = segment;
    assert(files !== undefined, "index entries follow frames into a segment that exists");

    // An entry is recorded as committed only if it was synced here. Otherwise its loss in a power
    // failure would look like corruption, although this node never acknowledged it.
    const knownCommit = Math.min(this.#contents.knownCommit, last);
    const indexEntries = segment.indexEntries.encode(first, last, knownCommit);
    await files.index.writeAndSync([indexEntries], indexEntryPosition(segment.start, first));

    const left = extentOf(this.#writing);
    if (left === undefined) return;
    this.#contents.savedCommit = Math.max(this.#contents.savedCommit, knownCommit) as LogIndex;
    this.persisted(left.last);
  }

  /** Reports that every entry up to `index` is durable, in its segment or in the journal. */
  persisted(index: LogIndex): void {
    if (this.#halt.failed || index <= this.#contents.durable) return;
    this.#contents.durable = index;
    this.#listener.persisted({ index, term: this.#contents.terms.termAt(index) });
    this.#sealer.sealNext();
  }
}

/** Merges waiting groups into one. They always belong to one segment and are consecutive. */
function extentOf(groups: readonly WriteGroup[]): WriteGroup | undefined {
  const first = groups[0];
  if (first === undefined || isEmptyGroup(first)) return undefined;
  let last = first.last;
  for (const group of groups) {
    assert(group.segment === first.segment, "a roll waits for the old segment's index entries");
    if (!isEmptyGroup(group)) last = group.last;
  }
  return { segment: first.segment, first: first.first, last };
}
