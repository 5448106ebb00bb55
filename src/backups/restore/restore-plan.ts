import { Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError } from "../../common/errors.ts";
import { timeText } from "../../common/text/event-text.ts";
import { MAX_EARLY_LOGS, MAX_LOGS } from "../../common/limits.ts";
import {
  cipherOf,
  DEFAULT_LOG,
  type LogId,
  type NamedLog,
  sequenceOf,
} from "../../common/log-id.ts";
import { isSamePartition, partitionOf } from "../../common/partition-name.ts";
import { withPartitionNames } from "../../common/stored-name.ts";
import {
  byCreation,
  logsOfTopic,
  topicOf,
  topicsOverTime,
  versionForLogs,
} from "../../common/topics.ts";
import { findLog, hasDeleted } from "../../statemachine/catalogue.ts";
import { LogState } from "../../statemachine/log-state.ts";
import {
  areSameSettings,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
} from "../../statemachine/settings.ts";
import { type Backup, logOf } from "../../storage/backup/backup-folder.ts";
import { corruptionOf } from "../../storage/backup/check-backup.ts";
import {
  type BackupPlace,
  NO_CONTENTS,
  type RestorePoint,
} from "../../storage/backup/restore-log.ts";
import { widestRetention } from "../rescue/topic-settings.ts";
import { beforeDeletion, lostChanges } from "./before-deletion.ts";
import { type BestCopy, findBestCopy } from "./best-copy.ts";
import { historiesOf, SEPARATE_HISTORIES, whyNoNewest } from "./histories.ts";
import { omittedLogs } from "./omitted-logs.ts";
import { readCopy } from "./read-copy.ts";

export interface RestoreRequest extends BackupPlace {
  /** The backups that may be used, oldest first. There is at least one. */
  readonly backups: readonly Backup[];
  /** The restore point. If omitted, it is the end of the newest backup. */
  readonly to?: RestorePoint | undefined;
  /**
   * The name of the only log to which `to` applies. If `to` is a time, it also applies to the other
   * partitions of that log's topic. If the name is omitted, `to` applies to all logs.
   */
  readonly log?: string | undefined;
}

/** A log of the new cluster. The id of the default log is "". */
export interface PlannedLog extends NamedLog, BestCopy {
  /** True if the log was created after the restore time. It is then restored empty. */
  readonly isYounger: boolean;
  /** The settings of the log's topic. A log that is restored empty begins with them. */
  readonly settings: LogSettings;
  /** True if the partitions disagree, so that `settings` keep what any of them would keep. */
  readonly hasMergedSettings?: boolean;
  /** True if the default log has lost records or changes so that a deleted log can come back. */
  readonly isSetBack?: boolean;
  /** True if a program builds its state from this log, so that the nodes ignore its retention. */
  readonly hasStateMachine?: boolean;
}

/** A log that the new cluster does not have, although one could expect it. */
export interface LeftOutLog extends NamedLog {
  readonly why: string;
  /** True if the reason is a corrupt file, or a backup that could not copy the log. */
  readonly isCorrupt: boolean;
}

export interface RestorePlan {
  /** The default log, then the others in the order of their creation. */
  readonly logs: readonly [PlannedLog, ...PlannedLog[]];
  readonly leftOut: readonly LeftOutLog[];
}

/**
 * Decides which logs are restored, and chooses the best backups for each. It verifies every file
 * that the restore needs, and writes nothing.
 * @throws FatalError("corruption") if none of the requested logs is intact
 * @throws FatalError("config") if no backup reaches back to `to`, or there are several histories
 */
export async function planRestore(request: RestoreRequest): Promise<RestorePlan> {
  await requireOneHistory(request);
  const backups = await withOmissions(request, request.backups);
  return new Planner({ verified: new Map(), ...request, backups }).run();
}

/**
 * Does what {@link planRestore} does for the partitions of one topic, which may have been deleted
 * since. It reads no file of another log.
 */
export async function planTopic(
  request: RestoreRequest & { readonly log: string },
): Promise<RestorePlan["logs"]> {
  await requireOneHistory(request);
  return new Planner({ verified: new Map(), ...request }).runForTopic();
}

async function requireOneHistory(request: RestoreRequest): Promise<void> {
  const why = whyNoNewest(request.folder, await historiesOf(request, request.backups));
  if (why !== undefined) {
    throw new FatalError(
      "config",
      `${why}; next: choose one with --backup ID, or ${SEPARATE_HISTORIES}`,
    );
  }
}

/** Marks the logs of older backups that the newest has omitted, which would look deleted. */
async function withOmissions(
  place: BackupPlace,
  backups: readonly Backup[],
): Promise<readonly Backup[]> {
  const newest = backups.at(-1) as Backup;
  const known = namedLogsOf(backups);
  if (known.length === namedLogsOf([newest]).length) return backups;

  const found = await omittedLogs(place, newest).catch(corruptionOf);
  // The plan reports a corrupt default log if it needs that copy.
  const omitted = found instanceof FatalError ? [] : found.filter(({ id }) => findLog(known, id));
  if (omitted.length === 0) return backups;
  return backups.with(-1, { ...newest, missing: [...(newest.missing ?? []), ...omitted] });
}

/** Returns the named logs that the backups contain or list as missing, in order of creation. */
export function namedLogsOf(backups: readonly Backup[]): readonly NamedLog[] {
  const all = backups.flatMap(({ logs = [], missing = [] }) => [...logs, ...missing]);
  const byId = new Map<LogId, NamedLog>();
  for (const { id, name, cipherId = byId.get(id)?.cipherId } of all) {
    byId.set(id, { id, name, ...cipherOf({ cipherId }) });
  }
  byId.delete("");
  return [...byId.values()].sort(byCreation);
}

/**
 * Returns the cluster version of the restored cluster. A backup from a lagging node may state too
 * low a version. So the result is raised if that version does not allow so many logs, or logs with
 * such names.
 */
export function clusterVersionOf(backups: readonly Backup[]): number {
  const versions = backups.map((backup) => {
    const names = namedLogsOf([backup]).map(({ name }) => name);
    return Math.max(backup.clusterVersion, names.length > 0 ? versionForLogs(names) : 0);
  });
  return Math.max(...versions);
}

/** The log that the request names, with the ids of all partitions of its topic. */
interface Chosen extends NamedLog {
  readonly ofTopic: readonly LogId[];
}

class Planner {
  readonly #request: RestoreRequest;
  /** The ids of the named logs that the cluster had at its newest backup. */
  readonly #current: ReadonlySet<string>;
  /** The time at which all logs end, if the request gives one for all logs. */
  readonly #time: RestorePoint | undefined;
  readonly #leftOut = new Map<string, LeftOutLog>();
  #corruption: FatalError | undefined;
  #uncut: PlannedLog | undefined;

  constructor(request: RestoreRequest) {
    const { backups, log, to } = request;
    this.#request = request;
    this.#current = new Set(namedLogsOf(backups.slice(-1)).map(({ id }) => id));
    this.#time = log === undefined && to !== undefined && "timestamp" in to ? to : undefined;
  }

  async run(): Promise<RestorePlan> {
    const chosen = await this.#chosenLog();
    this.#uncut = await this.#findUncut(chosen);
    const main = await this.#planDefault(chosen);
    const { catalogue } = main.state;

    const inBackups = namedLogsOf(this.#request.backups);
    const planned = new Map<LogId, PlannedLog | undefined>();
    for (const log of inBackups) planned.set(log.id, await this.#planNamed(log, main, chosen));

    const all = [...inBackups, ...catalogue.logs.filter(({ id }) => !planned.has(id))];
    const topics = topicsOverTime(all).map((topic) => this.#wholeTopic(topic, planned, chosen));
    const kept = this.#withOwnNames(topics, chosen, this.#time ? createdBy(main) : Infinity);
    for (const log of catalogue.logs) {
      if (!kept.some(({ id }) => id === log.id)) this.#leaveOut(log, NOT_IN_BACKUP);
    }

    const logs = [main, ...kept] as const;
    this.#refuseUnlessUseful(logs, chosen);
    return { logs, leftOut: [...this.#leftOut.values()].sort(byCreation) };
  }

  async runForTopic(): Promise<RestorePlan["logs"]> {
    const chosen = await this.#namedLog();
    this.#uncut = await this.#findUncut(chosen);

    // Without a catalogue, no log counts as deleted.
    const empty = { ...DEFAULT_LOG, ...emptyCopy() };
    const main = { ...empty, isYounger: false, settings: DEFAULT_LOG_SETTINGS };
    const topic = namedLogsOf(this.#request.backups).filter(({ id }) =>
      chosen.ofTopic.includes(id),
    );
    const planned = new Map<LogId, PlannedLog | undefined>();
    for (const log of topic) planned.set(log.id, await this.#planNamed(log, main, chosen));

    const logs = this.#wholeTopic(logsOfTopic(topic, chosen.name), planned, chosen);
    this.#refuseUnlessUseful(logs, chosen);
    return logs as RestorePlan["logs"];
  }

  /** Returns the log that ends at `to`, if `to` applies to only one. */
  async #chosenLog(): Promise<Chosen | undefined> {
    const isOne = this.#request.to !== undefined && this.#time === undefined;
    return isOne ? this.#namedLog() : undefined;
  }

  /**
   * Returns the log that the request names. If several logs have had that name, this is the newest
   * one that existed at the restore point.
   */
  async #namedLog(): Promise<Chosen> {
    const { backups, log: name, to } = this.#request;
    const named = topicsOverTime(namedLogsOf(backups)).flatMap((topic) => {
      const log = topic.find((one) => name !== undefined && isSamePartition(one.name, name));
      return log === undefined ? [] : { ...log, ofTopic: topic.map(({ id }) => id) };
    });

    const hasChoice = named.length > 1 && to !== undefined && "timestamp" in to;
    for (const log of hasChoice ? await this.#likeliestFirst(named) : []) {
      for (const id of log.ofTopic) {
        const found = await findBestCopy(this.#request, backups, id, to);
        if (found !== undefined && !(found instanceof FatalError) && reachesPoint(found)) {
          return log;
        }
      }
    }

    if (named.length === 0 && name !== undefined && !isSamePartition(name, DEFAULT_LOG.name)) {
      throw new FatalError(
        "config",
        `no backup of the last cluster has a log ${name}; next: choose one with --backup ID`,
      );
    }
    return named.at(-1) ?? { ...DEFAULT_LOG, ofTopic: [DEFAULT_LOG.id] };
  }

  /**
   * Orders logs of one name from new to old, but puts last those that were created after the
   * restore time. A restored or copied log has entries from before its creation.
   */
  async #likeliestFirst(named: readonly Chosen[]): Promise<readonly Chosen[]> {
    const { backups, to } = this.#request;
    const main = await findBestCopy(this.#request, backups, DEFAULT_LOG.id, to);
    const created = main === undefined || main instanceof FatalError ? Infinity : createdBy(main);
    const rank = ({ ofTopic }: Chosen) => Number(ofTopic.every((id) => sequenceOf(id) > created));
    return named.toReversed().sort((one, other) => rank(one) - rank(other));
  }

  /**
   * Whether this log is restored only up to the requested time or offset. A time applies to all
   * partitions of the chosen topic, and an offset only to the chosen partition.
   */
  #endsAtPoint(id: LogId, chosen: Chosen | undefined): boolean {
    const { to } = this.#request;
    if (to === undefined || chosen === undefined) return true;
    return "offset" in to ? id === chosen.id : chosen.ofTopic.includes(id);
  }

  async #planDefault(chosen: Chosen | undefined): Promise<PlannedLog> {
    const { backups, to } = this.#request;
    const isNamed = chosen !== undefined && chosen.id !== DEFAULT_LOG.id;
    let found = await this.#find(backups, DEFAULT_LOG, isNamed ? undefined : to);
    if (isNamed && typeof found !== "string" && hasDeleted(found.state.catalogue, chosen.id)) {
      found = await this.#beforeDeletionOf(chosen, found);
    }

    const log = { ...DEFAULT_LOG, isYounger: false, settings: DEFAULT_LOG_SETTINGS };
    if (typeof found === "string") {
      return { ...log, ...emptyCopy(), missing: [`all its records: ${found}`], corruption: found };
    }
    return { ...log, ...found };
  }

  /** Returns the longest part of the default log that has not deleted the chosen log yet. */
  async #beforeDeletionOf(
    { id, name, ofTopic }: Chosen,
    whole: BestCopy,
  ): Promise<(BestCopy & Pick<PlannedLog, "isSetBack">) | string> {
    const { backups } = this.#request;
    const last = backups.findLastIndex((backup) => ofTopic.some((one) => logOf(backup, one)));
    const point = await beforeDeletion(this.#request, backups.slice(last), id);
    const usable = point === undefined ? backups.slice(0, last + 1) : backups;
    const found = await this.#find(usable, DEFAULT_LOG, point);
    if (typeof found === "string") return found;

    const lost = lostChanges(found, whole, ofTopic).map(
      (what) => `${what}: it must end before the deletion of the log ${topicOf(name)}`,
    );
    const missing = [...new Set([...whole.missing, ...found.missing, ...lost])];
    const corruption = found.corruption ?? whole.corruption;
    return { ...found, missing, corruption, isSetBack: lost.length > 0 };
  }

  async #planNamed(
    log: NamedLog,
    main: PlannedLog,
    chosen: Chosen | undefined,
  ): Promise<PlannedLog | undefined> {
    const { backups, to } = this.#request;
    const { catalogue } = main.state;
    const isChosen = chosen?.ofTopic.includes(log.id) === true;
    const isCurrent = this.#current.has(log.id);
    if (!isCurrent && !isChosen && this.#time === undefined) return undefined;
    if (hasDeleted(catalogue, log.id)) {
      if (isCurrent || isChosen) this.#leaveOut(log, "it was deleted during the backup");
      else if (main.isLater) this.#leaveOut(log, DELETED_LATER);
      return undefined;
    }

    const found = await this.#find(
      backups,
      log,
      this.#endsAtPoint(log.id, chosen) ? to : undefined,
    );
    const isListed = catalogue.logs.some(({ id }) => id === log.id);
    const listsAll = main.endsAtPoint && main.isQuiet !== true;
    const isUnborn = this.#time !== undefined && listsAll && !isListed;
    if (typeof found === "string") {
      if (isCurrent || !isUnborn) this.#leaveOut(log, found, true);
      return undefined;
    }

    const isEmpty = found.contents.end.index === 0;
    const isYounger = this.#time !== undefined && (isEmpty || (isUnborn && found.isLater));
    const settings = isYounger || isEmpty ? await this.#firstSettings(log, found) : undefined;
    return {
      ...log,
      ...(isYounger ? { ...emptyCopy(), endsAtPoint: true } : found),
      isYounger,
      settings: settings ?? found.state.settings ?? DEFAULT_LOG_SETTINGS,
    };
  }

  /** Returns the best copy, or the reason why there is none. */
  async #find(
    backups: readonly Backup[],
    { id }: NamedLog,
    to: RestorePoint | undefined,
  ): Promise<BestCopy | string> {
    const found = await findBestCopy(this.#request, backups, id, to);
    if (found !== undefined && !(found instanceof FatalError)) return found;
    this.#corruption ??= found;
    const failed = backups.flatMap(({ missing = [] }) => missing).findLast((log) => log.id === id);
    return found?.message ?? `no backup could copy it: ${failed?.why}`;
  }

  /** Returns the settings that applied to the first record in the log's backup. */
  async #firstSettings({ id }: NamedLog, { backups }: BestCopy): Promise<LogSettings | undefined> {
    const log = backups[0] && logOf(backups[0], id);
    if (log === undefined) return undefined;
    const to = { offset: Offset(log.start.offset + 1) };
    const read = await readCopy(this.#request, log, to).catch(corruptionOf);
    return read instanceof FatalError ? undefined : read.state.settings;
  }

  /**
   * Returns all partitions of a topic, or none. A partition without a copy is restored empty,
   * because another number of partitions would send the keys to other partitions.
   */
  #wholeTopic(
    topic: readonly NamedLog[],
    planned: ReadonlyMap<LogId, PlannedLog | undefined>,
    chosen: Chosen | undefined,
  ): readonly PlannedLog[] {
    const found = topic.flatMap(({ id }) => planned.get(id) ?? []);
    if (found.every(({ id, isYounger }) => isYounger && !this.#current.has(id))) return [];

    const all = this.#mayBeNewest(found, chosen).map((log) => log.settings);
    const settings = all.reduce((own, other) =>
      areSameSettings(own, other) ? own : widestRetention(own, other),
    );
    const hasMergedSettings = all.some((one) => !areSameSettings(one, settings));
    const shared = { settings, hasMergedSettings };
    const logs = topic.map((log) => planned.get(log.id) ?? this.#withoutCopy(log));
    return withPartitionNames(logs).map((log) => ({ ...log, ...shared }));
  }

  /**
   * Returns the partitions that may have the newest settings of their topic, the one that ends last
   * first. An outdated retention setting could delete the records of all partitions.
   */
  #mayBeNewest(found: readonly PlannedLog[], chosen: Chosen | undefined): readonly PlannedLog[] {
    const whole = found.map((log) => (log.id === this.#uncut?.id ? this.#uncut : log));
    // Settings from after the restore time may be the very mistake that the restore is to undo.
    const timely = whole.filter(
      (log) => log.contents.end.index > 0 && !this.#endsLate(log, chosen),
    );
    const usable = timely.length > 0 ? timely : whole;

    // The others follow partition 0 with a delay, so it decides up to the end of its copy.
    const first = usable.find(({ name }) => partitionOf(name).partition === 0);
    if (first !== undefined && this.#endsOnTime(first, chosen)) return [first];
    const endOf = (log?: PlannedLog): number => log?.contents.end.timestamp ?? 0;
    return usable.filter((log) => endOf(log) >= endOf(first)).sort((a, b) => endOf(b) - endOf(a));
  }

  /** Returns the whole copy of a partition that ends at an offset, while its topic goes on. */
  async #findUncut(chosen: Chosen | undefined): Promise<PlannedLog | undefined> {
    const { backups, to } = this.#request;
    if (to === undefined || "timestamp" in to || chosen === undefined) return undefined;
    if (chosen.ofTopic.length === 1) return undefined;
    const found = await findBestCopy(this.#request, backups, chosen.id, undefined);
    if (found === undefined || found instanceof FatalError) return undefined;
    const { settings } = found.state;
    return settings && { ...chosen, ...found, isYounger: false, settings };
  }

  /** Whether the log should end at a time, and its copy has every entry up to then. */
  #endsOnTime({ endsAtPoint, id, isQuiet }: PlannedLog, chosen: Chosen | undefined): boolean {
    const { to } = this.#request;
    if (to === undefined || "offset" in to) return false;
    return this.#endsAtPoint(id, chosen) && endsAtPoint && isQuiet !== true;
  }

  /** Whether the log should end at a time, but its copy has later entries. */
  #endsLate({ contents, id }: PlannedLog, chosen: Chosen | undefined): boolean {
    const { to } = this.#request;
    if (to === undefined || "offset" in to) return false;
    return this.#endsAtPoint(id, chosen) && contents.end.timestamp > to.timestamp;
  }

  #withoutCopy(log: NamedLog): Omit<PlannedLog, "settings"> {
    const { id } = log;
    const { why = "no backup has this partition", isCorrupt = false } = this.#leftOut.get(id) ?? {};
    this.#leftOut.delete(id);
    const loss = { missing: [`all its records: ${why}`], corruption: isCorrupt ? why : undefined };
    return { ...log, ...emptyCopy(), ...loss, isYounger: false };
  }

  /**
   * Keeps one topic for each name, and returns the logs of the kept topics. If several topics have
   * had the same name, the one that contains the log `chosen` is kept. Otherwise the newest one
   * that existed at the restore time is kept.
   * @param created the number of logs that had been created by then
   */
  #withOwnNames(
    topics: readonly (readonly PlannedLog[])[],
    chosen: NamedLog | undefined,
    created: number,
  ): readonly PlannedLog[] {
    const isYounger = (log: PlannedLog) => log.isYounger || sequenceOf(log.id) > created;
    const rank = (logs: readonly PlannedLog[]) =>
      logs.some(({ id }) => id === chosen?.id) ? 0 : logs.every(isYounger) ? 2 : 1;
    const isEarly = clusterVersionOf(this.#request.backups) < SINCE_VERSION.partitions;
    const limit = isEarly ? MAX_EARLY_LOGS : MAX_LOGS;

    const kept: PlannedLog[] = [];
    for (const logs of topics.toReversed().sort((one, other) => rank(one) - rank(other))) {
      const other = kept.find(({ name }) => logs[0] && isSamePartition(name, logs[0].name));
      const fits = kept.length + logs.length < limit;
      for (const log of logs) {
        if (other !== undefined) {
          const age = byCreation(other, log) < 0 ? "an earlier" : "a later";
          this.#leaveOut(log, `${age} log of this name had it at that point, and is restored`);
        } else if (fits) kept.push(log);
        else this.#leaveOut(log, `a cluster has at most ${limit} logs`);
      }
    }
    return kept.sort(byCreation);
  }

  /** Records why a log is left out. Only the first reason is kept. */
  #leaveOut({ id, name }: NamedLog, why: string, isCorrupt = false): void {
    if (!this.#leftOut.has(id)) this.#leftOut.set(id, { id, name, why, isCorrupt });
  }

  /** @throws FatalError if the result would contain nothing of what was requested */
  #refuseUnlessUseful(logs: readonly PlannedLog[], chosen: Chosen | undefined): void {
    const asked = logs.filter(({ id }) => this.#endsAtPoint(id, chosen));
    // A named log may be restored to a point before its first record.
    const isBeforeRecords = (log: PlannedLog) => !log.isLater && log.backups.length > 0;
    if (asked.some((log) => reachesPoint(log) || (chosen?.id && isBeforeRecords(log)))) return;

    const [log = this.#leftOut.get(chosen?.id ?? DEFAULT_LOG.id)] = asked;
    if (log === undefined || "why" in log || log.backups[0] === undefined) {
      const why = log !== undefined && "why" in log ? log.why : (log ?? logs[0])?.corruption;
      const message = `the log ${log?.name} cannot be restored: ${why}`;
      throw new FatalError(this.#corruption === undefined ? "config" : "corruption", message);
    }

    const { offset, timestamp } = log.contents.start;
    const since = timestamp === 0 ? "after that point" : timeText(timestamp);
    throw new FatalError(
      "config",
      `the log ${log.name} in the backup ${log.backups[0].id} begins at offset ${offset}, ` +
        `${since}: choose a later point, or an older backup`,
    );
  }
}

const DELETED_LATER = "it may have been deleted only after that time: name it with --log";
const NOT_IN_BACKUP = "it was created after the backup began, or deleted before it";

/** Returns how many logs had been created at the restore time, or Infinity if that is not known. */
function createdBy({ endsAtPoint, isQuiet, state }: BestCopy): number {
  return endsAtPoint && isQuiet !== true ? state.catalogue.created : Infinity;
}

function reachesPoint({ contents, isLater }: BestCopy): boolean {
  return !isLater && contents.end.index > 0;
}

function emptyCopy(): BestCopy {
  const nothing = { backups: [], missing: [], corruption: undefined };
  return {
    ...nothing,
    contents: NO_CONTENTS,
    state: new LogState(),
    endsAtPoint: false,
    isLater: false,
  };
}
