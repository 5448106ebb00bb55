import { Offset } from "../../../common/brand.ts";
import type { Holder } from "../../../common/budget.ts";
import {
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerBaseOffsetAt,
  headerIndexAt,
  headerTermAt,
  headerTimestampAt,
  isDataAt,
  viewOf,
} from "../../../common/frame.ts";
import { within } from "../../../common/scope.ts";
import { bytesOfRun } from "../../../replica/reads/record-source.ts";
import { segmentLimit } from "../../../statemachine/settings.ts";
import { FileCorruption } from "../../../storage/compaction/types.ts";
import { IoError } from "../../../storage/disk/file-system.ts";
import type { KeyFile, LastEntry } from "../../../storage/keys/key-file.ts";
import type { KeySpan } from "../../../storage/keys/key-folder.ts";
import { encodePairs } from "../../../storage/keys/key-merge.ts";
import { splitBatch } from "../../../wire/records/record-batch.ts";
import { type IndexContext, claimSpace } from "./index-context.ts";
import type { RemoteKeys } from "./remote-keys.ts";

/** The bytes that are read at once. Indexing their keys takes a few milliseconds at most. */
const READ_BYTES = 512 << 10;
/**
 * The table is written to a file when it has this many pairs, or covers this many bytes of the log.
 * So that is all that a node reads again after a crash.
 */
const TABLE_PAIRS = 1 << 16;
const TABLE_LOG_BYTES = 8 << 20;

/**
 * Extends the key index up to the high watermark. For the next offsets it takes a file that the
 * disk already has, or else one from the remote store, or else it reads the records.
 */
export class IndexBuilder {
  readonly #context: IndexContext;
  readonly #remote: RemoteKeys;
  /** The files on the disk that the index has not reached yet. Undefined until they are listed. */
  #unused: KeySpan[] | undefined;
  /** The entry of the table's last record. */
  #last: LastEntry = { index: 0, term: 0, timestamp: 0 };
  #tableLogBytes = 0;
  #isSaveWanted = false;
  readonly #holder: Holder = { release: () => this.saveSoon() };
  readonly #wake: () => void;

  /** @param wake called when there is more to do, although the log has not changed */
  constructor(context: IndexContext, remote: RemoteKeys, wake: () => void) {
    this.#context = context;
    this.#remote = remote;
    this.#wake = wake;
  }

  /** Whether the files that were on the disk at the beginning are all in the index or deleted. */
  get hasUsedAll(): boolean {
    return this.#unused?.length === 0;
  }

  /** Whether the table is so large that it must be saved before more records are read. */
  get isFull(): boolean {
    return this.#context.keys.table.size >= TABLE_PAIRS;
  }

  get isSaveDue(): boolean {
    const { keys, replica } = this.#context;
    const { settings } = replica.state;
    const limit = Math.min(TABLE_LOG_BYTES, settings ? segmentLimit(settings) : 0);
    const isDue = this.#isSaveWanted || this.isFull || this.#tableLogBytes >= limit;
    return isDue && keys.end > keys.tableFrom;
  }

  saveSoon(): void {
    this.#isSaveWanted = true;
    this.#wake();
  }

  /** Extends the index a little. Returns false if there is nothing to do. */
  async step(): Promise<boolean> {
    const { folder, hashers, keys, reader, replica } = this.#context;
    const unused = (this.#unused ??= await folder.list());
    // A node that lacks the newest encryption key is still in its replay, or about to halt.
    const hasher = hashers.current;
    if (hasher === undefined) return false;

    if (keys.end < reader.logStartOffset) {
      // The merger deletes the files, which lie below the log start.
      if (keys.files.length > 0) return false;
      this.#beginTable(reader.logStartOffset);
    }

    const [next] = unused;
    if (next !== undefined && (next.from <= keys.end || next.end > replica.state.highWatermark)) {
      await this.#use(next);
      unused.shift();
      return true;
    }

    const end = Offset(Math.min(next?.from ?? Infinity, replica.state.highWatermark));
    if (keys.end >= end) return false;
    const fetched = await this.#remote.fetch(end);
    if (fetched !== undefined) unused.unshift(fetched);
    else if (hasher === keys.hasher) await this.#read(next?.from ?? Infinity);
    else {
      await this.save();
      keys.hasher = hasher;
    }
    return true;
  }

  /** Writes the table to a file. */
  async save(): Promise<void> {
    const { compaction, folder, keys } = this.#context;
    const { end, hasher, table, tableFrom: from } = keys;
    if (end === from) return;
    claimSpace(this.#context, table.size);
    const range = { ...this.#last, from, end, hashId: hasher.id, compaction };
    keys.add(await folder.write(range, encodePairs(range, table.sorted())));
    this.#beginTable(end);
  }

  leaveBudget(): void {
    this.#context.replica.budgets.keys.recentPairs.leave(this.#holder);
  }

  #beginTable(from: Offset): void {
    this.#context.keys.continueAt(from);
    this.#tableLogBytes = 0;
    this.#isSaveWanted = false;
    this.leaveBudget();
  }

  /** Adds a file from the disk to the index if it fits, and otherwise deletes it. */
  async #use(span: KeySpan): Promise<void> {
    const { folder, keys, replica } = this.#context;
    const isFirst = keys.from === keys.end;
    const fits = isFirst ? span.end > keys.end : span.from === keys.end;
    const file = fits && span.end <= replica.state.highWatermark && (await this.#open(span));
    if (file && (await this.#isOfThisLog(file))) {
      await this.save();
      keys.add(file);
    } else if (!keys.files.some(({ from, end }) => from === span.from && end === span.end)) {
      await folder.remove(span);
    }
  }

  async #open(span: KeySpan): Promise<KeyFile | undefined> {
    const { folder, replica } = this.#context;
    try {
      return await folder.open(span);
    } catch (thrown) {
      if (!(thrown instanceof FileCorruption) && !(thrown instanceof IoError)) throw thrown;
      replica.tracer.trace("keys.rebuilding", { reason: thrown.message });
      return undefined;
    }
  }

  /**
   * Whether the file was derived from the records that the log has now. They may differ after a
   * repair that cut the log, or after a compaction.
   */
  async #isOfThisLog(file: KeyFile): Promise<boolean> {
    const { compaction, hashers, reader, replica, signal } = this.#context;
    const { compacted, log, remote } = replica;
    if (hashers.find(file.hashId) === undefined) return false;

    const compactedTo = compacted.upTo.nextOffset;
    const isCompacted = Math.max(file.from, reader.logStartOffset) < compactedTo;
    if (isCompacted && file.compaction !== compaction) return false;

    const last = Offset(file.end - 1);
    // A start must not depend on the remote store, so its segments are checked by their bounds.
    const segment = remote.segments().find(({ nextOffset }) => last < nextOffset);
    if (last < log.logStartOffset && segment !== undefined && segment.baseOffset <= last) {
      return segment.firstIndex <= file.index && file.index <= segment.lastIndex;
    }

    if (last < compactedTo) return true;
    if (last < reader.logStartOffset) return false;
    const { index, term, timestamp } = await within(signal, reader.locate(last));
    return index === file.index && term === file.term && timestamp === file.timestamp;
  }

  /** Reads the next records, and adds those below `limit` to the table. */
  async #read(limit: number): Promise<void> {
    const { keys, reader, replica, signal } = this.#context;
    const { end: from, hasher, table } = keys;
    const { run, nextOffset } = await within(signal, reader.read(from, READ_BYTES, "local"));
    signal.throwIfAborted();

    const bytes = bytesOfRun(run);
    const view = viewOf(bytes);
    for (let at = 0; at < bytes.length; at += frameLengthAt(view, at)) {
      let offset: number = headerBaseOffsetAt(view, at);
      if (!isDataAt(view, at) || offset >= limit) continue;
      const batch = bytes.subarray(at + FRAME_HEADER_BYTES, at + frameLengthAt(view, at));
      for (const { key, tombstone } of splitBatch(batch)) {
        const isWanted = key !== undefined && offset >= from && offset < limit;
        if (isWanted) table.add(hasher.digest(key), offset, tombstone);
        offset++;
      }

      const [index, term] = [headerIndexAt(view, at), headerTermAt(view, at)];
      this.#last = { index, term, timestamp: headerTimestampAt(view, at) };
      // If a later batch cannot be read, the next attempt must not add these pairs again.
      keys.end = Offset(Math.max(from, Math.min(offset, limit)));
    }

    keys.end = Offset(Math.min(nextOffset, limit));
    this.#tableLogBytes += bytes.length;
    replica.budgets.keys.recentPairs.report(this.#holder, table.size);
  }
}
