import { LRUCache } from "lru-cache";
import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import type { Budget } from "../../common/budget.ts";
import { LogError } from "../../common/errors.ts";
import type { RemoteSegment } from "../../common/remote-segment.ts";
import {
  CompactedLogReader,
  type CompactedFrames,
  type IndexedFile,
  locationOf,
  type ReadableFile,
} from "../compaction/compacted-reader.ts";
import { type CompactedRun, FileCorruption } from "../compaction/types.ts";
import type { File } from "../disk/file-system.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { RecordLocation, SegmentStatus } from "../types.ts";
import type { BlockCache } from "./block-cache.ts";
import { LostObjects } from "./lost-objects.ts";
import { checkpointPosition, footerOf, objectFile, storedCheckpoint } from "./remote-object.ts";
import type { RemoteStore } from "./remote-store.ts";

/** The number of objects whose layout, as read from their footer, is cached. */
const MAX_KNOWN_FILES = 1024;

/** Reads the segments that the remote store holds. */
export class RemoteLog {
  /** The remote store. If this node has none, it refuses to read old records. */
  readonly store: RemoteStore | undefined;
  readonly lost: LostObjects;
  readonly #cache: BlockCache | undefined;
  /** Returns the remote segments that the committed entries record, oldest first. */
  readonly #segments: () => readonly RemoteSegment[];
  readonly #reader: CompactedLogReader;
  readonly #files = new LRUCache<string, IndexedFile>({
    // With `max`, every log would allocate the whole table at once.
    maxSize: MAX_KNOWN_FILES,
    sizeCalculation: () => 1,
  });
  /** Every check of retention asks for all statuses, so each is built once. */
  readonly #statuses = new WeakMap<RemoteSegment, SegmentStatus>();
  /** The list of segments that the cache was last told about. */
  #followed: readonly RemoteSegment[] | undefined;

  constructor(
    segments: () => readonly RemoteSegment[],
    store?: RemoteStore,
    cache?: BlockCache,
    indexEntries?: Budget,
  ) {
    this.#reader = new CompactedLogReader(indexEntries);
    this.#segments = segments;
    this.lost = new LostObjects(segments);
    this.store = store;
    this.#cache = cache;
  }

  /** Resolves when the cache has stopped writing to this node's disk. */
  async close(): Promise<void> {
    await this.#cache?.close();
  }

  segments(): readonly SegmentStatus[] {
    return this.#segments().map((segment) => {
      let status = this.#statuses.get(segment);
      if (status === undefined) this.#statuses.set(segment, (status = statusOf(segment)));
      return status;
    });
  }

  /** Whether the store has the entry at `index`. */
  holdsEntry(index: LogIndex): boolean {
    return this.#segmentWith(index) !== undefined;
  }

  /**
   * Reads frames from the record at `offset` on, which the store must hold.
   * @param next The entry at which an earlier read that ended at `offset` continues. That entry may
   *   have no records, and may then be in an earlier segment than the record.
   * @throws LogError UNAVAILABLE if the store does not answer, or the object is missing or corrupt.
   */
  async read(offset: Offset, maxBytes: number, next?: LogIndex): Promise<CompactedRun> {
    const { segment, frames } = await this.#frames(offset, maxBytes, next);
    const isLast = frames.run.last.index === segment.lastIndex;
    return { run: frames.run, nextOffset: isLast ? segment.nextOffset : frames.nextOffset };
  }

  /**
   * Reads the frame of entry `index`, which the store must hold. Throws like `read`.
   * @param near The entry's base offset, which lets one small read find the frame.
   */
  async frameOf(index: LogIndex, near: Offset): Promise<Uint8Array> {
    const { frames } = await this.#frames(near, 1, index);
    return Buffer.concat(frames.run.chunks);
  }

  /** Finds the entry that holds the record at `offset`. Throws like `read`. */
  async locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation> {
    const { segment, frames } = await this.#frames(offset, 1, undefined, trail);
    return locationOf({ name: segment.object }, frames);
  }

  /**
   * Finds the first record with a timestamp at or after `timestamp`, starting in the segment of
   * entry `from`. Returns undefined if the store has no such record. Throws like `read`.
   */
  async locateTime(
    timestamp: number,
    from: LogIndex,
    trail?: LookupTrail,
  ): Promise<Offset | undefined> {
    for (const segment of this.#segments()) {
      if (segment.lastIndex < from || segment.lastTimestamp < timestamp) continue;
      const found = await this.#using(segment, trail, (opened, file, notes) =>
        this.#reader.locateTime(opened, file, timestamp, notes),
      );
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Opens the sealed segment at the start of an object as a file, bypassing the cache. */
  fileOf({ object, bytes }: RemoteSegment): Pick<File, "path" | "read" | "size"> {
    const store = this.#needStore();
    return {
      path: object,
      size: () => Promise.resolve(bytes),
      read: async (into, position) => {
        const length = Math.min(into.length, bytes - position);
        const found = length > 0 ? await store.get(object, position, length) : new Uint8Array(0);
        if (found === undefined) throw this.noteMissing(object);
        into.set(found);
        return found.length;
      },
    };
  }

  /**
   * Fetches the checkpoint file for the state before entry `firstIndex`, which begins a segment.
   * Returns undefined if the log lists no such object, or if it is the first of the log.
   */
  async checkpointBefore(firstIndex: LogIndex): Promise<Uint8Array | undefined> {
    const segment = this.#segments().find((one) => one.firstIndex === firstIndex);
    if (segment === undefined || firstIndex === 1) return undefined;
    const footer = await footerOf(this.fileOf(segment), segment).catch((thrown: unknown) => {
      throw thrown instanceof FileCorruption ? this.#corrupt(thrown) : thrown;
    });
    const position = checkpointPosition(objectFile(segment.object, segment.bytes, footer));
    const checkpoint = await storedCheckpoint(this.#needStore(), segment.object, position);
    if (checkpoint === undefined) throw this.noteMissing(segment.object);
    return checkpoint;
  }

  /** Notes that the store lacks an object, and returns the error for its readers. */
  noteMissing(object: string): LogError {
    const error = missing(this.#needStore(), object);
    const retry = async () => {
      const segment = this.#segments().find((one) => one.object === object);
      if (segment !== undefined) await footerOf(this.fileOf(segment), segment);
    };
    this.lost.add(object, { what: error.message, retry });
    return error;
  }

  /** Erases the cached records of the segments that have left the log. */
  applied(): void {
    if (this.#cache === undefined) return;
    const segments = this.#segments();
    if (segments === this.#followed || (segments.length === 0 && this.#followed?.length === 0)) {
      return;
    }
    this.#followed = segments;

    // Most caches are empty, so the set is built only on demand.
    let objects: ReadonlySet<string> | undefined;
    void this.#cache.keepOnly((object) => {
      objects ??= new Set(segments.map((one) => one.object));
      return objects.has(object);
    });
  }

  /** Empties the cache, to free space when the disk is almost full. */
  async freeSpace(): Promise<void> {
    await this.#cache?.clear();
  }

  #holding(offset: Offset): RemoteSegment | undefined {
    return this.#segments().find((one) => one.baseOffset <= offset && offset < one.nextOffset);
  }

  #segmentWith(index: LogIndex): RemoteSegment | undefined {
    return this.#segments().find((one) => one.firstIndex <= index && index <= one.lastIndex);
  }

  async #frames(
    offset: Offset,
    maxBytes: number,
    next?: LogIndex,
    trail?: LookupTrail,
  ): Promise<{ readonly segment: RemoteSegment; readonly frames: CompactedFrames }> {
    const segment = (next && this.#segmentWith(next)) ?? this.#holding(offset);
    if (segment === undefined) {
      throw new LogError("UNAVAILABLE", `the log names no remote object for offset ${offset}`);
    }

    const frames = await this.#using(segment, trail, async (opened, file, notes) => {
      const found = await this.#reader.read(opened, file, offset, maxBytes, next, notes);
      const { first, last } = found?.run ?? {};
      if (
        first === undefined ||
        first < segment.firstIndex ||
        (last?.index ?? 0) > segment.lastIndex
      ) {
        throw new FileCorruption(segment.object, 0, "it does not hold what it should");
      }
      return found as CompactedFrames;
    });
    return { segment, frames };
  }

  /**
   * Runs `read` on a segment's object. If it finds corruption, fetches the data from the store
   * again and retries once, because only the cached copy may be corrupt.
   */
  async #using<T>(
    segment: RemoteSegment,
    trail: LookupTrail | undefined,
    read: (opened: ReadableFile, file: IndexedFile, trail?: LookupTrail) => Promise<T>,
  ): Promise<T> {
    this.#needStore();
    const { object } = segment;
    trail?.note("segment", `the remote storage has it in ${object}; reads go through a cache`);

    for (let attempt = 1; ; attempt++) {
      try {
        const file = await this.#fileOf(segment, trail);
        return await read(this.#opened(object, checkpointPosition(file)), file, trail);
      } catch (thrown) {
        if (!(thrown instanceof FileCorruption)) throw thrown;

        this.#files.delete(object);
        this.#reader.forget({ name: object });
        await this.#cache?.forget(object);
        if (attempt === 1) continue;

        const error = this.#corrupt(thrown);
        const retry = () => this.#using(segment, undefined, read);
        this.lost.add(object, { what: error.message, retry });
        throw error;
      }
    }
  }

  async #fileOf(segment: RemoteSegment, trail?: LookupTrail): Promise<IndexedFile> {
    const { object, bytes } = segment;
    const known = this.#files.get(object);
    if (known !== undefined) return known;

    const opened = this.#opened(object, bytes);
    const footer = await footerOf(trail?.watch("segment", opened) ?? opened, segment);
    const file = objectFile(object, bytes, footer);

    this.#files.set(object, file);
    return file;
  }

  #opened(object: string, size: number): ReadableFile {
    const cache = this.#cache;
    assert(cache !== undefined, "a node with a store has a cache");
    return { path: object, read: (into, position) => cache.read(object, size, into, position) };
  }

  #corrupt(cause: FileCorruption): LogError {
    const { path, position, what } = cause;
    const place = `${path} of the remote storage ${this.store?.place}`;
    return new LogError("UNAVAILABLE", `${place} is corrupt at byte ${position}: ${what}`, {
      hint: "newer records can be read",
      cause,
    });
  }

  #needStore(): RemoteStore {
    if (this.store !== undefined) return this.store;
    const what = "this record is in the remote storage, and this node has none";
    throw new LogError("UNAVAILABLE", what, {
      hint: "set remote.storage.location on every node, or read from another one",
    });
  }
}

function missing({ place }: RemoteStore, object: string): LogError {
  return new LogError("UNAVAILABLE", `the remote storage ${place} has no object ${object}`, {
    hint:
      "every node must use the same remote.storage.location; if they do, put the object back " +
      "from a copy (docs/reference/storage.md#a-lost-object)",
  });
}

function statusOf(segment: RemoteSegment): SegmentStatus {
  const { object, sha256: _sha256, ...same } = segment;
  return { ...same, file: object, state: "remote" };
}
