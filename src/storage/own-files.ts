// This file tells Balsa's files from a user's, at every depth (docs/internals/deleting.md).
import { FatalError } from "../common/errors.ts";
import { isLogId } from "../common/log-id.ts";
import { isCompactionName, isFetchedName } from "./compaction/manifest.ts";
import { deflatedFrom } from "./compression/compressed-file.ts";
import { codeOf, type FileSystem } from "./disk/file-system.ts";
import { PART_SUFFIX, parseIncomingName } from "./disk/incoming-names.ts";
import {
  CUT_FILE,
  directoryOf,
  isBalsaFile,
  isKeptCut,
  join,
  KEYS_DIRECTORY,
  LOG_DIRECTORY,
  LOGS_DIRECTORY,
  pairOf,
  REMOTE_CACHE_DIRECTORY,
  SAVED_GROUPS_FILE,
  SNAPSHOT_DIRECTORY,
} from "./disk/layout.ts";
import { isOfKeyIndex } from "./keys/key-folder.ts";
import { isRepairName, parseSegmentFileName } from "./log/segment-files.ts";
import { isBlockName } from "./remote/block-cache.ts";
import { isUnfinishedCheckpoint, parseCheckpointName } from "./snapshots/checkpoint-file.ts";
import { isOfIncoming } from "./snapshots/incoming-snapshot.ts";

/** The paths in a directory, at every depth. */
export interface SortedFiles {
  readonly own: string[];
  readonly foreign: string[];
  /** The folders of Balsa, which are in neither of the other lists. */
  readonly folders: string[];
}

/** Says whether a name is that of one of Balsa's files, or returns the rule for its folder. */
type Rule = (name: string) => boolean | Rule;

const FOLDERS: ReadonlyMap<string, Rule> = new Map<string, Rule>([
  [LOG_DIRECTORY, (name) => parseSegmentFileName(name) !== undefined || isRepairName(name)],
  [SNAPSHOT_DIRECTORY, (name) => isOfSnapshots(deflatedFrom(name) ?? name)],
  [KEYS_DIRECTORY, isOfKeyIndex],
  [REMOTE_CACHE_DIRECTORY, isBlockName],
  [LOGS_DIRECTORY, inLogs],
]);

const OTHER_FILES: readonly string[] = [
  ...pairOf(SAVED_GROUPS_FILE),
  `${SAVED_GROUPS_FILE}.tmp`,
  CUT_FILE,
  `${CUT_FILE}.new`,
];

/** Sorts the files of a data directory, or of the directory of a named log, by their names. */
export async function sortFiles(
  fileSystem: Pick<FileSystem, "list">,
  directory: string,
): Promise<SortedFiles> {
  const sorted: SortedFiles = { own: [], foreign: [], folders: [] };

  async function visit(folder: string, names: readonly string[], rule: Rule): Promise<void> {
    for (const name of names) {
      const path = join(folder, name);
      const verdict = rule(name);
      if (typeof verdict === "boolean") {
        sorted[verdict ? "own" : "foreign"].push(path);
        continue;
      }

      const inside = await fileSystem.list(path).catch(falseIfFile);
      if (inside === false) sorted.foreign.push(path);
      // This is a link to a disk that is not mounted, so it may hide records.
      else if (inside === undefined) sorted.own.push(path);
      else {
        sorted.folders.push(path);
        await visit(path, inside, verdict);
      }
    }
  }

  await visit(directory, (await fileSystem.list(directory)) ?? [], inLogDirectory);
  return sorted;
}

/** Removes the directory of a named log. If a user has files in it, those and the folders stay. */
export async function removeLogDirectory(fileSystem: FileSystem, path: string): Promise<void> {
  const { own, foreign } = await sortFiles(fileSystem, path);
  if (foreign.length === 0) return fileSystem.removeDirectory(path);

  for (const file of own) await fileSystem.unlink(file);
  for (const folder of new Set(own.map(directoryOf))) await fileSystem.syncDirectory(folder);
}

function inLogs(name: string): boolean | Rule {
  if (parseIncomingName(name) !== undefined) return withParts(inLogDirectory);
  // A rescue keeps the directory that it replaces under a longer name.
  return isLogId(name.replace(/\.replaced-\d+$/, "")) && inLogDirectory;
}

/** Extends a rule to the files that have arrived in part. */
function withParts(rule: Rule): Rule {
  return (name) => {
    const verdict = rule(name.endsWith(PART_SUFFIX) ? name.slice(0, -PART_SUFFIX.length) : name);
    return typeof verdict === "boolean" ? verdict : withParts(verdict);
  };
}

function inLogDirectory(name: string): boolean | Rule {
  const rule = FOLDERS.get(isKeptCut(name) ? LOG_DIRECTORY : name);
  return rule ?? (isBalsaFile(name) || OTHER_FILES.includes(name));
}

function isOfSnapshots(name: string): boolean {
  if (parseCheckpointName(name) !== undefined || isUnfinishedCheckpoint(name)) return true;
  return isOfIncoming(name) || isFetchedName(name) || isCompactionName(name);
}

function falseIfFile(thrown: unknown): false {
  if (thrown instanceof FatalError && codeOf(thrown.cause) === "ENOTDIR") return false;
  throw thrown;
}
