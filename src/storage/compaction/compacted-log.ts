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
import { compactedInput, type CompactionTask, type MergeInput } from "./inputs.ts";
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
  type CompactionOrder,
  type CompactionOutcome,
  corruptionError,
  FileCorruption,
  noRoomToCompact,
  type PreparedInstall,
  type StagedFile,
} from "./types.ts";

export interface CompactedLogOptions {
  readonly fileSystem: FileSystem;
  /** `<data>/snapshots`. */
  readonly directory: string;
  /** `<data>/log`, with the sealed segments. */
  readonly logDirectory: string;
  readonly hardState: CompactedRecord;
  readonly workers: CompactionWorkers;
  /** Absent: it shares nothing with other logs. */
  readonly budgets?: StorageBudgets | undefined;
  /** The most memory for a run's key table. */
  readonly keyTableBytes?: number;
  /** How much a run reads and writes in a second; 0: no limit. */
  readonly bytesPerSecond?: number;
  /** Receives one sentence for each thing that the start found. */
  readonly notes: string[];
  /** Absent: other nodes cannot repair corruption, so it ends the start. */
  readonly peerRepair?: PeerRepair | undefined;
  /** Called when corruption is found after the start, from within other calls. */
  readonly corruptionFound?: (() => void) | undefined;
}

interface PeerRepair {
  /** Offset after the records of an entry, from the log. */
  readonly offsetAfter: (index: LogIndex) => Offset | Promise<Offset>;
}

const DEFAULT_KEY_TABLE_BYTES = 64 << 20;

/** The compacted log: the newest record of each key, of all entries up to `upTo.index`. */
export class CompactedLog {
  readonly #options: CompactedLogOptions;
  #manifest: Manifest;
  readonly #files: CompactedFiles;
  readonly #reader: CompactedLogReader;
  readonly #scrubber: CompactedLogScrubber;
  /** Everything that replaces the manifest, one at a time. */
  readonly #changes = new Sequencer();
  /** An install before `adopt`: its files are no leftovers, and nothing else may change. */
  #prepared: Manifest | undefined;
  /** The run under way and the ones that wait for it. An install aborts them. */
  readonly #runs = new Set<AbortController>();
  /** Corruption that is not repaired yet, by file and position. */
  readonly #corruption = new Map<string, CompactedCorruption>();
  /**
   * Files that were absent or unreadable at start, by name. A file stays here after its repair,
   * because readers of the manifest before may still ask for it.
   */
  readonly #unusable: ReadonlyMap<string, CompactedCorruption>;
  /** Set while the manifest itself is absent or corrupt, so that the files are unknown. */
  #lostManifest: CompactedCorruption | undefined;
  /** What compressed files take on the disk, by name. */
  readonly #storedBytes: Map<string, number>;
  /** Cached: metrics and status ask often. */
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

  /** Index 0 and offset 0 before the first compaction. */
  get upTo(): { readonly index: LogIndex; readonly nextOffset: Offset } {
    const { index, nextOffset } = this.#manifest;
    return { index, nextOffset };
  }

  /** The offset that the files were trimmed to, here or on the node that sent them. */
  get heldFrom(): Offset {
    return this.#manifest.logStartOffset;
  }

  get counters(): CompactionCounters {
    return this.#counters;
  }

  /** The corruption that is known and not repaired yet. */
  get corruption(): readonly CompactedCorruption[] {
    return [...this.#corruption.values()];
  }

  /** Absent when it is lost. */
  get manifest(): Manifest | undefined {
    return this.#lostManifest === undefined ? this.#manifest : undefined;
  }

  /** Records held, and frame bytes that were not yet compared with everything older. */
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

  /** Finds the frame with the first record from `offset` on; absent: there is none here. */
  async locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation | undefined> {
    const { files } = this.#manifest;
    const found = await this.#firstFrames(files, offset, 1, trail);
    return found && locationOf(files[found.at] as CompactedFile, found.frames);
  }

  /**
   * Finds the first record stamped at or after `timestamp`, beginning with the file for offset
   * `from`; absent: there is none here.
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
   * Carries out `order`. `segments` are all sealed segments from `upTo.index` to `order.index`.
   * When it resolves with `done`, the hard state says `compactedTo`. A run that fails or is aborted
   * has changed nothing.
   * @throws LogError CORRUPT (with the place) | ABORTED | STORAGE_FULL; FatalError("io")
   */
  compact(
    order: CompactionOrder,
    segments: readonly SegmentStatus[],
    { signal, maxBytes }: { readonly signal?: AbortSignal; readonly maxBytes?: number } = {},
  ): Promise<CompactionOutcome> {
    const { workers, hardState } = this.#options;
    const run = new AbortController();
    const either = AbortSignal.any(signal === undefined ? [run.signal] : [signal, run.signal]);
    this.#runs.add(run);
    const outcome = this.#changes.run(async (): Promise<CompactionOutcome> => {
      if (run.signal.aborted || this.#prepared !== undefined) throw replaced();
      await this.#removeLeftovers();
      const result = await workers.run({ ...this.#taskOf(order, segments), maxBytes }, either);
      if (result.kind === "noRoom") throw noRoomToCompact();
      if (result.kind === "skipped") {
        this.#counters = { ...this.#counters, skipped: this.#counters.skipped + 1 };
        return result;
      }
      if (result.kind === "corrupt")
        throw this.#reportCorrupt(new FileCorruption(result.path, result.position, result.what));
      await hardState.update({ compactedTo: order.index });
      this.#counters = withRun(this.#counters, result.counters);
      await this.#adopt(result.manifest);
      return { kind: "done", index: order.index };
    });
    return outcome.finally(() => this.#runs.delete(run));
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
   * Replaces `file` by its compressed copy beside it (`compressFile`), durably. If `file` is no
   * longer in use, the copy is deleted and the result is false.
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

  /** Verifies about the next `maxBytes`; new corruption is in `corruption` afterwards. */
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

  /**
   * Exports the files for another node.
   * @param only `intact`: leaves out the files that are known to be corrupt
   * @throws LogError (rejects) CORRUPT when the files must be whole and are not
   */
  async exportFiles(only: "whole" | "intact" = "whole"): Promise<CompactedExport> {
    const [first] = this.corruption;
    if (first !== undefined && (only === "whole" || this.#lostManifest !== undefined))
      throw corruptionError(first);
    const intact = this.#manifest.files.filter((file) => !this.#isCorrupt(file));
    return this.#files.export(this.#manifest, intact);
  }

  /** The files of `manifest` that this node lacks, or has with corruption. */
  lacking(manifest: Manifest): readonly CompactedFile[] {
    const intact = this.#intact();
    return manifest.files.filter(({ sha256 }) => !intact.has(sha256));
  }

  /**
   * Repairs the log: it becomes the one of `manifest`, its own or another node's, which is made of
   * committed entries and reaches at least as far. `fetched` has the paths of the files that were
   * lacking, by SHA-256; they are complete and synced.
   * @throws LogError ABORTED when the log has changed too much | CORRUPT when a file is missing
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
   * Puts a received set of files (manifest included) beside the current ones. Until the caller has
   * recorded `compactedTo` and called `adopt`, nothing is deleted, no run or trim changes anything,
   * and a run under way is aborted. No files: the log is not compacted from then on.
   * @throws LogError CORRUPT when the set is incomplete
   */
  install(files: readonly StagedFile[]): Promise<PreparedInstall> {
    // Their inputs are about to be deleted, and their manifest must not replace the received one.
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

  /** The first frames from `from` on, and which file has them. */
  async #firstFrames(
    files: readonly CompactedFile[],
    from: Offset,
    maxBytes: number,
    trail?: LookupTrail,
  ): Promise<{ readonly at: number; readonly frames: CompactedFrames } | undefined> {
    this.#checkManifestIsKnown();
    for (let at = firstEndingAfter(files, from); at < files.length; at++) {
      const file = files[at] as CompactedFile;
      trail?.note("segment", `compacted segment ${at + 1} of ${files.length} ends after ${from}`);
      const frames = await this.#using(file, (opened) =>
        this.#reader.read(opened, file, from, maxBytes, undefined, trail),
      );
      if (frames !== undefined) return { at, frames };
    }
    return undefined;
  }

  /** Reads `file` for a caller outside; corruption is noted. */
  async #using<T>(file: CompactedFile, read: (opened: File) => Promise<T>): Promise<T> {
    try {
      return await this.#opened(file, read);
    } catch (thrown) {
      throw thrown instanceof FileCorruption ? this.#reportCorrupt(thrown) : thrown;
    }
  }

  async #opened<T>({ name }: CompactedFile, read: (opened: File) => Promise<T>): Promise<T> {
    const corruption = this.#unusable.get(name);
    if (corruption !== undefined)
      throw new FileCorruption(
        join(this.#options.directory, name),
        corruption.position,
        corruption.what,
      );
    return this.#files.use(name, read);
  }

  #checkManifestIsKnown(): void {
    if (this.#lostManifest !== undefined) throw corruptionError(this.#lostManifest);
  }

  /** @throws FileCorruption where the manifest on the disk is corrupt or absent */
  async #checkManifest(): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const manifest = this.#manifest;
    if (manifest.index === 0) return;
    try {
      await readManifest(fileSystem, directory, manifest.index);
    } catch (thrown) {
      const wasReplaced = this.#manifest !== manifest;
      if (wasReplaced) return;
      // A disk that fails ends the process: what could not be read is not corrupt (seed 71763).
      if (!(thrown instanceof FatalError)) throw thrown;
      if (thrown.kind === "io" && !isAbsent(thrown)) throw thrown;
      const path = join(directory, manifestName(manifest.index));
      throw new FileCorruption(path, 0, "the manifest is corrupt");
    }
  }

  /** Notes corruption, unless the file is no longer in use. */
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

  /** Names of the files without known corruption, by SHA-256. */
  #intact(): ReadonlyMap<string, string> {
    const intact = this.#manifest.files.filter((file) => !this.#isCorrupt(file));
    return new Map(intact.map(({ sha256, name }) => [sha256, name]));
  }

  /** A repair must not take records from readers, nor change the offsets at the same index. */
  #mayBecome({ index, nextOffset }: Manifest): boolean {
    const { upTo } = this;
    const same = nextOffset === upTo.nextOffset || this.#lostManifest !== undefined;
    return index > upTo.index || (index === upTo.index && same);
  }

  #taskOf(order: CompactionOrder, segments: readonly SegmentStatus[]): CompactionTask {
    const { directory, logDirectory } = this.#options;
    const { keyTableBytes = DEFAULT_KEY_TABLE_BYTES, bytesPerSecond = 0 } = this.#options;
    const { files, index, cleanTo, covers } = this.#manifest;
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
      keyTableBytes,
      bytesPerSecond,
    };
  }

  /** Shows `manifest` to readers, and deletes what only older manifests need. */
  async #adopt(manifest: Manifest): Promise<void> {
    this.#show(manifest);
    await this.#removeLeftovers();
  }

  /** Shows a `manifest` whose files were all verified: no corruption is left. */
  #become(manifest: Manifest): void {
    this.#show(manifest);
    this.#corruption.clear();
    this.#lostManifest = undefined;
  }

  #show(manifest: Manifest): void {
    const before = this.#manifest;
    this.#manifest = manifest;
    this.#segments = undefined;
    const kept = new Set(manifest.files.map(({ name }) => name));
    for (const file of before.files) if (!kept.has(file.name)) this.#reader.forget(file);
    for (const [key, { file }] of this.#corruption)
      if (!kept.has(file)) this.#corruption.delete(key);
    for (const name of this.#storedBytes.keys())
      if (!kept.has(name)) this.#storedBytes.delete(name);
  }

  async #removeLeftovers(): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const all = (await fileSystem.list(directory)) ?? [];
    // A compression may be writing its file just now; only a start knows that none is.
    const names = all.filter((name) => deflatedFrom(name) === undefined);
    const unneeded = leftoversOf(names, this.#manifest);
    await this.#files.remove(leftoversOf(unneeded, this.#prepared));
  }
}

function replaced(): LogError {
  return new LogError("ABORTED", "a snapshot takes the place of what was to be compacted");
}

/** No frames, at the place of entry `index`. */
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

/** `sum` and one run more. */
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
