import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import { MAX_GROUP_BYTES } from "../../common/limits.ts";
import type { Cancel } from "../../common/ports.ts";
import { deferred } from "../../common/promises.ts";
import type { LogListener } from "../types.ts";
import { indexEntryPosition } from "./index-entry.ts";
import { type Journal, JOURNAL_BYTES } from "./journal.ts";
import type { Journaling } from "./journaling.ts";
import type { LogContents } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import type { Sealer } from "./sealer.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { FilePair, OpenSegment } from "./segment.ts";

/** What a truncateSuffix changes on the disk, as decided when it was called. */
interface SuffixCut {
  readonly from: LogIndex;
  /** Segments that begin at or after `from`, newest first. */
  readonly dropped: readonly OpenSegment[];
  /** The segment that becomes the last one, and the bytes of frames it keeps. */
  readonly kept: OpenSegment;
  readonly keptBytes: number;
}

/** Bytes of a group of frames, without those that join it from the journal. */
const MAX_OWN_BYTES = MAX_GROUP_BYTES - JOURNAL_BYTES;

/**
 * How long entries may be in the journal only. Those that follow meanwhile share their write. A
 * segment grows, and a sync of a growing file can take ten times as long as one of the journal.
 */
const SETTLE_AFTER_MS = 500;

/** Entries to write, or other work on the files. */
type Work = WriteGroup | (() => Promise<void>);

/**
 * First half of a group commit: carries out appends and cuts in the order of the calls. While one
 * group is written and synced, the entries that arrive gather in the next. A small group is durable
 * once the journal has it, and is written into its segment later, with those that follow.
 */
export class LogWriter {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #sealer: Sealer;
  readonly #halt: LogHalt;
  readonly #listener: LogListener;
  readonly #indexEntries: IndexEntryWriter;
  readonly #journaling: Journaling | undefined;
  readonly #work: Work[] = [];
  #current: WriteGroup | undefined;
  /** Entries that only the journal has. */
  #journaled: WriteGroup | undefined;
  /** Or will have, when the work before is done. */
  #hasJournal = false;
  #cancelSettling: Cancel | undefined;
  #run: Promise<void> | undefined;

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    sealer: Sealer,
    halt: LogHalt,
    listener: LogListener,
    journaling: Journaling | undefined,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#sealer = sealer;
    this.#halt = halt;
    this.#listener = listener;
    this.#journaling = journaling;
    this.#indexEntries = new IndexEntryWriter(contents, sealer, halt, listener, journaling);
  }

  /** Writes the frames first..last, which are in the cache, and their index entries. */
  append(segment: OpenSegment, first: LogIndex, last: LogIndex): void {
    const newest = this.#work.at(-1);
    if (typeof newest === "object" && newest.segment === segment) newest.last = last;
    else this.#add({ segment, first, last });
    const journaling = this.#journaling;
    if (journaling === undefined || this.#hasJournal || journaling.isStarted) return;
    const { newJournals } = this.#files.budgets;
    // Without a turn the log goes on without a journal, and asks again with its next records.
    if (!hasRecords({ segment, first, last }) || !newJournals.tryAcquire()) return;
    this.#hasJournal = true;
    this.#add(() => journaling.start().finally(() => newJournals.release()));
  }

  cut(cut: SuffixCut): void {
    this.#forget(cut.from);
    this.#add(() => this.#carryOutCut(cut));
  }

  /** Discards what waits to be written, and runs `work` after what is being written. */
  restart(work: () => Promise<void>): Promise<void> {
    this.#forget(0 as LogIndex);
    const done = deferred<void>();
    this.#add(async () => {
      await this.#indexEntries.idle();
      await work();
      done.resolve();
    });
    return done.promise;
  }

  /** Runs other work on the files, between appends and cuts, while no footer is being written. */
  exclusively(work: () => Promise<void>): void {
    this.#add(async () => {
      await this.#settle();
      await this.#sealer.idle();
      await work();
    });
  }

  /** Resolves when all work given so far is on disk, in the segments. */
  async idle(): Promise<void> {
    if (this.#journaling !== undefined) this.#add(() => this.#settle());
    while (this.#run !== undefined) await this.#run;
    await this.#indexEntries.idle();
  }

  #add(work: Work): void {
    this.#work.push(work);
    this.#run ??= this.#drain();
  }

  /** Removes entries from `from` on from all groups: they were cut off, and are not reported. */
  #forget(from: LogIndex): void {
    if (this.#current !== undefined) shrinkGroup(this.#current, from);
    if (this.#journaled !== undefined) shrinkGroup(this.#journaled, from);
    for (const work of this.#work) if (typeof work === "object") shrinkGroup(work, from);
    this.#indexEntries.truncate(from);
  }

  async #drain(): Promise<void> {
    try {
      for (let work = this.#work.shift(); work !== undefined; work = this.#work.shift())
        await (typeof work === "object" ? this.#writeGroup(this.#takeGroup(work)) : work());
      this.#run = undefined;
    } catch (thrown) {
      // The run stays: nothing may be written after a failure.
      this.#halt.fail(thrown);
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
    if (!isEmptyGroup(group)) {
      const journal = this.#journalFor(group);
      if (journal !== undefined) await this.#writeToJournal(group, journal);
      else {
        this.#current = this.#withJournaled(group);
        await this.#writeFrames(this.#current, segment.files);
      }
    }
    this.#current = undefined;
  }

  /** Absent where the group must go into its segment at once. */
  #journalFor({ segment, first, last }: WriteGroup): Journal | undefined {
    // A sealed segment always has a successor with an entry.
    if (segment.diskBytes === 0) return undefined;
    const bytes = this.#contents.cache.byteLength(first, last);
    const journal = this.#journaling?.journal;
    return journal?.hasRoomFor(bytes) === true ? journal : undefined;
  }

  async #writeToJournal(group: WriteGroup, journal: Journal): Promise<void> {
    const { cache } = this.#contents;
    // Earlier entries are durable first: in the journal, or in the segment with index entries.
    if (this.#contents.durable < group.first - 1) await this.#indexEntries.idle();
    if (isEmptyGroup(group)) return;
    const { first, last } = group;
    const prevChain = cache.chainAt((first - 1) as LogIndex);
    assert(prevChain !== undefined, "the cache knows what its first entry follows");
    await journal.write(cache.slices(first, last), prevChain, last);
    if (isEmptyGroup(group)) return;
    this.#journaled = this.#withJournaled(group);
    this.#cancelSettling ??= this.#journaling?.scheduler.after(SETTLE_AFTER_MS, () =>
      this.#add(() => this.#settle()),
    );
    this.#indexEntries.persisted(group.last);
  }

  /** The entries that only the journal has, and `group`, which follows them. */
  #withJournaled(group: WriteGroup): WriteGroup {
    const before = this.#journaled;
    this.#journaled = undefined;
    if (before === undefined || isEmptyGroup(before)) return group;
    assert(before.segment === group.segment, "a roll empties the journal first");
    return { segment: group.segment, first: before.first, last: group.last };
  }

  /** Writes what only the journal has into its segment. */
  async #settle(): Promise<void> {
    this.#cancelSettling?.();
    this.#cancelSettling = undefined;
    const group = this.#journaled;
    if (group !== undefined && !isEmptyGroup(group))
      await this.#writeFrames(group, group.segment.files);
    this.#journaled = undefined;
  }

  async #writeFrames(group: WriteGroup, files: FilePair | undefined): Promise<void> {
    const { cache } = this.#contents;
    const { segment, first } = group;
    assert(files !== undefined, "frames are written into a segment that exists");
    const { position } = segment.indexEntries.indexEntry(first);
    const chunks = cache.slices(first, group.last);
    segment.diskBytes = position + cache.byteLength(first, group.last);
    const synced = files.log.writeAndSync(chunks, position);
    // The processor has nothing else to do while the disk works.
    if (segment.digest?.length === position)
      for (const chunk of chunks) segment.digest.update(chunk);
    await synced;
    if (isEmptyGroup(group)) return;
    cache.evict(group.last);
    this.#indexEntries.add(group);
    this.#files.budgets.frames.report(cache, cache.bytes);
  }

  /**
   * The old segment is complete and synced, frames and index entries, before the next one exists.
   */
  async #roll(segment: OpenSegment): Promise<FilePair> {
    await this.#settle();
    await this.#indexEntries.idle();
    const files = await this.#files.create(segment.stem, segment.start);
    segment.files = files;
    this.#listener.segmentRolled(segment.status());
    return files;
  }

  async #carryOutCut({ from, dropped, kept, keptBytes }: SuffixCut): Promise<void> {
    await this.#indexEntries.idle();
    for (const [at, segment] of dropped.entries()) {
      if (segment.files === undefined) continue;
      const previous = dropped[at + 1] ?? kept;
      await this.#files.drop(segment.stem, segment.files, previous.ref);
      segment.files = undefined;
    }
    if (kept.files === undefined || kept.diskBytes <= keptBytes) return;
    // It includes the bytes that are cut.
    kept.digest = undefined;
    await this.#files.cut(kept.files, indexEntryPosition(kept.start, from), keptBytes);
    kept.diskBytes = keptBytes;
  }
}

/**
 * Second half of a group commit: index entries of frames that are synced, written and synced while
 * the frames of the next group are on their way. Groups that arrive during a sync share the next
 * one.
 */
class IndexEntryWriter {
  readonly #contents: LogContents;
  readonly #sealer: Sealer;
  readonly #halt: LogHalt;
  readonly #listener: LogListener;
  readonly #journaling: Journaling | undefined;
  #waiting: WriteGroup[] = [];
  #writing: WriteGroup[] = [];
  #run: Promise<void> | undefined;

  constructor(
    contents: LogContents,
    sealer: Sealer,
    halt: LogHalt,
    listener: LogListener,
    journaling: Journaling | undefined,
  ) {
    this.#journaling = journaling;
    this.#contents = contents;
    this.#sealer = sealer;
    this.#halt = halt;
    this.#listener = listener;
  }

  /** The frames of `group` are synced. */
  add(group: WriteGroup): void {
    this.#waiting.push(group);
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
        await this.#write();
      }
      this.#run = undefined;
    } catch (thrown) {
      // The run stays: what waits for it must not go on.
      this.#halt.fail(thrown);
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
    const knownCommit = Math.min(this.#contents.committed, last);
    const indexEntries = segment.indexEntries.encode(first, last, knownCommit);
    await files.index.writeAndSync([indexEntries], indexEntryPosition(segment.start, first));
    const left = extentOf(this.#writing);
    if (left === undefined) return;
    this.#journaling?.journal?.settled(left.last);
    this.persisted(left.last);
  }

  /** Every entry up to `index` is durable, in its segment or in the journal. */
  persisted(index: LogIndex): void {
    if (this.#halt.failed || index <= this.#contents.durable) return;
    this.#contents.durable = index;
    this.#listener.persisted({ index, term: this.#contents.terms.termAt(index) });
    this.#sealer.sealNext();
  }
}

/** Groups that wait at the same time belong to one segment and follow each other. */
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

/** Entries of one segment on their way to disk together. */
interface WriteGroup {
  readonly segment: OpenSegment;
  readonly first: LogIndex;
  /** Falls when the suffix is truncated meanwhile. Below `first` the group is empty. */
  last: LogIndex;
}

function hasRecords({ segment: { indexEntries }, first, last }: WriteGroup): boolean {
  return indexEntries.offsetAfter(last) > indexEntries.indexEntry(first).offset;
}

function isEmptyGroup(group: WriteGroup): boolean {
  return group.last < group.first;
}

/** Removes the entries from `from` on, which were cut off. */
function shrinkGroup(group: WriteGroup, from: LogIndex): void {
  if (group.last >= from) group.last = (from - 1) as LogIndex;
}
