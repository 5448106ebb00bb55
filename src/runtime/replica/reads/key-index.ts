import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import {
  type Frame,
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerBaseOffsetAt,
  isDataAt,
  viewOf,
} from "../../../common/frame.ts";
import { type Random, randomInteger } from "../../../common/ports.ts";
import { compacts } from "../../../statemachine/settings.ts";
import type { FrameRun } from "../../../storage/types.ts";
import { selectRecords } from "../../../wire/frame-records.ts";
import { splitBatch } from "../../../wire/record-batch.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type {
  CallOptions,
  Consistency,
  KeyIndexApi,
  NewestRecord,
  ReadApi,
  ReadOptions,
} from "./read-api.ts";
import { HighWatermarkWaiters, type LogReader, reachBound } from "./reads.ts";

/** The most keys that a node can read by key. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;

/** So much of the log is read at once; its keys take a few milliseconds at most. */
const READ_BYTES = 512 << 10;
/** How soon a read that failed is tried again: the entry may be repaired by then. */
const RETRY_MS = 200;

type Reader = Pick<LogReader, "logStartOffset" | "read">;

/**
 * Finds the newest record of each key of a log that is compacted by key. It reads the committed log
 * in the background, after the appends, so it never delays one. It holds no keys and no values: who
 * asks reads the record.
 *
 * A compaction drops deleted keys for good. So none starts before this index has read everything
 * that it covers, and the index begins again when files of another node replaced what it had not
 * read.
 */
export class KeyIndex implements KeyIndexApi {
  readonly #context: ReplicaContext;
  readonly #reader: Reader;
  readonly #caughtUp: () => void;
  readonly #maxKeys: number;
  readonly #waiters = new HighWatermarkWaiters(Offset(0));
  /** Absent while the log is not compacted by key, or has too many keys. */
  #records: NewestRecords | undefined;
  /** Everything below it is in the index. */
  #position = Offset(0);
  /** The compaction that the index last read. */
  #compaction = "";
  #isFull = false;
  #isReading = false;
  /** A compaction waits for the index. */
  #isAwaited = false;
  /** Why the record at `#position` cannot be read, if no node has it. */
  #lost: LogError | undefined;
  #isStopped = false;

  /** `caughtUp` is called when a compaction may start that {@link covers} has delayed. */
  constructor(
    context: ReplicaContext,
    reader: Reader,
    caughtUp: () => void,
    maxKeys = MAX_INDEXED_KEYS,
  ) {
    this.#context = context;
    this.#reader = reader;
    this.#caughtUp = caughtUp;
    this.#maxKeys = maxKeys;
  }

  /** More is applied: records, or other settings. */
  applied(): void {
    const { compacted, state } = this.#context;
    if (state.settings === undefined || !compacts(state.settings)) {
      if (this.#records !== undefined) this.#release();
      this.#isFull = false;
      return;
    }
    // A compaction may have dropped enough keys.
    if (this.#isFull && compactionOf(compacted) === this.#compaction) return;
    if (this.#records === undefined) this.#begin();
    if (this.#isReading || this.#isStopped || this.#position >= state.highWatermark) return;
    void this.#readAll();
  }

  newest(key: Uint8Array): NewestRecord | undefined {
    return this.unlessTrimmed(this.#records?.get(key));
  }

  unlessTrimmed(record: NewestRecord | undefined): NewestRecord | undefined {
    return record && record.offset >= this.#reader.logStartOffset ? record : undefined;
  }

  async reached(offset: Offset, options: CallOptions = {}): Promise<void> {
    const problem = this.problem(Offset(0));
    if (problem !== undefined) throw problem;
    const bound = { ...options, minHighWatermark: offset };
    if (this.#lost !== undefined && this.#position < offset) throw this.#lost;
    await reachBound(this.#waiters, this.#context.scheduler, bound, notRead);
    // The index may have ended meanwhile.
    const later = this.problem(offset);
    if (later !== undefined) throw later;
  }

  /** Why `newest` does not know everything below `offset`; absent: it does. */
  problem(offset: Offset): LogError | undefined {
    if (this.#records !== undefined)
      return this.#position < offset ? (this.#lost ?? notRead(offset)) : undefined;
    if (this.#isFull)
      return new LogError("INVALID_ARGUMENT", `the log has more than ${this.#maxKeys} keys`, {
        hint: "so many cannot be read by key: read the log with a tail",
      });
    if (this.#context.state.settings === undefined)
      return new LogError("UNAVAILABLE", "this node does not know the settings of the log yet");
    return new LogError("INVALID_ARGUMENT", "the log is not compacted by key", {
      hint: "`balsa config set cleanup.policy=compact` changes that",
    });
  }

  /** Whether the index has read everything below `offset`, or never will. */
  covers(offset: Offset): boolean {
    const isRead = this.#records === undefined || this.#position >= offset;
    this.#isAwaited ||= !isRead;
    return isRead;
  }

  stop(): void {
    this.#isStopped = true;
    this.#waiters.close();
  }

  #begin(): void {
    const { compacted, random } = this.#context;
    const isNeeded = ({ offset, isTombstone }: NewestRecord) =>
      offset >= (isTombstone ? compacted.upTo.nextOffset : this.#reader.logStartOffset);
    this.#records = new NewestRecords(random, this.#maxKeys, isNeeded);
    this.#isFull = false;
    this.#position = Offset(0);
    this.#waiters.advance(this.#position);
    this.#compaction = compactionOf(compacted);
  }

  async #readAll(): Promise<void> {
    const { fail, scheduler, state } = this.#context;
    this.#isReading = true;
    while (!this.#isStopped && this.#records !== undefined) {
      if (this.#position >= state.highWatermark) break;
      try {
        await this.#readNext(this.#records);
        this.#lost = undefined;
        // Other events get their turn.
        await new Promise<void>((resolve) => scheduler.defer(resolve));
      } catch (thrown) {
        if (!(thrown instanceof LogError)) return fail(thrown);
        if (this.#isStopped) return;
        this.#lost = thrown.code === "CORRUPT" ? thrown : undefined;
        await new Promise<void>((resolve) => void scheduler.after(RETRY_MS, resolve));
      }
    }
    this.#isReading = false;
    if (!this.#isAwaited) return;
    this.#isAwaited = false;
    this.#caughtUp();
  }

  async #readNext(records: NewestRecords): Promise<void> {
    const { compacted } = this.#context;
    const from = Offset(Math.max(this.#position, this.#reader.logStartOffset));
    const { run, nextOffset } = await this.#reader.read(from, READ_BYTES, "local");
    // The settings have changed twice meanwhile.
    if (records !== this.#records) return;
    const compaction = compactionOf(compacted);
    if (compaction !== this.#compaction && from < compacted.upTo.nextOffset) return this.#begin();
    this.#compaction = compaction;
    if (!addRecords(records, run)) {
      this.#isFull = true;
      return this.#release();
    }
    this.#position = nextOffset;
    this.#waiters.advance(nextOffset);
  }

  /** Gives the memory back. Who waits is refused; compactions do not wait any more. */
  #release(): void {
    this.#records = undefined;
    this.#waiters.advance(Offset(Number.MAX_SAFE_INTEGER));
  }
}

/** Changes when records are dropped. Another node may have dropped more of the same entries. */
function compactionOf({ manifest, upTo }: ReplicaContext["compacted"]): string {
  return `${upTo.index} ${manifest?.cleanTo}`;
}

/**
 * The newest record of `key` as a frame of its own; absent: there is none. Of a deleted key it is
 * the tombstone, as long as the log has it.
 * @throws LogError
 */
export async function readNewest(
  {
    keyIndex,
    reader,
  }: { readonly keyIndex: KeyIndexApi; readonly reader: Pick<ReadApi, "offsets" | "read"> },
  key: Uint8Array,
  consistency: Consistency,
  options: ReadOptions,
): Promise<{ readonly frame: Frame | undefined; readonly highWatermark: Offset }> {
  const { highWatermark } = await reader.offsets(consistency, options);
  let end = highWatermark;
  for (let before: Offset | undefined; ; ) {
    await keyIndex.reached(end, options);
    const offset = keyIndex.newest(key)?.offset;
    // A record that is gone, and has no newer one, is a tombstone or trimmed.
    if (offset === undefined || offset === before) return { frame: undefined, highWatermark };
    const frame = await recordAt(reader, offset, options);
    if (frame !== undefined) return { frame, highWatermark };
    before = offset;
    // If a snapshot has replaced the log, the index may not have read the newer record yet.
    end = (await reader.offsets("local")).highWatermark;
  }
}

/** The record at `offset`; absent: compaction or a trim has deleted it. */
async function recordAt(
  reader: Pick<ReadApi, "read">,
  offset: Offset,
  { signal }: CallOptions,
): Promise<Frame | undefined> {
  try {
    for (;;) {
      const { run, nextOffset = offset + 1 } = await reader.read(offset, 1, "local", { signal });
      const [found] = selectRecords(joined(run), (_record, at) => at === offset);
      // An entry without records may come first; the next read continues after it.
      if (found !== undefined || run.byteLength === 0 || nextOffset > offset) return found;
    }
  } catch (thrown) {
    if (thrown instanceof LogError && thrown.code === "OFFSET_TRIMMED") return undefined;
    throw thrown;
  }
}

function notRead(bound: Offset): LogError {
  return new LogError("UNAVAILABLE", `this node has not read all keys below offset ${bound} yet`, {
    hint: "it reads the log after a start; ask another node, or try again",
  });
}

/** @returns false when there are too many keys */
function addRecords(records: NewestRecords, run: FrameRun): boolean {
  const bytes = joined(run);
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length; ) {
    const end = at + frameLengthAt(view, at);
    if (isDataAt(view, at)) {
      let offset: number = headerBaseOffsetAt(view, at);
      for (const { key, tombstone } of splitBatch(bytes.subarray(at + FRAME_HEADER_BYTES, end))) {
        if (key !== undefined && !records.set(key, offset, tombstone)) return false;
        offset++;
      }
    }
    at = end;
  }
  return true;
}

function joined({ chunks }: FrameRun): Uint8Array {
  const [only] = chunks;
  return chunks.length === 1 && only !== undefined ? only : Buffer.concat(chunks);
}

/**
 * HalfSipHash-1-3: without its two random words, nobody can choose keys that collide. After the
 * standard's 32 bits it continues in the same way up to 96. The probability that two of four
 * million keys have the same hash is then about 1 in 10^16.
 */
export class KeyHash {
  readonly #k0: number;
  readonly #k1: number;
  /** The hash of the last key. */
  readonly words = new Uint32Array(3);

  constructor(k0: number, k1: number) {
    this.#k0 = k0;
    this.#k1 = k1;
  }

  of(key: Uint8Array): void {
    const { length } = key;
    const wordCount = (length >>> 2) + 1;
    let v0 = this.#k0;
    let v1 = this.#k1;
    let v2 = 0x6c796765 ^ this.#k0;
    let v3 = 0x74656462 ^ this.#k1;
    // One round for each word of the key, and three for each of the result.
    for (let round = 0; round < wordCount + 9; round++) {
      const at = 4 * round;
      let word = 0;
      if (round === wordCount) v2 ^= 0xff;
      else if (round < wordCount - 1)
        word =
          (key[at] as number) |
          ((key[at + 1] as number) << 8) |
          ((key[at + 2] as number) << 16) |
          ((key[at + 3] as number) << 24);
      else if (round < wordCount) {
        word = length << 24;
        for (let i = at; i < length; i++) word |= (key[i] as number) << (8 * (i - at));
      }
      v3 ^= word;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      v0 ^= word;
      const done = round - wordCount + 1;
      if (done > 0 && done % 3 === 0) this.words[done / 3 - 1] = v1 ^ v3;
    }
  }
}

/** Many small tables, so that none takes long to grow. */
const TABLES = 256;
const FIRST_SLOTS = 16;
/** Three words of the hash, and two of the offset plus one, which are 0 in a free slot. */
const SLOT_WORDS = 5;
const TOMBSTONE_BIT = 0x8000_0000;
const TWO_32 = 0x1_0000_0000;

/** The offset of the newest record of each key, in 27 to 53 bytes a key. */
export class NewestRecords {
  readonly #hash: KeyHash;
  readonly #maxKeys: number;
  readonly #isNeeded: (record: NewestRecord) => boolean;
  readonly #tables: Uint32Array[] = [];
  /** Slots in use of each table. */
  readonly #used = new Uint32Array(TABLES);
  #size = 0;

  /** `isNeeded` is asked when a table is full: the others are forgotten. */
  constructor(random: Random, maxKeys: number, isNeeded: (record: NewestRecord) => boolean) {
    const word = () => randomInteger(random, 0, TWO_32 - 1) | 0;
    this.#hash = new KeyHash(word(), word());
    this.#maxKeys = maxKeys;
    this.#isNeeded = isNeeded;
    for (let i = 0; i < TABLES; i++) this.#tables.push(new Uint32Array(FIRST_SLOTS * SLOT_WORDS));
  }

  get size(): number {
    return this.#size;
  }

  /** @returns false when there are too many keys */
  set(key: Uint8Array, offset: number, isTombstone: boolean): boolean {
    this.#hash.of(key);
    const { words } = this.#hash;
    const number = (words[0] as number) % TABLES;
    let table = this.#tables[number] as Uint32Array;
    let slot = slotOf(table, words);
    if (isFree(table, slot)) {
      const isCrowded = 4 * (this.#used[number] as number) + 4 > 3 * (table.length / SLOT_WORDS);
      if (isCrowded || this.#size >= this.#maxKeys) {
        table = this.#grow(number);
        slot = slotOf(table, words);
      }
      if (this.#size >= this.#maxKeys) return false;
      table.set(words, slot);
      this.#size++;
      (this.#used[number] as number)++;
    }
    const high = Math.floor((offset + 1) / TWO_32);
    table[slot + 3] = offset + 1;
    table[slot + 4] = isTombstone ? high + TOMBSTONE_BIT : high;
    return true;
  }

  get(key: Uint8Array): NewestRecord | undefined {
    this.#hash.of(key);
    const { words } = this.#hash;
    const table = this.#tables[(words[0] as number) % TABLES] as Uint32Array;
    const slot = slotOf(table, words);
    return isFree(table, slot) ? undefined : recordIn(table, slot);
  }

  /** Makes room for another key, and forgets what is not needed. */
  #grow(number: number): Uint32Array {
    const old = this.#tables[number] as Uint32Array;
    const kept: number[] = [];
    for (let slot = 0; slot < old.length; slot += SLOT_WORDS)
      if (!isFree(old, slot) && this.#isNeeded(recordIn(old, slot))) kept.push(slot);
    let slots = FIRST_SLOTS;
    while (slots < 2 * kept.length) slots *= 2;
    const table = new Uint32Array(slots * SLOT_WORDS);
    for (const slot of kept) {
      const words = old.subarray(slot, slot + SLOT_WORDS);
      table.set(words, slotOf(table, words));
    }
    this.#size -= (this.#used[number] as number) - kept.length;
    this.#used[number] = kept.length;
    this.#tables[number] = table;
    return table;
  }
}

/** Where the key with this hash is in `table`, or the free slot for it. */
function slotOf(table: Uint32Array, hash: Uint32Array): number {
  const [first, second, third] = hash as unknown as readonly [number, number, number];
  const mask = table.length / SLOT_WORDS - 1;
  for (let i = (first >>> 8) & mask; ; i = (i + 1) & mask) {
    const slot = i * SLOT_WORDS;
    if (isFree(table, slot)) return slot;
    const isFound =
      table[slot] === first && table[slot + 1] === second && table[slot + 2] === third;
    if (isFound) return slot;
  }
}

function isFree(table: Uint32Array, slot: number): boolean {
  return table[slot + 3] === 0 && table[slot + 4] === 0;
}

function recordIn(table: Uint32Array, slot: number): NewestRecord {
  const low = table[slot + 3] as number;
  const high = table[slot + 4] as number;
  const isTombstone = high >= TOMBSTONE_BIT;
  return {
    offset: Offset((isTombstone ? high - TOMBSTONE_BIT : high) * TWO_32 + low - 1),
    isTombstone,
  };
}
