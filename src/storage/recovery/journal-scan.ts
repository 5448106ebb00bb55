import { DEFAULT_LOG } from "../../common/log-id.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { HARD_STATE_FORMAT } from "../disk/hard-state.ts";
import { dataDirectoryOf, directoryOf, LOG_DIRECTORY, nameOf } from "../disk/layout.ts";
import { inspectPair, winnerOf } from "../disk/paired-record.ts";
import { isOldJournal, readOldJournal } from "../journal/old-journal.ts";
import { readJournal } from "../journal/reader.ts";
import type { JournalFault } from "../journal/replay.ts";
import { hasSavedGroups } from "../journal/saved-groups.ts";
import { type UnflushedGroups, StoredJournal } from "../journal/stored-journal.ts";
import {
  brokenJournalCopy,
  corruptJournalCopies,
  corruptSavedCopy,
  detachedLog,
  unusableJournal,
  unusableSavedGroups,
  type VerifyFinding,
} from "./finding.ts";
import { namesIn, storedIdentity } from "./stored-logs.ts";

/** What a journal means for one log. */
interface JournalLook {
  readonly stored: StoredJournal;
  /** Undefined if the journal is not the one that the log needs. */
  readonly left: UnflushedGroups | undefined;
  readonly findings: readonly VerifyFinding[];
}

/**
 * The journals that one offline command reads. Each is read once for all logs of its node.
 *
 * Ask for a log's groups before reading its segments. A running node forgets the groups that it has
 * moved, so in the other order an acknowledged entry could be in neither place.
 */
export class Journals {
  readonly #fileSystem: FileSystem;
  readonly #stored = new Map<string, StoredJournal>();
  /** The journals in which two readings have found the same problem. */
  readonly #confirmed = new Set<StoredJournal>();

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem;
  }

  /**
   * Returns the groups that the segments may lack. Returns undefined if `path` is neither the
   * directory of a log nor its `log/`, or needs no journal.
   */
  async leftOf(path: string): Promise<UnflushedGroups | undefined> {
    return (await this.#look(path))?.left;
  }

  /**
   * Checks the journal that the log at `path` needs.
   * @returns undefined if it needs none.
   */
  async check(path: string): Promise<readonly VerifyFinding[] | undefined> {
    const first = await this.#look(path);
    if (first === undefined || first.findings.length === 0) return first?.findings;
    const { stored, left } = first;
    const isShared = left?.file === stored.path;
    if (isShared && this.#confirmed.has(stored)) return first.findings;
    if (isShared) stored.forget();
    const findings = seenTwice(first.findings, (await this.#look(path))?.findings ?? []);
    if (isShared && findings.length > 0) this.#confirmed.add(stored);
    return findings;
  }

  async #look(given: string): Promise<JournalLook | undefined> {
    const fileSystem = this.#fileSystem;
    const path = await logDirectoryOf(fileSystem, given);
    const names = (await namesIn(fileSystem, path)) ?? [];
    const pair = await inspectPair(fileSystem, path, HARD_STATE_FORMAT, names);
    const record = winnerOf(pair)?.value.record;
    const namesNone = record?.oldJournal === false && record.journalId === undefined;
    if (namesNone && !hasSavedGroups(names)) return undefined;

    const identity = await storedIdentity(fileSystem, path);
    if (record === undefined && identity === undefined) return undefined;

    const log = { logId: identity?.log?.id ?? DEFAULT_LOG.id, path };
    const isNamed = log.logId !== DEFAULT_LOG.id;
    const stored = this.#journalIn(isNamed ? dataDirectoryOf(path) : path);
    const use = record ?? (await stored.guessUse(log));
    if (await stored.isDetached(log, use)) {
      return { stored, left: undefined, findings: [detachedLog(path)] };
    }

    const left = await stored.groupsOf(log, use);
    if (left === undefined) return undefined;

    // A bad copy loses nothing, so only the directory that holds the file reports it.
    const copies = isNamed && !use.oldJournal ? {} : left;
    const fault = left.faultAt(Number.POSITIVE_INFINITY);
    if (fault !== undefined && left.isSaved === true) {
      return { stored, left, findings: [unusableSavedGroups({ file: left.file, ...fault })] };
    }
    if (left.corruptFile !== undefined) {
      return { stored, left, findings: [corruptSavedCopy(left.corruptFile)] };
    }
    return { stored, left, findings: findingsOf(left.file, copies, fault) };
  }

  #journalIn(dataDirectory: string): StoredJournal {
    const created = new StoredJournal(this.#fileSystem, dataDirectory);
    const stored = this.#stored.get(created.path) ?? created;
    this.#stored.set(stored.path, stored);
    return stored;
  }
}

/** Returns the directory whose `log/` is at `path`. Any other path is returned as it is. */
export async function logDirectoryOf(fileSystem: FileSystem, path: string): Promise<string> {
  const folder = path.replace(/(?<=.)\/+$/, "");
  if (nameOf(folder) !== LOG_DIRECTORY) return path;

  // A data directory may itself have that name.
  const names = (await namesIn(fileSystem, folder)) ?? [];
  return names.includes(LOG_DIRECTORY) ? path : directoryOf(folder);
}

/** Checks a journal without the hard state that says which format it has. */
export async function checkJournalFile(
  fileSystem: FileSystem,
  file: string,
): Promise<readonly VerifyFinding[]> {
  const read = (await isOldJournal(fileSystem, file)) ? readOldJournal : readJournal;
  const look = async (): Promise<readonly VerifyFinding[]> => {
    const found = await read(fileSystem, file);
    if (!("groups" in found)) return findingsOf(file, {}, found);
    return findingsOf(file, found, "lost" in found ? found.lost : undefined);
  };

  const first = await look();
  return first.length === 0 ? first : seenTwice(first, await look());
}

function findingsOf(
  file: string,
  {
    brokenCopies = [],
    corruptCopies = [],
  }: Pick<UnflushedGroups, "brokenCopies" | "corruptCopies">,
  fault: JournalFault | undefined,
): readonly VerifyFinding[] {
  if (fault !== undefined) return [unusableJournal({ file, ...fault })];
  if (corruptCopies.length > 0) return [corruptJournalCopies(file, corruptCopies)];
  return brokenCopies.map((byte) => brokenJournalCopy(file, byte));
}

/** A running node may be in the middle of a write or a restart, so one reading proves nothing. */
function seenTwice(
  first: readonly VerifyFinding[],
  second: readonly VerifyFinding[],
): readonly VerifyFinding[] {
  return second.filter(({ byte, what }) =>
    first.some((before) => before.byte === byte && before.what === what),
  );
}
