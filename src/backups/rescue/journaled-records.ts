// The first start after a rescue deletes the journal. A log takes its entries from there when it is
// opened, so those of a log that cannot be opened need another place.
import type { Frame } from "../../common/frame.ts";
import type { LogId } from "../../common/log-id.ts";
import type { EntryId } from "../../raft/index.ts";
import type { FileSystem } from "../../storage/disk/file-system.ts";
import { namedLogPath } from "../../storage/disk/layout.ts";
import { readJournal } from "../../storage/journal/reader.ts";
import { keptPath } from "./kept-entries.ts";
import type { LogRescue } from "./log-rescue.ts";
import { type NamedCopies, type NamedPlan, OTHER_HISTORY } from "./named-copies.ts";

/** Entries of the chosen directory's journal that the new cluster does not have. */
export interface JournaledRecords {
  /** The name of their log. */
  readonly name: string;
  /** The folder in which the rescue keeps them. */
  readonly path: string;
  readonly frames: readonly Frame[];
}

interface UnopenedLog {
  readonly id: LogId;
  readonly name: string;
  /** The last entry of the copy that continues, if another directory has one. */
  readonly last?: EntryId;
}

export async function findJournaledRecords(
  fileSystem: FileSystem,
  { place, state }: LogRescue,
  plan: NamedPlan,
  copies: NamedCopies,
): Promise<readonly JournaledRecords[]> {
  const logs = unopenedLogs(place.path, plan);
  const journal = logs.length > 0 ? await readJournal(fileSystem, place.journal.path) : undefined;
  if (journal === undefined || !("groups" in journal)) return [];

  return logs.flatMap(({ id, last, name }) => {
    const frames = (journal.groups.get(id) ?? [])
      .toReversed()
      .flatMap((group) => [...group.frames.frames()])
      .filter(({ header }) => !last || header.index > last.index || header.term > last.term);
    const first = frames.find(({ header }) => header.type === "data");
    if (first === undefined) return [];

    const identities = (copies.get(id) ?? []).map((copy) => copy.place.identity.log);
    const log = [...state.catalogue.logs, ...identities].find((one) => one?.id === id);
    return [{ name, path: keptPath(place, first.header.index, log ?? { id }), frames }];
  });
}

/** Returns the logs that nobody has deleted, and that do not continue in the chosen directory. */
function unopenedLogs(
  directory: string,
  { deleted, emptied, kept, lost }: NamedPlan,
): readonly UnopenedLog[] {
  const fromElsewhere = kept.flatMap(({ id, name, rescue: { choice } }) => {
    const own = choice.survivors.find(({ path }) => path === namedLogPath(directory, id));
    return own?.log === undefined ? [{ id, name, last: choice.best.log.last }] : [];
  });
  const displaced = deleted.filter(({ why }) => why === OTHER_HISTORY);
  return [...lost, ...emptied, ...displaced, ...fromElsewhere];
}
