import { assert, failInvariant } from "../../common/assert.ts";
import { partitionPoint } from "../../common/binary-search.ts";
import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { FrameBlock, FrameHeader } from "../../common/frame.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { CorruptEntry, LogEnd, LogStart, LogTail, SegmentRef } from "../types.ts";
import { startBehind, tailBehind } from "./log-tail.ts";
import type { SealedSegment } from "./sealed-segment.ts";
import { segmentHolding } from "./search.ts";
import { segmentStem } from "./segment-files.ts";
import { OpenSegment } from "./segment.ts";
import { TailCache } from "./tail-cache.ts";
import type { TermRuns } from "./term-runs.ts";

export type Segment = OpenSegment | SealedSegment;

/** The state of the log in memory. Operations change it immediately, and the files follow later. */
export class LogContents {
  readonly segments: SegmentList;
  readonly terms: TermRuns;
  readonly faults: FaultSet;
  /** The frames at the end of the log. */
  readonly cache: TailCache;
  /** The last entry before the log's first entry. */
  start: LogStart;
  /** The end of the log, which the next entry must continue. */
  tail: LogTail;
  /** The last entry whose frame and index entry are synced. */
  durable: LogIndex;
  committed = 0 as LogIndex;
  /** The last entry that the files showed to be committed at the start. */
  committedAtStart = 0 as LogIndex;
  /** The last entry that the files are known to show as committed now. */
  savedCommit = 0 as LogIndex;
  /** Counts truncations of the log's end. Data read before a truncation may have left the log. */
  cuts = 0;
  /** Counts repairs. An entry that was corrupt when read may have been repaired since. */
  repairs = 0;
  /** Called when entries are found to be corrupt. */
  onCorrupt: (entries: readonly CorruptEntry[]) => void = () => undefined;
  /** Called when corrupt entries are intact again. */
  onRepaired: () => void = () => undefined;

  /** Takes the state that recovery found, all of which is durable. */
  constructor(
    start: LogStart,
    segments: readonly Segment[],
    terms: TermRuns,
    corrupt: readonly CorruptEntry[],
    cacheBytes: number,
  ) {
    this.start = start;
    this.segments = new SegmentList(segments);
    this.terms = terms;
    this.faults = new FaultSet(corrupt);
    this.tail = this.#currentTail();
    this.durable = this.tail.last.index;
    this.cache = new TailCache(this.durable, this.tail.chain, cacheBytes);
  }

  /** The last entry that this process or an earlier one knew to be committed. */
  get knownCommit(): LogIndex {
    return Math.max(this.committed, this.committedAtStart) as LogIndex;
  }

  /** Adds the frames from..to-1 of `frames` to the active segment. The cache already has them. */
  append(frames: FrameBlock, from: number, to: number): OpenSegment {
    const segment = this.#activeSegment;
    segment.appendBlock(frames, from, to);
    for (let at = from; at < to; at++) this.terms.append(frames.header(at).term, 1);
    this.tail = tailOf(segment, frames.header(to - 1));
    return segment;
  }

  /** Closes the active segment, and starts the one that follows it. */
  startSegment(ref: SegmentRef): void {
    const previous = this.segments.active;
    if (previous !== undefined) previous.state = "closed";
    const prevTerm = this.terms.termAt((ref.firstIndex - 1) as LogIndex);
    const prevChain = previous?.lastChain ?? this.start.chain;
    const stem = segmentStem(ref, previous?.ref);
    this.segments.push(new OpenSegment(stem, { ...ref, prevTerm, prevChain }));
  }

  /**
   * Removes the entries from `from` on.
   * @returns the removed segments, newest first, and the segment that is active afterwards.
   */
  cut(from: LogIndex): { readonly dropped: readonly OpenSegment[]; readonly kept: OpenSegment } {
    const dropped: OpenSegment[] = [];
    while (this.#activeSegment.firstIndex >= from && this.segments.all.length > 1) {
      dropped.push(this.#activeSegment);
      this.segments.pop();
    }

    const kept = this.#activeSegment;
    kept.state = "active";
    kept.cut(from);

    this.terms.cut(from);
    this.tail = this.#currentTail();
    this.cache.truncate(from, this.tail.chain);
    this.durable = Math.min(this.durable, from - 1) as LogIndex;
    // The removed index entries may have been the only ones that recorded the commit.
    this.savedCommit = 0 as LogIndex;
    this.cuts++;
    this.faults.cut(from);
    return { dropped, kept };
  }

  /** Removes the `count` oldest segments. */
  dropFront(count: number): readonly Segment[] {
    const last = this.segments.all[count - 1];
    if (last === undefined) return [];
    const { lastIndex: index, nextOffset, lastChain: chain, lastTimestamp: timestamp } = last;
    this.start = { last: { index, term: this.terms.termAt(index) }, nextOffset, chain, timestamp };
    const gone = this.segments.dropFront(count);
    this.terms.dropThrough(this.start.last);
    this.faults.dropThrough(index);
    return gone;
  }

  /** Removes all entries. The log continues after `start` with one empty segment. */
  restart(start: LogStart): { readonly gone: readonly Segment[]; readonly active: OpenSegment } {
    const gone = this.segments.dropFront(this.segments.all.length);

    this.start = start;
    this.terms.restart(start.last);
    this.faults.cut(0 as LogIndex);
    this.cuts++;
    this.cache.restart(start.last.index, start.chain);
    this.durable = start.last.index;

    const segmentStart = startBehind(start);
    const active = new OpenSegment(segmentStem(segmentStart, undefined), segmentStart);
    this.segments.push(active);
    this.tail = this.#currentTail();
    return { gone, active };
  }

  /** Records corrupt entries. Ignores those that have left the log or are already recorded. */
  foundCorrupt(entries: readonly CorruptEntry[]): void {
    const fresh = entries.filter(
      (entry) => entry.index > this.start.last.index && this.faults.add(entry),
    );
    if (fresh.length > 0) this.onCorrupt(fresh);
  }

  /** Records that these entries are intact again, in memory and on disk. */
  repaired(indexes: readonly LogIndex[]): void {
    this.repairs++;
    if (indexes.length === 0) return;
    for (const index of indexes) this.faults.remove(index);
    // The repaired entry may be the last one and request a new segment, which changes the tail.
    this.tail = this.#currentTail();
    this.onRepaired();
  }

  /**
   * Returns what the entry after `index` must continue. Returns undefined if `index` is outside the
   * log, or in a sealed segment but not its last entry.
   */
  endAt(index: LogIndex): LogEnd | undefined {
    const { start, tail } = this;
    if (index === tail.last.index) return tail;
    if (index === start.last.index) return tailBehind(start);
    if (index < start.last.index || index > tail.last.index) return undefined;
    return endWithin(this.segments.holding(index), this.terms.termAt(index), index);
  }

  /** Returns the chain of the entry at `index`, or undefined if it is not in memory. */
  chainAt(index: LogIndex): number | undefined {
    const cached = this.cache.chainAt(index);
    if (cached !== undefined || index > this.tail.last.index) return cached;
    const { last, chain } = this.start;
    if (index <= last.index) return index === last.index ? chain : undefined;
    const segment = this.segments.holding(index);
    if (!segment.sealed) return segment.indexEntries.chain(index);
    return index === segment.lastIndex ? segment.lastChain : undefined;
  }

  /** The error for a read of entries that have left the log. */
  trimmedError(): LogError {
    const logStartOffset = this.segments.first?.baseOffset ?? 0;
    return new LogError(
      "OFFSET_TRIMMED",
      `the records before offset ${logStartOffset} are no longer in the log`,
      { logStartOffset },
    );
  }

  get #activeSegment(): OpenSegment {
    const { active } = this.segments;
    assert(active !== undefined, "an entry of the log is in a segment");
    return active;
  }

  #currentTail(): LogTail {
    const { active } = this.segments;
    return active === undefined || active.indexEntries.count === 0
      ? tailBehind(this.start)
      : tailOf(active, active.indexEntries.indexEntry(active.lastIndex));
  }
}

/** The segments of the log, oldest first: sealed ones, then closed ones, then the active one. */
export class SegmentList {
  readonly #segments: Segment[];
  /** The segments without a footer: the newest ones, and any whose footer was corrupt at start. */
  #unsealed: OpenSegment[];

  constructor(segments: readonly Segment[]) {
    this.#segments = [...segments];
    this.#unsealed = segments.filter((segment) => !segment.sealed);
  }

  get all(): readonly Segment[] {
    return this.#segments;
  }

  get first(): Segment | undefined {
    return this.#segments[0];
  }

  /** The segment that receives appends. Undefined before the first entry. */
  get active(): OpenSegment | undefined {
    const last = this.#segments.at(-1);
    assert(last?.sealed !== true, "the last segment of a log is never sealed");
    return last;
  }

  /** Whether the active segment is still empty and begins at `index`. */
  isFirstOfEmpty(index: LogIndex): boolean {
    const { active } = this;
    return active?.firstIndex === index && active.indexEntries.count === 0;
  }

  /** Returns the sealed segment with this file name stem, if there is one. */
  sealed(stem: string): SealedSegment | undefined {
    const found = this.#segments.find((segment) => segment.stem === stem);
    return found?.sealed === true ? found : undefined;
  }

  holds(segment: Segment): boolean {
    return this.#segments.includes(segment);
  }

  /**
   * Counts the oldest segments that are immutable and end at or before `to`. A segment that has
   * lost its footer counts too, because a later segment's footer proves that all of it was
   * committed.
   */
  immutableUpTo(to: LogIndex): number {
    const immutable = this.#segments.findLastIndex(({ sealed }) => sealed) + 1;
    return Math.min(immutable, this.endingUpTo(to));
  }

  /** Counts the oldest segments that end at or before `to`. */
  endingUpTo(to: LogIndex): number {
    return this.#lastPosition(({ lastIndex }) => lastIndex <= to) + 1;
  }

  /** Removes the `count` oldest segments. */
  dropFront(count: number): readonly Segment[] {
    const gone = this.#segments.splice(0, count);
    this.#unsealed = this.#unsealed.filter((segment) => !gone.includes(segment));
    return gone;
  }

  push(segment: OpenSegment): void {
    this.#segments.push(segment);
    this.#unsealed.push(segment);
  }

  /** Removes the newest segment. */
  pop(): void {
    this.#segments.pop();
    this.#unsealed.pop();
  }

  replace(open: OpenSegment, sealed: SealedSegment): void {
    const at = this.#segments.indexOf(open);
    assert(at >= 0, "only a segment of the log can be sealed");
    this.#segments[at] = sealed;
    this.#unsealed = this.#unsealed.filter((segment) => segment !== open);
  }

  /** The segments without a footer, oldest first. */
  get unsealed(): readonly OpenSegment[] {
    return this.#unsealed;
  }

  /** The segment that holds the entry at `index`. */
  holding(index: LogIndex): Segment {
    const segment = this.#segments[this.#lastPosition(({ firstIndex }) => firstIndex <= index)];
    if (segment === undefined || segment.lastIndex < index) {
      failInvariant(`the log does not hold entry ${index}`);
    }
    return segment;
  }

  /** The segment that holds the record at `offset`. */
  holdingOffset(offset: number, trail?: LookupTrail): Segment | undefined {
    const segments = this.#segments;
    return segments[segmentHolding(trail?.watchSegments(segments) ?? segments, offset)];
  }

  /**
   * Returns the first segment that ends at or after entry `from` and whose last timestamp is at
   * least `timestamp`.
   */
  reaching(timestamp: number, from: LogIndex): Segment | undefined {
    const before = this.#lastPosition((candidate) => candidate.lastIndex < from);
    for (let at = before + 1; at < this.#segments.length; at++) {
      const segment = this.#segments[at];
      if (segment !== undefined && segment.lastTimestamp >= timestamp) return segment;
    }
    return undefined;
  }

  /**
   * Returns the position of the last segment for which `holds` is true, or -1. `holds` must be true
   * for a prefix of the list and false for the rest.
   */
  #lastPosition(holds: (segment: Segment) => boolean): number {
    const segments = this.#segments;
    return partitionPoint(segments.length, (at) => holds(segments[at] as Segment)) - 1;
  }
}

/** The corrupt entries of the log. */
export class FaultSet {
  readonly #byIndex = new Map<LogIndex, CorruptEntry>();
  /** The entries sorted by index. Every change clears this cache. */
  #sorted: readonly CorruptEntry[] | undefined;

  constructor(entries: readonly CorruptEntry[] = []) {
    for (const entry of entries) this.add(entry);
  }

  /** All corrupt entries, lowest index first. */
  get all(): readonly CorruptEntry[] {
    this.#sorted ??= [...this.#byIndex.values()].sort((a, b) => a.index - b.index);
    return this.#sorted;
  }

  get(index: LogIndex): CorruptEntry | undefined {
    return this.#byIndex.get(index);
  }

  has(index: LogIndex): boolean {
    return this.#byIndex.has(index);
  }

  /** Adds an entry. Returns false if the set already had it. */
  add(entry: CorruptEntry): boolean {
    if (this.#byIndex.has(entry.index)) return false;
    this.#byIndex.set(entry.index, entry);
    this.#sorted = undefined;
    return true;
  }

  remove(index: LogIndex): void {
    if (this.#byIndex.delete(index)) this.#sorted = undefined;
  }

  /** Removes the entries from `from` on. */
  cut(from: LogIndex): void {
    for (const index of [...this.#byIndex.keys()]) if (index >= from) this.remove(index);
  }

  /** Removes the entries up to `last`. */
  dropThrough(last: LogIndex): void {
    for (const index of [...this.#byIndex.keys()]) if (index <= last) this.remove(index);
  }

  /** Whether any entry from `first` to `last` is corrupt. */
  touches(first: LogIndex, last: LogIndex): boolean {
    return this.firstFrom(first, last) !== undefined;
  }

  /** Returns the index of the first corrupt entry from `first` to `last`, if there is one. */
  firstFrom(first: LogIndex, last: LogIndex): LogIndex | undefined {
    if (this.#byIndex.size === 0) return undefined;
    return this.all.find(({ index }) => index >= first && index <= last)?.index;
  }
}

/** Returns the tail of a log that ends with `last`, the last entry of `segment`. */
function tailOf(
  segment: OpenSegment,
  last: Pick<FrameHeader, "index" | "term" | "chain" | "timestamp">,
): LogTail {
  const { indexEntries } = segment;
  return {
    last: { index: last.index, term: last.term },
    nextOffset: indexEntries.nextOffset,
    chain: last.chain,
    timestamp: last.timestamp,
    segmentFirstIndex: segment.firstIndex,
    segmentBytes: indexEntries.frameBytes,
    segmentFirstTimestamp: segment.firstTimestamp,
    segmentRecords: indexEntries.nextOffset - segment.baseOffset,
    segmentNonDataBytes: segment.nonDataBytes,
    rollRequested: segment.rollRequested,
  };
}

/**
 * Returns what the entry after `index` must continue. For a sealed segment, this is known only at
 * its last entry.
 */
function endWithin(segment: Segment, term: Term, index: LogIndex): LogEnd | undefined {
  const last = { index, term };
  const { firstIndex: segmentFirstIndex } = segment;
  if (segment.sealed) {
    if (index !== segment.lastIndex) return undefined;
    const { lastChain: chain, lastTimestamp: timestamp, nextOffset } = segment;
    return { last, nextOffset, chain, timestamp, segmentFirstIndex };
  }
  const { offset, recordCount, chain, timestamp } = segment.indexEntries.indexEntry(index);
  const nextOffset = (offset + recordCount) as Offset;
  return { last, nextOffset, chain, timestamp, segmentFirstIndex };
}
