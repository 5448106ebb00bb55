import { FatalError, LogError } from "../../common/errors.ts";
import { checkTopicName, DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import { topicOf } from "../../common/topics.ts";
import { findLog } from "../../statemachine/catalogue.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { logOf } from "../../storage/backup/backup-folder.ts";
import { findBestCopy } from "../restore/best-copy.ts";
import { ofLastCluster } from "../restore/histories.ts";
import {
  namedLogsOf,
  type PlannedLog,
  planTopic,
  type RestorePlan,
  type RestoreRequest,
} from "../restore/restore-plan.ts";
import { addLog, type AddedLog, type AddOptions, checkLog } from "./add-log.ts";
import { storedReaders } from "./readers.ts";
import { digestOf, encodeOutline } from "./upload.ts";

export interface RestoreOneOptions extends AddOptions, RestoreRequest {
  /** The name of the log in the backups. */
  readonly log: string;
  /** Sees the plan before anything is sent, and may refuse it. */
  readonly approve?: (partitions: RestorePlan["logs"]) => void;
}

export interface RestoredLog extends AddedLog {
  /** The ids of the backups that were used, oldest first. */
  readonly backups: readonly string[];
}

/**
 * Adds a log with all its partitions from backups to a running cluster, under the name `name`.
 * @throws LogError if the cluster refuses the log, and the errors of {@link planTopic}
 */
export async function restoreOneLog(given: RestoreOneOptions): Promise<RestoredLog> {
  const options = { verified: new Map(), ...given, backups: ofLastCluster(given.backups) };
  const { backups, cluster, keepAll = false, name, withoutReaders = false } = options;
  // The checks that need no plan come first, because the plan reads every file.
  const outline = { name: checkTopicName(name), token: digestOf("check", name) };
  await checkLog(cluster, encodeOutline(outline)).catch(unlessTaken);

  options.onProgress?.({ step: "verifying" });
  const planned = await planTopic(options);
  options.approve?.(planned);
  const notes = [...namesakeNotes(options, planned)];
  const main = await defaultLogBeside(options, planned, notes);

  // The list of a backup that an older command has made lacks what the catalogue knows.
  const partitions = planned.map((log) => {
    return {
      ...log,
      cipherId: log.cipherId ?? findLog(main?.catalogue.logs ?? [], log.id)?.cipherId,
    };
  }) as [PlannedLog, ...PlannedLog[]];
  const ends = partitions.map(({ contents: { start, end }, id }) => [id, start, end]);
  const isOwn = backups.at(-1)?.clusterId === cluster.clusterId;

  const added = await addLog(options, {
    ...options,
    partitions,
    token: digestOf("restore", name, keepAll, withoutReaders, ends),
    // The default logs of all clusters have the same id.
    keepsReaderOf: (source: LogId) => isOwn || source !== DEFAULT_LOG.id,
    otherLogs: namedLogsOf(backups),
    kafkaGroups: (main === undefined ? [] : storedReaders(main, DEFAULT_LOG)).filter(
      ({ kind, sourceId }) => kind === "kafkaGroup" && findLog(partitions, sourceId),
    ),
  });

  const used = backups.filter((backup) => planned.some((log) => log.backups.includes(backup)));
  return { ...added, backups: used.map(({ id }) => id), notes: [...notes, ...added.notes] };
}

/** An earlier run of this command may have taken the name, which only the plan can show. */
function unlessTaken(thrown: unknown): void {
  if (!(thrown instanceof LogError) || thrown.code !== "LOG_EXISTS") throw thrown;
}

/** A program may have created a deleted log again, and the newest backup then has that one. */
function namesakeNotes({ backups }: RestoreRequest, [{ id, name }]: RestorePlan["logs"]): string[] {
  return namedLogsOf(backups).flatMap((other) => {
    const last = backups.findLast((backup) => logOf(backup, other.id));
    if (!isSamePartition(other.name, name) || other.id === id || last === undefined) return [];
    return `another log has had the name ${topicOf(name)}: --backup ${last.id} restores that one`;
  });
}

/** Returns the state of the default log at the end of the partitions. It has the Kafka groups. */
async function defaultLogBeside(
  request: RestoreRequest,
  partitions: readonly PlannedLog[],
  notes: string[],
): Promise<LogState | undefined> {
  const { backups, to } = request;
  const last = backups.findLastIndex((backup) => partitions.some(({ id }) => logOf(backup, id)));
  const time = to !== undefined && "timestamp" in to ? to : undefined;

  const found = await findBestCopy(request, backups.slice(0, last + 1), DEFAULT_LOG.id, time);
  if (found !== undefined && !(found instanceof FatalError)) return found.state;
  const why = found?.message ?? "no backup has the default log";
  notes.push(`the positions of Kafka groups are not known: ${why}`);
  return undefined;
}
