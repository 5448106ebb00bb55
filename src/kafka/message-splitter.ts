import { SIZE_BYTES } from "./protocol/api.ts";

/** Smaller pieces are joined, because a caller may send a message byte by byte. */
const MIN_PIECE_BYTES = 2048;
/** Node.js cuts small buffers from blocks of this size, so copying out of one frees nothing. */
const POOL_BYTES = 8192;

/**
 * Cuts the bytes of a connection into messages, each of which begins with its size. The memory that
 * it keeps is at most a few times {@link bytes}.
 */
export class MessageSplitter {
  #pieces: Buffer[] = [];
  #bytes = 0;

  /** The bytes that have arrived and were not taken yet. */
  get bytes(): number {
    return this.#bytes;
  }

  push(piece: Uint8Array): void {
    const last = this.#pieces.at(-1);
    if (last !== undefined && last.length < MIN_PIECE_BYTES && piece.length < MIN_PIECE_BYTES) {
      this.#pieces[this.#pieces.length - 1] = Buffer.concat([last, piece]);
    } else this.#pieces.push(Buffer.from(piece.buffer, piece.byteOffset, piece.length));
    this.#bytes += piece.length;
  }

  clear(): void {
    this.#pieces = [];
    this.#bytes = 0;
  }

  /** The size that the next message claims, or undefined until that has arrived. */
  get nextSize(): number | undefined {
    return this.#bytes < SIZE_BYTES ? undefined : this.#first(SIZE_BYTES).readInt32BE(0);
  }

  /** The key of the call that the next request makes, or undefined until that has arrived. */
  get nextKey(): number | undefined {
    const end = SIZE_BYTES + 2;
    return this.#bytes < end ? undefined : this.#first(end).readInt16BE(SIZE_BYTES);
  }

  get hasMessage(): boolean {
    return this.#bytes >= SIZE_BYTES + (this.nextSize ?? 0);
  }

  /** Returns the next message without its size prefix. The message must have arrived completely. */
  peek(): Buffer {
    const end = SIZE_BYTES + (this.nextSize ?? 0);
    return this.#first(end).subarray(SIZE_BYTES, end);
  }

  /** Removes the next message, which must be complete, and returns it without its size. */
  take(): Buffer {
    const end = SIZE_BYTES + (this.nextSize ?? 0);
    const first = this.#first(end);
    if (first.length === end) this.#pieces.shift();
    else this.#pieces[0] = compact(first.subarray(end));
    this.#bytes -= end;
    return first.subarray(SIZE_BYTES, end);
  }

  /** Returns the first piece, after joining as many pieces as `count` bytes need. */
  #first(count: number): Buffer {
    const [first] = this.#pieces;
    if (first !== undefined && first.length >= count) return first;
    let [needed, bytes] = [0, 0];
    while (bytes < count) bytes += this.#pieces[needed++]?.length ?? count;
    const joined = Buffer.concat(this.#pieces.slice(0, needed));
    this.#pieces.splice(0, needed, joined);
    return joined;
  }
}

/** Copies a view that would keep much more memory alive than it has bytes. */
function compact(view: Buffer): Buffer {
  return view.buffer.byteLength > Math.max(POOL_BYTES, 4 * view.length) ? Buffer.from(view) : view;
}
