import { FatalError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { codeOf, type FileSystem } from "../disk/file-system.ts";
import { IDENTITY_FORMAT, misplacedLog } from "../disk/identity.ts";
import { parseIncomingName } from "../disk/incoming-names.ts";
import { join, LOGS_DIRECTORY, namedLogPath } from "../disk/layout.ts";
import { type ListedState, LOG_LIST_FORMAT, type LogList } from "../disk/log-list.ts";
import { inspectPair, type RecordPair, winnerOf } from "../disk/paired-record.ts";
import { isUsed } from "../log-directory.ts";
import type { DiskIdentity } from "../types.ts";
import {
  absentLog,
  misplacedDirectory,
  unfinishedLog,
  unlistedDirectory,
  type VerifyFinding,
} from "./finding.ts";

/** The consequence for the node if neither file of the list of logs is valid. */
export const WITHOUT_LOG_LIST = "the node cannot know if a log is missing, and loses its vote";

/** A directory that is in `logs`, or that should be there. */
export interface StoredLog {
  readonly path: string;
  /** The log's state in the list of logs. Undefined if the list does not name it. */
  readonly state: ListedState | undefined;
  /** Undefined if the directory has no valid identity. */
  readonly identity: DiskIdentity | undefined;
}

/** The named logs of a data directory, as its files show them. */
export interface StoredLogs {
  /** Undefined if the data directory has never had a named log. */
  readonly list: RecordPair<LogList> | undefined;
  /** The listed logs in the order of the list, followed by all other names in `logs`. */
  readonly all: readonly StoredLog[];
  /** The directories that a node would open. */
  readonly ready: readonly StoredLog[];
  /** What is wrong with the directories that are not ready. */
  readonly findings: readonly VerifyFinding[];
}

/**
 * Finds the named logs of a data directory, without taking the lock or changing anything. A path
 * that is not a data directory has no logs.
 */
export async function storedLogs(fileSystem: FileSystem, path: string): Promise<StoredLogs> {
  const root = await storedIdentity(fileSystem, path);
  const names = (await namesIn(fileSystem, path)) ?? [];

  // The folder is read before the list, because a running node lists a log before it creates the
  // log's directory.
  const present = names.includes(LOGS_DIRECTORY)
    ? ((await fileSystem.list(join(path, LOGS_DIRECTORY))) ?? [])
    : [];
  const list = await inspectPair(fileSystem, path, LOG_LIST_FORMAT, names);
  const { logs = new Map<LogId, ListedState>() } = winnerOf(list)?.value ?? {};
  const hasList = root?.hasLogs === true || winnerOf(list) !== undefined;

  const all: StoredLog[] = [];
  const ready: StoredLog[] = [];
  const findings: VerifyFinding[] = [];
  for (const id of new Set([...logs.keys(), ...present.filter((one) => !parseIncomingName(one))])) {
    const directory = namedLogPath(path, id);
    const identity = await storedIdentity(fileSystem, directory);
    // If the list is lost, a node uses each directory whose identity matches its name.
    const isTaken = hasList && winnerOf(list) === undefined && identity?.log?.id === id;
    const log = { path: directory, state: isTaken ? "ready" : logs.get(id), identity };

    const finding = await findingOn(fileSystem, log, id, root);
    all.push(log);
    if (finding === undefined) ready.push(log);
    else findings.push(finding);
  }

  return { list: hasList ? list : undefined, all, ready, findings };
}

async function findingOn(
  fileSystem: FileSystem,
  { path, state, identity }: StoredLog,
  id: string,
  root: DiskIdentity | undefined,
): Promise<VerifyFinding | undefined> {
  if (state === undefined) return unlistedDirectory(path);
  if (state !== "ready") return unfinishedLog(path, state);
  if (!isUsed((await namesIn(fileSystem, path)) ?? [])) return absentLog(path);
  const problem = identity && root && misplacedLog(id, identity, root);
  return problem === undefined ? undefined : misplacedDirectory(path, problem);
}

/** Returns whether a running node has begun to delete this log since it was found. */
export async function isDeletedSince(
  fileSystem: FileSystem,
  dataDirectory: string,
  path: string,
): Promise<boolean> {
  const { all } = await storedLogs(fileSystem, dataDirectory);
  return all.find((log) => log.path === path)?.state !== "ready";
}

/** Returns undefined if `path` is not a directory with a valid identity. */
export async function storedIdentity(
  fileSystem: FileSystem,
  path: string,
): Promise<DiskIdentity | undefined> {
  const names = (await namesIn(fileSystem, path)) ?? [];
  return winnerOf(await inspectPair(fileSystem, path, IDENTITY_FORMAT, names))?.value;
}

/** Lists a directory. Returns undefined if `path` does not exist or is a file. */
export async function namesIn(
  fileSystem: FileSystem,
  path: string,
): Promise<readonly string[] | undefined> {
  try {
    return await fileSystem.list(path);
  } catch (thrown) {
    if (thrown instanceof FatalError && codeOf(thrown.cause) === "ENOTDIR") return undefined;
    throw thrown;
  }
}
