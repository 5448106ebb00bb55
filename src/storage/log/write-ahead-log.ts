import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { type EntryType, type Frame, FrameBlock } from "../../common/frame.ts";
import type { EntryId, LogTerms } from "../../raft/types.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { CheckpointStore } from "../snapshots/checkpoints.ts";
import type {
  FaultyEntry,
  FrameRun,
  LogEnd,
  LogListener,
  LogStart,
  LogTail,
  Possession,
  RecordLocation,
  SegmentStatus,
} from "../types.ts";
import { EntryRewriter } from "./entry-rewriter.ts";
import { FrameReader } from "./frame-reader.ts";
import { IndexEntryPages } from "./index-pages.ts";
import type { Journaling } from "./journaling.ts";
import type { LogContents } from "./log-contents.ts";
import { LogHalt } from "./log-halt.ts";
import { LogStartMover } from "./log-start.ts";
import { assertFollows } from "./log-tail.ts";
import { Lookup } from "./lookup.ts";
import { SealedRepair } from "./rebuild.ts";
import { SegmentVerifier } from "./segment-verifier.ts";
import { Sealer } from "./sealer.ts";
import type { PrefixRemoval, ResetRecord, SegmentFiles } from "./segment-files.ts";
import { LogWriter } from "./writer.ts";

/**
 * The segmented write-ahead log. A call changes {@link LogContents} at once; {@link LogWriter},
 * {@link Sealer} and {@link LogStartMover} change the files in the order of the calls, as group
 * commits. `LogListener.persisted` reports what is durable.
 */
export class WriteAheadLog {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #halt: LogHalt;
  readonly #indexEntries: IndexEntryPages;
  readonly #reader: FrameReader;
  readonly #sealedRepair: SealedRepair;
  readonly #sealer: Sealer;
  readonly #writer: LogWriter;
  readonly #repair: EntryRewriter;
  readonly #startMover: LogStartMover;
  readonly #lookup: Lookup;
  readonly #scrubber: SegmentVerifier;
  readonly #journaling: Journaling | undefined;

  /**
   * `checkpoints`: a prefix is deleted only if one is at its end. Absent: none is kept. Without
   * `journaling` every group goes into its segment at once.
   */
  constructor(
    contents: LogContents,
    files: SegmentFiles,
    listener: LogListener,
    checkpoints?: CheckpointStore,
    journaling?: Journaling,
  ) {
    const halt = new LogHalt(listener);
    const indexEntries = new IndexEntryPages(files);
    const sealedRepair = new SealedRepair(contents, files, indexEntries, listener);
    const reader = new FrameReader(contents, files, indexEntries, sealedRepair, halt);
    const sealer = new Sealer(contents, reader, halt, listener);
    const writer = new LogWriter(contents, files, sealer, halt, listener, journaling);
    this.#journaling = journaling;
    const repair = new EntryRewriter(contents, reader, sealedRepair, writer, halt);
    this.#contents = contents;
    this.#files = files;
    this.#halt = halt;
    this.#indexEntries = indexEntries;
    this.#reader = reader;
    this.#sealedRepair = sealedRepair;
    this.#sealer = sealer;
    this.#writer = writer;
    this.#repair = repair;
    this.#startMover = new LogStartMover(
      contents,
      files,
      sealedRepair,
      sealer,
      writer,
      checkpoints,
    );
    this.#lookup = new Lookup(contents, files, indexEntries, reader);
    this.#scrubber = new SegmentVerifier(contents, files, indexEntries, reader, sealedRepair);
    contents.onCorrupt = (entries) => {
      listener.corruptionFound(entries);
      repair.repairFromMemory(entries);
    };
    contents.onRepaired = () => sealer.sealNext();
  }

  get tail(): LogTail {
    return this.#contents.tail;
  }

  /** The entry before the first one held: index 0 until a prefix is deleted. */
  get start(): LogStart {
    return this.#contents.start;
  }

  /** The last durable entry: its frame and its index entry are synced. */
  get durable(): LogIndex {
    return this.#contents.durable;
  }

  get logStartOffset(): Offset {
    return this.#contents.start.nextOffset;
  }

  /**
   * Corrupt entries, lowest index first. They count as present in `terms`, `tail` and `durable`;
   * a read that reaches one ends before it, and one that begins there rejects with CORRUPT.
   */
  get faulty(): readonly FaultyEntry[] {
    return this.#contents.faults.all;
  }

  terms(): LogTerms {
    return this.#contents.terms.toLogTerms();
  }

  /** @param upTo only those that end at or before this entry */
  segments(upTo?: LogIndex): readonly SegmentStatus[] {
    const { segments } = this.#contents;
    const count = upTo === undefined ? undefined : segments.endingUpTo(upTo);
    return segments.all.slice(0, count).map((segment) => segment.status());
  }

  /** The segment that ends with this entry, found without listing all. */
  segmentEndingAt(lastIndex: LogIndex): SegmentStatus | undefined {
    const { segments } = this.#contents;
    const found = segments.all[segments.endingUpTo((lastIndex - 1) as LogIndex)];
    return found?.lastIndex === lastIndex ? found.status() : undefined;
  }

  /** The sealed segment that begins with this entry, found without listing all. */
  sealedSegment(firstIndex: LogIndex): SegmentStatus | undefined {
    const { segments } = this.#contents;
    const found = segments.all[segments.endingUpTo((firstIndex - 1) as LogIndex)];
    return found?.sealed === true && found.firstIndex === firstIndex ? found.status() : undefined;
  }

  /** Frames must follow the tail (I1, I2, chain): anything else is an AssertionError. */
  append(appended: FrameBlock | readonly Frame[]): void {
    const frames = appended instanceof FrameBlock ? appended : FrameBlock.of(appended);
    if (frames.count === 0 || this.#halt.stopped) return;
    const { tail, cache, segments } = this.#contents;
    assertFollows(tail, frames);
    cache.append(frames);
    let from = 0;
    for (let at = 0; at < frames.count; at++) {
      const index = frames.index(at);
      if (frames.segmentFirstIndex(at) !== index || segments.isFirstOfEmpty(index)) continue;
      this.#appendRun(frames, from, at);
      from = at;
      this.#contents.startSegment(frames, at);
    }
    this.#appendRun(frames, from, frames.count);
  }

  /** Frames from..to-1 of `frames`, all of the active segment. */
  #appendRun(frames: FrameBlock, from: number, to: number): void {
    if (to === from) return;
    const segment = this.#contents.append(frames, from, to);
    this.#writer.append(segment, frames.index(from), frames.index(to - 1));
  }

  truncateSuffix(from: LogIndex): void {
    if (from > this.#contents.tail.last.index || this.#halt.stopped) return;
    assert(from > this.#contents.committed, "a committed entry is never truncated");
    const { dropped, kept } = this.#contents.cut(from);
    this.#writer.cut({ from, dropped, kept, keptBytes: kept.indexEntries.frameBytes });
  }

  /**
   * Removes the segments that end at or before `to`, up to the last one that ends with an intact
   * checkpoint: at once for readers, durably when it resolves (docs/internals/crash-safety.md).
   * `snapshot` is recorded in the same write; it, or the one recorded before, must cover what is
   * removed.
   * @returns the removed segments, oldest first.
   */
  async truncatePrefix(
    to: LogIndex,
    recorded: PrefixRemoval = {},
  ): Promise<readonly SegmentStatus[]> {
    return this.#halt.stopped ? [] : this.#halt.guard(this.#startMover.truncate(to, recorded));
  }

  /**
   * Replaces the log by an empty one after `start`, whose checkpoint must be durable: at once in
   * memory, durably when it resolves. `compactedTo` is recorded in the same write.
   */
  reset(start: LogStart, recorded?: ResetRecord): Promise<void> {
    return this.#halt.unlessHalted(() => this.#startMover.reset(start, recorded));
  }

  /**
   * Replaces all entries up to `start.last`, corrupt or not, by a snapshot that ends there; what
   * follows stays. `start.last` must be the last entry of a segment of this log. `taken` is called
   * at the moment when the log begins there for readers. Durable when it resolves. `compactedTo` is
   * recorded in the same write.
   */
  replaceCompacted(start: LogStart, taken: () => void, recorded?: ResetRecord): Promise<void> {
    return this.#halt.unlessHalted(() =>
      // Nothing follows, so nothing has to stay.
      start.last.index === this.#contents.tail.last.index
        ? this.#startMover.reset(start, recorded, taken)
        : this.#startMover.replace(start, taken, recorded),
    );
  }

  /** The commit index is at least `index`. Closed segments below it are sealed. */
  committed(index: LogIndex): void {
    if (index <= this.#contents.committed || this.#halt.stopped) return;
    this.#contents.committed = index;
    this.#sealer.sealNext();
  }

  /**
   * Frames from `from` on: at most `maxBytes` of them, but at least one, none past `upTo`.
   * Returns recent frames from memory at once, and a promise for others.
   * @throws LogError OFFSET_TRIMMED when `from` is at or before `start`.
   * @throws FatalError("corruption") naming file and byte.
   */
  read(
    from: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    trail?: LookupTrail,
  ): FrameRun | Promise<FrameRun> {
    return this.#reader.read(from, maxBytes, upTo, trail);
  }

  /**
   * As `read`, if the frames are in memory, without a copy. They are valid until the caller returns
   * to the event loop: their memory is used again.
   */
  peek(from: LogIndex, maxBytes: number): FrameRun | undefined {
    const { cache, tail } = this.#contents;
    return cache.peek(from, maxBytes, tail.last.index);
  }

  /**
   * The entry that holds `offset`, which must be below the tail's nextOffset.
   * @throws LogError OFFSET_TRIMMED when it lies before `start`.
   */
  locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation> {
    return this.#halt.guard(this.#lookup.locate(offset, trail));
  }

  /** The place of the entry at `index`; absent when this log does not hold it. */
  locateEntry(index: LogIndex): Promise<RecordLocation | undefined> {
    return this.#halt.guard(this.#lookup.locateEntry(index));
  }

  /**
   * The type of an entry that this log holds, by its header. That may be intact although the
   * payload is corrupt; absent if it is not.
   */
  entryType(index: LogIndex): Promise<EntryType | undefined> {
    return this.#halt.guard(this.#lookup.entryType(index));
  }

  /**
   * The first entry stamped at or after `timestamp`, from the segment of entry `from` on; absent
   * when there is none. Default: from the first segment on.
   */
  locateTime(
    timestamp: number,
    from = 0 as LogIndex,
    trail?: LookupTrail,
  ): Promise<RecordLocation | undefined> {
    return this.#halt.guard(this.#lookup.locateTime(timestamp, from, trail));
  }

  /** Offset after the records of the entry at `index` (0: the log start offset). */
  offsetAfter(index: LogIndex): Offset | Promise<Offset> {
    const offset = this.#lookup.offsetAfter(index);
    return typeof offset === "number" ? offset : this.#halt.guard(offset);
  }

  /**
   * Frames that are not `data`, in order, from `from` on. A corrupt one is left out and reported to
   * `leftOut`; it may be repaired before the others arrive.
   */
  nonDataFrames(from?: LogIndex, leftOut?: (index: LogIndex) => void): AsyncIterable<Frame> {
    return this.#lookup.nonDataFrames(from, leftOut);
  }

  /**
   * As `nonDataFrames`, with the entries of named producers and groups, which come without their
   * payload. It reads the whole log from there on.
   */
  stateFrames(from: LogIndex, leftOut: (index: LogIndex) => void): AsyncIterable<Frame> {
    return this.#lookup.stateFrames(from, leftOut);
  }

  /** The chain of the entry at `index` if it is known without reading the disk. */
  chainAt(index: LogIndex): number | undefined {
    return this.#contents.chainAt(index);
  }

  /**
   * What the entry after `index` must continue, if that entry may still be replaced. Absent within
   * sealed segments, and for entries that are not held.
   */
  endAt(index: LogIndex): LogEnd | undefined {
    return this.#contents.endAt(index);
  }

  /** Whether this log has exactly that entry, verified in memory or on disk. */
  possession(entry: EntryId & { readonly chain: number }): Promise<Possession> {
    return this.#halt.guard(this.#repair.possession(entry));
  }

  /**
   * Puts a faulty entry's bytes back, durably. Resolves when it is intact again.
   * @throws LogError INVALID_ARGUMENT when the frame is not, by index, term and chain, that entry.
   */
  async repair(frame: Uint8Array): Promise<void> {
    if (!this.#halt.stopped) await this.#halt.guard(this.#repair.repair(frame));
  }

  /**
   * Replaces the sealed segment `file` by the compressed file that `compressFile` wrote beside it.
   * @returns false when the segment has left the log; then the compressed file is removed.
   */
  async takeDeflated(file: string, storedBytes: number): Promise<boolean> {
    if (this.#halt.stopped) return false;
    return this.#halt.guard(this.#sealedRepair.takeDeflated(file, storedBytes));
  }

  /**
   * Verifies about `maxBytes` more of the sealed segments, round and round, and reports corrupt
   * entries to `corruptionFound`. Resolves with the bytes verified, and whether a round ended.
   */
  async scrub(maxBytes: number): Promise<{ readonly bytes: number; readonly roundEnded: boolean }> {
    if (this.#halt.stopped) return { bytes: 0, roundEnded: true };
    return this.#halt.guard(this.#scrubber.scrub(maxBytes));
  }

  /** Waits for the writes under way; later calls are ignored. */
  async close(): Promise<void> {
    if (!this.#halt.close()) return;
    if (!this.#halt.failed) await this.#halt.orHalted(this.#writer.idle());
    await this.#sealer.stop();
    await this.#sealedRepair.idle();
    await this.#scrubber.idle();
    if (this.#halt.failed) return;
    for (const segment of this.#contents.segments.all) {
      if (segment.sealed) continue;
      await segment.files?.log.close();
      await segment.files?.index.close();
    }
    await this.#files.closeRead();
    this.#files.budgets.frames.leave(this.#contents.cache);
    this.#files.budgets.indexEntries.leave(this.#indexEntries);
    // Everything is in the segments.
    await this.#journaling?.end();
  }
}
