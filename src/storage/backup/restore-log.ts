import { LogIndex, type Offset, Term } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { changesState, type Frame, type FrameHeader } from "../../common/frame.ts";
import { decodeManifest, type Manifest } from "../compaction/manifest.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { copyBytes, readWhole } from "../disk/files.ts";
import { HARD_STATE_FORMAT, HardStateStore, SKIPPED_TERMS } from "../disk/hard-state.ts";
import { initialChain } from "../disk/identity.ts";
import { KNOWN_DISKS_FORMAT } from "../disk/known-disks.ts";
import { join, LOG_DIRECTORY, SNAPSHOT_DIRECTORY } from "../disk/layout.ts";
import { readRecordPair, writeRecord } from "../disk/paired-record.ts";
import { type FoundFrames, FrameWalk } from "../log/frame-scan.ts";
import { stampBlock } from "../log/log-tail.ts";
import type { FooterSummary } from "../log/sealed-segment.ts";
import { segmentStem } from "../log/segment-files.ts";
import { openSegmentedLog } from "../recovery/recover-log.ts";
import { CheckpointStore } from "../snapshots/checkpoints.ts";
import type { Checkpoint, ClusterIdentity, LogListener, StampInput } from "../types.ts";
import {
  type BackupFile,
  type BackupLog,
  type BackupPosition,
  endOf,
  LOG_BEGIN,
  storedPath,
} from "./backup-folder.ts";
import { faultInFile, readStoredLog, type StoredSegment, verifyFiles } from "./check-backup.ts";
import type { CopyStart } from "./coverage.ts";

/**
 * Where a restored log ends: before this offset, or after the last entry of this time. Entries may
 * share a time, so `index` can name the last entry exactly.
 */
export type RestorePoint = { readonly offset: Offset } | TimePoint;

interface TimePoint {
  readonly timestamp: number;
  readonly index?: number;
}

/** Whether a log that ends at `to` has this entry. */
export function isUpTo(entry: Required<TimePoint>, to: TimePoint): boolean {
  return to.index === undefined ? entry.timestamp <= to.timestamp : entry.index <= to.index;
}

/** The location of a backup folder. */
export interface BackupPlace {
  readonly fileSystem: FileSystem;
  readonly folder: string;
  /**
   * The results for the files already verified, by path. They are reused because backups share
   * files.
   */
  readonly verified?: Map<string, string | undefined>;
}

/** The part of one log that is restored. */
export interface LogContents extends CopyStart, Pick<Cut, "activeBytes" | "segments"> {
  /** The files of the snapshot that replaces the entries before the segments. */
  readonly snapshot: readonly BackupFile[];
  readonly checkpoint: Checkpoint | undefined;
  readonly end: BackupPosition;
  /** The chain value before entry 1, if the backup has that entry. */
  readonly firstChain: number | undefined;
}

/** A log without entries. */
export const NO_CONTENTS: LogContents = {
  snapshot: [],
  checkpoint: undefined,
  manifest: undefined,
  segments: [],
  activeBytes: 0,
  start: LOG_BEGIN,
  end: LOG_BEGIN,
  firstChain: undefined,
};

/**
 * Verifies every file that the restore needs, and finds the position at which the log will end. If
 * the log begins after `to`, it ends where it begins.
 * @throws FatalError("corruption") naming a corrupt file
 */
export async function readContents(
  place: BackupPlace,
  log: BackupLog,
  to: RestorePoint | undefined,
): Promise<LogContents> {
  const { fileSystem, folder, verified } = place;
  const { checkpoint, segments: all } = await readStoredLog(fileSystem, folder, log);
  const begun = to === undefined ? all : all.slice(0, countBegunBefore(all, to));

  const snapshot = log.files.filter(({ kind }) => kind !== "segment");
  await verifyFiles(fileSystem, folder, [...snapshot, ...begun.map(({ file }) => file)], verified);

  const { segments, activeBytes, end = log.start } = await cutAt(place, begun, to);
  const first = all[0]?.footer;
  const firstChain = first?.firstIndex === 1 ? first.prevChain : undefined;
  const manifest = await readManifest(place, log);

  return {
    snapshot,
    checkpoint,
    manifest,
    segments,
    activeBytes,
    start: log.start,
    end,
    firstChain,
  };
}

/**
 * Reads the list of the compacted files. Returns undefined if the log is not compacted.
 * @throws FatalError("corruption") naming a corrupt file
 */
export async function readManifest(
  { fileSystem, folder, verified }: BackupPlace,
  { files }: BackupLog,
): Promise<Manifest | undefined> {
  const file = files.find(({ kind }) => kind === "manifest");
  if (file === undefined) return undefined;
  await verifyFiles(fileSystem, folder, [file], verified);
  const path = storedPath(folder, file);
  const manifest = decodeManifest(await readWhole(fileSystem, path));
  if (typeof manifest === "object") return manifest;
  throw new FatalError("corruption", `${path}: the manifest is corrupt, or of a newer version`);
}

/**
 * Yields all frames of a stored segment.
 * @throws FatalError("corruption") if a frame is unreadable, which must not look like the end
 */
async function* framesIn(stored: File, footer: FooterSummary): AsyncIterable<FoundFrames> {
  const walk = new FrameWalk(stored, footer.frameBytes, footer);
  for (let found = await walk.read(); found !== undefined; found = await walk.read()) {
    if (found.kind !== "frames") {
      throw new FatalError("corruption", `${stored.path}: byte ${found.position}: ${found.what}`);
    }
    yield found;
  }
}

/** Returns the time of the last record in a stored segment, or null if it has none. */
export function lastRecordTime(
  { fileSystem, folder }: BackupPlace,
  { file, footer }: StoredSegment,
): Promise<number | null> {
  return withFile(fileSystem, storedPath(folder, file), "read", async (stored) => {
    let time: number | null = null;
    for await (const { frames } of framesIn(stored, footer)) {
      for (let at = 0; at < frames.count; at++) {
        const { recordCount, timestamp } = frames.header(at);
        if (recordCount > 0) time = timestamp;
      }
    }
    return time;
  });
}

/** Yields the restored entries that change the state of the log, in order. */
export function changesIn(
  place: BackupPlace,
  contents: Pick<LogContents, "segments" | "end">,
): AsyncIterable<Frame> {
  return entriesIn(place, contents, "changes");
}

/** Yields restored entries, in order. */
export async function* entriesIn(
  { fileSystem, folder }: BackupPlace,
  { segments, end }: Pick<LogContents, "segments" | "end">,
  which: "all" | "changes",
): AsyncIterable<Frame> {
  for (const { file, footer } of segments) {
    const stored = await fileSystem.open(storedPath(folder, file), "read");
    try {
      for await (const { frames } of framesIn(stored, footer)) {
        for (let at = 0; at < frames.count && frames.header(at).index <= end.index; at++) {
          if (which === "all" || changesState(frames.header(at))) yield frames.frame(at);
        }
      }
    } finally {
      await stored.close();
    }
  }
}

/** The part of the backup that is restored. */
interface Cut {
  /** The restored segments. The last one becomes the active segment. */
  readonly segments: readonly StoredSegment[];
  /** The number of frame bytes that are kept of the last segment. */
  readonly activeBytes: number;
  /** The end of the restored log. Undefined if no segment is left. */
  readonly end: LogContents["end"] | undefined;
}

/**
 * Cuts the log after the last frame before `to`. If the last segment has no such frame, that
 * segment is dropped.
 */
async function cutAt(
  place: BackupPlace,
  segments: readonly StoredSegment[],
  to: RestorePoint | undefined,
): Promise<Cut> {
  const last = segments.at(-1);
  if (last === undefined) return { segments, activeBytes: 0, end: undefined };
  const { file, footer } = last;
  if (to === undefined) return { segments, activeBytes: footer.frameBytes, end: endOf(footer) };

  const found = await lastFrameBefore(place.fileSystem, storedPath(place.folder, file), footer, to);
  if (found !== undefined) return { segments, ...found };
  return cutAt(place, segments.slice(0, -1), undefined);
}

function countBegunBefore(segments: readonly StoredSegment[], to: RestorePoint): number {
  const isBegun = ({ footer }: StoredSegment) =>
    "offset" in to
      ? footer.baseOffset < to.offset
      : isUpTo({ index: footer.firstIndex, timestamp: footer.firstTimestamp }, to);
  return segments.findLastIndex(isBegun) + 1;
}

/** Returns undefined if no frame of the segment lies before `to`. */
async function lastFrameBefore(
  fileSystem: FileSystem,
  path: string,
  footer: FooterSummary,
  to: RestorePoint,
): Promise<Pick<Cut, "activeBytes" | "end"> | undefined> {
  return withFile(fileSystem, path, "read", async (stored) => {
    let cut: Pick<Cut, "activeBytes" | "end"> | undefined;
    for await (const found of framesIn(stored, footer)) {
      let activeBytes = found.position;
      for (const { header, bytes } of found.frames.frames()) {
        if (!isBefore(header, to)) return cut;

        activeBytes += bytes.length;
        const offset = (header.baseOffset + header.recordCount) as Offset;
        cut = { activeBytes, end: { index: header.index, offset, timestamp: header.timestamp } };
      }
    }
    return cut;
  });
}

/**
 * A batch is restored completely or not at all. Entries after the last record are also left out.
 */
function isBefore(header: FrameHeader, to: RestorePoint): boolean {
  if ("timestamp" in to) return isUpTo(header, to);
  return header.baseOffset < to.offset && header.baseOffset + header.recordCount <= to.offset;
}

/** A directory into which a log is restored. */
export interface RestoredPlace {
  readonly path: string;
  readonly cluster: ClusterIdentity;
  readonly clusterVersion: number;
  /** The entries to append after those of the backup, such as a change of settings. */
  readonly entries: readonly StampInput[];
}

/**
 * Writes everything except the node's identity, and then lets the ordinary recovery complete and
 * check the log.
 */
export async function restoreLog(
  place: BackupPlace,
  contents: LogContents,
  target: RestoredPlace,
): Promise<void> {
  const { fileSystem } = place;
  const { path } = target;
  const { checkpoint, segments, snapshot, activeBytes, end } = contents;
  const [log, snapshots] = [join(path, LOG_DIRECTORY), join(path, SNAPSHOT_DIRECTORY)];

  await fileSystem.makeDirectory(log);
  for (const [at, { file, footer }] of segments.entries()) {
    const bytes = at === segments.length - 1 ? activeBytes : file.bytes;
    const stem = segmentStem(footer, segments[at - 1]?.footer);
    await copy(place, file, join(log, `${stem}.log`), bytes);
  }

  const checkpoints = await CheckpointStore.open(fileSystem, snapshots, []);
  if (checkpoint !== undefined) await checkpoints.save(checkpoint);
  for (const file of snapshot) {
    if (file.kind === "compacted" || file.kind === "manifest") {
      await copy(place, file, join(snapshots, file.name), file.bytes);
    }
  }
  if (checkpoint !== undefined) await fileSystem.syncDirectory(snapshots);
  await checkpoints.close();

  const [first, last] = [segments[0]?.footer, segments.at(-1)?.footer];
  const hasManifest = snapshot.some(({ kind }) => kind === "manifest");
  await completeLog(fileSystem, { first, last, checkpoint, hasManifest, end }, target);
}

/** The files of a backup in the directory of a log. The last segment is already cut. */
export interface CopiedFiles extends Pick<LogContents, "checkpoint"> {
  readonly first: FooterSummary | undefined;
  readonly last: FooterSummary | undefined;
  readonly hasManifest: boolean;
  readonly end: Pick<BackupPosition, "index" | "offset">;
}

/** Turns the copied files into a log that lacks only its identity. */
export async function completeLog(
  fileSystem: FileSystem,
  files: CopiedFiles,
  { path, cluster, clusterVersion, entries }: RestoredPlace,
): Promise<void> {
  const log = join(path, LOG_DIRECTORY);
  const checkpoints = await CheckpointStore.open(fileSystem, join(path, SNAPSHOT_DIRECTORY), []);
  const hardState = await writeHardState(fileSystem, path, files);
  let failure: FatalError | undefined;
  const listener = { ...SILENT, failed: (error: FatalError) => void (failure ??= error) };

  try {
    const chainSeed = initialChain(cluster);
    const parts = { fileSystem, directory: log, hardState, chainSeed, listener, checkpoints };
    const restored = await openSegmentedLog({ ...parts, notes: [] });

    const { last, nextOffset } = restored.tail;
    const { index, offset } = files.end;
    if (restored.corrupt.length > 0 || last.index !== index || nextOffset !== offset) {
      failure = new FatalError(
        "corruption",
        `${log}: the log differs from the backup; check the disk`,
      );
    } else if (entries.length > 0) {
      // A default log that no backup has gets the catalogue as its first entries.
      const term = Term(Math.max(1, last.term));
      const rolling = { segmentBytes: Number.MAX_SAFE_INTEGER, segmentMs: undefined };
      // Time 0 gives the new entries the time of the last entry, so all nodes write the same bytes.
      restored.append(stampBlock(restored.tail, rolling, term, 0, entries));
    }
    await restored.close();
  } finally {
    await checkpoints.close();
    await hardState.close();
  }
  if (failure !== undefined) throw failure;

  const disks = { clusterVersion, marks: new Map(), before: new Map() };
  await writeRecord(fileSystem, path, KNOWN_DISKS_FORMAT, disks);
}

/** Copies the first `bytes` of a file. A whole file is verified, which recovery does not do. */
async function copy(
  { fileSystem, folder }: BackupPlace,
  file: BackupFile,
  to: string,
  bytes: number,
): Promise<void> {
  await withFile(fileSystem, storedPath(folder, file), "read", (source) =>
    withFile(fileSystem, to, "create", async (target) => {
      await copyBytes(source, target, 0, bytes);
      await target.sync();

      const fault = bytes === file.bytes ? await faultInFile(target, file) : undefined;
      if (fault !== undefined) {
        throw new FatalError(
          "corruption",
          `${to}: ${fault.what}; check the disks, and restore again`,
        );
      }
    }),
  );
}

async function writeHardState(
  fileSystem: FileSystem,
  path: string,
  { checkpoint, first, hasManifest, last }: CopiedFiles,
): Promise<HardStateStore> {
  const refOf = ({ baseOffset, firstIndex }: FooterSummary) => ({ baseOffset, firstIndex });
  const start = checkpoint?.start;
  const lastTerm = last?.lastTerm ?? start?.last.term ?? 0;

  const record = {
    // No node has voted in the new cluster; its first election begins the next term.
    currentTerm: Term(lastTerm + SKIPPED_TERMS),
    votedFor: undefined,
    incarnation: 0,
    firstSegment: first && refOf(first),
    activeSegment: last && refOf(last),
    lastIncluded: start?.last,
    compactedTo: hasManifest && start !== undefined ? start.last.index : LogIndex(0),
    // Without a segment the log is created empty, as after InstallSnapshot.
    reset: first === undefined ? start : undefined,
    journalId: undefined,
    oldJournal: false,
  };

  await writeRecord(fileSystem, path, HARD_STATE_FORMAT, { record, trusted: true });
  const pair = await readRecordPair(fileSystem, path, HARD_STATE_FORMAT);
  return HardStateStore.open(fileSystem, pair, false, []);
}

/** This listener ignores all events, because no node is running yet. */
const SILENT: Omit<LogListener, "failed"> = {
  persisted: () => undefined,
  corruptionFound: () => undefined,
  segmentRebuilt: () => undefined,
  segmentRolled: () => undefined,
  segmentSealed: () => undefined,
};
