import type { LogIndex } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { DEFAULT_LOG_FILES } from "../../common/limits.ts";
import { isLogId } from "../../common/log-id.ts";
import { corruptionIn } from "../disk/corruption.ts";
import { CompressedFile, mayBeCompressed } from "../compression/compressed-file.ts";
import { expandFile } from "../compression/inflating-file-system.ts";
import { type File, withFile } from "../disk/file-system.ts";
import { directoryOf, join, nameOf } from "../disk/layout.ts";
import { closingIdleFiles } from "../disk/shared-disk.ts";
import type { SegmentWalk } from "../log/frame-scan.ts";
import { scanIndexEntries } from "../log/index-scan.ts";
import { rebuildIndex } from "../log/rebuild.ts";
import { encodeFooter, SegmentStatistics } from "../log/sealed-segment.ts";
import { SegmentFiles } from "../log/segment-files.ts";
import type { LogStart } from "../types.ts";
import type { OfflineRepair } from "./finding.ts";
import { type Inventory, takeInventory } from "./inventory.ts";
import { scanSegments, type OpenPart, type SealedPart, wholeFooter } from "./log-scan.ts";
import {
  droppedFiles,
  emptyLeftovers,
  removeLeftovers,
  repairIndexEntries,
} from "./recover-log.ts";
import { continues, type LogManifest, missingIndexEntries, walkSegment } from "./segment-rules.ts";
import { indexBytes } from "./segment-scan.ts";

/**
 * Repairs the segments in `directory` as far as this disk alone allows, and reports where a start
 * would halt.
 * @param findManifest Reads the manifest from the hard state, or from the files if that is lost.
 * @param checkpoints The positions of the intact checkpoints.
 */
export async function repairLog(
  repair: OfflineRepair,
  directory: string,
  findManifest: () => Promise<LogManifest>,
  chainSeed: number,
  checkpoints: readonly LogStart[],
): Promise<void> {
  const fileSystem = closingIdleFiles(repair.fileSystem, DEFAULT_LOG_FILES);
  const names = (await fileSystem.list(directory)) ?? [];

  const opened: File[] = [];
  try {
    const manifest = await findManifest();
    const inventory = takeInventory(directory, names, manifest);

    await repairLeftovers(repair, directory, inventory);
    const named = inventory.named.map(({ stem }) => `${stem}.log`);
    await repairCompressed(repair, directory, named);

    const disk = new SegmentFiles(fileSystem, directory);
    const before = (manifest.firstSegment?.firstIndex ?? 1) - 1;
    const origin = checkpoints.find(({ last }) => last.index === before);
    const options = { fileSystem, directory, manifest, chainSeed, origin, disk };
    const parts = await scanSegments(options, inventory.named, opened);
    if (before > 0 && checkpoints.length === 0) {
      const what = `the log begins with entry ${before + 1}, and no intact checkpoint is there`;
      repair.report("stuck", directory, what);
    }

    const lastSealed = parts.findLastIndex(({ kind }) => kind === "sealed");
    for (const [at, part] of parts.entries()) {
      if (part.kind === "sealed") await repairSealed(repair, disk, part);
      else if (at === parts.length - 1) reportActive(repair, part);
      else await repairClosed(repair, disk, part, at < lastSealed);
    }
  } catch (thrown) {
    if (!(thrown instanceof FatalError) || thrown.kind === "io") throw thrown;

    // For a named log, the error's advice to start with an empty data directory is left out,
    // because the node's other logs are not affected.
    const isNamed = isLogId(nameOf(directoryOf(directory)));
    const fact = isNamed ? corruptionIn(thrown) : undefined;
    repair.report("stuck", directory, fact ?? thrown.message);
  } finally {
    for (const file of opened) await file.close();
  }
}

async function repairLeftovers(
  repair: OfflineRepair,
  directory: string,
  inventory: Inventory,
): Promise<void> {
  const { fileSystem, apply } = repair;
  const removable = [
    ...droppedFiles(directory, inventory),
    ...(await emptyLeftovers(fileSystem, directory, inventory)),
    ...inventory.repairs.map((name) => join(directory, name)),
  ];

  for (const path of removable) {
    repair.report("mend", path, "left by work that was interrupted; removed");
  }
  if (apply && removable.length > 0) await removeLeftovers(fileSystem, directory, inventory, []);
}

/**
 * Only reports problems of the active segment. The next start repairs them, because frames must be
 * rewritten before their index entries.
 */
function reportActive(repair: OfflineRepair, part: OpenPart): void {
  reportCorrupt(repair, part);
  const { log, scan } = part;
  const { path: indexPath } = scan.indexEntries;
  const fault = indexFault(part);
  if (fault !== undefined) repair.report("start", indexPath, fault);
  const rest = scan.logBytes - scan.segment.indexEntries.frameBytes;
  if (rest > 0) {
    repair.report("start", log.path, `${rest} bytes that were never acknowledged are cut off`);
  }
}

/**
 * Repairs the index entries and the footer of a closed segment. Its frames stay as they are.
 * @param laterSealed True if a later segment has a footer, which means that this one had one too.
 */
async function repairClosed(
  repair: OfflineRepair,
  disk: SegmentFiles,
  part: OpenPart,
  laterSealed: boolean,
): Promise<void> {
  reportCorrupt(repair, part);

  const { log, scan } = part;
  const { path: indexPath } = scan.indexEntries;
  const fault = indexFault(part);
  if (fault !== undefined) {
    repair.report("mend", indexPath, fault);
    if (repair.apply) await repairIndex(disk, part);
  }

  const rest = scan.logBytes - scan.segment.indexEntries.frameBytes;
  if (laterSealed && scan.corrupt.length === 0) await repairFooter(repair, part);
  else if (rest > 0) {
    repair.report("start", log.path, `${rest} bytes of an unfinished footer are cut off`);
  }
}

function reportCorrupt(repair: OfflineRepair, { log, scan }: OpenPart): void {
  for (const { position: byte, index, term, what } of scan.corrupt) {
    repair.report("peers", log.path, what, { byte, index, term });
  }
}

function indexFault({ scan: { indexEntries, segment } }: OpenPart): string | undefined {
  const missing = missingIndexEntries(indexEntries, segment.indexEntries.count).length > 0;
  const why =
    indexEntries.headerFault ?? (missing ? "index entries are missing or corrupt" : undefined);
  return why && `${why}; rebuilt from the frames`;
}

async function repairIndex(disk: SegmentFiles, { scan, log, index }: OpenPart): Promise<void> {
  if (index !== undefined) return repairIndexEntries(scan, { log, index }, []);
  const created = await disk.createIndex(scan.segment.stem);
  try {
    await repairIndexEntries(scan, { log, index: created }, []);
  } finally {
    await created.close();
  }
  await disk.syncNames();
}

/** Computes the footer from the frames, all of which must be intact, and writes it. */
async function repairFooter(repair: OfflineRepair, { scan, log }: OpenPart): Promise<void> {
  const { segment, indexEntries } = scan;
  const { frameBytes } = segment.indexEntries;
  const what = "the footer is corrupt; rebuilt from the frames";
  repair.report("mend", log.path, what, { byte: frameBytes });
  if (!repair.apply) return;

  const nextFirstIndex = (segment.lastIndex + 1) as LogIndex;
  const evidence = { indexEntries, nextFirstIndex, previousIsSealed: false };
  const statistics = await readFrames(repair, log.path, walkSegment(log, frameBytes, evidence));
  const footer = statistics.footerBytes(segment.start);
  if (footer === undefined) return;

  await log.write([footer], frameBytes);
  await log.truncate(frameBytes + footer.length);
  await log.sync();
}

/** Reads every byte of a sealed segment, and rebuilds its index if that is corrupt. */
async function repairSealed(
  repair: OfflineRepair,
  disk: SegmentFiles,
  part: SealedPart,
): Promise<void> {
  const { fileSystem, apply } = repair;
  const { segment, index } = part;
  const footer = await wholeFooter({ fileSystem, disk }, part);
  const { start, firstIndex, lastIndex, frameBytes } = segment;
  const [logPath, indexPath] = [disk.logPath(segment.stem), disk.indexPath(segment.stem)];

  const indexEntries = index
    ? await withFile(fileSystem, indexPath, "read", (file) =>
        scanIndexEntries(indexPath, file, start),
      )
    : await scanIndexEntries(indexPath, undefined, start);
  const evidence = { indexEntries, footer, nextFirstIndex: undefined, previousIsSealed: false };
  const statistics = await withFile(fileSystem, logPath, "read", (log) =>
    readFrames(repair, logPath, walkSegment(log, frameBytes, evidence)),
  );

  const computed = statistics.footerBytes(start);
  if (computed !== undefined && Buffer.compare(computed, encodeFooter(footer)) !== 0) {
    const what = "each frame is intact, but together they do not match the footer's SHA-256";
    repair.report("stuck", logPath, what, { byte: frameBytes });
  }

  const count = lastIndex - firstIndex + 1;
  const [missing] = missingIndexEntries(indexEntries, count);
  const wrong =
    indexEntries.headerFault ??
    (continues(indexEntries.start, start) ? undefined : "the header is that of another segment") ??
    (missing && `the index entry for entry ${missing[0]} is corrupt`) ??
    (indexEntries.fileBytes === indexBytes(count)
      ? undefined
      : "bytes follow the last index entry");
  if (wrong === undefined) return;

  repair.report("mend", indexPath, `${wrong}; rebuilt from the frames`);
  if (apply) await rebuildIndex(disk, segment);
}

/** Reads all frames, and reports those that are corrupt. */
async function readFrames(
  repair: OfflineRepair,
  path: string,
  walk: SegmentWalk,
): Promise<SegmentStatistics> {
  const statistics = new SegmentStatistics();
  for (let found = await walk.next(); found !== undefined; found = await walk.next()) {
    if (found.kind === "frames") {
      statistics.add(found.position, found.frames);
      continue;
    }

    const { position: byte, index, term } = found.indexEntry;
    repair.report("peers", path, found.what, { byte, index, term });
    statistics.break();
  }
  return statistics;
}

/** Rewrites each compressed file that has a corrupt head as an uncompressed file. */
export async function repairCompressed(
  repair: OfflineRepair,
  directory: string,
  names: readonly string[],
): Promise<void> {
  const { fileSystem, apply } = repair;
  for (const name of names.filter(mayBeCompressed)) {
    await withFile(fileSystem, join(directory, name), "read", async (file) => {
      if (!(file instanceof CompressedFile)) return;
      const fault = await file.checkHeads();
      if (fault === undefined) return;

      const { byte, what } = fault;
      repair.report("mend", file.path, `${what}; the file is written again, uncompressed`, {
        byte,
      });
      if (apply) await expandFile(fileSystem, file);
    });
  }
}
