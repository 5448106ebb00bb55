import { FatalError } from "../../common/errors.ts";
import { decodeStateImage } from "../../statemachine/log-state.ts";
import {
  type Backup,
  type BackupLog,
  logsOf,
  mayContinue,
} from "../../storage/backup/backup-folder.ts";
import { corruptionOf, readStoredLog } from "../../storage/backup/check-backup.ts";
import type { BackupPlace } from "../../storage/backup/restore-log.ts";

/**
 * Backups that continue each other, oldest first. Another history begins with a new cluster, or
 * when the disks of a cluster are set back. Only within one history is the longest backup the
 * newest.
 */
export type History = readonly Backup[];

/** A history while it is collected, from its newest backup to its oldest. */
interface Collected {
  readonly clusterId: string;
  readonly backups: Backup[];
  /**
   * For each log, the copy that begins first and the copy that was added last. They say the most
   * about an older copy, so it need not be compared with all others.
   */
  readonly copies: Map<string | undefined, readonly [BackupLog, BackupLog]>;
}

/** Divides the backups into histories. One that fits several is put into the longest. */
export async function historiesOf(
  place: BackupPlace,
  backups: readonly Backup[],
): Promise<readonly History[]> {
  const histories = new Set<Collected>();
  for (const backup of backups.toReversed()) {
    let own: Collected | undefined;
    for (const history of histories) if (await fits(place, backup, history)) own ??= history;
    own ??= { clusterId: backup.clusterId, backups: [], copies: new Map() };
    histories.add(own);

    own.backups.push(backup);
    for (const log of logsOf(backup)) {
      const [first = log] = own.copies.get(log.id) ?? [];
      own.copies.set(log.id, [first.start.index < log.start.index ? first : log, log]);
    }
  }
  return [...histories].map((history) => history.backups.toReversed());
}

async function fits(place: BackupPlace, backup: Backup, history: Collected): Promise<boolean> {
  if (backup.clusterId !== history.clusterId) return false;
  for (const log of logsOf(backup)) {
    for (const other of new Set(history.copies.get(log.id))) {
      // Releases up to 0.4.0 could copy a lagging node, so the newer copy may be shorter.
      const [shorter, longer] = log.end.index <= other.end.index ? [log, other] : [other, log];
      if (!(await mayFollow(place, longer, shorter))) return false;
    }
  }
  return true;
}

/** Returns false if the files show that `copy` does not continue the history of `before`. */
export async function mayFollow(
  place: BackupPlace,
  copy: BackupLog,
  before: BackupLog,
): Promise<boolean> {
  return mayContinue(copy, before) && !(await predates(place, copy, before));
}

/**
 * Whether a copy that begins after the end of another was written before it. Such copies share no
 * segment that could be compared. But a log's timestamps fall only where a time period starts.
 */
async function predates(
  { fileSystem, folder }: BackupPlace,
  longer: BackupLog,
  { end }: BackupLog,
): Promise<boolean> {
  if (longer.start.index <= end.index || longer.start.timestamp >= end.timestamp) return false;

  const files = longer.files.filter(({ kind }) => kind === "checkpoint");
  const stored = await readStoredLog(fileSystem, folder, { ...longer, files }).catch(corruptionOf);
  // The commands report a corrupt copy themselves, and never let it replace an intact one.
  if (stored instanceof FatalError || stored.checkpoint === undefined) return false;

  const { periods = [] } = decodeStateImage(stored.checkpoint.state);
  return periods.every(({ index }) => index <= end.index);
}

/**
 * Returns the backups of the cluster that has replaced the others: it has the longest log, and its
 * backups began after theirs had ended. Returns all backups if no cluster has.
 */
export function ofLastCluster(backups: readonly Backup[]): readonly Backup[] {
  const isOwn = ({ clusterId }: Backup): boolean => clusterId === backups.at(-1)?.clusterId;
  const own = backups.filter(isOwn);
  const firstMs = own.reduce((first, { madeAt }) => Math.min(first, madeAt), Infinity);
  return backups.every((backup) => isOwn(backup) || backup.madeAt < firstMs) ? own : backups;
}

/** Says why the folder has no newest backup. Returns undefined if it has only one history. */
export function whyNoNewest(folder: string, histories: readonly History[]): string | undefined {
  if (histories.length < 2) return undefined;
  const last = histories.flatMap((history) => history.slice(-1));
  const isOneCluster = new Set(last.map(({ clusterId }) => clusterId)).size === 1;
  const what = isOneCluster
    ? "several histories, as after disks were set back"
    : "several clusters";
  const ends = last.map(({ clusterId, id }) => `${id} (cluster ${clusterId})`).join(" and ");
  return `${folder} has backups of ${what}, so none is the newest: they end with ${ends}`;
}

export const SEPARATE_HISTORIES =
  "copy the folder, and keep the .backup files of one history in each " +
  "(`balsa backup list FOLDER` names them)";
