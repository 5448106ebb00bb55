import type { LookupTrail } from "../lookup-trail.ts";
import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import { Sequencer } from "../../common/promises.ts";
import { deflatedFrom, deflateName, removeDeflated } from "../compression/compressed-file.ts";
import { StorageBudgets } from "../budgets.ts";
import { type File, type FileSystem, isAbsent } from "../disk/file-system.ts";
import { join } from "../disk/layout.ts";
import type { FrameRun, RecordLocation, SegmentStatus } from "../types.ts";
import { CompactedFiles } from "./compacted-files.ts";
import {
  CompactedLogReader,
  CompactedLogScrubber,
  type CompactedFrames,
  locationOf,
} from "./compacted-reader.ts";
import {
  compactedInput,
  dirtyRatio,
  hasOldKey,
  type CompactionTask,
  type MergeInput,
} from "./inputs.ts";
import {
  type CompactedFile,
  deletionsDroppedTo,
  firstEndingAfter,
  fragmentationOf,
  type Manifest,
  manifestName,
  NOT_COMPACTED,
  readManifest,
  segmentOf,
  writeManifest,
} from "./manifest.ts";
import { type CompactedRecord, findCompactedLog, leftoversOf } from "./open-compacted-log.ts";
import type { CompactionWorkers } from "./run.ts";
import {
  type CompactedCorruption,
  type CompactedExport,
  type CompactedRun,
  type CompactionCounters,
  type CompactionRequest,
  type CompactionOutcome,
  corruptionError,
  FileCorruption,
  noRoomToCompact,
  type PreparedInstall,
  type StagedFile,
} from "./types.ts";

export interface CompactedLogOptions {
  readonly fileSystem: FileSystem;
  /** The directory of the compacted files, `<data>/snapshots`. */
  readonly directory: string;
  /** The directory of the sealed segments, `<data>/log`. */
  readonly logDirectory: string;
  readonly hardState: CompactedRecord;
  readonly workers: CompactionWorkers;
  /** If omitted, this log shares no caches or open files with other logs. */
  readonly budgets?: StorageBudgets | undefined;
  /** The most memory that a compaction may use for its map from keys to their latest offsets. */
  readonly offsetMapBytes?: number;
  /** The number of bytes that a run may read and write per second. 0 means no limit. */
  readonly bytesPerSecond?: number;
  /** Receives one sentence for each finding at startup. */
  readonly notes: string[];
  /** If omitted, other nodes cannot repair corruption, so corruption makes the start fail. */
  readonly peerRepair?: PeerRepair | undefined;
  /** Reports corruption that is found after the start. It is called from within other methods. */
  readonly corruptionFound?: (() => void) | undefined;
}

interface PeerRepair {
  /** Looks up in the log the offset that follows the records of an entry. */
  readonly offsetAfter: (index: LogIndex) => Offset | Promise<Offset>;
}

const DEFAULT_OFFSET_MAP_BYTES = 64 << 20;

/**
 * The compacted log, which holds the newest record of each key among all entries up to
 * `upTo.index`.
 */
export class CompactedLog {
  readonly #options: CompactedLogOptions;
  #manifest: Manifest;
  readonly #files: CompactedFiles;
  readonly #reader: CompactedLogReader;
  readonly #scrubber: CompactedLogScrubber;
  /** Runs the operations that replace the manifest one at a time. */
  readonly #changes = new Sequencer();
  /**
   * The manifest of an install that awaits `adopt`. While it is set, its files must not be deleted
   * as leftovers, and nothing else may change the log.
   */
  #prepared: Manifest | undefined;
  /** The active compaction run and the runs that wait for it. An install aborts them. */
  readonly #runs = new Set<AbortController>();
  /** The corruption that is not repaired yet, by file and position. */
  readonly #corruption = new Map<string, CompactedCorruption>();
  /**
   * The files that were absent or unreadable at startup, by name. A file stays here after its
   * repair, because readers of the previous manifest may still ask for it.
   */
  readonly #unusable: ReadonlyMap<string, CompactedCorruption>;
  /** This is set while the manifest itself is absent or corrupt, so that the files are unknown. */
  #lostManifest: CompactedCorruption | undefined;
  /** The size on disk of each compressed file, by name. */
  readonly #storedBytes: Map<string, number>;
  /** The result of `segments()` is cached, because metrics and status ask for it often. */
  #segments: readonly SegmentStatus[] | undefined;
  #counters = NO_RUNS;

  private constructor(
    options: CompactedLogOptions,
    manifest: Manifest,
    corruption: readonly CompactedCorruption[],
    storedBytes: Map<string, number>,
  ) {
    this.#options = options;
    this.#manifest = manifest;

    const { directory, fileSystem, budgets = new StorageBudgets(fileSystem) } = options;
    this.#files = new CompactedFiles(fileSystem, directory, budgets.compactedFiles);
    this.#reader = new CompactedLogReader(budgets.indexEntries);
    this.#scrubber = new CompactedLogScrubber(this.#reader.indexEntries);

    this.#unusable = new Map(corruption.map((one) => [one.file, one]));
    this.#storedBytes = storedBytes;
    for (const one of corruption) this.#note(one);
  }

  /**
   * Opens the compacted log that the hard state's `compactedTo` names.
   * @throws FatalError("corruption") naming the manifest or file that is corrupt or absent, if
   *   other nodes cannot repair it
   */
  static async open(options: CompactedLogOptions): Promise<CompactedLog> {
    const { fileSystem, directory, hardState, peerRepair, notes } = options;
    const repairable = peerRepair !== undefined;
    const found = await findCompactedLog(fileSystem, directory, hardState, notes, repairable);
    const { manifest = NOT_COMPACTED, corruption, storedBytes } = found;
    const opened = new CompactedLog(options, manifest, corruption, storedBytes);

    if (peerRepair !== undefined && found.manifest === undefined && corruption.length > 0) {
      const { compactedTo: index = NOT_COMPACTED.index } = hardState.current;
      opened.#manifest = { ...manifest, index, nextOffset: await peerRepair.offsetAfter(index) };
      opened.#lostManifest = corruption[0];
    }
    return opened;
  }

  /** The end of the compacted log. Both numbers are 0 before the first compaction. */
  get upTo(): { readonly index: LogIndex; readonly nextOffset: Offset } {
    const { index, nextOffset } = this.#manifest;
    return { index, nextOffset };
  }

  /** The offset that the files were trimmed to, here or on the node that sent them. */
  get heldFrom(): Offset {
    return this.#manifest.logStartOffset;
  }

  /**
   * Whether files that a compaction has replaced are still on disk, because they are being read.
   */
  get hasReplacedFiles(): boolean {
    return this.#files.hasRemovedFilesInUse;
  }

  /** Ends the exports that keep replaced files, if those take more than `maxBytes`. */
  limitReplacedFiles(maxBytes: number): Promise<void> {
    return this.#files.limitRemoved(maxBytes);
  }

  get counters(): CompactionCounters {
    return this.#counters;
  }

  /** The corruption that is known and not repaired yet. */
  get corruption(): readonly CompactedCorruption[] {
    return [...this.#corruption.values()];
  }

  /** The current manifest, or undefined if it is absent or corrupt on disk. */
  get manifest(): Manifest | undefined {
    return this.#lostManifest === undefined ? this.#manifest : undefined;
  }

  /** The number of records, and the frame bytes not yet compared with all older records. */
  get fragmentation(): { readonly records: number; readonly dirtyBytes: number } {
    return fragmentationOf(this.#manifest);
  }

  segments(): readonly SegmentStatus[] {
    this.#segments ??= this.#manifest.files.map((file) =>
      segmentOf(file, this.#storedBytes.get(file.name)),
    );
    return this.#segments;
  }

  /**
   * Reads frames from offset `from` on, which is below `upTo.nextOffset`.
   * @throws LogError CORRUPT naming file and byte
   */
  async read(from: Offset, maxBytes: number): Promise<CompactedRun> {
    const { files, index, nextOffset } = this.#manifest;
    assert(from < nextOffset, "the compacted log is read below its end");
    const dropped = { deletionsDroppedTo: deletionsDroppedTo(this.#manifest) };
    const found = await this.#firstFrames(files, from, maxBytes);
    if (found === undefined) return { run: emptyRun(index), nextOffset, ...dropped };
    const { at, frames } = found;
    const isLast = frames.end.position === files[at]?.frameBytes;
    const next = isLast ? (files[at + 1]?.baseOffset ?? nextOffset) : frames.nextOffset;
    return { run: frames.run, nextOffset: next, ...dropped };
  }

  /**
   * Finds the frame with the first record at or after `offset`. Returns undefined if the compacted
   * log has no such record.
   */
  async locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation | undefined> {
    const { files } = this.#manifest;
    const found = await this.#firstFrames(files, offset, 1, trail);
    return found && locationOf(files[found.at] as CompactedFile, found.frames);
  }

  /**
   * Finds the first record stamped at or after `timestamp`, beginning with the file for offset
   * `from`. Returns undefined if the compacted log has no such record.
   */
  async locateTime(
    timestamp: number,
    from = 0 as Offset,
    trail?: LookupTrail,
  ): Promise<Offset | undefined> {
    this.#checkManifestIsKnown();
    const { files } = this.#manifest;
    for (const file of files.slice(firstEndingAfter(files, from))) {
      if (file.lastTimestamp < timestamp) continue;
      return this.#using(file, (opened) => this.#reader.locateTime(opened, file, timestamp, trail));
    }
    return undefined;
  }

  /**
   * Runs the compaction that `order` describes. `segments` must be all sealed segments from
   * `upTo.index` to `order.index`. If the result is `done`, the hard state has the new
   * `compactedTo`. A run that fails or is aborted changes nothing.
   * @throws LogError CORRUPT (with the place) | ABORTED | STORAGE_FULL; FatalError("io")
   */
  compact(
    order: CompactionRequest,
    segments: readonly SegmentStatus[],
    { signal, maxBytes }: { readonly signal?: AbortSignal; readonly maxBytes?: number } = {},
  ): Promise<CompactionOutcome> {
    const { workers, hardState } = this.#options;
    const run = new AbortController();
    const either = AbortSignal.any(signal === undefined ? [run.signal] : [signal, run.signal]);
    this.#runs.add(run);

    const outcome = this.#changes.run(async (): Promise<CompactionOutcome> => {
      if (run.signal.aborted || this.#prepared !== undefined) throw replaced();
      // A repair may have copied a newer compacted log since the caller chose the segments.
      if (segments.some(({ lastIndex }) => lastIndex <= this.#manifest.index)) throw replaced();

      const skipped = this.trySkip(order, segments);
      if (skipped !== undefined) return skipped;

      await this.#removeLeftovers();
      const result = await workers.run({ ...this.#taskOf(order, segments), maxBytes }, either);
      if (result.kind === "noRoom") throw noRoomToCompact();
      if (result.kind === "corrupt") {
        throw this.#reportCorrupt(new FileCorruption(result.path, result.position, result.what));
      }

      await hardState.update({ compactedTo: order.index });
      this.#counters = withRun(this.#counters, result.counters);
      await this.#adopt(result.manifest);
      return { kind: "done", index: order.index };
    });

    return outcome.finally(() => this.#runs.delete(run));
  }

  /** Skips a compaction that is not worthwhile, and returns that outcome. It reads no file. */
  trySkip(
    order: CompactionRequest,
    segments: readonly SegmentStatus[],
  ): CompactionOutcome | undefined {
    const { inputs, cleanTo } = this.#taskOf(order, segments);
    const ratio = dirtyRatio(inputs, cleanTo);
    const isWorthIt =
      order.isPurge === true ||
      ratio >= order.rules.minCleanableDirtyRatio ||
      inputs.some((input) => hasOldKey(input, order));
    if (inputs.length === 0 || isWorthIt) return undefined;

    this.#counters = { ...this.#counters, skipped: this.#counters.skipped + 1 };
    return { kind: "skipped", dirtyRatio: ratio };
  }

  /** Deletes the files whose records all lie below `offset`. */
  trim(offset: Offset): Promise<void> {
    return this.#changes.run(async () => {
      const { fileSystem, directory } = this.#options;
      if (this.#prepared !== undefined) return;

      const files = this.#manifest.files.filter(({ nextOffset }) => nextOffset > offset);
      if (files.length === this.#manifest.files.length) return;

      const { nextOffset } = this.#manifest;
      const logStartOffset = Math.max(this.heldFrom, Math.min(offset, nextOffset)) as Offset;
      const manifest = { ...this.#manifest, logStartOffset, files };
      await writeManifest(fileSystem, directory, manifest);
      await this.#adopt(manifest);
    });
  }

  /**
   * Durably replaces `file` with the compressed copy that `compressFile` wrote beside it. If `file`
   * is no longer in use, this deletes the copy and returns false.
   */
  takeDeflated({ name, sha256 }: CompactedFile, storedBytes: number): Promise<boolean> {
    return this.#changes.run(async () => {
      const { fileSystem, directory } = this.#options;
      const path = join(directory, name);
      if (!this.#manifest.files.some((one) => one.name === name && one.sha256 === sha256)) {
        await removeDeflated(fileSystem, path);
        return false;
      }

      await fileSystem.rename(deflateName(path), path);
      await fileSystem.syncDirectory(directory);
      await this.#files.reopen(name);

      this.#storedBytes.set(name, storedBytes);
      this.#segments = undefined;
      return true;
    });
  }

  /**
   * Verifies roughly the next `maxBytes`, and adds any corruption that it finds to `corruption`.
   */
  async scrub(maxBytes: number): Promise<{ readonly bytes: number; readonly roundEnded: boolean }> {
    const file = this.#scrubber.next(this.#manifest.files);
    try {
      if (file === undefined) {
        await this.#checkManifest();
        return { bytes: 0, roundEnded: true };
      }

      const bytes = await this.#opened(file, (opened) =>
        this.#scrubber.check(opened, file, maxBytes),
      );
      return { bytes, roundEnded: false };
    } catch (thrown) {
      if (!(thrown instanceof FileCorruption)) throw thrown;
      this.#reportCorrupt(thrown);
      if (file === undefined) return { bytes: 0, roundEnded: true };
      this.#scrubber.skip(file);
      return { bytes: maxBytes, roundEnded: false };
    }
  }

  /** Makes the next `scrub` begin with `file`, or else with the first one. */
  scrubFrom(file: SegmentStatus | undefined): void {
    this.#scrubber.skip({ nextOffset: file?.baseOffset ?? (0 as Offset) });
  }

  /**
   * Exports the files for another node.
   * @param only With `intact`, files that are known to be corrupt are left out.
   * @throws LogError (rejects) CORRUPT if the manifest is lost, or `only` is `whole` and a file is
   *   corrupt
   */
  async exportFiles(only: "whole" | "intact" = "whole"): Promise<CompactedExport> {
    const [first] = this.corruption;
    if (first !== undefined && (only === "whole" || this.#lostManifest !== undefined)) {
      throw corruptionError(first);
    }
    const intact = this.#manifest.files.filter((file) => !this.#isCorrupt(file));
    return this.#files.export(this.#manifest, intact);
  }

  /** Returns the files of `manifest` of which this node has no intact copy. */
  lacking(manifest: Manifest): readonly CompactedFile[] {
    const intact = this.#intact();
    return manifest.files.filter(({ sha256 }) => !intact.has(sha256));
  }

  /**
   * Repairs the log by switching to `manifest`, which is this node's or another node's. That
   * manifest must cover only committed entries and reach at least as far as the current one.
   * `fetched` holds the paths of the lacking files by SHA-256. They must be complete and synced.
   * @throws LogError ABORTED if the log has changed too much | CORRUPT if a file is missing
   */
  repair(manifest: Manifest, fetched: ReadonlyMap<string, string>): Promise<void> {
    return this.#changes.run(async () => {
      const { hardState } = this.#options;
      if (this.#prepared !== undefined || !this.#mayBecome(manifest)) throw replaced();

      const logStartOffset = Math.max(this.heldFrom, manifest.logStartOffset) as Offset;
      const trimmed = { ...manifest, logStartOffset };
      const { files } = this.#manifest;
      const placed = await this.#files.place(trimmed, this.#intact(), fetched, files);

      const { index: compactedTo } = manifest;
      if (hardState.current.compactedTo !== compactedTo) await hardState.update({ compactedTo });
      this.#become(placed);
      await this.#removeLeftovers();
    });
  }

  /**
   * Puts a received set of files, including their manifest, beside the current ones, and aborts any
   * active run. Until the caller has recorded `compactedTo` and called `adopt`, nothing is deleted
   * and no run or trim changes anything. An empty set means that the log is no longer compacted.
   * @throws LogError CORRUPT if the set is incomplete
   */
  install(files: readonly StagedFile[]): Promise<PreparedInstall> {
    // The inputs of these runs are about to be deleted, and a run's manifest must not replace the
    // received one.
    for (const run of this.#runs) run.abort();

    return this.#changes.run(async () => {
      const manifest =
        files.length === 0
          ? NOT_COMPACTED
          : await this.#files.placeStaged(files, this.#manifest.files);
      const { index, nextOffset } = manifest;
      this.#prepared = manifest;

      const show = (): void => this.#become(manifest);
      const adopt = (): Promise<void> =>
        this.#changes.run(async () => {
          if (this.#prepared === manifest) this.#prepared = undefined;
          await this.#adopt(manifest);
        });
      return { index, nextOffset, show, adopt };
    });
  }

  async close(): Promise<void> {
    await this.#changes.run(() => this.#files.close());
  }

  /** Returns the first frames at or after `from`, and the position of their file in `files`. */
  async #firstFrames(
    files: readonly CompactedFile[],
    from: Offset,
    maxBytes: number,
    trail?: LookupTrail,
  ): Promise<{ readonly at: number; readonly frames: CompactedFrames } | undefined> {
    this.#checkManifestIsKnown();
    const first = firstEndingAfter(files, from);

    // The first file may have no record at or after `from`, and the read then continues in the next
    // non-empty file. So the files up to that one are pinned, which keeps a compaction from
    // deleting them meanwhile.
    let last = first + 1;
    while (files[last]?.frameBytes === 0) last++;
    const later = files.slice(first + 1, last + 1).map(({ name }) => name);
    this.#files.pin(later);

    try {
      for (let at = first; at < files.length; at++) {
        const file = files[at] as CompactedFile;
        trail?.note("segment", `compacted segment ${at + 1} of ${files.length} ends after ${from}`);
        const frames = await this.#using(file, (opened) =>
          this.#reader.read(opened, file, from, maxBytes, undefined, trail),
        );
        if (frames !== undefined) return { at, frames };
      }
      return undefined;
    } finally {
      await this.#files.unpin(later);
    }
  }

  /** Reads `file` for an outside caller, and records any corruption that the read finds. */
  async #using<T>(file: CompactedFile, read: (opened: File) => Promise<T>): Promise<T> {
    try {
      return await this.#opened(file, read);
    } catch (thrown) {
      throw thrown instanceof FileCorruption ? this.#reportCorrupt(thrown) : thrown;
    }
  }

  async #opened<T>({ name }: CompactedFile, read: (opened: File) => Promise<T>): Promise<T> {
    const corruption = this.#unusable.get(name);
    if (corruption !== undefined) {
      throw new FileCorruption(
        join(this.#options.directory, name),
        corruption.position,
        corruption.what,
      );
    }
    return this.#files.use(name, read);
  }

  #checkManifestIsKnown(): void {
    if (this.#lostManifest !== undefined) throw corruptionError(this.#lostManifest);
  }

  /** @throws FileCorruption if the manifest on disk is corrupt or absent */
  async #checkManifest(): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const manifest = this.#manifest;
    if (manifest.index === 0) return;

    try {
      await readManifest(fileSystem, directory, manifest.index);
    } catch (thrown) {
      const wasReplaced = this.#manifest !== manifest;
      if (wasReplaced) return;
      // An I/O error halts the process. It does not mean that the file is corrupt (seed 71763).
      if (!(thrown instanceof FatalError)) throw thrown;
      if (thrown.kind === "io" && !isAbsent(thrown)) throw thrown;

      const path = join(directory, manifestName(manifest.index));
      throw new FileCorruption(path, 0, "the manifest is corrupt");
    }
  }

  /** Records corruption, unless the file is no longer in use, and returns the error for it. */
  #reportCorrupt({ corruption }: FileCorruption): LogError {
    const { files, index } = this.#manifest;
    if (
      corruption.file === manifestName(index) ||
      files.some(({ name }) => name === corruption.file)
    ) {
      this.#note(corruption);
      this.#options.corruptionFound?.();
    }
    return corruptionError(corruption);
  }

  #note(corruption: CompactedCorruption): void {
    this.#corruption.set(`${corruption.file} ${corruption.position}`, corruption);
  }

  #isCorrupt({ name }: CompactedFile): boolean {
    return this.corruption.some(({ file }) => file === name);
  }

  /** Returns the names of the files without known corruption, by SHA-256. */
  #intact(): ReadonlyMap<string, string> {
    const intact = this.#manifest.files.filter((file) => !this.#isCorrupt(file));
    return new Map(intact.map(({ sha256, name }) => [sha256, name]));
  }

  /** A repair must not take records from readers, or change the offsets at the same index. */
  #mayBecome({ index, nextOffset }: Manifest): boolean {
    const { upTo } = this;
    const same = nextOffset === upTo.nextOffset || this.#lostManifest !== undefined;
    return index > upTo.index || (index === upTo.index && same);
  }

  #taskOf(order: CompactionRequest, segments: readonly SegmentStatus[]): CompactionTask {
    const { directory, logDirectory } = this.#options;
    const { offsetMapBytes = DEFAULT_OFFSET_MAP_BYTES, bytesPerSecond = 0 } = this.#options;
    const { files, index, cleanTo, covers, firstTimestamp } = this.#manifest;

    const [first, last] = [segments[0], segments.at(-1)];
    assert(order.index > index, "a snapshot to compact to is newer than the last one");
    assert(last?.lastIndex === order.index, "the segments given end at the snapshot");
    assert(
      first?.firstIndex === index + 1 || (first?.baseOffset ?? 0) <= order.logStartOffset,
      "the segments given begin where the compacted log ends",
    );

    const compacted = files.map((file) => compactedInput(join(directory, file.name), file));
    const sealed = segments.map((segment): MergeInput => {
      const { file, bytes, baseOffset, nextOffset, lastIndex, lastTimestamp } = segment;
      const path = join(logDirectory, file);
      return { kind: "sealed", path, bytes, baseOffset, nextOffset, lastIndex, lastTimestamp };
    });

    // A received log may be trimmed further than the entries applied here say.
    const logStartOffset = Math.max(order.logStartOffset, this.heldFrom) as Offset;
    return {
      directory,
      order: { ...order, logStartOffset },
      inputs: [...compacted, ...sealed].filter(({ nextOffset }) => nextOffset > logStartOffset),
      nextOffset: last.nextOffset,
      cleanTo,
      covers,
      deletionsDroppedTo: deletionsDroppedTo(this.#manifest),
      firstTimestamp,
      offsetMapBytes,
      bytesPerSecond,
    };
  }

  /** Switches readers to `manifest`, and deletes the files that only older manifests need. */
  async #adopt(manifest: Manifest): Promise<void> {
    this.#useManifest(manifest);
    await this.#removeLeftovers();
  }

  /** Switches readers to a `manifest` whose files were all verified, so no corruption remains. */
  #become(manifest: Manifest): void {
    this.#useManifest(manifest);
    this.#corruption.clear();
    this.#lostManifest = undefined;
  }

  #useManifest(manifest: Manifest): void {
    const before = this.#manifest;
    this.#manifest = manifest;
    this.#segments = undefined;

    const kept = new Set(manifest.files.map(({ name }) => name));
    for (const file of before.files) if (!kept.has(file.name)) this.#reader.forget(file);
    for (const [key, { file }] of this.#corruption) {
      if (!kept.has(file)) this.#corruption.delete(key);
    }
    for (const name of this.#storedBytes.keys()) {
      if (!kept.has(name)) this.#storedBytes.delete(name);
    }
  }

  async #removeLeftovers(): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const all = (await fileSystem.list(directory)) ?? [];
    // A compression may be writing its file right now. Only at startup is it safe to delete one.
    const names = all.filter((name) => deflatedFrom(name) === undefined);
    const unneeded = leftoversOf(names, this.#manifest);
    await this.#files.remove(leftoversOf(unneeded, this.#prepared));
  }
}

function replaced(): LogError {
  return new LogError("ABORTED", "a snapshot takes the place of what was to be compacted");
}

/** Returns a run without frames, positioned at entry `index`. */
function emptyRun(index: LogIndex): FrameRun {
  const last = { index: Math.max(0, index - 1), term: 0 } as FrameRun["last"];
  return { first: index, last, prevChain: 0, chunks: [], byteLength: 0 };
}

const NO_RUNS: CompactionCounters = {
  runs: 0,
  skipped: 0,
  bytesRead: 0,
  bytesWritten: 0,
  bytesMerged: 0,
  recordsDropped: 0,
};

/** Returns `sum` with the counters of one more run added. */
function withRun(
  sum: CompactionCounters,
  run: Omit<CompactionCounters, "runs" | "skipped">,
): CompactionCounters {
  return {
    runs: sum.runs + 1,
    skipped: sum.skipped,
    bytesRead: sum.bytesRead + run.bytesRead,
    bytesWritten: sum.bytesWritten + run.bytesWritten,
    bytesMerged: sum.bytesMerged + run.bytesMerged,
    recordsDropped: sum.recordsDropped + run.recordsDropped,
  };
}
