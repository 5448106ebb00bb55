import { DEFAULT_LOG } from "../../common/log-id.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { HARD_STATE_FORMAT } from "../disk/hard-state.ts";
import { dataDirectoryOf, join, JOURNAL_FILE } from "../disk/layout.ts";
import { lookAtPair, winnerOf } from "../disk/paired-record.ts";
import { isOldJournal, readOldJournal } from "../journal/old-journal.ts";
import { readJournal } from "../journal/reader.ts";
import {
  type JournaledLog,
  type JournalUse,
  type LeftGroups,
  StoredJournal,
} from "../journal/stored-journal.ts";
import { brokenJournalCopy, detachedLog, unusableJournal, type VerifyFinding } from "./finding.ts";
import { storedIdentity } from "./stored-logs.ts";

/** The directory of a log, and the journal that belongs to it. */
async function journalOf(
  fileSystem: FileSystem,
  path: string,
): Promise<{ readonly log: JournaledLog; readonly stored: StoredJournal }> {
  const logId = (await storedIdentity(fileSystem, path))?.log?.id ?? DEFAULT_LOG.id;
  const dataDirectory = logId === DEFAULT_LOG.id ? path : dataDirectoryOf(path);
  return { log: { logId, path }, stored: new StoredJournal(fileSystem, dataDirectory) };
}

/** Returns the groups that the segments may lack, or undefined if `path` needs no journal. */
export async function leftGroupsOf(
  fileSystem: FileSystem,
  path: string,
): Promise<LeftGroups | undefined> {
  const names = (await fileSystem.list(path)) ?? [];
  const hardState = winnerOf(await lookAtPair(fileSystem, path, HARD_STATE_FORMAT, names));
  if (hardState === undefined) return undefined;
  const { log, stored } = await journalOf(fileSystem, path);
  return stored.groupsOf(log, hardState.value.record);
}

/**
 * Checks the journal that the hard state of the log at `path` names. The shared journal is checked
 * with the default log only.
 * @returns undefined if there is no journal to check.
 */
export async function checkJournalOf(
  fileSystem: FileSystem,
  path: string,
  use: JournalUse | undefined,
): Promise<readonly VerifyFinding[] | undefined> {
  const file = join(path, JOURNAL_FILE);
  if (use?.oldJournal === true) return checkJournal(fileSystem, file, readOldJournal);
  if (use?.journalId === undefined) return undefined;
  const { log, stored } = await journalOf(fileSystem, path);
  if (log.logId === DEFAULT_LOG.id) return checkJournal(fileSystem, file, readJournal);
  return (await stored.isDetached(log.logId, use)) ? [detachedLog(path)] : undefined;
}

/** Checks a journal without the hard state that says which format it has. */
export async function checkJournalFile(
  fileSystem: FileSystem,
  file: string,
): Promise<readonly VerifyFinding[]> {
  const isOld = await isOldJournal(fileSystem, file);
  return checkJournal(fileSystem, file, isOld ? readOldJournal : readJournal);
}

async function checkJournal(
  fileSystem: FileSystem,
  file: string,
  read: typeof readJournal | typeof readOldJournal,
): Promise<readonly VerifyFinding[]> {
  const look = async (): Promise<readonly VerifyFinding[]> => {
    const found = await read(fileSystem, file);
    if (!("groups" in found)) return [unusableJournal({ file, ...found })];
    const broken = found.brokenCopies.map((byte) => brokenJournalCopy(file, byte));
    const lost = "lost" in found ? found.lost : undefined;
    return lost === undefined ? broken : [...broken, unusableJournal({ file, ...lost })];
  };
  const first = await look();
  if (first.length === 0) return first;
  // A running node may be in the middle of a write, so a finding is confirmed by reading again.
  return (await look()).filter(({ byte }) => first.some((before) => before.byte === byte));
}
