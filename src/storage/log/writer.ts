import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import { MAX_GROUP_BYTES, MAX_JOURNALED_LOG_BYTES } from "../../common/limits.ts";
import type { NewGroup } from "../journal/journal-writer.ts";
import type { LogJournal } from "../journal/log-journal.ts";
import type { LogListener } from "../types.ts";
import { indexEntryPosition } from "./index-entry.ts";
import { IndexEntryWriter } from "./index-entry-writer.ts";
import type { LogContents } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import type { Sealer } from "./sealer.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { FilePair, OpenSegment } from "./segment.ts";
import { isEmptyGroup, shrinkGroup, type WriteGroup } from "./write-group.ts";

/**
 * The disk changes that one call of `truncateSuffix` requires, as computed at the time of the call.
 */
interface SuffixCut {
  readonly from: LogIndex;
  /** Segments that begin at or after `from`, newest first. */
  readonly dropped: readonly OpenSegment[];
  /** The segment that becomes the last one. It keeps `keptBytes` bytes of frames. */
  readonly kept: OpenSegment;
  readonly keptBytes: number;
}

/** The maximum size of a group of frames, leaving room for those that join it from the journal. */
const MAX_OWN_BYTES = MAX_GROUP_BYTES - MAX_JOURNALED_LOG_BYTES;

/** Entries to write, or other work on the files. */
type Work = WriteGroup | (() => Promise<void>);

/**
 * The first half of a group commit: performs appends and truncations in the order of the calls.
 * While one group is being written and synced, new entries gather in the next group. A small group
 * is durable once it is in the journal. It is written to its segment later, together with the
 * groups that follow it.
 */
export class LogWriter {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #sealer: Sealer;
  readonly #halt: LogHalt;
  readonly #listener: LogListener;
  readonly #indexEntries: IndexEntryWriter;
  readonly #journal: LogJournal | undefined;
  readonly #work: Work[] = [];
  #current: WriteGroup | undefined;
  /** Entries that only the journal has. */
  #journaled: WriteGroup | undefined;
  /** Set before the first work begins, because that work may add more before its first wait. */
  #isDraining = false;
  #run: Promise<void> | undefined;

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    sealer: Sealer,
    halt: LogHalt,
    listener: LogListener,
    journal: LogJournal | undefined,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#sealer = sealer;
    this.#halt = halt;
    this.#listener = listener;
    this.#journal = journal;
    this.#indexEntries = new IndexEntryWriter(contents, sealer, halt, listener);
    if (journal !== undefined) journal.moveDue = () => this.#add(() => this.#move());
  }

  /** Writes the frames first..last, which are in the cache, and their index entries. */
  append(segment: OpenSegment, first: LogIndex, last: LogIndex): void {
    const newest = this.#work.at(-1);
    if (typeof newest === "object" && newest.segment === segment) newest.last = last;
    else this.#add({ segment, first, last });
  }

  #add(work: Work): void {
    this.#work.push(work);
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.#run = this.#drain();
  }

  async #drain(): Promise<void> {
    try {
      for (let work = this.#work.shift(); work !== undefined; work = this.#work.shift()) {
        await (typeof work === "object" ? this.#writeGroup(this.#takeGroup(work)) : work());
      }
      this.#isDraining = false;
    } catch (thrown) {
      // `#run` never resolves, because nothing may be written after a failure.
      this.#halt.failWriting(thrown);
      await new Promise<never>(() => undefined);
    }
  }

  /** Takes as many of the waiting entries as one group may hold. */
  #takeGroup(waiting: WriteGroup): WriteGroup {
    const { segment, first } = waiting;
    if (isEmptyGroup(waiting)) return waiting;
    const last = this.#contents.cache.lastWithin(first, waiting.last, MAX_OWN_BYTES);
    if (last === waiting.last) return waiting;
    this.#work.unshift({ segment, first: (last + 1) as LogIndex, last: waiting.last });
    return { segment, first, last };
  }

  async #writeGroup(group: WriteGroup): Promise<void> {
    this.#current = group;
    const { segment } = group;
    if (!isEmptyGroup(group)) segment.files ??= await this.#roll(segment);

    const journal = this.#journalFor(group);
    // Earlier entries must be durable first: in the journal, or in the segment with index entries.
    if (journal !== undefined && this.#contents.durable < group.first - 1) {
      await this.#indexEntries.idle();
    }
    // A truncation may empty the group during any wait.
    const isJournaled =
      journal !== undefined && !isEmptyGroup(group) && (await journal.write(this.#encoded(group)));

    if (!isEmptyGroup(group)) {
      const merged = this.#withJournaled(group);
      if (isJournaled) {
        this.#journaled = merged;
        this.#indexEntries.persisted(group.last);
      } else {
        this.#current = merged;
        await this.#writeFrames(merged, this.#beginMove());
      }
    }

    this.#current = undefined;
  }

  /** @param indexed Called when the index entries are synced too, or the group was discarded. */
  async #writeFrames(group: WriteGroup, indexed: (() => void) | undefined): Promise<void> {
    const { cache } = this.#contents;
    const { segment, first } = group;
    const { files } = segment;
    assert(files !== undefined, "frames are written into a segment that exists");

    const { position } = segment.indexEntries.indexEntry(first);
    const chunks = cache.slices(first, group.last);
    segment.diskBytes = position + cache.byteLength(first, group.last);
    const synced = files.log.writeAndSync(chunks, position);

    // Compute the digest while the disk is busy with the write.
    if (segment.digest?.length === position) {
      for (const chunk of chunks) segment.digest.update(chunk);
    }
    await synced;
    if (isEmptyGroup(group)) return indexed?.();

    cache.fitInto(this.#files.budgets.frameShare);
    cache.evict(group.last);
    this.#indexEntries.add(group, indexed);
    this.#files.budgets.frames.report(cache, cache.bytes);
  }

  cut(cut: SuffixCut): void {
    this.#forget(cut.from);
    this.#add(() => this.#carryOutCut(cut));
  }

  /** Discards the waiting entries, and runs `work` after the write that is in progress. */
  restart(work: () => Promise<void>): Promise<void> {
    this.#forget(0 as LogIndex);
    const done = Promise.withResolvers<void>();
    this.#add(async () => {
      await this.#indexEntries.idle();
      await work();
      this.#journal?.erase(0, Infinity);
      done.resolve();
    });
    return done.promise;
  }

  /** Tells the journal to erase its copies of the entries up to `last`, which were deleted. */
  deletedUpTo(last: LogIndex): void {
    this.#journal?.erase(0, last);
  }

  /** Runs other work on the files, between appends and cuts, while no footer is being written. */
  exclusively(work: () => Promise<void>): void {
    this.#add(async () => {
      await this.#move();
      await this.#sealer.idle();
      await work();
    });
  }

  /** Resolves when all work queued so far is durable in the segments. */
  async idle(): Promise<void> {
    if (this.#journal !== undefined) this.#add(() => this.#move());
    while (this.#isDraining) await this.#run;
    await this.#indexEntries.idle();
  }

  /**
   * Removes the truncated entries, from `from` on, from all groups. They are never reported
   * durable.
   */
  #forget(from: LogIndex): void {
    if (this.#current !== undefined) shrinkGroup(this.#current, from);
    if (this.#journaled !== undefined) shrinkGroup(this.#journaled, from);
    for (const work of this.#work) if (typeof work === "object") shrinkGroup(work, from);
    this.#indexEntries.truncate(from);
  }

  /** Returns the journal if `group` may go there, or undefined if it must go to its segment. */
  #journalFor(group: WriteGroup): LogJournal | undefined {
    const { segment, first, last } = group;
    // A segment's first group goes directly into the segment, because a sealed segment must always
    // be followed by a segment with an entry.
    if (isEmptyGroup(group) || segment.diskBytes === 0) return undefined;
    const { cache } = this.#contents;
    const before = this.#journaled;
    const oldest = before === undefined || isEmptyGroup(before) ? first : before.first;
    if (cache.byteLength(oldest, last) > MAX_JOURNALED_LOG_BYTES) return undefined;
    return this.#journal?.takes(cache.byteLength(first, last)) === true ? this.#journal : undefined;
  }

  #encoded({ first, last }: WriteGroup): NewGroup {
    const { cache } = this.#contents;
    const prevChain = cache.chainAt((first - 1) as LogIndex);
    assert(prevChain !== undefined, "the cache knows what its first entry follows");
    return { prevChain, chunks: cache.slices(first, last), first, last };
  }

  /** Merges the entries that only the journal has with `group`, which follows them. */
  #withJournaled(group: WriteGroup): WriteGroup {
    const before = this.#journaled;
    this.#journaled = undefined;
    if (before === undefined || isEmptyGroup(before)) return group;
    assert(before.segment === group.segment, "a roll empties the journal first");
    return { segment: group.segment, first: before.first, last: group.last };
  }

  /** Writes the entries that only the journal has to their segment. */
  async #move(): Promise<void> {
    const group = this.#journaled;
    const moved = this.#beginMove();
    if (group === undefined || isEmptyGroup(group)) moved?.();
    else await this.#writeFrames(group, moved);
    this.#journaled = undefined;
  }

  /**
   * Returns the function that frees the log's slots in the journal. It does so behind the work that
   * waits, because entries that a reset has discarded are needed until that reset is durable.
   */
  #beginMove(): (() => void) | undefined {
    const free = this.#journal?.beginMove();
    return free && (() => this.#add(async () => free()));
  }

  /**
   * Creates the files of a new segment, after all frames and index entries of the previous segment
   * are synced.
   */
  async #roll(segment: OpenSegment): Promise<FilePair> {
    await this.#move();
    await this.#indexEntries.idle();
    const files = await this.#files.create(segment.stem, segment.start);
    segment.files = files;
    this.#listener.segmentRolled(segment.status());
    return files;
  }

  async #carryOutCut({ from, dropped, kept, keptBytes }: SuffixCut): Promise<void> {
    // Erase the journal's copies of the truncated entries now. They may hold values that are
    // written again at other indexes and deleted later. That deletion would erase only the indexes
    // that it covers, so these copies could survive it.
    this.#journal?.erase(from, Infinity);

    await this.#indexEntries.idle();
    for (const [at, segment] of dropped.entries()) {
      if (segment.files === undefined) continue;
      const previous = dropped[at + 1] ?? kept;
      await this.#files.drop(segment.stem, segment.files, previous.ref);
      segment.files = undefined;
    }

    if (kept.files === undefined || kept.diskBytes <= keptBytes) return;
    // The digest covers the truncated bytes, so it is no longer valid.
    kept.digest = undefined;
    await this.#files.cut(kept.files, indexEntryPosition(kept.start, from), keptBytes);
    kept.diskBytes = keptBytes;
  }
}
