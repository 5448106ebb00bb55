import { LogIndex } from "../../common/brand.ts";
import { CorruptionError } from "../disk/corruption.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { unlessDeleted } from "../disk/files.ts";
import { join, nameOf } from "../disk/layout.ts";
import {
  type RecordFile,
  type RecordFormat,
  type RecordPair,
  winnerOf,
} from "../disk/paired-record.ts";
import {
  checkpointName,
  isUnfinishedCheckpoint,
  parseCheckpointName,
  readCheckpoint,
} from "../snapshots/checkpoint-file.ts";
import type { LogStart, SegmentRef } from "../types.ts";
import {
  corruptCheckpoint,
  oldRecord,
  otherVersion,
  type FindingDetails,
  tornCheckpoint,
  unusableRecord,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";
import type { LogManifest } from "./segment-rules.ts";
import { summarizeLog, type SegmentSummary } from "./segment-scan.ts";

/**
 * Checks both files of a record.
 * @param lost The consequence for the node if neither file is valid.
 */
export function checkPair<T>(pair: RecordPair<T>, lost: string): readonly VerifyFinding[] {
  const winner = winnerOf(pair);
  const findings = pair.files.flatMap((file, i) => {
    const path = pair.paths[i === 0 ? 0 : 1];
    const finding = describe(file, path, winner === undefined ? lost : undefined);
    return finding === undefined ? [] : [finding];
  });

  const [first, second] = pair.files;
  if (first.kind !== "valid" || second.kind !== "valid") return findings;

  const ahead = first.generation - second.generation;
  if (ahead === 0 && !isSame(pair.format, first.value, second.value)) {
    return [oldRecord(pair.paths[1], "it differs from the other file of the same generation")];
  }

  // The first file is one generation ahead during an update, or after a crash interrupted one.
  if (ahead === 0 || ahead === 1) return findings;
  const stale = pair.paths[ahead < 0 ? 0 : 1];
  return [oldRecord(stale, `it is ${Math.abs(ahead)} generations behind the other file`)];
}

/** Checks one file of a record without the other. */
export function checkFile<T>(file: RecordFile<T>, path: string): readonly VerifyFinding[] {
  const finding = describe(file, path, undefined);
  return finding === undefined ? [] : [finding];
}

function describe<T>(
  file: RecordFile<T>,
  path: string,
  lost: string | undefined,
): VerifyFinding | undefined {
  switch (file.kind) {
    case "valid":
      return undefined;
    case "absent":
      return unusableRecord("absent", { file: path, what: "absent" }, lost);
    case "corrupt":
      return unusableRecord("damaged", { file: path, byte: file.byte, what: file.reason }, lost);
    case "newer":
      return otherVersion({ file: path, byte: 8, what: `format version ${file.version}` });
  }
}

function isSame<T>(format: RecordFormat<T>, a: T, b: T): boolean {
  return JSON.stringify(format.encode(a)) === JSON.stringify(format.encode(b));
}

/**
 * Checks every byte of the checkpoints among `names`, and ignores all other files.
 * @param firstIndex The entry with which the log begins, if that is known.
 * @returns The positions of the intact checkpoints.
 */
export async function* checkCheckpoints(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  counts: VerifyCounts,
  firstIndex?: number,
): AsyncGenerator<VerifyFinding, readonly LogStart[]> {
  const intact: LogStart[] = [];
  // Findings are collected first, because the advice for a corrupt checkpoint depends on the
  // others.
  const faults: (VerifyFinding | FindingDetails)[] = [];
  for (const name of names) {
    const file = join(directory, name);
    if (isUnfinishedCheckpoint(name)) faults.push(tornCheckpoint(file));
    const index = parseCheckpointName(name);
    if (index === undefined) continue;

    const read = await unlessDeleted(fileSystem, file, () =>
      readCheckpoint(fileSystem, file, index),
    );
    if (read === undefined) continue;

    counts.files++;
    counts.checkpoints++;
    counts.bytes += read.bytes.length;

    const { found } = read;
    if (found.kind === "valid") intact.push(found.checkpoint.start);
    else if (found.kind === "newer") {
      faults.push(otherVersion({ file, byte: 8, what: `format version ${found.version}` }));
    } else faults.push({ file, byte: found.byte, what: found.reason });
  }

  const hasAnother = intact.some(({ last }) => last.index + 1 >= (firstIndex ?? 0));
  const otherwise = firstIndex === 1 ? "log" : "none";
  const startsFrom = hasAnother ? "another" : otherwise;
  for (const fault of faults) yield "kind" in fault ? fault : corruptCheckpoint(fault, startsFrom);
  return intact;
}

/**
 * Reconstructs from the files which segments a lost hard state named. The log reaches from the
 * oldest segment to the newest one that has both its files and an intact index header. Newer files
 * were never named, and the chain reveals missing segments. If the log does not begin with entry 1,
 * its prefix was either deleted or lost. Only a checkpoint at its beginning proves that it was
 * deleted.
 * @param snapshots The folder of the checkpoints.
 * @returns Undefined if there is no segment.
 * @throws FatalError("corruption") if no checkpoint proves that the prefix was deleted
 */
export async function manifestOfFiles(
  fileSystem: FileSystem,
  directory: string,
  snapshots: string,
): Promise<LogManifest | undefined> {
  const names = (await fileSystem.list(directory)) ?? [];
  const { segments } = await summarizeLog(fileSystem, directory, names);
  const refs = segments.flatMap((segment) => refOf(segment) ?? []);
  const firstSegment = refs.at(0);
  if (firstSegment === undefined) return undefined;

  const found = { firstSegment, activeSegment: refs.at(-1) };
  if (firstSegment.firstIndex === 1) return { ...found, lastIncluded: undefined };

  const index = LogIndex(firstSegment.firstIndex - 1);
  const start = await startAt(fileSystem, snapshots, index);
  if (start !== undefined) return { ...found, lastIncluded: start.last };
  throw new CorruptionError(
    `${directory}: the log begins with entry ${firstSegment.firstIndex}, the hard state that ` +
      `could say so is lost, and no intact ${join(nameOf(snapshots), checkpointName(index))} ` +
      "is there",
  );
}

async function startAt(
  fileSystem: FileSystem,
  directory: string,
  index: LogIndex,
): Promise<LogStart | undefined> {
  const name = checkpointName(index);
  if (!(await fileSystem.exists(join(directory, name)))) return undefined;
  const { found } = await readCheckpoint(fileSystem, join(directory, name), index);
  return found.kind === "valid" ? found.checkpoint.start : undefined;
}

function refOf({ logBytes, header }: SegmentSummary): SegmentRef | undefined {
  if (logBytes === undefined || typeof header === "string") return undefined;
  return { baseOffset: header.baseOffset, firstIndex: header.firstIndex };
}
