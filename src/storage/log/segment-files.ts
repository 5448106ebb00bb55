import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import type { EntryId } from "../../raft/types.ts";
import { StorageBudgets } from "../budgets.ts";
import { deflatedFrom, deflateName } from "../compression/compressed-file.ts";
import { removeIfPresent, replaceFile } from "../disk/files.ts";
import type { FilePool } from "../disk/file-pool.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { join, nameOf } from "../disk/layout.ts";
import type { HardStateStore } from "../disk/hard-state.ts";
import type { LogStart, SegmentRef } from "../types.ts";
import { encodeIndexHeader, INDEX_HEADER_BYTES, type SegmentStart } from "./index-entry.ts";
import { startBehind } from "./log-tail.ts";
import type { FilePair } from "./segment.ts";

const NAME = /^(\d{20})(?:-([1-9]\d{0,15}))?\.(log|index)$/;

/** Ends the name of a file that is written again, until it replaces the old one. */
const REPAIR_SUFFIX = ".repair";

/** A file name in `log/`, decoded. */
export interface SegmentFileName {
  /** The name without `.log` or `.index`. */
  readonly stem: string;
  readonly baseOffset: Offset;
  /** Only in the name of a segment that shares its base offset with the one before. */
  readonly firstIndex: LogIndex | undefined;
  readonly kind: "log" | "index";
}

/**
 * Names a segment by its base offset, 20 digits. A segment without records leaves its base offset
 * to its successor, whose name then adds the index of its first entry.
 */
export function segmentStem(segment: SegmentRef, previous: SegmentRef | undefined): string {
  const base = String(segment.baseOffset).padStart(20, "0");
  return previous?.baseOffset === segment.baseOffset ? `${base}-${segment.firstIndex}` : base;
}

/** Decodes a file name; absent when the log never writes such a name. */
export function parseSegmentFileName(name: string): SegmentFileName | undefined {
  const [, base, first, kind] = NAME.exec(name) ?? [];
  const baseOffset = Number(base);
  const firstIndex = first === undefined ? undefined : Number(first);
  if (!Number.isSafeInteger(baseOffset) || !Number.isSafeInteger(firstIndex ?? 0)) return undefined;
  return {
    stem: name.slice(0, name.lastIndexOf(".")),
    baseOffset: baseOffset as Offset,
    firstIndex: firstIndex as LogIndex | undefined,
    kind: kind === "log" ? "log" : "index",
  };
}

/** Whether the file is left from an interrupted repair or compression. */
export function isRepairName(name: string): boolean {
  const repaired = name.endsWith(REPAIR_SUFFIX) ? name.slice(0, -REPAIR_SUFFIX.length) : undefined;
  return parseSegmentFileName(repaired ?? deflatedFrom(name) ?? "") !== undefined;
}

/** Orders names like their segments: of equal base offsets the plain name is the first. */
export function compareSegmentNames(
  a: Pick<SegmentFileName, "baseOffset" | "firstIndex">,
  b: Pick<SegmentFileName, "baseOffset" | "firstIndex">,
): number {
  return a.baseOffset - b.baseOffset || (a.firstIndex ?? 0) - (b.firstIndex ?? 0);
}

/** What is recorded together with the removal of a prefix. */
export interface PrefixRemoval {
  readonly snapshot?: EntryId;
  readonly compactedTo?: LogIndex;
}

/** What is recorded together with a reset. */
export interface ResetRecord {
  readonly compactedTo?: LogIndex;
}

/**
 * The files of the segments in `log/`. Creates, cuts and removes them in the order that keeps the
 * log recoverable after a crash at any point (docs/internals/crash-safety.md).
 */
export class SegmentFiles {
  readonly fileSystem: FileSystem;
  readonly budgets: StorageBudgets;
  /** The files that reads use. */
  readonly pool: FilePool;
  readonly #directory: string;
  /** Absent offline, where no segment is created or removed. */
  readonly #hardState: HardStateStore | undefined;

  constructor(
    fileSystem: FileSystem,
    directory: string,
    hardState?: HardStateStore,
    budgets = new StorageBudgets(fileSystem),
  ) {
    this.fileSystem = fileSystem;
    this.budgets = budgets;
    this.pool = budgets.segmentFiles;
    this.#directory = directory;
    this.#hardState = hardState;
  }

  logPath(stem: string): string {
    return join(this.#directory, `${stem}.log`);
  }

  indexPath(stem: string): string {
    return join(this.#directory, `${stem}.index`);
  }

  /** Closes the files that reads have used. */
  closeRead(): Promise<void> {
    return this.pool.close(this.#directory);
  }

  /** Creates an `.index` file. */
  createIndex(stem: string): Promise<File> {
    return this.fileSystem.open(this.indexPath(stem), "create", "synced");
  }

  async exists(path: string): Promise<boolean> {
    return (await this.fileSystem.list(this.#directory))?.includes(nameOf(path)) === true;
  }

  /** Makes the names of the files durable. */
  syncNames(): Promise<void> {
    return this.fileSystem.syncDirectory(this.#directory);
  }

  /** Writes the file at `path` again, as {@link replaceFile} does. */
  async replace(path: string, write: (file: File) => Promise<void>): Promise<void> {
    const beside = `${path}${REPAIR_SUFFIX}`;
    await removeIfPresent(this.fileSystem, beside);
    await replaceFile(this.fileSystem, path, beside, write);
    await this.pool.forget(path);
  }

  /** Replaces the file at `path` by the compressed file beside it, which is whole and synced. */
  async takeDeflated(path: string): Promise<void> {
    await this.fileSystem.rename(deflateName(path), path);
    await this.fileSystem.syncDirectory(this.#directory);
    await this.pool.forget(path);
  }

  /** Creates the files of a segment, then names it in the manifest. Frames follow only then. */
  async create(stem: string, start: SegmentStart): Promise<FilePair> {
    const files = await this.#createPair(stem, start);
    const { baseOffset, firstIndex } = start;
    const activeSegment = { baseOffset, firstIndex };
    const hardState = this.#named();
    // A removal of a prefix at the same time may be about to name another first segment.
    const first = hardState.current.firstSegment === undefined;
    const patch = first ? { firstSegment: activeSegment, activeSegment } : { activeSegment };
    await hardState.update(patch);
    return files;
  }

  /** Last entry of the newest snapshot, recorded or about to be. */
  snapshotIndex({ snapshot }: PrefixRemoval): LogIndex {
    return (snapshot ?? this.#named().current.snapshot)?.index ?? (0 as LogIndex);
  }

  async record(recorded: PrefixRemoval): Promise<void> {
    await this.#named().update(recorded);
  }

  /**
   * Removes the oldest segments. Once the manifest begins with `next`, every later start ignores
   * them and removes what is left of them.
   */
  async dropCompactedLog(
    stems: readonly string[],
    next: SegmentRef,
    recorded: PrefixRemoval,
  ): Promise<void> {
    await this.#named().update({ ...recorded, firstSegment: next });
    await this.#remove(stems.flatMap((stem) => [this.logPath(stem), this.indexPath(stem)]));
  }

  /**
   * Replaces the log by one empty segment after `start`. Once the hard state says that this was
   * begun, the old files do not count, and every later start continues it.
   */
  async reset(start: LogStart, recorded: ResetRecord): Promise<FilePair> {
    await this.#named().update({ ...recorded, snapshot: start.last, reset: start });
    return this.finishReset(start);
  }

  /** Continues {@link reset} after the hard state was written, from any point on. */
  async finishReset(start: LogStart): Promise<FilePair> {
    const names = (await this.fileSystem.list(this.#directory)) ?? [];
    const ours = names.filter((name) => parseSegmentFileName(name) ?? isRepairName(name));
    // Newest first: if the hard state is lost as well, the beginning of a log is left.
    await this.#remove(ours.reverse().map((name) => join(this.#directory, name)));
    const segmentStart = startBehind(start);
    const { baseOffset, firstIndex } = segmentStart;
    const ref = { baseOffset, firstIndex };
    const files = await this.#createPair(segmentStem(ref, undefined), segmentStart);
    await this.#named().update({ firstSegment: ref, activeSegment: ref, reset: undefined });
    return files;
  }

  /** Removes the files in this order. Some of them may be deleted already. */
  async #remove(paths: readonly string[]): Promise<void> {
    const names = new Set(await this.fileSystem.list(this.#directory));
    for (const path of paths) {
      if (names.has(nameOf(path))) await this.fileSystem.unlink(path);
      await this.pool.forget(path);
    }
    await this.fileSystem.syncDirectory(this.#directory);
  }

  async #createPair(stem: string, start: SegmentStart): Promise<FilePair> {
    const index = await this.createIndex(stem);
    await index.write([encodeIndexHeader(start)], 0);
    await index.sync();
    const log = await this.fileSystem.open(this.logPath(stem), "create", "synced");
    await log.sync();
    await this.fileSystem.syncDirectory(this.#directory);
    return { log, index };
  }

  /**
   * Removes the newest segment. It is emptied first, so that a file that the manifest does not name
   * never holds entries; then the manifest names `previous`; then the files are removed.
   */
  async drop(stem: string, files: FilePair, previous: SegmentRef): Promise<void> {
    await this.cut(files, INDEX_HEADER_BYTES, 0);
    await files.log.close();
    await files.index.close();
    await this.pool.forget(this.logPath(stem));
    await this.pool.forget(this.indexPath(stem));
    await this.#named().update({ activeSegment: previous });
    await this.fileSystem.unlink(this.logPath(stem));
    await this.fileSystem.unlink(this.indexPath(stem));
    await this.fileSystem.syncDirectory(this.#directory);
  }

  #named(): HardStateStore {
    assert(this.#hardState !== undefined, "only a running node creates and removes segments");
    return this.#hardState;
  }

  /** Cuts index entries before frames: an index entry proves that its frame is durable. */
  async cut(files: FilePair, indexBytes: number, logBytes: number): Promise<void> {
    await files.index.truncate(indexBytes);
    await files.index.sync();
    await files.log.truncate(logBytes);
    await files.log.sync();
  }
}
