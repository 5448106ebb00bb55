import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { systemRandom } from "../../common/system-ports.ts";
import { InvalidValue, parseName } from "../../runtime/config/quantity.ts";
import { restoreBackup, type Restored } from "../../runtime/restore/restore-backup.ts";
import {
  type Backup,
  type BackupLog,
  listBackups,
  logsOf,
} from "../../storage/backup/backup-folder.ts";
import type { RestorePoint } from "../../storage/backup/restore-log.ts";
import { join } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { grouped } from "../numbers.ts";
import { printObject } from "../output.ts";
import { say } from "../terminal.ts";
import { noBackup } from "./backup.ts";
import { parseUntil } from "../read-position.ts";

export const restore = defineCommand({
  details:
    "Restores every log of the backup.\n" +
    "Records keep their offsets and times. The cluster gets a new id, so that no node of the\n" +
    "old one can join it. The data directories of all nodes are made below --data-dir; none of\n" +
    "them may exist yet. Where the nodes run on other machines, move each directory to its own.",
  positionals: {
    folder: { required: true, describe: "The folder with the backups" },
  },
  flags: {
    "data-dir": { required: true, describe: "Where to make them: `data` gives data/n1 …" },
    nodes: {
      default: "n1,n2,n3",
      read: parseNodes,
      describe: "The nodes of the new cluster",
    },
    backup: { describe: "Id of the backup (default: the newest one that reaches back to --to)" },
    to: {
      read: (text: string) => parseUntil("--to", text) as RestorePoint,
      describe: "Leave out records from this offset on, or those after @time",
    },
    log: { describe: "The only log that ends at --to; the others are restored whole" },
    "keep-all": {
      type: "boolean",
      describe: "Turn retention.ms and retention.bytes off, so that the nodes delete nothing",
    },
  },
  examples: [
    ["restore /mnt/backup/orders --data-dir data", "then `balsa cluster up`"],
    ["restore /mnt/backup/orders --data-dir data --to 48211", "without that record and later ones"],
    ["restore /mnt/backup/shop --data-dir data --to 48211 --log bills", "the same in one of many"],
    ["restore /mnt/backup/orders --data-dir data --to @2026-01-31T12:00:00Z", "as it was then"],
  ],
  async run({ folder, dataDir, nodes, backup: id, to, log, keepAll, writeOut }) {
    const { backups, corrupt } = await listBackups(nodeFileSystem, folder);
    for (const { path, what } of corrupt) say(`${path}: ${what}; this backup is not used`);
    if (backups.length === 0) throw noBackup(folder);
    const backup = choose(backups, id, to, log);
    checkLog(backup, to, log);
    const directories = nodes.map((nodeId) => ({ nodeId, path: join(dataDir, nodeId) }));
    const restored = await restoreBackup({
      fileSystem: nodeFileSystem,
      folder,
      backup,
      to,
      log,
      nodes: directories,
      random: systemRandom,
      keepAll,
      wallMs: Date.now(),
    });
    const { clusterId, end, notes } = restored;
    for (const note of notes) say(note);
    if (to !== undefined && "offset" in to) warnOfBatch(backup, restored, to.offset, log);
    const paths = directories.map(({ path }) => path);
    const logs = restored.logs.map(({ end: own, ...one }) => ({ ...one, nextOffset: own.offset }));
    const made = { backup: backup.id, clusterId, nextOffset: end.offset, directories: paths, logs };
    const which = logs.length === 0 ? "log" : "default log";
    const lines = [
      `restored the ${which} up to offset ${grouped(end.offset)} from backup ${backup.id}`,
      ...logs.map(({ name, nextOffset }) => `  ${name}: up to offset ${grouped(nextOffset)}`),
      `new cluster ${clusterId}: ${paths.join(", ")}`,
      "next: start the nodes",
    ];
    await printObject(writeOut, made, lines.join("\n"));
  },
});

/** @throws InvalidValue */
function parseNodes(text: string): readonly string[] {
  const nodes = text.split(",").map(parseName);
  if (new Set(nodes).size === nodes.length) return nodes;
  throw new InvalidValue(`"${text}" names a node twice`);
}

/** @throws Failure when there is no such backup */
function choose(
  backups: readonly Backup[],
  id: string | undefined,
  to: RestorePoint | undefined,
  log: string | undefined,
): Backup {
  const newest = backups.at(-1) as Backup;
  if (id !== undefined) {
    const found = backups.find((backup) => backup.id === id);
    if (found !== undefined) return found;
    throw invalidValue("--backup", `there is no backup ${id}`, `the newest one is ${newest.id}`);
  }
  if (to === undefined) return newest;
  const reaches = ({ start }: BackupLog) =>
    "offset" in to ? start.offset <= to.offset : start.timestamp <= to.timestamp;
  const fits = (backup: Backup) => {
    const cut = logsNamed(backup, log);
    return cut.length > 0 && cut.every(reaches);
  };
  return backups.findLast(fits) ?? newest;
}

/** The log of this name, or all without a name. */
function logsNamed(backup: Backup, log: string | undefined): readonly BackupLog[] {
  return logsOf(backup).filter(({ name = DEFAULT_LOG_NAME }) => name === (log ?? name));
}

/** @throws Failure unless it is clear which log ends at `to` */
function checkLog(backup: Backup, to: RestorePoint | undefined, log: string | undefined): void {
  const names = logsOf(backup).map(({ name = DEFAULT_LOG_NAME }) => name);
  const has = `the backup ${backup.id} has ${names.join(", ")}`;
  if (log === undefined) {
    if (to === undefined || "timestamp" in to || names.length === 1) return;
    throw invalidValue("--to", "an offset belongs to one log: name it with --log", has);
  }
  if (to === undefined)
    throw invalidValue("--log", "names the log that ends at --to", "all logs are restored");
  if (!names.includes(log)) throw invalidValue("--log", `there is no log ${log}`, has);
}

function warnOfBatch(
  backup: Backup,
  restored: Restored,
  offset: number,
  log = DEFAULT_LOG_NAME,
): void {
  const [held] = logsNamed(backup, log);
  const cut = log === DEFAULT_LOG_NAME ? restored : restored.logs.find(({ name }) => name === log);
  if (held !== undefined && cut !== undefined && cut.end.offset < Math.min(offset, held.end.offset))
    say(`offset ${offset} lies within a batch, which is left out as a whole`);
}
