import { assert, broken } from "../../common/assert.ts";
import { countHolding } from "../../common/binary-search.ts";
import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { FrameBlock } from "../../common/frame.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { FaultyEntry, LogEnd, LogStart, LogTail } from "../types.ts";
import { startBehind, tailBehind } from "./log-tail.ts";
import type { SealedSegment } from "./sealed-segment.ts";
import { segmentHolding } from "./search.ts";
import { segmentStem } from "./segment-files.ts";
import { OpenSegment } from "./segment.ts";
import { TailCache } from "./tail-cache.ts";
import type { TermRuns } from "./term-runs.ts";

export type Segment = OpenSegment | SealedSegment;

/** What the log holds, in memory. A call changes it at once, and the files follow. */
export class LogContents {
  readonly segments: SegmentList;
  readonly terms: TermRuns;
  readonly faults: FaultSet;
  /** The frames at the end of the log. */
  readonly cache: TailCache;
  /** The entry before the first one held. */
  start: LogStart;
  /** What the next entry builds on. */
  tail: LogTail;
  /** The last entry whose frame and index entry are synced. */
  durable: LogIndex;
  committed = 0 as LogIndex;
  /** Counts removed suffixes: what was read before one may no longer be in the log. */
  cuts = 0;
  /** Counts repairs: what was read before one may no longer be corrupt. */
  repairs = 0;
  /** Called when entries are found to be corrupt. */
  onCorrupt: (entries: readonly FaultyEntry[]) => void = () => undefined;
  /** Called when corrupt entries are intact again. */
  onRepaired: () => void = () => undefined;

  /** What recovery found: all of it is durable. */
  constructor(
    start: LogStart,
    segments: readonly Segment[],
    terms: TermRuns,
    faulty: readonly FaultyEntry[],
    cacheBytes: number,
  ) {
    this.start = start;
    this.segments = new SegmentList(segments);
    this.terms = terms;
    this.faults = new FaultSet(faulty);
    this.tail = this.#currentTail();
    this.durable = this.tail.last.index;
    this.cache = new TailCache(this.durable, this.tail.chain, cacheBytes);
  }

  /** Adds the frames from..to-1 of `frames` to the active segment; the cache has them already. */
  append(frames: FrameBlock, from: number, to: number): OpenSegment {
    const segment = this.#activeSegment;
    segment.appendBlock(frames, from, to);
    for (let at = from; at < to; at++) this.terms.append(frames.term(at), 1);
    this.tail = this.#currentTail();
    return segment;
  }

  /** Starts the segment whose first entry is `frames[at]`. */
  startSegment(frames: FrameBlock, at: number): void {
    const previous = this.segments.active;
    if (previous !== undefined) previous.state = "closed";
    const firstIndex = frames.index(at);
    const ref = { baseOffset: frames.baseOffset(at), firstIndex };
    const prevTerm = this.terms.termAt((firstIndex - 1) as LogIndex);
    const prevChain = previous?.lastChain ?? this.start.chain;
    const stem = segmentStem(ref, previous?.ref);
    this.segments.push(new OpenSegment(stem, { ...ref, prevTerm, prevChain }));
  }

  /**
   * Removes the entries from `from` on.
   * @returns the segments that begin there or later, newest first, and the one that is active now.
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

  /** Removes everything: an empty log with one empty segment goes on after `start`. */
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

  /** Corruption was met. Entries that have left the log, or are known, do not count. */
  foundCorrupt(entries: readonly FaultyEntry[]): void {
    const fresh = entries.filter(
      (entry) => entry.index > this.start.last.index && this.faults.add(entry),
    );
    if (fresh.length > 0) this.onCorrupt(fresh);
  }

  /** These entries are intact again, in memory and on disk. */
  repaired(indexes: readonly LogIndex[]): void {
    this.repairs++;
    if (indexes.length === 0) return;
    for (const index of indexes) this.faults.remove(index);
    // The last entry may be the one that requests the next segment.
    this.tail = this.#currentTail();
    this.onRepaired();
  }

  /** What the entry after `index` builds on; absent within sealed segments and outside the log. */
  endAt(index: LogIndex): LogEnd | undefined {
    const { start, tail } = this;
    if (index === tail.last.index) return tail;
    if (index === start.last.index) return tailBehind(start);
    if (index < start.last.index || index > tail.last.index) return undefined;
    return endWithin(this.segments.holding(index), this.terms.termAt(index), index);
  }

  /** The chain of the entry at `index`; absent where only the disk has it. */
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
      : tailOf(active);
  }
}

/** The segments of the log, oldest first: sealed ones, then closed ones, then the active one. */
export class SegmentList {
  readonly #segments: Segment[];
  /** Those without footer: the last ones, and older ones whose footer was corrupt at start. */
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

  /** The segment that is written; absent before the first entry. */
  get active(): OpenSegment | undefined {
    const last = this.#segments.at(-1);
    assert(last?.sealed !== true, "the last segment of a log is never sealed");
    return last;
  }

  /** Whether `index` starts the active segment, which exists already without entries. */
  isFirstOfEmpty(index: LogIndex): boolean {
    const { active } = this;
    return active?.firstIndex === index && active.indexEntries.count === 0;
  }

  /** The sealed segment with these files. */
  sealed(stem: string): SealedSegment | undefined {
    const found = this.#segments.find((segment) => segment.stem === stem);
    return found?.sealed === true ? found : undefined;
  }

  holds(segment: Segment): boolean {
    return this.#segments.includes(segment);
  }

  /**
   * How many segments, from the oldest on, are immutable and end at or before `to`. One that lost
   * its footer counts too, because the footer of a later one proves that all of it was committed.
   */
  immutableUpTo(to: LogIndex): number {
    const immutable = this.#segments.findLastIndex(({ sealed }) => sealed) + 1;
    return Math.min(immutable, this.endingUpTo(to));
  }

  /** How many segments, from the oldest on, end at or before `to`. */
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

  /** The segments without footer, oldest first, each with the one after it. */
  *unsealed(): Iterable<{ readonly segment: OpenSegment; readonly next: Segment | undefined }> {
    for (const segment of this.#unsealed) {
      const at = this.#lastPosition(({ firstIndex }) => firstIndex <= segment.firstIndex);
      yield { segment, next: this.#segments[at + 1] };
    }
  }

  /** The segment that holds the entry at `index`. */
  holding(index: LogIndex): Segment {
    const segment = this.#last((candidate) => candidate.firstIndex <= index);
    if (segment === undefined || segment.lastIndex < index)
      broken(`the log does not hold entry ${index}`);
    return segment;
  }

  /** The segment that holds the record at `offset`. */
  holdingOffset(offset: number, trail?: LookupTrail): Segment | undefined {
    const segments = this.#segments;
    return segments[segmentHolding(trail?.watchSegments(segments) ?? segments, offset)];
  }

  /** The first segment, of those that end at entry `from` or later, stamped up to `timestamp`. */
  reaching(timestamp: number, from: LogIndex): Segment | undefined {
    const before = this.#lastPosition((candidate) => candidate.lastIndex < from);
    for (let at = before + 1; at < this.#segments.length; at++) {
      const segment = this.#segments[at];
      if (segment !== undefined && segment.lastTimestamp >= timestamp) return segment;
    }
    return undefined;
  }

  #last(holds: (segment: Segment) => boolean): Segment | undefined {
    return this.#segments[this.#lastPosition(holds)];
  }

  /** Position of the last segment for which `holds` is true, or -1. It is true for a prefix. */
  #lastPosition(holds: (segment: Segment) => boolean): number {
    const segments = this.#segments;
    return countHolding(segments.length, (at) => holds(segments[at] as Segment)) - 1;
  }
}

/** The corrupt entries of the log. */
export class FaultSet {
  readonly #byIndex = new Map<LogIndex, FaultyEntry>();
  /** By index; absent after a change. */
  #sorted: readonly FaultyEntry[] | undefined;

  constructor(entries: readonly FaultyEntry[] = []) {
    for (const entry of entries) this.add(entry);
  }

  /** Lowest index first. */
  get all(): readonly FaultyEntry[] {
    this.#sorted ??= [...this.#byIndex.values()].sort((a, b) => a.index - b.index);
    return this.#sorted;
  }

  get(index: LogIndex): FaultyEntry | undefined {
    return this.#byIndex.get(index);
  }

  has(index: LogIndex): boolean {
    return this.#byIndex.has(index);
  }

  /** @returns whether it is new. */
  add(entry: FaultyEntry): boolean {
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

  /** Whether an entry of first..last is corrupt. */
  touches(first: LogIndex, last: LogIndex): boolean {
    return this.firstFrom(first, last) !== undefined;
  }

  /** The first corrupt entry of first..last. */
  firstFrom(first: LogIndex, last: LogIndex): LogIndex | undefined {
    if (this.#byIndex.size === 0) return undefined;
    return this.all.find(({ index }) => index >= first && index <= last)?.index;
  }
}

/** What the next frame builds on, after the last entry of `segment`. */
function tailOf(segment: OpenSegment): LogTail {
  const { indexEntries, lastIndex } = segment;
  return {
    last: { index: lastIndex, term: indexEntries.term(lastIndex) },
    nextOffset: indexEntries.nextOffset,
    chain: segment.lastChain,
    timestamp: segment.lastTimestamp,
    segmentFirstIndex: segment.firstIndex,
    segmentBytes: indexEntries.frameBytes,
    segmentFirstTimestamp: segment.firstTimestamp,
    segmentHasRecords: indexEntries.nextOffset > segment.baseOffset,
    rollRequested: segment.rollRequested,
  };
}

/** What the entry after `index` of `segment` builds on; absent within a sealed one. */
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
