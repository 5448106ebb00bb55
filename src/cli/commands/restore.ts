import {
  checkTopicName,
  DEFAULT_LOG_NAME,
  isDefaultLog,
  type NamedLog,
} from "../../common/log-id.ts";
import { systemRandom } from "../../common/system-platform.ts";
import { logsOfTopic, namesText, topicOf, topicsOverTime } from "../../common/topics.ts";
import { coversLog, isSamePartition, needsPartition } from "../../common/partition-name.ts";
import { InvalidValue, parseName, parsePath } from "../../common/text/quantity.ts";
import { firstOffsetOf, isCompacted } from "../../backups/restore/best-copy.ts";
import { restoreBackup, type Restored } from "../../backups/restore/restore-backup.ts";
import {
  namedLogsOf,
  type PlannedLog,
  type RestorePlan,
} from "../../backups/restore/restore-plan.ts";
import { type Backup, backupPath, listBackups } from "../../storage/backup/backup-folder.ts";
import type { RestorePoint } from "../../storage/backup/restore-log.ts";
import { join } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { logNameIn } from "../arguments/log-flag.ts";
import { badUsage, defineCommand, helpHint, type OutputArguments } from "../command.ts";
import { type ClusterArguments, clusterFlags } from "../connection/cluster-client.ts";
import { corruptionFound, invalidValue } from "../failure.ts";
import { printObject } from "../output/output.ts";
import { say } from "../output/terminal.ts";
import { folderFlag, noBackup } from "./backup.ts";
import { refuseDefaultLog, withoutReadersFlag } from "./log-copy.ts";
import { parseUntil } from "../records/read-position.ts";
import { hideDataFromGit } from "../../server/git-ignore.ts";

export const restore = defineCommand({
  details:
    "Restores each log from the best backup for it, and says where it ends and what is missing.\n" +
    "Records keep their offsets and times. The cluster gets a new id, so that no node of the\n" +
    "old one can join it. The data directories of all nodes are made below --data-dir; none of\n" +
    "them may exist yet. Where the nodes run on other machines, move each directory to its own.\n" +
    "With --as, it adds one log with its partitions to the running cluster instead. That log\n" +
    "appears whole or not at all, and an interrupted command can be repeated.",
  positionals: { folder: folderFlag },
  flags: {
    "data-dir": {
      read: parsePath,
      describe: "Where to make them: `data` gives data/n1 …",
    },
    nodes: {
      default: "n1,n2,n3",
      read: parseNodes,
      describe: "The nodes of the new cluster",
    },
    backup: { describe: "Use only the backup with this id (default: the best for each log)" },
    to: {
      read: (text: string) => parseUntil("--to", text) as RestorePoint,
      describe: "Leave out records from this offset on, or those after @time",
    },
    log: {
      describe: "The only log that ends at --to, or for a time its topic; the others stay whole",
    },
    as: {
      read: (text: string) => logNameIn("--as", text),
      describe: "Restore only --log, under this name, into the running cluster",
    },
    "accept-loss": {
      type: "boolean",
      describe:
        "With --as: go on even if a backup is corrupt, or retention deletes records at once",
    },
    "without-readers": withoutReadersFlag,
    "keep-all": {
      type: "boolean",
      describe: "Turn retention.ms and retention.bytes off, so that the nodes delete nothing",
    },
    "dry-run": { type: "boolean", describe: "Show the plan, and write nothing" },
    ...clusterFlags,
  },
  refuses: [
    ["data-dir", "with", "as"],
    ["nodes", "with", "as"],
    ["accept-loss", "without", "as"],
    ["without-readers", "without", "as"],
    ["endpoints", "without", "as"],
  ],
  examples: [
    ["restore /mnt/backup/orders --data-dir data", "then `balsa cluster up`"],
    ["restore /mnt/backup/orders --data-dir data --to 48211", "without that record and later ones"],
    ["restore /mnt/backup/shop --data-dir data --to 48211 --log bills", "the same in one of many"],
    ["restore /mnt/backup/orders --data-dir data --to @2026-01-31T12:00:00Z", "as it was then"],
    ["restore /mnt/backup/orders --data-dir data --to '2 hours ago'", "the same from now"],
    ["restore /mnt/backup/shop --log orders --as orders", "a deleted log, while the others run"],
  ],
  async run(args) {
    const { folder, as, dataDir, nodes, backup: id, to, keepAll, dryRun, log, writeOut } = args;
    if (as === undefined && dataDir === undefined) {
      throw badUsage(
        "give --data-dir for a new cluster, or --log and --as for one log of the running cluster",
        helpHint(["restore"]),
      );
    }

    const { backups: all, corrupt } = await listBackups(nodeFileSystem, folder);
    for (const { path, what } of corrupt) say(`${path}: ${what}; this backup is not used`);

    const unreadable = corrupt.map(({ path }) => path);
    const wanted = unreadable.filter((path) =>
      id === undefined ? all.length === 0 : path === backupPath(folder, id),
    );
    if (wanted.length > 0) throw corruptionFound("the backup is corrupt", wanted);
    if (all.length === 0) throw noBackup(folder);

    const backups = usable(all, id);
    // Backup files are named after their time, so newer ones sort later.
    const newest = backupPath(folder, (all.at(-1) as Backup).id);
    const unreadOf = ({ leftOut, logs }: RestorePlan): readonly string[] => {
      const wantsNewest = to === undefined || log !== undefined || logs.some(endsEarly);
      const isShort = leftOut.length > 0 || logs.some(({ missing }) => missing.length > 0);
      const unread = unreadable.filter((path) => isShort || (wantsNewest && path > newest));
      return id === undefined ? unread : [];
    };

    if (as !== undefined || dataDir === undefined) {
      return restoreAs({ ...args, as: as ?? "" }, backups, unreadOf);
    }
    checkLog(backups, to, log);

    const directories = nodes.map((nodeId) => ({ nodeId, path: join(dataDir, nodeId) }));
    const restored = await restoreBackup({
      fileSystem: nodeFileSystem,
      folder,
      backups,
      to,
      log,
      nodes: directories,
      random: systemRandom,
      keepAll,
      dryRun,
      wallMs: Date.now(),
    });

    const { clusterId, leftOut, logs, lostState, notes } = restored;
    const paths = directories.map(({ path }) => path);
    if (!dryRun) for (const path of paths) await hideDataFromGit(path);

    const [defaultLog, ...named] = logs.map(summaryOf);
    const used = new Set(logs.flatMap((own) => own.backups.map((one) => one.id)));
    const made = {
      backup: backups.findLast((one) => used.has(one.id))?.id,
      clusterId,
      nextOffset: logs[0].contents.end.offset,
      directories: dryRun ? [] : paths,
      defaultLog,
      logs: named,
      leftOut: leftOut.map(({ isCorrupt: _, ...one }) => one),
    };

    const outcome = dryRun
      ? ["nothing was written; to do it, leave out --dry-run"]
      : [`new cluster ${clusterId}: ${paths.join(", ")}`];
    if (!dryRun && lostState?.isCertain !== true) outcome.push("next: start the nodes");
    await printObject(writeOut, made, [...planLines(restored), ...outcome].join("\n"));
    for (const note of notes) say(note);
    if (to !== undefined && "offset" in to) warnOfOffset(restored, to.offset, log);

    if (lostState !== undefined) say(`warning: ${lostState.what}`);
    const next = "the directories are complete: start the nodes if the plan is good enough for you";
    warnOfMissing(restored);
    refuseShortfall(restored, unreadOf(restored), dryRun ? undefined : next);
    if (lostState?.isCertain === true) {
      throw invalidValue(
        "--to",
        "cuts off the only snapshot of the program's state",
        lostState.fix,
      );
    }
  },
});

interface OneLogArguments extends ClusterArguments, OutputArguments {
  readonly folder: string;
  readonly log: string | undefined;
  readonly as: string;
  readonly to: RestorePoint | undefined;
  readonly acceptLoss: boolean;
  readonly keepAll: boolean;
  readonly withoutReaders: boolean;
  readonly dryRun: boolean;
}

/** Adds one log to the running cluster. */
async function restoreAs(
  args: OneLogArguments,
  backups: readonly Backup[],
  unreadOf: (plan: RestorePlan) => readonly string[],
): Promise<void> {
  const { acceptLoss, as: name, dryRun, folder, keepAll, log, to, withoutReaders } = args;
  if (log === undefined) {
    throw badUsage("--as needs --log, the name in the backup", helpHint(["restore"]));
  }
  const isOffset = to !== undefined && "offset" in to;
  refuseDefaultLog(isOffset ? log : checkTopicName(log));
  requireLog(backups, log, to);

  const approve = (logs: RestorePlan["logs"]): void => {
    const plan = { logs, leftOut: [] };
    if (isOffset) warnOfOffset(plan, to.offset, log);
    if (acceptLoss) return;
    for (const { corruption } of logs) if (corruption !== undefined) say(corruption);
    const next = "nothing was changed; --accept-loss restores what is left, also with --dry-run";
    refuseShortfall(plan, unreadOf(plan), next, { withoutReaders });
  };

  const { printAdded, withRunningCluster } = await import("../added-log.ts");
  const { restoreOneLog } = await import("../../backups/one-log/restore-one-log.ts");
  const request = {
    fileSystem: nodeFileSystem,
    folder,
    backups,
    log,
    to,
    acceptLoss,
    withoutReaders,
  };
  const restored = await withRunningCluster(args, (options) =>
    restoreOneLog({ ...options, ...request, name: checkTopicName(name), keepAll, dryRun, approve }),
  );

  const what = `${topicOf(log)} ${backupsText(restored.backups)}`;
  await printAdded(args, name, restored, { verb: "restore", done: "restored", what });
}

function backupsText(ids: readonly string[]): string {
  return `from ${ids.length === 1 ? "backup" : "the backups"} ${ids.join(", ")}`;
}

/** @throws InvalidValue if a name is invalid or repeated */
function parseNodes(text: string): readonly string[] {
  const nodes = text.split(",").map(parseName);
  if (new Set(nodes).size === nodes.length) return nodes;
  throw new InvalidValue(`"${text}" names a node twice`);
}

/**
 * Returns the backup with this id, or all backups if there is no id.
 * @throws Failure if no backup has the id
 */
function usable(backups: readonly Backup[], id: string | undefined): readonly Backup[] {
  if (id === undefined) return backups;
  const found = backups.find((backup) => backup.id === id);
  if (found !== undefined) return [found];
  throw invalidValue("--backup", `there is no backup ${id}`, "see `balsa backup list FOLDER`");
}

/** @throws Failure unless it is clear which log should end at `to` */
function checkLog(
  backups: readonly Backup[],
  to: RestorePoint | undefined,
  log: string | undefined,
): void {
  if (log === undefined) {
    if (to === undefined || "timestamp" in to || namesIn(backups.slice(-1)).length === 1) return;
    throw invalidValue(
      "--to",
      "an offset belongs to one log: name it with --log",
      logsHint(backups),
    );
  }

  if (to === undefined) {
    const hint = "all logs are restored; with --as in place of --data-dir, only this one is";
    throw invalidValue("--log", "names the log that ends at --to", hint);
  }
  requireLog(backups, log, to);
}

function requireLog(backups: readonly Backup[], log: string, to: RestorePoint | undefined): void {
  if (!namesIn(backups).some((name) => coversLog(log, name))) {
    throw invalidValue("--log", `no backup has a log ${log}`, logsHint(backups));
  }
  if (to === undefined || "timestamp" in to) return;

  const newest = topicsOverTime(namedLogsOf(backups)).findLast(
    ([{ name }]) => topicOf(name) === log,
  );
  if (newest !== undefined && newest.length > 1) throw needsPartition(topicOf(log), newest.length);
}

function namesIn(backups: readonly Backup[]): readonly string[] {
  return [...new Set([DEFAULT_LOG_NAME, ...namedLogsOf(backups).map(({ name }) => name)])];
}

function logsHint(backups: readonly Backup[]): string {
  return `the logs are ${namesText(namesIn(backups))}`;
}

function summaryOf(log: PlannedLog) {
  const { id, name, backups, contents, missing } = log;
  return {
    id,
    name,
    firstOffset: firstOffsetOf(log),
    nextOffset: contents.end.offset,
    backups: backups.map((backup) => backup.id),
    missing,
  };
}

/** Describes for each log where it ends, which backups it comes from, and what is missing. */
function planLines({ clusterId, leftOut, logs }: Restored): readonly string[] {
  const verb = clusterId === undefined ? "would restore" : "restored";
  const which = logs.length + leftOut.length === 1 ? "log" : "default log";
  return [
    ...logs.flatMap((log) => [
      isDefaultLog(log)
        ? `${verb} the ${which} ${extentOf(log)}`
        : `  ${log.name}: ${extentOf(log)}`,
      ...log.missing.map((text) => `    MISSING: ${text}`),
    ]),
    ...leftOut.map(({ name, why }) => `  ${name}: NOT RESTORED: ${why}`),
  ];
}

/** Returns a text such as `up to offset 20 from backup 20260131T120000Z`. */
function extentOf(log: PlannedLog): string {
  const { backups, firstOffset, nextOffset } = summaryOf(log);
  if (log.isYounger) return "empty: it was created after that time";
  if (backups.length === 0) return "without records";
  const start = firstOffset === 0 ? "" : `, beginning at offset ${firstOffset}`;
  return `up to offset ${nextOffset} ${backupsText(backups)}${start}`;
}

function endsEarly({ endsAtPoint, isLater }: PlannedLog): boolean {
  return !endsAtPoint && !isLater;
}

function warnOfOffset({ logs }: RestorePlan, offset: number, name = DEFAULT_LOG_NAME): void {
  const log = logs.find((one) => isSamePartition(one.name, name));
  if (log?.endsAtPoint === true && log.contents.end.offset < offset) {
    say(`offset ${offset} of the log ${name} lies within a batch, which is left out as a whole`);
  }
  if (logsOfTopic(logs, name).length > 1) {
    say(`only ${name} ends at that offset: the other partitions of its topic are restored whole`);
  }
}

function namesOf(some: readonly NamedLog[]): string {
  return `the ${some.length === 1 ? "log" : "logs"} ${some.map(({ name }) => name).join(", ")}`;
}

/** Records that no backup could contain cause only this warning. */
function warnOfMissing({ leftOut, logs }: RestorePlan): void {
  const short = [...logs.filter(({ missing }) => missing.length > 0), ...leftOut];
  if (short.length > 0) say(`records of ${namesOf(short)} may be missing: the plan says which`);
}

/**
 * Corruption, a state from after the restore point and a default log that is set back are errors,
 * so that a script does not use such logs unnoticed.
 * @param unread the corrupt backup files that may list more of the wanted records
 * @throws Failure
 */
export function refuseShortfall(
  { leftOut, logs }: RestorePlan,
  unread: readonly string[],
  next: string | undefined,
  { withoutReaders = false } = {},
): void {
  const corrupt = [
    ...logs.filter(({ corruption }) => corruption !== undefined),
    ...leftOut.filter(({ isCorrupt }) => isCorrupt),
  ];
  if (corrupt.length > 0) {
    throw corruptionFound("a backup is corrupt or incomplete", [namesOf(corrupt)], next);
  }
  if (unread.length > 0) {
    throw corruptionFound("another backup is corrupt, and may have more records", unread, next);
  }

  const later = logs.filter(({ contents, isLater }) => isLater && isCompacted(contents));
  if (later.length > 0) {
    throw invalidValue("--to", `compaction left only a later state of ${namesOf(later)}`, next);
  }
  const skipping = logs.filter(({ hasLaterReaders }) => hasLaterReaders === true);
  if (skipping.length > 0 && !withoutReaders) {
    const readers = `the groups or queues of ${namesOf(skipping)}`;
    const what = `compaction left only a later state of ${readers}, so they may skip records`;
    throw invalidValue("--to", what, next);
  }
  if (logs[0].isSetBack === true) {
    throw invalidValue(
      "--log",
      "the deleted log comes back only with an earlier state of the default log",
      next,
    );
  }
}
