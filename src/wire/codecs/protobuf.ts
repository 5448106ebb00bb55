import { LogError } from "../../common/errors.ts";

/** The wire types of protobuf, without groups (3, 4), which are refused. */
const WIRE_VARINT = 0;
const WIRE_FIXED64 = 1;
const WIRE_BYTES = 2;
const WIRE_FIXED32 = 5;

/** Field numbers end at 2^29 - 1, so a tag (number and wire type) fits in 32 bits. */
const MAX_TAG = 0xffff_ffff;
/** A varint of 64 bits takes at most ten bytes. */
const MAX_VARINT_BYTES = 10;

/** The class of the Buffers that `subarray` returns. Using it directly is three times as fast. */
const { [Symbol.species]: BufferView } = Buffer as unknown as {
  readonly [Symbol.species]: new (
    memory: ArrayBufferLike,
    byteOffset: number,
    length: number,
  ) => Buffer;
};

/**
 * The error code for invalid bytes. It depends on whether they come from a client or from the log.
 */
export type MalformedCode = "INVALID_ARGUMENT" | "CORRUPT";

/**
 * Reads protobuf's wire format without copying. No length is trusted: every read stops at `end`. It
 * throws only LogErrors, with the given code.
 */
export class ProtoReader {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;
  readonly #code: MalformedCode;
  /** The memory of `bytes`. The first call of `view` caches it, because `bytes.buffer` is slow. */
  #memory: ArrayBufferLike | undefined;
  #byteOffset = 0;

  constructor(bytes: Uint8Array, at: number, end: number, code: MalformedCode) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
    this.#code = code;
  }

  /** Reads the next varint, and throws unless it is a safe integer. */
  varint(): number {
    const at = this.at;
    if (at < this.end) {
      const first = this.bytes[at] as number;
      if (first < 0x80) {
        this.at = at + 1;
        return first;
      }
    }
    return this.#longVarint();
  }

  #longVarint(): number {
    let value = 0;
    let scale = 1;
    for (let length = 0; length < MAX_VARINT_BYTES; length++) {
      if (this.at >= this.end) this.fail("a number is cut off");
      const byte = this.bytes[this.at++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        // A number above 2^53 may be rounded, but stays above it.
        if (!Number.isSafeInteger(value)) this.fail("a number is beyond 2^53 - 1");
        return value;
      }
      scale *= 0x80;
    }
    return this.fail("a number has more than ten bytes");
  }

  /** The next field's tag: `number << 3 | wireType`. */
  tag(): number {
    const tag = this.varint();
    if (tag < 8 || tag > MAX_TAG) this.fail("a field has an impossible number");
    return tag;
  }

  /** Reads a length, and checks that this many bytes follow. */
  length(): number {
    const length = this.varint();
    if (length > this.end - this.at) this.fail("a length points past the end");
    return length;
  }

  /** The next length-delimited field, as a view of the same memory. */
  view(): Uint8Array {
    return this.viewOfNext(this.varint());
  }

  /** The next `length` bytes, as a view of the same memory. */
  viewOfNext(length: number): Uint8Array {
    if (length > this.end - this.at) this.fail("a length points past the end");
    const from = this.at;
    this.at = from + length;
    if (this.#memory === undefined) {
      this.#memory = this.bytes.buffer;
      this.#byteOffset = this.bytes.byteOffset;
    }
    return new BufferView(this.#memory, this.#byteOffset + from, length);
  }

  /** Copies the next `length` bytes to `at`, and returns the position after them. */
  copyNext(length: number, target: Uint8Array, at: number): number {
    if (length > SHORT_COPY_BYTES) return writeBytes(target, at, this.viewOfNext(length));
    const { bytes, at: from } = this;
    this.#skipBytes(length);
    for (let i = 0; i < length; i++) target[at + i] = bytes[from + i] as number;
    return at + length;
  }

  /** Skips a field that this version does not know. */
  skip(tag: number): void {
    switch (tag & 7) {
      case WIRE_VARINT:
        this.skipVarint();
        return;
      case WIRE_FIXED64:
        this.#skipBytes(8);
        return;
      case WIRE_BYTES:
        this.#skipBytes(this.length());
        return;
      case WIRE_FIXED32:
        this.#skipBytes(4);
        return;
      default:
        this.fail("a field has a wire type that is not used");
    }
  }

  skipVarint(): void {
    for (let length = 0; length < MAX_VARINT_BYTES; length++) {
      if (this.at >= this.end) this.fail("a number is cut off");
      if ((this.bytes[this.at++] as number) < 0x80) return;
    }
    this.fail("a number has more than ten bytes");
  }

  #skipBytes(count: number): void {
    if (count > this.end - this.at) this.fail("a field is cut off");
    this.at += count;
  }

  fail(what: string): never {
    throw new LogError(this.#code, `not a record batch: ${what} (byte ${this.at})`);
  }
}

const TWO_28 = 0x1000_0000;

/** Bytes that `value`, a safe non-negative integer, takes as a varint. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < TWO_28) return 4;
  if (value < 2 ** 35) return 5;
  if (value < 2 ** 42) return 6;
  return value < 2 ** 49 ? 7 : 8;
}

/** Writes `value`, a safe non-negative integer, at `at`; returns the position after it. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value | 0;
  let next = at;
  // A large value is split once at bit 28, so that both parts can be encoded with shifts. A shift
  // is much faster than a division, but works on only 32 bits.
  if (value >= TWO_28) {
    for (let shift = 0; shift < 28; shift += 7) bytes[next++] = (rest >> shift) | 0x80;
    rest = (value / TWO_28) | 0;
  }
  while (rest >= 0x80) {
    bytes[next++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[next++] = rest;
  return next;
}

/** Up to this size, copying byte by byte is faster than a call into native code. */
const SHORT_COPY_BYTES = 48;

/** Copies `source` to `at`; returns the position after it. */
export function writeBytes(bytes: Uint8Array, at: number, source: Uint8Array): number {
  const length = source.length;
  if (length > SHORT_COPY_BYTES) bytes.set(source, at);
  else for (let i = 0; i < length; i++) bytes[at + i] = source[i] as number;
  return at + length;
}
