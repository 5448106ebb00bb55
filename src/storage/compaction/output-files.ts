import { createHash } from "node:crypto";
import type { LogIndex, Offset } from "../../common/brand.ts";
import {
  COMPACTED_FLAG,
  encodedLength,
  encodeFrameInto,
  type FrameHeader,
  type PayloadEncryptor,
  viewOf,
} from "../../common/frame.ts";
import { byteLengthOf, type File, type FileSystem } from "../disk/file-system.ts";
import { join, nameOf } from "../disk/layout.ts";
import type { RateLimiter } from "../disk/rate-limiter.ts";
import {
  COMPACTED_INDEX_ENTRY_BYTES,
  encodeCompactedFooter,
  INDEX_ENTRY_INTERVAL_BYTES,
  writeCompactedIndexEntry,
} from "./compacted-file.ts";
import { type CompactedInput, compactedInput } from "./inputs.ts";
import { type CompactedFile, unfinishedName } from "./manifest.ts";
import { type CompactionRequest, noRoomToCompact } from "./types.ts";

/** Frames are written once this many bytes of them wait in memory. */
const FLUSH_BYTES = 1 << 20;

/** The new files of one run, under temporary names until all of them are complete. */
export class UnfinishedFiles {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #index: LogIndex;
  /** The size of each file, by path. */
  readonly #paths = new Map<string, number>();
  readonly #maxBytes: number;
  #bytes = 0;
  readonly #newEncryptor: () => PayloadEncryptor | undefined;
  #made = 0;

  /**
   * @param newEncryptor Creates the encryptor for one file, or returns undefined for no encryption.
   */
  constructor(
    fileSystem: FileSystem,
    directory: string,
    index: LogIndex,
    newEncryptor: () => PayloadEncryptor | undefined = () => undefined,
    maxBytes = Number.POSITIVE_INFINITY,
  ) {
    this.#maxBytes = maxBytes;
    this.#fileSystem = fileSystem;
    this.#newEncryptor = newEncryptor;
    this.#directory = directory;
    this.#index = index;
  }

  async create(baseOffset: Offset): Promise<CompactedWriter> {
    const path = join(this.#directory, unfinishedName(baseOffset, this.#index, ++this.#made));
    const file = await this.#fileSystem.open(path, "create");
    this.#paths.set(path, 0);
    return new CompactedWriter(file, baseOffset, this.#newEncryptor());
  }

  has(path: string): boolean {
    return this.#paths.has(path);
  }

  /** @throws LogError STORAGE_FULL if the total size of the files exceeds the limit */
  grow(path: string, bytes: number): void {
    this.#paths.set(path, (this.#paths.get(path) ?? 0) + bytes);
    this.#bytes += bytes;
    if (this.#bytes > this.#maxBytes) throw noRoomToCompact();
  }

  async remove(path: string): Promise<void> {
    this.#bytes -= this.#paths.get(path) ?? 0;
    if (this.#paths.delete(path)) await this.#fileSystem.unlink(path);
  }

  async rename(path: string, name: string): Promise<void> {
    await this.#fileSystem.rename(path, join(this.#directory, name));
    this.#paths.delete(path);
  }

  syncDirectory(): Promise<void> {
    return this.#fileSystem.syncDirectory(this.#directory);
  }

  /** Deletes the files of a failed run, as far as that is possible. */
  async removeAll(): Promise<void> {
    for (const path of [...this.#paths.keys()]) await this.remove(path).catch(() => undefined);
  }
}

/**
 * Writes the records that are kept from consecutive inputs. A file ends near `segmentBytes`. It
 * also ends with a time period, because files are searched by timestamp.
 */
export class OutputFiles {
  readonly #files: UnfinishedFiles;
  readonly #limiter: RateLimiter;
  readonly #order: CompactionRequest;
  readonly #made: CompactedInput[] = [];
  #current: CompactedWriter | undefined;
  /** The first offset that the next file covers. */
  #base: Offset;
  #lastIndex: LogIndex = 0 as LogIndex;
  #lastTimestamp = 0;

  constructor(
    files: UnfinishedFiles,
    limiter: RateLimiter,
    order: CompactionRequest,
    base: Offset,
  ) {
    this.#files = files;
    this.#limiter = limiter;
    this.#order = order;
    this.#base = base;
  }

  get made(): readonly CompactedInput[] {
    return this.#made;
  }

  /** Adds records `skip` .. `skip + count - 1` of the frame with this header. */
  async add(header: FrameHeader, skip: number, count: number, payload: Uint8Array): Promise<void> {
    this.#current ??= await this.#files.create(this.#base);
    const { frameBytes } = this.#current;
    const isFull = frameBytes >= this.#order.rules.segmentBytes;
    if (isFull || (frameBytes > 0 && this.#isOtherPeriod(header))) {
      await this.end((header.baseOffset + skip) as Offset, this.#lastIndex);
      this.#current = await this.#files.create(this.#base);
    }

    this.#current.add(header, skip, count, payload);
    this.#lastIndex = header.index;
    this.#lastTimestamp = header.timestamp;
    if (this.#current.pendingBytes >= FLUSH_BYTES) await this.#flush(this.#current);
  }

  /** The starts of very old periods are unknown, so a smaller timestamp also marks a new period. */
  #isOtherPeriod({ index, timestamp }: FrameHeader): boolean {
    if (timestamp < this.#lastTimestamp) return true;
    const { periodStarts = [] } = this.#order;
    return periodStarts.some((start) => this.#lastIndex < start && start < index);
  }

  /** Ends the current file, which covers everything below `nextOffset`. */
  async end(nextOffset: Offset, lastIndex: LogIndex): Promise<void> {
    this.#base = nextOffset;
    const current = this.#current;
    if (current === undefined) return;

    await this.#flush(current);
    const { path, frameBytes } = current;
    const facts = await current.finish(nextOffset, lastIndex);
    this.#current = undefined;

    this.#files.grow(path, facts.bytes - frameBytes);
    await this.#limiter.wrote(facts.bytes - frameBytes);

    const { keyId } = this.#order;
    const named = { ...facts, name: nameOf(path), settled: false };
    this.#made.push(compactedInput(path, keyId === undefined ? named : { ...named, keyId }));
  }

  async abandon(): Promise<void> {
    await this.#current?.close().catch(() => undefined);
    this.#current = undefined;
  }

  async #flush(writer: CompactedWriter): Promise<void> {
    const bytes = writer.pendingBytes;
    this.#files.grow(writer.path, bytes);
    await writer.flush();
    await this.#limiter.wrote(bytes);
  }
}

const SLAB_BYTES = 256 << 10;
const FIRST_INDEX_ENTRIES = 64;

/** Writes one compacted file, which consists of frames, index entries and a footer. */
class CompactedWriter {
  readonly #file: File;
  readonly #baseOffset: Offset;
  readonly #encryptor: PayloadEncryptor | undefined;
  readonly #hash = createHash("sha256");
  readonly #chunks: Uint8Array[] = [];
  #slab: Uint8Array = new Uint8Array(0);
  #view = viewOf(this.#slab);
  #used = 0;
  #indexEntries = new Uint8Array(FIRST_INDEX_ENTRIES * COMPACTED_INDEX_ENTRY_BYTES);
  #indexEntryCount = 0;
  #nextIndexEntryAt = 0;
  /** The number of bytes written to the file. */
  #written = 0;
  #frameBytes = 0;
  #chain = 0;
  #records = 0;
  #first: FrameHeader | undefined;
  #last: FrameHeader | undefined;

  constructor(file: File, baseOffset: Offset, encryptor: PayloadEncryptor | undefined) {
    this.#file = file;
    this.#encryptor = encryptor;
    this.#baseOffset = baseOffset;
  }

  get path(): string {
    return this.#file.path;
  }

  get frameBytes(): number {
    return this.#frameBytes;
  }

  /** The number of bytes that wait for {@link flush}. */
  get pendingBytes(): number {
    return this.#frameBytes - this.#written;
  }

  /** Adds `recordCount` records of the frame `source`, starting with record number `skip`. */
  add(source: FrameHeader, skip: number, recordCount: number, payload: Uint8Array): void {
    const length = encodedLength(payload, this.#encryptor);
    if (this.#used + length > this.#slab.length) this.#newSlab(length);

    const { producer } = source;
    const baseOffset = (source.baseOffset + skip) as Offset;
    if (this.#frameBytes >= this.#nextIndexEntryAt) {
      this.#addIndexEntry(baseOffset, source.timestamp);
    }

    this.#chain = encodeFrameInto(
      this.#slab,
      this.#view,
      this.#used,
      {
        type: "data",
        flags: COMPACTED_FLAG,
        index: source.index,
        term: source.term,
        baseOffset,
        segmentFirstIndex: source.segmentFirstIndex,
        timestamp: source.timestamp,
        recordCount,
        producer: producer && { ...producer, sequence: producer.sequence + skip },
      },
      payload,
      this.#chain,
      this.#encryptor,
    );

    this.#used += length;
    this.#frameBytes += length;
    this.#records += recordCount;
    this.#first ??= source;
    this.#last = source;
  }

  async flush(): Promise<void> {
    this.#endSlab();
    await this.#write(this.#chunks.splice(0));
  }

  /** Completes the file, which must hold a frame, and syncs it. */
  async finish(
    nextOffset: Offset,
    lastIndex: LogIndex,
  ): Promise<Omit<CompactedFile, "name" | "settled">> {
    await this.flush();
    if (this.#first === undefined || this.#last === undefined) {
      throw new TypeError("a compacted file holds at least one frame");
    }

    await this.#write([
      this.#indexEntries.subarray(0, this.#indexEntryCount * COMPACTED_INDEX_ENTRY_BYTES),
    ]);
    const facts = {
      baseOffset: this.#baseOffset,
      nextOffset,
      firstIndex: this.#first.index,
      lastIndex,
      firstTimestamp: this.#first.timestamp,
      lastTimestamp: this.#last.timestamp,
      records: this.#records,
      frameBytes: this.#frameBytes,
      rows: this.#indexEntryCount,
      lastChain: this.#chain,
    };

    const sha256 = this.#hash.copy().digest();
    await this.#write([encodeCompactedFooter({ ...facts, sha256 })]);

    await this.#file.sync();
    await this.#file.close();
    return { ...facts, bytes: this.#written, sha256: this.#hash.digest("hex") };
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #newSlab(atLeast: number): void {
    this.#endSlab();
    this.#slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, atLeast));
    this.#view = viewOf(this.#slab);
  }

  #endSlab(): void {
    if (this.#used > 0) this.#chunks.push(this.#slab.subarray(0, this.#used));
    this.#slab = this.#slab.subarray(this.#used);
    this.#view = viewOf(this.#slab);
    this.#used = 0;
  }

  #addIndexEntry(offset: Offset, timestamp: number): void {
    const at = this.#indexEntryCount * COMPACTED_INDEX_ENTRY_BYTES;
    if (at === this.#indexEntries.length) {
      const grown = new Uint8Array(2 * at);
      grown.set(this.#indexEntries);
      this.#indexEntries = grown;
    }
    const indexEntry = { offset, timestamp, position: this.#frameBytes, prevChain: this.#chain };
    writeCompactedIndexEntry(viewOf(this.#indexEntries), at, this.#indexEntryCount, indexEntry);
    this.#indexEntryCount++;
    this.#nextIndexEntryAt = this.#frameBytes + INDEX_ENTRY_INTERVAL_BYTES;
  }

  async #write(chunks: readonly Uint8Array[]): Promise<void> {
    if (chunks.length === 0) return;
    for (const chunk of chunks) this.#hash.update(chunk);
    await this.#file.write(chunks, this.#written);
    this.#written += byteLengthOf(chunks);
  }
}
