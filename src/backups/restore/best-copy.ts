import { FatalError } from "../../common/errors.ts";
import { timeText } from "../../common/text/event-text.ts";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import { type NamedPosition, isGroup } from "../../statemachine/positions.ts";
import type { Queue } from "../../statemachine/queues.ts";
import { areSameSettings, compacts, hasRetention } from "../../statemachine/settings.ts";
import { type Backup, type BackupLog, logOf, logsOf } from "../../storage/backup/backup-folder.ts";
import { corruptionOf } from "../../storage/backup/check-backup.ts";
import { heldFrom, uncovered } from "../../storage/backup/coverage.ts";
import {
  type BackupPlace,
  isUpTo,
  type LogContents,
  readContents,
  readManifest,
  type RestorePoint,
} from "../../storage/backup/restore-log.ts";
import { deletionsDroppedTo } from "../../storage/compaction/manifest.ts";
import { parseSegmentFileName } from "../../storage/log/segment-files.ts";
import { type Copy, readCopy, type RestoredPart } from "./read-copy.ts";
import { whyIncomplete } from "./verify-backup.ts";

/** The most complete copy that the backups hold of a log as it was at the restore point. */
export interface BestCopy extends RestoredPart {
  /** The backups that the copy is taken from, oldest first. */
  readonly backups: readonly Backup[];
  /** True if the copy ends exactly at the restore point. */
  readonly endsAtPoint: boolean;
  /** True if the copy has all records up to the restore point, but may lack other entries. */
  readonly isQuiet?: boolean;
  /**
   * True if no backup reaches back to the restore point, so the copy is the earliest one available.
   */
  readonly isLater: boolean;
  /** True if a group or a queue may have passed records since the restore point. */
  readonly hasLaterReaders?: boolean;
  /**
   * Descriptions of the records that the log had, or may have had, at the restore point and that
   * are not restored.
   */
  readonly missing: readonly string[];
  /** The error message, if records are missing because a backup is corrupt or incomplete. */
  readonly corruption: string | undefined;
}

/**
 * Finds the copy of a log that ends closest to `to`. If the log's first records were deleted after
 * that point, they are taken from older backups.
 * @param backups oldest first
 * @param to if undefined, the end of the newest backup
 * @returns the corruption error if no copy is intact, or undefined if no backup has the log
 */
export async function findBestCopy(
  place: BackupPlace,
  backups: readonly Backup[],
  id: string,
  to: RestorePoint | undefined,
): Promise<BestCopy | FatalError | undefined> {
  const copies = backups.flatMap((backup) => {
    const log = logOf(backup, id);
    return log === undefined ? [] : [{ backup, log }];
  });

  const found = await closestCopy(place, backups, copies, id, to);
  if (found === undefined || found instanceof FatalError || found.endsAtPoint) return found;

  const next = copies.find(({ log }) => !reaches(log, to));
  // A later copy of the default log cannot be used, because it would have a later catalogue.
  const hasCatalogue = id === DEFAULT_LOG.id && backups.some(({ logs }) => logs !== undefined);
  if (next === undefined || to === undefined || "offset" in to || hasCatalogue) return found;

  const compacted = await compactedAfter(place, next, found, to.timestamp).catch(corruptionOf);
  if (!(compacted instanceof FatalError)) return compacted ?? found;
  const { message } = compacted;
  const missing = [...found.missing, `what the backup ${next.backup.id} has of them: ${message}`];
  return { ...found, missing, corruption: message };
}

/**
 * Returns a later copy of a compacted log if that copy is as good as one from `timestamp`. A log
 * that was compacted after that time, but received no record in between, still has the values that
 * its keys had then.
 * @param closest the part that is restored otherwise
 */
async function compactedAfter(
  place: BackupPlace,
  { backup, log }: Copy,
  closest: BestCopy,
  timestamp: number,
): Promise<BestCopy | undefined> {
  const { settings, logStartOffset } = closest.state;
  const manifest = await readManifest(place, log);
  if (manifest === undefined || settings === undefined || !compacts(settings)) return undefined;

  const last = manifest.files.at(-1);
  // Compaction keeps the last record, unless it is an old tombstone.
  const hasLastRecord = last !== undefined && deletionsDroppedTo(manifest) < manifest.nextOffset;
  const isUnchanged = hasLastRecord && last.lastTimestamp <= timestamp;
  if (!isUnchanged || manifest.logStartOffset > logStartOffset) return undefined;

  const part = await readCopy(place, log, { timestamp });
  const earlier = closest.isLater ? undefined : closest;
  const usedLater = groupsOf(part).filter(({ usedMs }) => usedMs > timestamp);
  const missing = [
    ...beginningTexts(part),
    ...undatedTexts(part, earlier),
    usedLater.length > 0 ? LATER_GROUPS : undefined,
    hasQueues(part) ? LATER_JOBS : undefined,
  ].filter((text) => text !== undefined);
  const exact = { endsAtPoint: true, isLater: false, corruption: undefined };
  const hasLaterReaders = hasAdvanced(usedLater, earlier) || hasClosedJobs(part, earlier);
  return { ...part, ...exact, backups: [backup], hasLaterReaders, missing };
}

/** Whether a group is further than in the copy `earlier`. Without that copy, it began at 0. */
function hasAdvanced(groups: readonly NamedPosition[], earlier?: RestoredPart): boolean {
  const before = earlier === undefined ? [] : groupsOf(earlier);
  return groups.some(({ id, next }) => next > (before.find((one) => one.id === id)?.next ?? 0));
}

/** Whether a queue has closed more jobs than in the copy `earlier`. It stores no time of that. */
function hasClosedJobs({ state }: RestoredPart, earlier?: RestoredPart): boolean {
  const closedOf = (queue?: Queue): number => (queue ? queue.next - queue.jobs.size : 0);
  return state.queues
    .all()
    .some((one) => closedOf(one) > closedOf(earlier?.state.queues.get(one.id)));
}

/** Returns the newest intact copy that reaches back to `to`, or else the oldest intact copy. */
async function closestCopy(
  place: BackupPlace,
  backups: readonly Backup[],
  copies: readonly Copy[],
  id: string,
  to: RestorePoint | undefined,
): Promise<BestCopy | FatalError | undefined> {
  const reaching = copies.filter(({ log }) => reaches(log, to));
  // A copy that begins exactly at an offset may include a trim that followed the last record.
  const spanning = reaching.filter(({ log }) => spansOffset(log, to));

  let corruption: FatalError | undefined;
  for (const copy of new Set([...spanning.toReversed(), ...reaching.toReversed(), ...copies])) {
    const read = await readCopy(place, copy.log, to).catch(corruptionOf);
    if (read instanceof FatalError) {
      corruption ??= read;
      continue;
    }

    const isLater = !reaching.includes(copy);
    const older = isLater ? [] : copies.slice(0, copies.indexOf(copy));
    const { part, used, earlier, fault } = await withBeginning(place, read, copy, older, to);
    const { contents } = part;

    // This copy has no records, so prefer an older one even though it ends early.
    if (earlier !== undefined && !hasRecords(part)) {
      const other = await readContents(place, earlier.log, to).catch(corruptionOf);
      if (fault !== undefined) corruption ??= new FatalError("corruption", fault);
      if (!(other instanceof FatalError)) continue;
    }

    const newer = backups.slice(backups.indexOf(copy.backup) + 1);
    const isCovered = !isLater && coversPoint(copy, contents, newer, to);
    const isQuiet = !isLater && !isCovered && stayedQuiet(contents, newer, id, to);
    const endsAtPoint = isCovered || isQuiet;
    const ended = isLater || endsAtPoint ? undefined : endedEarly(copy, newer, id, corruption);

    const beginsAtPoint = to !== undefined && "offset" in to && copy.log.start.offset === to.offset;
    const missing = [
      isLater ? laterText(copy, part) : undefined,
      ...(isLater && fault === undefined ? [] : beginningTexts(part, earlier, fault)),
      ...(beginsAtPoint ? undatedTexts(part) : []),
      ended && `any records from offset ${contents.end.offset} on: ${ended.why}`,
      isQuiet && groupsOf(part).length > 0 ? EARLIER_GROUPS : undefined,
      isQuiet && hasQueues(part) ? STALE_JOBS_WARNING : undefined,
      isQuiet ? `${OTHER_CHANGES} between the backup ${copy.backup.id} and that point` : undefined,
    ].filter((text) => text !== undefined);
    const cause = fault ?? (isLater ? corruption?.message : ended?.corruption);
    return { ...part, backups: used, endsAtPoint, isLater, isQuiet, missing, corruption: cause };
  }

  return corruption;
}

/** Returns the offset before which a restored log has no records. */
export function firstOffsetOf({ contents, state }: RestoredPart): number {
  return Math.max(state.logStartOffset, heldFrom(contents));
}

function hasRecords(part: RestoredPart): boolean {
  const { start, end } = part.contents;
  return end.offset > Math.max(firstOffsetOf(part), isCompacted(part.contents) ? 0 : start.offset);
}

export function isCompacted({ snapshot }: LogContents): boolean {
  return snapshot.some(({ kind }) => kind === "compacted");
}

function reaches({ start }: BackupLog, to: RestorePoint | undefined): boolean {
  if (to === undefined) return true;
  return "offset" in to ? start.offset <= to.offset : isUpTo(start, to);
}

/** Returns whether `to` is an offset, and the copy's segments have the record before it. */
function spansOffset({ end, start }: BackupLog, to: RestorePoint | undefined): boolean {
  return to !== undefined && "offset" in to && start.offset < to.offset && to.offset <= end.offset;
}

/** Returns whether the part lacks records that the log had at the restore point. */
function lacksBeginning(part: RestoredPart): boolean {
  return gapOf(part) !== undefined || isCompactedLater(part);
}

function gapOf({ contents, state }: RestoredPart): string | undefined {
  return uncovered(contents, state.logStartOffset);
}

function isCompactedLater(part: RestoredPart): boolean {
  const { start } = part.contents;
  return firstOffsetOf(part) < start.offset && start.index > part.state.snapshotMark.index;
}

/** Returns whether an older copy has records that `part` lacks. */
async function hasRecordsBefore(
  place: BackupPlace,
  log: BackupLog,
  part: RestoredPart,
): Promise<boolean> {
  const { logStartOffset } = part.state;
  if (!lacksBeginning(part) || log.end.offset <= logStartOffset) return false;
  const manifest = await readManifest(place, log);
  const first = Math.max(logStartOffset, heldFrom({ start: log.start, manifest }));
  if (first !== firstOffsetOf(part)) return first < firstOffsetOf(part);
  return isCompactedLater(part) && log.start.index < part.contents.start.index;
}

/** A copy with the beginning that older backups add to it. */
interface Extended {
  readonly part: RestoredPart;
  readonly used: readonly Backup[];
  /** An older copy that has some of the records that are still missing, but cannot be joined. */
  readonly earlier: Copy | undefined;
  /** The fault of a backup that should have had the records that are still missing. */
  readonly fault: string | undefined;
}

/** Extends `copy` backwards with older copies, while records are missing and no gap arises. */
async function withBeginning(
  place: BackupPlace,
  own: RestoredPart,
  copy: Copy,
  older: readonly Copy[],
  to: RestorePoint | undefined,
): Promise<Extended> {
  let [log, part] = [copy.log, own];
  let earlier: Copy | undefined;
  let fault: string | undefined;
  const used = [copy.backup];

  for (const one of [copy, ...older.toReversed()]) {
    const before = one.log;
    if (!lacksBeginning(part) || before.end.offset <= part.state.logStartOffset) break;
    try {
      if (before.start.offset > part.state.logStartOffset) {
        fault ??= await whyIncomplete(place, one);
      }
      if (!reaches(before, to) || !(await hasRecordsBefore(place, before, part))) continue;
      if (before.end.index < log.start.index) {
        earlier ??= one;
        continue;
      }

      const joined = joinedCopy(before, log);
      part = { ...part, contents: await readContents(place, joined, to) };
      log = joined;
      used.unshift(one.backup);
    } catch (thrown) {
      const { message } = corruptionOf(thrown);
      fault ??= message;
    }
  }

  return lacksBeginning(part)
    ? { part, used, earlier, fault }
    : { part, used, earlier: undefined, fault: undefined };
}

/** Returns the older copy, followed by the later segments of the newer one. */
function joinedCopy(older: BackupLog, newer: BackupLog): BackupLog {
  const later = newer.files.filter(
    ({ name }) => (parseSegmentFileName(name)?.firstIndex ?? 0) > older.end.index,
  );
  return { ...newer, start: older.start, files: [...older.files, ...later] };
}

/** Returns whether the copy has every entry that the log had at the restore point. */
function coversPoint(
  { backup, log }: Copy,
  { end }: LogContents,
  newer: readonly Backup[],
  to: RestorePoint | undefined,
): boolean {
  if (to === undefined) return newer.length === 0;
  if ("offset" in to) return log.end.offset >= to.offset;
  if (end.index < log.end.index) return true;

  // The clock that dated the backup may have been ahead, so an entry must confirm it.
  const isConfirmed = logsOf(backup).some((one) => one.end.timestamp >= to.timestamp);
  return isConfirmed && (backup.clusterTime ?? backup.madeAt) > to.timestamp;
}

/**
 * Returns whether a later copy proves that no record arrived between `end` and the restore point.
 */
function stayedQuiet(
  { end }: LogContents,
  newer: readonly Backup[],
  id: string,
  to: RestorePoint | undefined,
): boolean {
  return newer.some((one) => {
    const later = logOf(one, id);
    return later !== undefined && !reaches(later, to) && later.start.offset === end.offset;
  });
}

/** Explains why the copy ends before the restore point. */
function endedEarly(
  { backup }: Copy,
  newer: readonly Backup[],
  id: string,
  corruption: FatalError | undefined,
): { readonly why: string; readonly corruption?: string } {
  if (corruption !== undefined) return { why: corruption.message, corruption: corruption.message };
  const [next] = newer;
  if (next === undefined) return { why: `they are newer than the backup ${backup.id}` };

  const failed = next.missing?.find((log) => log.id === id);
  if (failed !== undefined) {
    const why = `the backup ${next.id} could not copy them: ${failed.why}`;
    return { why, corruption: why };
  }

  const fate = logOf(next, id) === undefined ? "the log was deleted" : `${REMOVED} them`;
  return { why: `they are newer than the backup ${backup.id}, and ${fate} before the next one` };
}

function groupsOf({ state }: RestoredPart): readonly NamedPosition[] {
  return state.positions.all().filter(isGroup);
}

function hasQueues({ state }: RestoredPart): boolean {
  return state.queues.all().length > 0;
}

// A group can move, and a queue can close jobs, even while its log receives no records.
const GROUPS = "the positions of its groups at that time";
const LATER_GROUPS = `${GROUPS}: LATER ones are restored, so groups skip records`;
const EARLIER_GROUPS = `${GROUPS}: earlier ones are restored, so groups may read records again`;
const JOBS = "the open jobs of its queues at that time";
const LATER_JOBS = `${JOBS}: LATER ones are restored, so jobs that were closed since do not run`;
const STALE_JOBS_WARNING = `${JOBS}: earlier ones are restored, so jobs may run again`;
const OTHER_CHANGES = "any trims, changes of settings, and new groups or queues";

const REMOVED = "retention, compaction or a trim removed";

function beginningTexts(part: RestoredPart, earlier?: Copy, fault?: string): readonly string[] {
  const range = `offset ${firstOffsetOf(part)} to ${part.contents.start.offset - 1}`;
  const overwritten = isCompactedLater(part) ? `the overwritten records from ${range}` : undefined;
  const why = fault ?? `${REMOVED} them after that point`;
  const others =
    earlier === undefined
      ? ""
      : `; the backup ${earlier.backup.id} has some, but ends at offset ${earlier.log.end.offset}`;
  return [gapOf(part), overwritten].flatMap((what) => (what ? `${what}: ${why}${others}` : []));
}

/**
 * Names the trim and the retention of a checkpoint that may be later than the restore point. A
 * checkpoint does not say when they took effect.
 * @param earlier the log at some time before the point, if a backup has it
 */
function undatedTexts({ state }: RestoredPart, earlier?: RestoredPart): readonly string[] {
  const { logStartOffset: start, settings } = state;
  const { logStartOffset: startBefore = 0, settings: before } = earlier?.state ?? {};
  const texts: string[] = [];
  if (start > startBefore) {
    texts.push(`any records before offset ${start} that were removed only after that point`);
  }
  if (settings && hasRetention(settings) && !(before && areSameSettings(before, settings))) {
    texts.push("its settings at that point: without --keep-all, a LATER retention may apply");
  }
  return texts;
}

function laterText({ backup, log }: Copy, { contents }: RestoredPart): string {
  const { offset, timestamp } = log.start;
  const why = `its oldest backup, ${backup.id}, begins at offset ${offset}, ${timeText(timestamp)}`;
  return isCompacted(contents)
    ? `its state at that point: ${why}; that LATER state is restored`
    : `all records that it had at that point: ${why}`;
}
