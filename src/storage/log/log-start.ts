import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import { type CheckpointStore, isIntact } from "../snapshots/checkpoints.ts";
import type { LogStart, SegmentStatus } from "../types.ts";
import type { LogContents, Segment } from "./log-contents.ts";
import type { SealedRepair } from "./rebuild.ts";
import type { Sealer } from "./sealer.ts";
import type { PrefixRemoval, ResetRecord, SegmentFiles } from "./segment-files.ts";
import type { LogWriter } from "./writer.ts";

/**
 * Moves the start of the log, by deleting whole segments or replacing them with a snapshot. The
 * segments are removed first from memory, then from the hard state, and then from the disk. Besides
 * the term and the vote, the hard state names the first segment.
 */
export class LogStartMover {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #sealedRepair: SealedRepair;
  readonly #sealer: Sealer;
  readonly #writer: LogWriter;
  readonly #checkpoints: CheckpointStore | undefined;

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    sealedRepair: SealedRepair,
    sealer: Sealer,
    writer: LogWriter,
    checkpoints: CheckpointStore | undefined,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#sealedRepair = sealedRepair;
    this.#sealer = sealer;
    this.#writer = writer;
    this.#checkpoints = checkpoints;
  }

  /** Implements `WriteAheadLog.truncatePrefix`. */
  async truncate(
    to: LogIndex,
    recorded: PrefixRemoval,
    halfway?: () => void,
  ): Promise<readonly SegmentStatus[]> {
    assert(
      to <= this.#files.lastIncludedIndex(recorded),
      "only what a durable snapshot covers may be deleted",
    );

    const gone = this.#drop(this.#countDeletable(to));
    await this.#removeFiles(gone, recorded, halfway);
    return gone.map((segment) => segment.status());
  }

  /** Counts the segments up to `to` that may go. The log must then begin at a checkpoint. */
  #countDeletable(to: LogIndex): number {
    const { segments } = this.#contents;
    let count = segments.immutableUpTo(to);
    const ends = (at: number) => segments.all[at - 1]?.lastIndex;
    for (let end = ends(count); end !== undefined && !this.#hasCheckpoint(end); end = ends(count)) {
      count--;
    }
    return count;
  }

  #hasCheckpoint(index: LogIndex): boolean {
    return this.#checkpoints === undefined || isIntact(this.#checkpoints, index);
  }

  #drop(count: number): readonly Segment[] {
    const gone = this.#contents.dropFront(count);
    this.#sealedRepair.forget(gone);
    return gone;
  }

  async #removeFiles(
    gone: readonly Segment[],
    recorded: PrefixRemoval,
    halfway?: () => void,
  ): Promise<void> {
    const { first } = this.#contents.segments;
    if (gone.length === 0) return recorded.lastIncluded && this.#files.record(recorded);

    assert(first !== undefined, "the active segment is never deleted");
    const { baseOffset, firstIndex } = first;

    await this.#sealedRepair.exclusively(async () => {
      await this.#sealer.idle();
      await closeAll(gone);
      const stems = gone.map(({ stem }) => stem);
      await this.#files.dropPrefix(stems, { baseOffset, firstIndex }, recorded, halfway);
    });
    this.#writer.deletedUpTo((firstIndex - 1) as LogIndex);
  }

  /**
   * Replaces all entries up to the end of a snapshot with the snapshot, and keeps the later
   * entries. Waits for pending writes, removes the entries from memory, and then calls `taken`.
   */
  async replace(start: LogStart, taken: () => void, recorded: ResetRecord = {}): Promise<void> {
    const { last } = start;
    const done = Promise.withResolvers<void>();
    this.#writer.exclusively(async () => {
      const gone = last.index > this.#contents.start.last.index ? this.#dropThrough(start) : [];
      taken();
      if (gone.length > 0) await this.#removeFiles(gone, { ...recorded, lastIncluded: last });
      done.resolve();
    });
    await done.promise;

    // A corrupt entry in a removed segment may have kept later segments from being sealed.
    this.#sealer.sealNext();
  }

  /** Removes all entries. The log continues after `start`. */
  reset(start: LogStart, recorded: ResetRecord = {}, taken?: () => void): Promise<void> {
    const { gone, active } = this.#contents.restart(start);
    this.#sealedRepair.forget(gone);
    taken?.();
    return this.#writer.restart(() =>
      this.#sealedRepair.exclusively(async () => {
        await this.#sealer.idle();
        await closeAll(gone);
        active.files = await this.#files.reset(start, recorded);
      }),
    );
  }

  /**
   * Removes the segments up to the end of a snapshot from memory. Unsealed ones can go too, because
   * everything in a snapshot is committed. Equal logs have equal segment boundaries, so the
   * snapshot ends where a segment of this log ends.
   */
  #dropThrough({ last: { index }, chain }: LogStart): readonly Segment[] {
    const { segments } = this.#contents;
    const count = segments.endingUpTo(index);
    const last = segments.all[count - 1];
    assert(
      last?.lastIndex === index && count < segments.all.length,
      `the snapshot ends with entry ${index}, and no segment of this log does`,
    );
    assert(
      last.lastChain === chain,
      `entry ${index} has another history here than in the snapshot`,
    );
    return this.#drop(count);
  }
}

async function closeAll(segments: readonly Segment[]): Promise<void> {
  for (const segment of segments) {
    if (segment.sealed || segment.files === undefined) continue;
    const { log, index } = segment.files;
    segment.files = undefined;
    await log.close();
    await index.close();
  }
}
