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

/**
 * An idle log appends a few entries without records, and needs no journal for them. A log that
 * appends more is in use, as is the log of a queue that has no results.
 */
const MAX_IDLE_APPENDS = 32;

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
const MAX_OWN_BYTES = MAX_GROUP_BYTES - JOURNAL_BYTES;

/**
 * How long entries may stay only in the journal. Entries that arrive in that time are written to
 * the segment together. That saves time, because a segment grows, and syncing a growing file can
 * take ten times as long as syncing the journal.
 */
const SETTLE_AFTER_MS = 500;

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
  readonly #journaling: Journaling | undefined;
  readonly #work: Work[] = [];
  #current: WriteGroup | undefined;
  /** Entries that only the journal has. */
  #journaled: WriteGroup | undefined;
  /** Whether this writer has created the journal or has queued its creation. */
  #hasJournal = false;
  #appendsWithoutJournal = 0;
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
    const isBusy = ++this.#appendsWithoutJournal > MAX_IDLE_APPENDS;
    // If another log is creating its journal, this log tries again with its next entries.
    if (!(isBusy || hasRecords({ segment, first, last })) || !newJournals.tryAcquire()) return;
    this.#hasJournal = true;
    this.#add(() => journaling.start().finally(() => newJournals.release()));
  }

  cut(cut: SuffixCut): void {
    this.#forget(cut.from);
    this.#add(() => this.#carryOutCut(cut));
  }

  /** Discards the waiting entries, and runs `work` after the write that is in progress. */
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

  /** Resolves when all work queued so far is durable in the segments. */
  async idle(): Promise<void> {
    if (this.#journaling !== undefined) this.#add(() => this.#settle());
    while (this.#run !== undefined) await this.#run;
    await this.#indexEntries.idle();
  }

  #add(work: Work): void {
    this.#work.push(work);
    this.#run ??= this.#drain();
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

  async #drain(): Promise<void> {
    try {
      for (let work = this.#work.shift(); work !== undefined; work = this.#work.shift())
        await (typeof work === "object" ? this.#writeGroup(this.#takeGroup(work)) : work());
      this.#run = undefined;
    } catch (thrown) {
      // `#run` stays set and never resolves, because nothing may be written after a failure.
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

  /** Returns the journal if `group` may go there, or undefined if it must go to its segment. */
  #journalFor({ segment, first, last }: WriteGroup): Journal | undefined {
    // A segment's first group goes directly into the segment, because a sealed segment must always
    // be followed by a segment with an entry.
    if (segment.diskBytes === 0) return undefined;
    const bytes = this.#contents.cache.byteLength(first, last);
    const journal = this.#journaling?.journal;
    return journal?.hasRoomFor(bytes) === true ? journal : undefined;
  }

  async #writeToJournal(group: WriteGroup, journal: Journal): Promise<void> {
    const { cache } = this.#contents;
    // Earlier entries must be durable first: in the journal, or in the segment with index entries.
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

  /** Merges the entries that only the journal has with `group`, which follows them. */
  #withJournaled(group: WriteGroup): WriteGroup {
    const before = this.#journaled;
    this.#journaled = undefined;
    if (before === undefined || isEmptyGroup(before)) return group;
    assert(before.segment === group.segment, "a roll empties the journal first");
    return { segment: group.segment, first: before.first, last: group.last };
  }

  /** Writes the entries that only the journal has to their segment. */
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
    // Compute the digest while the disk is busy with the write.
    if (segment.digest?.length === position)
      for (const chunk of chunks) segment.digest.update(chunk);
    await synced;
    if (isEmptyGroup(group)) return;
    cache.evict(group.last);
    this.#indexEntries.add(group);
    this.#files.budgets.frames.report(cache, cache.bytes);
  }

  /**
   * Creates the files of a new segment, after all frames and index entries of the previous segment
   * are synced.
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
    // The digest covers the truncated bytes, so it is no longer valid.
    kept.digest = undefined;
    await this.#files.cut(kept.files, indexEntryPosition(kept.start, from), keptBytes);
    kept.diskBytes = keptBytes;
  }
}

/**
 * The second half of a group commit: writes and syncs the index entries of synced frames, while the
 * next group's frames are being written. Groups that arrive during a sync share the next sync.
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

  /** Queues the index entries of `group`, whose frames must be synced. */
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
      // `#run` stays set and never resolves, so that work that waits for it does not continue.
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

/** Consecutive entries of one segment that are written together. */
interface WriteGroup {
  readonly segment: OpenSegment;
  readonly first: LogIndex;
  /** The last entry. A truncation can lower it. If it is below `first`, the group is empty. */
  last: LogIndex;
}

function hasRecords({ segment: { indexEntries }, first, last }: WriteGroup): boolean {
  return indexEntries.offsetAfter(last) > indexEntries.indexEntry(first).offset;
}

function isEmptyGroup(group: WriteGroup): boolean {
  return group.last < group.first;
}

/** Removes the truncated entries, from `from` on, from a group. */
function shrinkGroup(group: WriteGroup, from: LogIndex): void {
  if (group.last >= from) group.last = (from - 1) as LogIndex;
}
