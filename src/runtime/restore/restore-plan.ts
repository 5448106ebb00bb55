import { Offset } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { timeText } from "../../common/event-text.ts";
import { MAX_LOGS } from "../../common/limits.ts";
import { DEFAULT_LOG, type NamedLog, sequenceOf } from "../../common/log-id.ts";
import { hasDeleted } from "../../statemachine/catalogue.ts";
import { LogState } from "../../statemachine/log-state.ts";
import { DEFAULT_LOG_SETTINGS, type LogSettings } from "../../statemachine/settings.ts";
import { type Backup, logOf } from "../../storage/backup/backup-folder.ts";
import { corruptionOf } from "../../storage/backup/check-backup.ts";
import {
  type BackupPlace,
  NO_CONTENTS,
  type RestorePoint,
} from "../../storage/backup/restore-log.ts";
import { type BestCopy, findBestCopy, readCopy } from "./best-copy.ts";

export interface RestoreRequest extends BackupPlace {
  /** The backups that may be used, oldest first. There is at least one. */
  readonly backups: readonly Backup[];
  /** The restore point. If omitted, it is the end of the newest backup. */
  readonly to?: RestorePoint | undefined;
  /** The name of the log that ends at `to`. If omitted, all logs end there. */
  readonly log?: string | undefined;
}

/** A log of the new cluster. The id of the default log is "". */
export interface PlannedLog extends NamedLog, BestCopy {
  /** True if the log was created after the restore time. It is then restored empty. */
  readonly isYounger: boolean;
  /** The settings with which the log begins if it has no entries. */
  readonly settings: LogSettings;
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
 * @throws FatalError("config") if no backup reaches back to `to`
 */
export async function planRestore(request: RestoreRequest): Promise<RestorePlan> {
  return new Planner({ verified: new Map(), ...request }).run();
}

/** Returns the named logs that the backups contain or list as missing, in order of creation. */
export function namedLogsOf(backups: readonly Backup[]): readonly NamedLog[] {
  const all = backups.flatMap(({ logs = [], missing = [] }) => [...logs, ...missing]);
  const byId = new Map(all.map(({ id, name }) => [id, { id, name }]));
  byId.delete("");
  return [...byId.values()].sort(byCreation);
}

export function byCreation(one: Pick<NamedLog, "id">, other: Pick<NamedLog, "id">): number {
  return sequenceOf(one.id) - sequenceOf(other.id);
}

class Planner {
  readonly #request: RestoreRequest;
  /** The ids of the named logs that the cluster had at its newest backup. */
  readonly #current: ReadonlySet<string>;
  /** The time at which all logs end, if the request gives one for all logs. */
  readonly #time: RestorePoint | undefined;
  readonly #leftOut = new Map<string, LeftOutLog>();
  #corruption: FatalError | undefined;

  constructor(request: RestoreRequest) {
    const { backups, log, to } = request;
    this.#request = request;
    this.#current = new Set(namedLogsOf(backups.slice(-1)).map(({ id }) => id));
    this.#time = log === undefined && to !== undefined && "timestamp" in to ? to : undefined;
  }

  async run(): Promise<RestorePlan> {
    const chosen = await this.#chosenLog();
    const main = await this.#planDefault(chosen);
    const { catalogue } = main.state;
    const named: PlannedLog[] = [];
    for (const log of namedLogsOf(this.#request.backups)) {
      const planned = await this.#planNamed(log, main, chosen);
      if (planned !== undefined) named.push(planned);
    }
    const kept = this.#withOwnNames(named, chosen);
    for (const log of catalogue.logs)
      if (!kept.some(({ id }) => id === log.id)) this.#leaveOut(log, NOT_IN_BACKUP);
    const logs = [main, ...kept] as const;
    this.#refuseUnlessUseful(logs, chosen);
    return { logs, leftOut: [...this.#leftOut.values()].sort(byCreation) };
  }

  /**
   * Returns the log that ends at `to`, if `to` applies to only one. If several logs have had its
   * name, this is the newest one that existed at that point.
   */
  async #chosenLog(): Promise<NamedLog | undefined> {
    const { backups, log: name, to } = this.#request;
    if (to === undefined || this.#time !== undefined) return undefined;
    const named = namedLogsOf(backups).filter((log) => log.name === name);
    for (const log of named.length > 1 && "timestamp" in to ? named.toReversed() : []) {
      const found = await findBestCopy(this.#request, backups, log.id, to);
      if (found !== undefined && !(found instanceof FatalError) && reachesPoint(found)) return log;
    }
    return named.at(-1) ?? DEFAULT_LOG;
  }

  async #planDefault(chosen: NamedLog | undefined): Promise<PlannedLog> {
    const { backups: all, to } = this.#request;
    const { id = "", name } = chosen ?? {};
    // A catalogue cannot take back a deleted log, so only backups from before the deletion are
    // used.
    const isDeleted = id !== DEFAULT_LOG.id && !this.#current.has(id);
    const backups = isDeleted ? all.slice(0, all.findLastIndex((one) => logOf(one, id)) + 1) : all;
    const found = await this.#find(backups, DEFAULT_LOG, id === DEFAULT_LOG.id ? to : undefined);
    const log = { ...DEFAULT_LOG, isYounger: false, settings: DEFAULT_LOG_SETTINGS };
    if (typeof found === "string")
      return { ...log, ...emptyCopy(), missing: [`all its records: ${found}`], corruption: found };
    const { offset } = found.contents.end;
    const newestEnd = all.flatMap((one) => logOf(one, "")?.end.offset ?? []).at(-1) ?? 0;
    if (!isDeleted || newestEnd === offset) return { ...log, ...found };
    const why = `the records from offset ${offset} on: later backups have deleted the log ${name}`;
    return { ...log, ...found, missing: [...found.missing, why] };
  }

  async #planNamed(
    log: NamedLog,
    main: PlannedLog,
    chosen: NamedLog | undefined,
  ): Promise<PlannedLog | undefined> {
    const { backups, to } = this.#request;
    const { catalogue } = main.state;
    const isChosen = log.id === chosen?.id;
    const isCurrent = this.#current.has(log.id);
    if (!isCurrent && !isChosen && this.#time === undefined) return undefined;
    if (hasDeleted(catalogue, log.id)) {
      if (isCurrent || isChosen) this.#leaveOut(log, "it was deleted during the backup");
      return undefined;
    }
    const found = await this.#find(backups, log, isChosen ? to : this.#time);
    const isListed = catalogue.logs.some(({ id }) => id === log.id);
    const isUnborn = this.#time !== undefined && main.endsAtPoint && !isListed;
    if (typeof found === "string") {
      if (isCurrent || !isUnborn) this.#leaveOut(log, found, true);
      return undefined;
    }
    const isEmpty = found.contents.end.index === 0;
    const isYounger = this.#time !== undefined && (isEmpty || (isUnborn && found.isLater));
    if (isYounger && !isCurrent) return undefined;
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
   * Keeps one log per name. If several logs have had a name, the newest one that existed at the
   * restore point is kept.
   */
  #withOwnNames(logs: readonly PlannedLog[], chosen: NamedLog | undefined): readonly PlannedLog[] {
    const rank = ({ id, isYounger }: PlannedLog) => (id === chosen?.id ? 0 : isYounger ? 2 : 1);
    const byName = new Map<string, PlannedLog>();
    for (const log of logs.toReversed().sort((one, other) => rank(one) - rank(other))) {
      const other = byName.get(log.name);
      if (other !== undefined) {
        const age = byCreation(other, log) < 0 ? "an earlier" : "a later";
        this.#leaveOut(log, `${age} log of this name had it at that point, and is restored`);
      } else if (byName.size + 1 >= MAX_LOGS)
        this.#leaveOut(log, `a cluster has at most ${MAX_LOGS} logs`);
      else byName.set(log.name, log);
    }
    return [...byName.values()].sort(byCreation);
  }

  /** Records why a log is left out. Only the first reason is kept. */
  #leaveOut({ id, name }: NamedLog, why: string, isCorrupt = false): void {
    if (!this.#leftOut.has(id)) this.#leftOut.set(id, { id, name, why, isCorrupt });
  }

  /** @throws FatalError if the result would contain nothing of what was requested */
  #refuseUnlessUseful(logs: RestorePlan["logs"], chosen: NamedLog | undefined): void {
    const asked = logs.filter(({ id }) => id === (chosen?.id ?? id));
    // A named log may be restored to a point before its first record.
    if (asked.some((log) => reachesPoint(log) || (chosen?.id && !log.isLater))) return;
    const [log = this.#leftOut.get(chosen?.id ?? DEFAULT_LOG.id)] = asked;
    if (log === undefined || "why" in log || log.backups[0] === undefined) {
      const why = log !== undefined && "why" in log ? log.why : logs[0].corruption;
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

const NOT_IN_BACKUP = "it was created after the backup began, or deleted before it";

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
