import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import type { FatalError } from "../../common/errors.ts";
import {
  chainFollows,
  checkFrame,
  decodeHeader,
  FRAME_HEADER_BYTES,
  FRAME_VERSION,
  FrameBlock,
  type FrameFault,
  type FrameHeader,
  frameLength,
  headerBaseOffsetAt,
  headerChainAt,
  headerIndexAt,
  headerRecordCountAt,
  headerSegmentAt,
  headerTermAt,
  headerTimestampAt,
  viewOf,
} from "../../common/frame.ts";
import { MAX_PAYLOAD_BYTES } from "../../common/limits.ts";
import { corruptionAt, FAULT_WORDS, unknownVersion } from "../disk/corruption.ts";
import type { File } from "../disk/file-system.ts";
import { type IndexEntry, indexEntryOf, type SegmentStart } from "./index-entry.ts";

const WINDOW_BYTES = 1 << 20;
const MAX_FRAME_BYTES = FRAME_HEADER_BYTES + MAX_PAYLOAD_BYTES;

const NOTHING: Uint8Array = new Uint8Array(0);

type MaybePromise<T> = T | Promise<T>;

/** Whole frames, one after the other. */
export interface FoundFrames {
  readonly kind: "frames";
  readonly position: number;
  readonly frames: FrameBlock;
}

/** Bytes that are not the frame that should lie there. */
export interface FoundFault {
  readonly kind: "fault";
  readonly position: number;
  /** The entry that should lie there; 0 where that is not known. */
  readonly index: LogIndex;
  /** `misplaced`: an intact frame of another place. `end`: the file ends before the frame. */
  readonly fault: FrameFault | "misplaced" | "end";
  readonly what: string;
  /** Absent where the header is corrupt. */
  readonly header: FrameHeader | undefined;
  /** Whether the header belongs there, by its numbers. */
  readonly isNext: boolean;
  /** Whether the header continues the chain, which it can say without the payload. */
  readonly follows: boolean;
}

/**
 * Reads the frames of a file from its beginning, many at a time. Each is verified by its checksums,
 * by the chain, and by the numbers that must follow those of the frame before it.
 */
export class FrameWalk {
  protected readonly log: File;
  /** Where the frames end at the latest. */
  protected readonly end: number;
  /** What the next frame must continue; each absent where that is not known. */
  protected segmentFirstIndex: LogIndex | undefined;
  protected nextIndex: LogIndex | undefined;
  protected nextOffset: Offset | undefined;
  protected lastTerm = 0 as Term;
  protected lastTimestamp = 0;
  protected lastChain: number | undefined;
  /** From one frame to the next. */
  protected readonly indexStep: 0 | 1 = 1;
  #position = 0;
  /** Memory of what was read last. */
  #window = NOTHING;

  /** @param start absent: the first frame is believed. */
  constructor(log: File, end: number, start: SegmentStart | undefined) {
    this.log = log;
    this.end = end;
    this.segmentFirstIndex = start?.firstIndex;
    this.nextIndex = start?.firstIndex;
    this.nextOffset = start?.baseOffset;
    this.lastTerm = start?.prevTerm ?? this.lastTerm;
    this.lastChain = start?.prevChain;
  }

  /** The end of the last entry seen. */
  get position(): number {
    return this.#position;
  }

  /** The entry that comes next. */
  get index(): LogIndex {
    return this.nextIndex ?? (0 as LogIndex);
  }

  /** Chain of the last entry seen; absent where it is not known. */
  get chain(): number | undefined {
    return this.lastChain;
  }

  /** What the next segment must begin with, if this one ends here; absent where not known. */
  get nextStart(): SegmentStart | undefined {
    const { nextIndex: firstIndex, nextOffset: baseOffset, lastTerm, lastChain } = this;
    if (firstIndex === undefined || baseOffset === undefined || lastChain === undefined)
      return undefined;
    return { firstIndex, baseOffset, prevTerm: lastTerm, prevChain: lastChain };
  }

  /**
   * The next frames, or why the next one is not there; the walk then stays where it is until
   * {@link skip}. Absent at the end. The next call overwrites the bytes of the frames: otherwise a
   * start would leave tens of megabytes to the garbage collector.
   */
  async read(): Promise<FoundFrames | FoundFault | undefined> {
    const position = this.#position;
    let bytes = await this.#bytes(WINDOW_BYTES);
    if (bytes.length === 0) return undefined;
    let { frames, fault } = this.#take(bytes);
    if (frames.count === 0 && fault === "cut" && position + bytes.length < this.end) {
      bytes = await this.#bytes(MAX_FRAME_BYTES);
      ({ frames, fault } = this.#take(bytes));
    }
    return frames.count > 0 ? { kind: "frames", position, frames } : this.fault(fault, bytes);
  }

  protected fault(fault: FoundFault["fault"], bytes = NOTHING): FoundFault {
    const decoded = decodeHeader(bytes, 0);
    const header = typeof decoded === "string" ? undefined : decoded;
    const follows =
      header !== undefined &&
      (this.lastChain === undefined || chainFollows({ header, bytes }, this.lastChain));
    const what = wordsOf(fault);
    return {
      kind: "fault",
      position: this.#position,
      index: this.index,
      fault,
      what,
      header,
      isNext: header !== undefined && this.isNext(viewOf(bytes), 0),
      follows,
    };
  }

  async #bytes(length: number): Promise<Uint8Array> {
    const wanted = Math.max(0, Math.min(length, this.end - this.#position));
    if (this.#window.length < wanted) this.#window = Buffer.allocUnsafeSlow(wanted);
    const bytes = this.#window.subarray(0, wanted);
    return bytes.subarray(0, await this.log.read(bytes, this.#position));
  }

  /** The intact frames at the start of `bytes`, and why no other follows them there. */
  #take(bytes: Uint8Array): { frames: FrameBlock; fault: FoundFault["fault"] } {
    const view = viewOf(bytes);
    const starts: number[] = [];
    let fault: FoundFault["fault"] = "end";
    let end = 0;
    while (end < bytes.length) {
      const length = checkFrame(view, end, this.lastChain);
      // A chain that does not fit is distinguished from a frame of another place by its numbers.
      if ((typeof length === "number" || length === "chain") && !this.isNext(view, end)) {
        fault = "misplaced";
        break;
      }
      if (typeof length === "string") {
        fault = length;
        break;
      }
      starts.push(end);
      this.nextIndex = (headerIndexAt(view, end) + this.indexStep) as LogIndex;
      this.nextOffset = (headerBaseOffsetAt(view, end) + headerRecordCountAt(view, end)) as Offset;
      this.lastTerm = headerTermAt(view, end);
      this.lastTimestamp = headerTimestampAt(view, end);
      this.lastChain = headerChainAt(view, end);
      end += length;
    }
    this.#position += end;
    return { frames: new FrameBlock(bytes.subarray(0, end), starts), fault };
  }

  /** Whether the intact header at `at` belongs here, by its numbers. */
  protected isNext(view: DataView, at: number): boolean {
    const { nextIndex, nextOffset, segmentFirstIndex } = this;
    return (
      (nextIndex === undefined || headerIndexAt(view, at) === nextIndex) &&
      (nextOffset === undefined || headerBaseOffsetAt(view, at) === nextOffset) &&
      (segmentFirstIndex === undefined || headerSegmentAt(view, at) === segmentFirstIndex)
    );
  }

  /** Goes on behind an entry that begins with record `offset` and has `length` bytes. */
  protected pass(entry: FrameHeader | IndexEntry, offset: Offset, length: number): void {
    this.#position += length;
    this.nextIndex = (entry.index + this.indexStep) as LogIndex;
    this.nextOffset = (offset + entry.recordCount) as Offset;
    this.lastTerm = entry.term;
    this.lastTimestamp = entry.timestamp;
    this.lastChain = entry.chain;
  }

  /**
   * Goes on at the next frame that can be found: behind the corrupt one where its header is intact,
   * else at the next intact header of a later entry.
   * @returns whether there is one.
   */
  async skip({ header, fault }: FoundFault): Promise<boolean> {
    if (header !== undefined && (fault === "payload" || fault === "chain")) {
      this.pass(header, header.baseOffset, frameLength(header));
      return true;
    }
    const next = await findFrame(this.log, this.end, this.#position + 1, {
      segmentFirstIndex: this.segmentFirstIndex,
      index: this.index,
    });
    if (next === undefined) return false;
    this.#position = next.position;
    this.nextIndex = next.header.index;
    this.nextOffset = next.header.baseOffset;
    this.lastChain = undefined;
    return true;
  }
}

function wordsOf(fault: FoundFault["fault"]): string {
  if (fault === "misplaced") return "another entry's frame is there";
  return fault === "end" ? "the file ends before it" : FAULT_WORDS[fault];
}

export type Walked = FoundFrames | FoundFaulty;

/** An entry whose frame is corrupt, and that its index entry or its header still identifies. */
export interface FoundFaulty {
  readonly kind: "faulty";
  readonly indexEntry: IndexEntry;
  readonly what: string;
  /** Why the frame must have been there. */
  readonly proof: string;
}

/** A corrupt frame of an unknown entry, or one where two histories meet. */
interface FoundLost {
  readonly kind: "lost";
  readonly fault: FoundFault;
  readonly what: string;
  readonly proof: string;
  readonly error: FatalError;
}

/** A segment's frames, and what else is known of them. */
interface SegmentSource {
  readonly log: File;
  /** Where the frames end at the latest. */
  readonly end: number;
  /** Absent: the first frame is believed. */
  readonly start: SegmentStart | undefined;
  /** The index entry of an entry; absent where it is not intact. */
  readonly indexEntryOf: (index: LogIndex) => MaybePromise<IndexEntry | undefined>;
  /** Why an entry must lie at `position`; absent where nothing says that one ever did. */
  readonly proof: (index: LogIndex, position: number) => MaybePromise<string | undefined>;
}

/**
 * Reads a segment, and decides what corrupt bytes mean. Bytes that nothing proves to have been a
 * durable frame are the end of the log. An entry that is proven keeps its identity if its index
 * entry is intact, or its header (which the chain confirms without the payload).
 */
export class SegmentWalk extends FrameWalk {
  readonly #source: SegmentSource;
  #torn: FoundFault | undefined;

  constructor(source: SegmentSource) {
    super(source.log, source.end, source.start);
    this.#source = source;
  }

  /** Why no further entry follows, once {@link next} has nothing more. */
  get torn(): FoundFault | undefined {
    return this.#torn;
  }

  /**
   * @throws FatalError("corruption") where an entry has lost its identity, or where index
   *   entry and frame contradict each other; FatalError("config") at a frame of another version.
   */
  async next(): Promise<Walked | undefined> {
    const found = await this.examine();
    if (found?.kind === "lost") throw found.error;
    return found;
  }

  /** As {@link next}, but only reports an entry without identity; {@link skip} goes on after it. */
  async examine(): Promise<Walked | FoundLost | undefined> {
    if (this.#torn !== undefined) return undefined;
    const found = (await this.read()) ?? this.fault("end");
    return found.kind === "frames" ? found : this.#judge(found);
  }

  async #judge(found: FoundFault): Promise<FoundFaulty | FoundLost | undefined> {
    const { position, index, fault, what } = found;
    const proof = await this.#source.proof(index, position);
    const indexEntry = proof === undefined ? undefined : await this.#source.indexEntryOf(index);
    const place = { file: this.log.path, byte: position, index, term: indexEntry?.term };
    const lost = (error: FatalError) =>
      ({ kind: "lost", fault: found, what, proof: proof ?? "", error }) as const;
    if (fault === "version") return lost(unknownVersion(place, "a frame is"));
    if (proof === undefined) {
      this.#torn = found;
      return undefined;
    }
    const intact = found.isNext ? found.header : undefined;
    const follows = intact !== undefined && found.follows;
    if (indexEntry !== undefined && !this.#continues(indexEntry))
      return lost(
        corruptionAt(place, `${what}, and its index entry does not continue the entry before it`),
      );
    if (
      indexEntry !== undefined &&
      intact !== undefined &&
      follows !== (intact.chain === indexEntry.chain)
    )
      return lost(
        corruptionAt(place, `${what}, and its header and its index entry contradict each other`),
      );
    const identity = indexEntry ?? (follows ? indexEntryOf(intact, position) : undefined);
    if (identity === undefined)
      return lost(
        corruptionAt(
          place,
          `${what}, and ${proof}; its index entry is corrupt too, ` +
            "so it is unknown which entry it was",
        ),
      );
    this.pass(identity, identity.offset, identity.length);
    return { kind: "faulty", indexEntry: identity, what, proof };
  }

  #continues(indexEntry: IndexEntry): boolean {
    return (
      indexEntry.position === this.position &&
      (this.nextOffset === undefined || indexEntry.offset === this.nextOffset) &&
      indexEntry.term >= this.lastTerm &&
      indexEntry.timestamp >= this.lastTimestamp &&
      indexEntry.length >= FRAME_HEADER_BYTES &&
      indexEntry.length <= MAX_FRAME_BYTES
    );
  }
}

/** The frame that is looked for. */
interface Wanted {
  /** Absent: any segment's. */
  readonly segmentFirstIndex: LogIndex | undefined;
  /** Of this entry or a later one. */
  readonly index: LogIndex;
}

/** Looks for an intact frame header at or after byte `from`, at any position. */
export async function findFrame(
  file: File,
  end: number,
  from: number,
  wanted: Wanted,
): Promise<{ readonly position: number; readonly header: FrameHeader } | undefined> {
  for (let at = from; at + FRAME_HEADER_BYTES <= end; at += WINDOW_BYTES) {
    const bytes = Buffer.allocUnsafe(Math.min(WINDOW_BYTES + FRAME_HEADER_BYTES, end - at));
    const found = findHeader(bytes.subarray(0, await file.read(bytes, at)), wanted);
    if (found !== undefined) return { position: at + found.at, header: found.header };
  }
  return undefined;
}

function findHeader(
  bytes: Uint8Array,
  { segmentFirstIndex, index }: Wanted,
): { readonly at: number; readonly header: FrameHeader } | undefined {
  const view = viewOf(bytes);
  const firstLow = segmentFirstIndex === undefined ? undefined : segmentFirstIndex % 0x1_0000_0000;
  for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length; at++) {
    // Two words that rarely fit by chance, before a checksum is spent on them.
    if (bytes[at] !== FRAME_VERSION) continue;
    if (firstLow !== undefined && view.getUint32(at + 32, true) !== firstLow) continue;
    const header = decodeHeader(bytes, at, view);
    if (typeof header === "string" || header.index < index) continue;
    if (segmentFirstIndex === undefined || header.segmentFirstIndex === segmentFirstIndex)
      return { at, header };
  }
  return undefined;
}
