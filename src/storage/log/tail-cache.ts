import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import type { Holder } from "../../common/budget.ts";
import { type FrameBlock, headerChainAt, headerTermAt, viewOf } from "../../common/frame.ts";
import type { FrameRun } from "../types.ts";

const FIRST_SLOTS = 1024;
/**
 * The size of the first slab, which is small because a quiet log needs little memory. Each further
 * slab is twice as large, up to half of the cache's limit.
 */
const FIRST_SLAB_BYTES = 16 << 10;
/** Besides the frames up to its limit, a cache has the slab that it fills and two empty ones. */
const BYTES_PER_LIMIT = 2.5;

/** A buffer that is filled from start to end with short runs of frames. */
interface Slab {
  readonly memory: Uint8Array;
  used: number;
  /**
   * The number of chunks in the slab. A truncated chunk is never subtracted, because a write in
   * progress may still use its bytes.
   */
  chunks: number;
}

/** Consecutive frames that lie next to each other in memory. */
interface Chunk {
  readonly firstIndex: number;
  /** The position, in bytes since the cache was created. */
  readonly start: number;
  bytes: Uint8Array;
  /** The slab that holds the bytes. Undefined for a long chunk, which has its own buffer. */
  readonly slab: Slab | undefined;
}

/**
 * Caches the frames at the end of the log: those that wait to be written, and recent ones that
 * followers and readers need. Each entry costs eight bytes in addition to its frame.
 *
 * Short chunks are copied into slabs, so that one write covers many of them and their memory can be
 * reused. V8 frees such long-lived buffers only in full collections, so without reuse a node would
 * hold 60 MB of them.
 */
export class TailCache implements Holder {
  readonly #maxLimitBytes: number;
  #limitBytes: number;
  #chunks: Chunk[] = [];
  /**
   * Where each entry starts, in bytes since the cache was created. This is a ring buffer: an
   * entry's slot is its index modulo the length.
   */
  #starts = new Float64Array(FIRST_SLOTS);
  #first: number;
  #next: number;
  #end = 0;
  /** The last entry that has been written to its segment. */
  #written: number;
  /** The chain of the entry before the first cached entry. */
  #prevChain: number;
  /** The slab that is being filled. */
  #slab: Slab | undefined;
  /** Empty slabs that are ready for reuse. */
  readonly #free: Slab[] = [];

  /** The first entry will follow `lastIndex`, whose chain is `chain`. */
  constructor(lastIndex: LogIndex, chain: number, limitBytes: number) {
    this.#first = lastIndex + 1;
    this.#next = lastIndex + 1;
    this.#written = lastIndex;
    this.#prevChain = chain;
    this.#maxLimitBytes = limitBytes;
    this.#limitBytes = limitBytes;
  }

  get #slabBytes(): number {
    return Math.ceil(this.#limitBytes / 2);
  }

  /**
   * The first cached index. If the cache is empty, this is the index after the log's last entry.
   */
  get firstIndex(): LogIndex {
    return this.#first as LogIndex;
  }

  /** The approximate memory use of the cache. */
  get bytes(): number {
    const held = this.#end - (this.#chunks[0]?.start ?? this.#end);
    const unused = (this.#slab?.memory.length ?? 0) - (this.#slab?.used ?? 0);
    return held + unused + this.#free.length * this.#slabBytes + this.#starts.byteLength;
  }

  /** Removes everything. The next entry follows `lastIndex`, whose chain is `chain`. */
  restart(lastIndex: LogIndex, chain: number): void {
    this.#chunks = [];
    this.#first = lastIndex + 1;
    this.#next = lastIndex + 1;
    this.#written = lastIndex;
    this.#prevChain = chain;
  }

  append(frames: FrameBlock): void {
    const firstIndex = this.#next;
    const start = this.#end;
    for (const at of frames.starts) {
      if (this.#next - this.#first >= this.#starts.length) this.#growStarts();
      this.#starts[this.#next % this.#starts.length] = start + at;
      this.#next++;
    }
    this.#end = start + frames.bytes.length;
    this.#addBytes(firstIndex, start, frames.bytes);
  }

  /** Removes the entries from `from` on. `chain` is the chain of the entry before `from`. */
  truncate(from: LogIndex, chain: number): void {
    if (from >= this.#next) return;

    this.#written = Math.min(this.#written, from - 1);
    if (from <= this.#first) {
      this.#chunks = [];
      this.#first = from;
      this.#prevChain = chain;
    } else this.#end = this.#startOf(from);
    this.#next = from;

    while (true) {
      const chunk = this.#chunks.at(-1);
      if (chunk === undefined || chunk.start + chunk.bytes.length <= this.#end) return;
      if (chunk.start >= this.#end) this.#chunks.pop();
      else chunk.bytes = chunk.bytes.subarray(0, this.#end - chunk.start);
    }
  }

  /**
   * Sets the limit so that the cache needs at most `bytes`, with its unused slabs. The limit is a
   * power of two, because every change of it makes those slabs useless.
   */
  fitInto(bytes: number): void {
    const fitting = 2 ** Math.floor(Math.log2(bytes / BYTES_PER_LIMIT));
    const limitBytes = Math.min(this.#maxLimitBytes, Math.max(2 * FIRST_SLAB_BYTES, fitting));
    if (limitBytes !== this.#limitBytes) this.#free.length = 0;
    this.#limitBytes = limitBytes;
  }

  /**
   * Removes the oldest frames while the cache exceeds its limit, but none after `writtenIndex`.
   * Their memory is reused, so no write may be in progress.
   */
  evict(writtenIndex: LogIndex): void {
    this.#written = writtenIndex;
    for (const { slab } of this.#dropWritten(this.#limitBytes)) {
      if (slab === undefined) continue;
      slab.chunks--;
      if (slab.chunks === 0 && slab !== this.#slab) this.#reuse(slab);
    }
  }

  /**
   * Drops the frames that have been written. Their memory is not reused, because a write in
   * progress may still need it.
   */
  release(): void {
    this.#slab = undefined;
    this.#free.length = 0;
    if (this.#written < this.#next - 1) return void this.#dropWritten(0);
    const last = (this.#next - 1) as LogIndex;
    this.restart(last, this.#next === this.#first ? this.#prevChain : this.#chainOf(last));
    if (this.#starts.length > FIRST_SLOTS) this.#starts = new Float64Array(FIRST_SLOTS);
  }

  /** Removes the oldest written chunks until at most `keptBytes` remain. Keeps the newest chunk. */
  #dropWritten(keptBytes: number): readonly Chunk[] {
    let dropped = 0;
    for (const [at, chunk] of this.#chunks.entries()) {
      const next = this.#chunks[at + 1];
      if (next === undefined || next.firstIndex > this.#written + 1) break;
      if (this.#end - chunk.start <= keptBytes) break;
      this.#prevChain = this.#chainOf(next.firstIndex - 1);
      this.#first = next.firstIndex;
      dropped++;
    }
    return this.#chunks.splice(0, dropped);
  }

  /** Returns the chain of a cached entry or of the entry just before the cache, else undefined. */
  chainAt(index: LogIndex): number | undefined {
    if (index === this.#first - 1) return this.#prevChain;
    return index >= this.#first && index < this.#next ? this.#chainOf(index) : undefined;
  }

  /** Bytes of the frames first..last. */
  byteLength(first: LogIndex, last: LogIndex): number {
    return this.#endOf(last) - this.#startOf(first);
  }

  /**
   * Returns the last index up to `upTo` such that the frames from `first` on fit into `maxBytes`.
   * The result is at least `first`.
   */
  lastWithin(first: LogIndex, upTo: LogIndex, maxBytes: number): LogIndex {
    const start = this.#startOf(first);
    let low: number = first;
    let high = Math.min(upTo, this.#next - 1);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.#endOf(middle) - start <= maxBytes) low = middle;
      else high = middle - 1;
    }
    return low as LogIndex;
  }

  /**
   * Returns the bytes of the frames first..last, which must be cached, in as few pieces as
   * possible. Unless they are copied, the bytes are valid until the next call of `evict`.
   */
  slices(first: LogIndex, last: LogIndex, bytesAre?: "copied"): Uint8Array[] {
    assert(first >= this.#first && last < this.#next, "only frames that are held can be sliced");
    const start = this.#startOf(first);
    const end = this.#endOf(last);

    const slices: Uint8Array[] = [];
    for (let at = this.#chunkAt(start); at < this.#chunks.length; at++) {
      const chunk = this.#chunks[at];
      if (chunk === undefined || chunk.start >= end) break;

      const { bytes, slab } = chunk;
      const from = Math.max(0, start - chunk.start);
      const to = Math.min(bytes.length, end - chunk.start);
      const slice = from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to);
      // Only the memory of slabs is reused, so other bytes need no copy.
      slices.push(bytesAre === "copied" && slab !== undefined ? new Uint8Array(slice) : slice);
    }
    return slices;
  }

  /** Reads like `WriteAheadLog.read`. Returns undefined if `from` is not cached. */
  read(from: LogIndex, maxBytes: number, upTo: LogIndex): FrameRun | undefined {
    return this.peek(from, maxBytes, upTo, "copied");
  }

  /** Reads like `read`, but the bytes stay valid only as long as those of {@link slices}. */
  peek(
    from: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    bytesAre?: "copied",
  ): FrameRun | undefined {
    if (from < this.#first || from >= this.#next || upTo < from) return undefined;
    const last = this.lastWithin(from, upTo, maxBytes);
    return {
      first: from,
      last: { index: last, term: headerTermAt(this.#headerOf(last), 0) },
      prevChain: from === this.#first ? this.#prevChain : this.#chainOf(from - 1),
      chunks: this.slices(from, last, bytesAre),
      byteLength: this.byteLength(from, last),
    };
  }

  #addBytes(firstIndex: number, start: number, bytes: Uint8Array): void {
    if (bytes.length > this.#slabBytes / 2) {
      this.#chunks.push({ firstIndex, start, bytes, slab: undefined });
      return;
    }

    const slab = this.#slabFor(bytes.length);
    const { memory, used } = slab;
    memory.set(bytes, used);
    slab.used += bytes.length;

    const last = this.#chunks.at(-1);
    if (last?.slab === slab && last.bytes.byteOffset + last.bytes.length === used) {
      last.bytes = memory.subarray(last.bytes.byteOffset, slab.used);
    } else {
      slab.chunks++;
      this.#chunks.push({ firstIndex, start, bytes: memory.subarray(used, slab.used), slab });
    }
  }

  #slabFor(bytes: number): Slab {
    const present = this.#slab;
    if (present !== undefined && present.used + bytes <= present.memory.length) return present;
    const wanted = Math.max(FIRST_SLAB_BYTES, 2 * (present?.memory.length ?? 0), 2 * bytes);
    this.#slab = this.#free.pop() ?? {
      memory: new Uint8Array(Math.min(wanted, this.#slabBytes)),
      used: 0,
      chunks: 0,
    };
    if (present?.chunks === 0) this.#reuse(present);
    return this.#slab;
  }

  #reuse(slab: Slab): void {
    if (slab.memory.length !== this.#slabBytes) return;
    slab.used = 0;
    if (this.#free.length * this.#slabBytes < this.#limitBytes) this.#free.push(slab);
  }

  #growStarts(): void {
    const grown = new Float64Array(this.#starts.length * 2);
    for (let index = this.#first; index < this.#next; index++) {
      grown[index % grown.length] = this.#startOf(index);
    }
    this.#starts = grown;
  }

  #startOf(index: number): number {
    return this.#starts[index % this.#starts.length] ?? 0;
  }

  #endOf(index: number): number {
    return index + 1 === this.#next ? this.#end : this.#startOf(index + 1);
  }

  #chainOf(index: number): number {
    return headerChainAt(this.#headerOf(index), 0);
  }

  #headerOf(index: number): DataView {
    const start = this.#startOf(index);
    const chunk = this.#chunks[this.#chunkAt(start)];
    assert(chunk !== undefined, "an entry that is held is in a chunk");
    return viewOf(chunk.bytes.subarray(start - chunk.start));
  }

  /** Returns the position in `#chunks` of the chunk that holds the byte at `start`. */
  #chunkAt(start: number): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#chunks[middle]?.start ?? 0) <= start) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
