import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import { deferred } from "../../common/promises.ts";
import { type CheckpointStore, isIntact } from "../snapshots/checkpoints.ts";
import type { LogStart, SegmentStatus } from "../types.ts";
import type { LogContents, Segment } from "./log-contents.ts";
import type { SealedRepair } from "./rebuild.ts";
import type { Sealer } from "./sealer.ts";
import type { PrefixRemoval, ResetRecord, SegmentFiles } from "./segment-files.ts";
import type { LogWriter } from "./writer.ts";

/**
 * Moves the start of the log: whole segments leave it, or a snapshot replaces them. They leave the
 * memory first, at once; then the manifest; then the disk.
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

  /** As `WriteAheadLog.truncatePrefix`. */
  async truncate(to: LogIndex, recorded: PrefixRemoval): Promise<readonly SegmentStatus[]> {
    assert(
      to <= this.#files.snapshotIndex(recorded),
      "only what a durable snapshot covers may be deleted",
    );
    const { segments } = this.#contents;
    let count = segments.immutableUpTo(to);
    const ends = (at: number) => segments.all[at - 1]?.lastIndex;
    for (let end = ends(count); end !== undefined && !this.#hasCheckpoint(end); end = ends(count))
      count--;
    const gone = this.#drop(count);
    await this.#removeFiles(gone, recorded);
    return gone.map((segment) => segment.status());
  }

  #hasCheckpoint(index: LogIndex): boolean {
    return this.#checkpoints === undefined || isIntact(this.#checkpoints, index);
  }

  /**
   * Puts a snapshot in place of all entries up to its end; what follows stays. `taken` is called
   * when they have left the memory, which is after all that waits to be written into their files.
   */
  async replace(start: LogStart, taken: () => void, recorded: ResetRecord = {}): Promise<void> {
    const { last } = start;
    const done = deferred<void>();
    this.#writer.exclusively(async () => {
      const gone = last.index > this.#contents.start.last.index ? this.#dropThrough(start) : [];
      taken();
      if (gone.length > 0) await this.#removeFiles(gone, { ...recorded, snapshot: last });
      done.resolve();
    });
    await done.promise;
    // Segments that were closed behind corruption could not be sealed until now.
    this.#sealer.sealNext();
  }

  /** Removes everything: the log is empty, and goes on after `start`. */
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
   * Takes all up to the end of a snapshot out of the memory, sealed or not: what it covers is
   * committed. Equal histories have equal segments, so it ends where one of this log does.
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

  #drop(count: number): readonly Segment[] {
    const gone = this.#contents.dropFront(count);
    this.#sealedRepair.forget(gone);
    return gone;
  }

  async #removeFiles(gone: readonly Segment[], recorded: PrefixRemoval): Promise<void> {
    const { first } = this.#contents.segments;
    if (gone.length === 0) return recorded.snapshot && this.#files.record(recorded);
    assert(first !== undefined, "the active segment is never deleted");
    const { baseOffset, firstIndex } = first;
    await this.#sealedRepair.exclusively(async () => {
      await this.#sealer.idle();
      await closeAll(gone);
      const stems = gone.map(({ stem }) => stem);
      await this.#files.dropCompactedLog(stems, { baseOffset, firstIndex }, recorded);
    });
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
