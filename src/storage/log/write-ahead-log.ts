import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { type EntryType, type Frame, FrameBlock } from "../../common/frame.ts";
import type { BatchRun } from "../../common/scene/scene.ts";
import type { EntryId, LogTerms } from "../../raft/index.ts";
import type { LogJournal } from "../journal/log-journal.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { CheckpointStore } from "../snapshots/checkpoints.ts";
import type {
  CorruptEntry,
  FrameRun,
  LogEnd,
  LogListener,
  LogStart,
  LogTail,
  EntryPresence,
  RecordLocation,
  SegmentStatus,
} from "../types.ts";
import { NewestBatches } from "./batch-runs.ts";
import { EntryRewriter } from "./entry-rewriter.ts";
import { FrameReader } from "./frame-reader.ts";
import { IndexEntryPages } from "./index-pages.ts";
import type { LogContents, Segment } from "./log-contents.ts";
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
 * The segmented write-ahead log. A call changes {@link LogContents} in memory immediately. {@link
 * LogWriter}, {@link Sealer} and {@link LogStartMover} then change the files in the order of the
 * calls, using group commits. `LogListener.persisted` reports which entries are durable.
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
  readonly #newestBatches: NewestBatches;
  readonly #scrubber: SegmentVerifier;
  readonly #journal: LogJournal | undefined;

  /**
   * @param checkpoints If given, a prefix is deleted only if a checkpoint exists at its end.
   * @param journal If omitted, every group is written directly to its segment.
   */
  constructor(
    contents: LogContents,
    files: SegmentFiles,
    listener: LogListener,
    checkpoints?: CheckpointStore,
    journal?: LogJournal,
  ) {
    const halt = new LogHalt(listener);
    const indexEntries = new IndexEntryPages(files);
    const sealedRepair = new SealedRepair(contents, files, indexEntries, listener);
    const reader = new FrameReader(contents, files, indexEntries, sealedRepair, halt);
    const sealer = new Sealer(contents, reader, halt, listener);
    const writer = new LogWriter(contents, files, sealer, halt, listener, journal);
    this.#journal = journal;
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
    this.#newestBatches = new NewestBatches(indexEntries);
    this.#scrubber = new SegmentVerifier(contents, files, indexEntries, reader, sealedRepair);

    contents.onCorrupt = (entries) => {
      listener.corruptionFound(entries);
      repair.repairFromMemory(entries);
    };
    contents.onRepaired = () => sealer.sealNext();
  }

  /**
   * Appends frames. They must continue the tail's index, offset and chain.
   * @throws AssertionError if they do not.
   */
  append(appended: FrameBlock | readonly Frame[]): void {
    const frames = appended instanceof FrameBlock ? appended : FrameBlock.of(appended);
    if (frames.count === 0 || this.#halt.stopped) return;

    const { tail, cache, segments } = this.#contents;
    assertFollows(tail, frames);
    cache.append(frames);

    let from = 0;
    for (let at = 0; at < frames.count; at++) {
      const { index, segmentFirstIndex, baseOffset } = frames.header(at);
      if (segmentFirstIndex !== index || segments.isFirstOfEmpty(index)) continue;
      this.#appendRun(frames, from, at);
      from = at;
      this.#contents.startSegment({ baseOffset, firstIndex: index });
    }
    this.#appendRun(frames, from, frames.count);
  }

  /** Appends the frames from..to-1 of `frames`, which all belong to the active segment. */
  #appendRun(frames: FrameBlock, from: number, to: number): void {
    if (to === from) return;
    const segment = this.#contents.append(frames, from, to);
    this.#writer.append(segment, frames.header(from).index, segment.lastIndex);
  }

  get tail(): LogTail {
    return this.#contents.tail;
  }

  /** The entry just before the log's first entry. Its index is 0 until a prefix is deleted. */
  get start(): LogStart {
    return this.#contents.start;
  }

  /**
   * The last durable entry. It is synced in the journal, or in its segment with its index entry.
   */
  get durable(): LogIndex {
    return this.#contents.durable;
  }

  /** The last entry that this or an earlier process knew as committed. No cut reaches it. */
  get knownCommit(): LogIndex {
    return this.#contents.knownCommit;
  }

  get logStartOffset(): Offset {
    return this.#contents.start.nextOffset;
  }

  /**
   * The corrupt entries, lowest index first. They count as present in `terms`, `tail` and
   * `durable`. A read stops before a corrupt entry, and a read that begins at one rejects with
   * CORRUPT.
   */
  get corrupt(): readonly CorruptEntry[] {
    return this.#contents.faults.all;
  }

  terms(): LogTerms {
    return this.#contents.terms.toLogTerms();
  }

  newestBatches(from: number): readonly BatchRun[] {
    return this.#newestBatches.of(this.#contents.segments.all, from);
  }

  /** Lists the segments, oldest first. With `upTo`, lists only those that end at or before it. */
  segments(upTo?: LogIndex): readonly SegmentStatus[] {
    const { segments } = this.#contents;
    const count = upTo === undefined ? undefined : segments.endingUpTo(upTo);
    return segments.all.slice(0, count).map((segment) => segment.status());
  }

  /** Finds the segment that ends with this entry, without listing all segments. */
  segmentEndingAt(lastIndex: LogIndex): SegmentStatus | undefined {
    const { segments } = this.#contents;
    const found = segments.all[segments.endingUpTo((lastIndex - 1) as LogIndex)];
    return found?.lastIndex === lastIndex ? found.status() : undefined;
  }

  /** Finds the sealed segment that begins with this entry, without listing all segments. */
  sealedSegment(firstIndex: LogIndex): SegmentStatus | undefined {
    const found = this.#beginningAt(firstIndex);
    return found?.sealed === true ? found.status() : undefined;
  }

  /**
   * Returns the total size of the entries without records in the segment that begins at
   * `firstIndex`. For a segment that was sealed before the node started, it is undefined until
   * {@link measureNonData} has run.
   */
  nonDataBytes(firstIndex: LogIndex): number | undefined {
    return this.#beginningAt(firstIndex)?.nonDataBytes;
  }

  /** Reads a segment's footer and index if its {@link nonDataBytes} are unknown. */
  async measureNonData(firstIndex: LogIndex): Promise<void> {
    const found = this.#beginningAt(firstIndex);
    if (found?.sealed === true && found.nonDataBytes === undefined && !this.#halt.stopped) {
      await this.#halt.guard(this.#lookup.measureNonData(found));
    }
  }

  #beginningAt(firstIndex: LogIndex): Segment | undefined {
    const { segments } = this.#contents;
    const found = segments.all[segments.endingUpTo((firstIndex - 1) as LogIndex)];
    return found?.firstIndex === firstIndex ? found : undefined;
  }

  truncateSuffix(from: LogIndex): void {
    if (from > this.#contents.tail.last.index || this.#halt.stopped) return;
    assert(from > this.knownCommit, "a committed entry is never truncated");
    const { dropped, kept } = this.#contents.cut(from);
    this.#writer.cut({ from, dropped, kept, keptBytes: kept.indexEntries.frameBytes });
  }

  /**
   * Removes the segments that end at or before `to`, up to the last one that ends at an intact
   * checkpoint. Readers see the change immediately, and it is durable when the promise resolves
   * (docs/internals/crash-safety.md). `recorded` goes into the same write of the hard state. Its
   * snapshot, or else the previously recorded snapshot, must cover the removed entries.
   * @param halfway a test's hook, which is called when half of the files are deleted
   * @returns the removed segments, oldest first.
   */
  async truncatePrefix(
    to: LogIndex,
    recorded: PrefixRemoval = {},
    halfway?: () => void,
  ): Promise<readonly SegmentStatus[]> {
    if (this.#halt.stopped) return [];
    return this.#halt.guard(this.#startMover.truncate(to, recorded, halfway));
  }

  /**
   * Replaces the log with an empty log that continues after `start`. The checkpoint at `start` must
   * be durable. Memory changes immediately, and the change is durable when the promise resolves.
   * `recorded` goes into the same write of the hard state.
   */
  reset(start: LogStart, recorded?: ResetRecord): Promise<void> {
    assert(start.last.index >= this.knownCommit, "a snapshot covers the committed entries");
    return this.#halt.unlessHalted(() => this.#startMover.reset(start, recorded));
  }

  /**
   * Replaces all entries up to `start.last`, corrupt or not, with a snapshot that ends there, and
   * keeps the later entries. `start.last` must be the last entry of a segment of this log. Calls
   * `taken` at the moment when readers see the new start, and resolves when the change is durable.
   * `recorded` goes into the same write of the hard state.
   */
  replacePrefix(start: LogStart, taken: () => void, recorded?: ResetRecord): Promise<void> {
    return this.#halt.unlessHalted(() =>
      // If no entry follows the snapshot, there is nothing to keep, and the log is reset.
      start.last.index === this.#contents.tail.last.index
        ? this.#startMover.reset(start, recorded, taken)
        : this.#startMover.replace(start, taken, recorded),
    );
  }

  /** Records that the commit index is at least `index`, and seals the closed segments below it. */
  committed(index: LogIndex): void {
    if (index <= this.#contents.committed || this.#halt.stopped) return;
    this.#contents.committed = index;
    this.#sealer.sealNext();
  }

  /**
   * Writes the known commit to the hard state, unless the index files have it. They lack it for the
   * newest entries, and for all entries in the journal. A failure goes to the listener.
   * @returns undefined if there is nothing to write
   */
  saveCommit(): Promise<void> | undefined {
    const { durable, knownCommit, savedCommit, start, terms } = this.#contents;
    const index = Math.min(knownCommit, durable) as LogIndex;
    if (index <= Math.max(savedCommit, start.last.index) || this.#halt.failed) return undefined;
    this.#contents.savedCommit = index;
    return this.#files
      .record({ committed: { index, term: terms.termAt(index) } })
      .catch((thrown: unknown) => this.#halt.failWriting(thrown));
  }

  /**
   * Reads the frames from `from` to at most `upTo`. Returns at most `maxBytes`, but at least one
   * frame. Cached frames are returned synchronously, and others as a promise.
   * @throws LogError OFFSET_TRIMMED if `from` is at or before `start`.
   * @throws LogError CORRUPT if the first frame is corrupt.
   * @throws FatalError("corruption") with the file and byte, for corruption that cannot be
   *   repaired.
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
   * Reads cached frames without copying them. Returns undefined if `from` is not cached. The bytes
   * are valid only until the caller returns to the event loop, because their memory is reused.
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
    return this.#halt.guardRead(this.#lookup.locate(offset, trail));
  }

  /** Returns the location of the entry at `index`, or undefined if the log does not hold it. */
  locateEntry(index: LogIndex): Promise<RecordLocation | undefined> {
    return this.#halt.guardRead(this.#lookup.locateEntry(index));
  }

  /**
   * Reads the type of an entry of this log from its header, which may be intact even if the payload
   * is corrupt. Returns undefined if the header is corrupt.
   */
  entryType(index: LogIndex): Promise<EntryType | undefined> {
    return this.#halt.guard(this.#lookup.entryType(index));
  }

  /**
   * Finds the first entry with a timestamp at or after `timestamp`, or undefined if there is none.
   * The search begins in the segment of entry `from`, by default in the first segment.
   */
  locateTime(
    timestamp: number,
    from = 0 as LogIndex,
    trail?: LookupTrail,
  ): Promise<RecordLocation | undefined> {
    return this.#halt.guardRead(this.#lookup.locateTime(timestamp, from, trail));
  }

  /** Returns the offset after the records of entry `index`. For 0, that is the log start offset. */
  offsetAfter(index: LogIndex): Offset | Promise<Offset> {
    const offset = this.#lookup.offsetAfter(index);
    return typeof offset === "number" ? offset : this.#halt.guard(offset);
  }

  /**
   * Yields the frames that are not `data`, from `from` to `upTo`. A corrupt frame is skipped
   * and reported to `leftOut`. It may be repaired while the iteration is still running.
   */
  nonDataFrames(
    from?: LogIndex,
    leftOut?: (index: LogIndex) => void,
    upTo?: LogIndex,
  ): AsyncIterable<Frame> {
    return this.#lookup.nonDataFrames(from, leftOut, upTo);
  }

  /**
   * Works like `nonDataFrames`, but also yields the entries of named producers and groups. It reads
   * every entry in the range. Each frame is a view, so keeping it keeps the whole read buffer
   * in memory.
   */
  stateFrames(
    from: LogIndex,
    leftOut: (index: LogIndex) => void,
    upTo?: LogIndex,
  ): AsyncIterable<Frame> {
    return this.#lookup.stateFrames(from, leftOut, upTo);
  }

  /** The chain of the entry at `index` if it is known without reading the disk. */
  chainAt(index: LogIndex): number | undefined {
    return this.#contents.chainAt(index);
  }

  /**
   * Returns what the entry after `index` must continue, if that entry may still be replaced.
   * Returns undefined inside sealed segments and outside the log.
   */
  endAt(index: LogIndex): LogEnd | undefined {
    return this.#contents.endAt(index);
  }

  /** Whether this log has exactly that entry, verified in memory or on disk. */
  possession(entry: EntryId & { readonly chain: number }): Promise<EntryPresence> {
    return this.#halt.guard(this.#repair.possession(entry));
  }

  /**
   * Durably replaces the frame of a corrupt entry. Resolves when the entry is intact again.
   * @throws LogError INVALID_ARGUMENT if the frame's index, term or chain do not match the entry.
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
   * Verifies about `maxBytes` more of the sealed segments, and reports corrupt entries to
   * `corruptionFound`. After the last segment, the next call starts a new round.
   * @returns the number of bytes verified, and whether a round ended.
   */
  async scrub(maxBytes: number): Promise<{ readonly bytes: number; readonly roundEnded: boolean }> {
    if (this.#halt.stopped) return { bytes: 0, roundEnded: true };
    return this.#halt.guard(this.#scrubber.scrub(maxBytes));
  }

  /** Makes the next `scrub` begin with `segment`, or else with the first one. */
  scrubFrom(segment: SegmentStatus | undefined): void {
    this.#scrubber.moveTo(segment?.firstIndex ?? (0 as LogIndex));
  }

  /** Waits for pending writes and closes the files. Later calls are ignored. */
  async close(): Promise<void> {
    if (!this.#halt.close()) return;

    if (!this.#halt.failed) await this.#halt.orHalted(this.#writer.idle());
    // A corrupt log must still finish its writes and close its files, because the process keeps
    // running and serves its other logs.
    if (this.#halt.isCorrupt) await this.#halt.orWritingFailed(this.#writer.idle());

    await this.#sealer.stop();
    await this.saveCommit();
    await this.#sealedRepair.idle();
    await this.#scrubber.idle();
    // Writes may still be under way, so the node closes their files when it ends.
    if (this.#halt.failed && !this.#halt.isCorrupt) return this.#files.closeRead();

    for (const segment of this.#contents.segments.all) {
      if (segment.sealed) continue;
      await segment.files?.log.close();
      await segment.files?.index.close();
    }
    await this.#files.closeRead();

    this.#files.budgets.frames.leave(this.#contents.cache);
    this.#files.budgets.indexEntries.leave(this.#indexEntries);
    if (!this.#halt.failed) await this.#journal?.leave();
  }
}
