import { megabytes } from "../../common/event-text.ts";
import { systemRandom } from "../../common/system-ports.ts";
import { parseName } from "../../runtime/config/quantity.ts";
import { ageText, InvalidValue } from "../../runtime/config/quantity.ts";
import { deriveImage } from "../../runtime/replica/maintenance/checkpoints.ts";
import { encodeControl } from "../../statemachine/control.ts";
import type { StateImage } from "../../statemachine/log-state.ts";
import { encodeMembers } from "../../statemachine/members.ts";
import { type Backup, listBackups } from "../../storage/backup/backup-folder.ts";
import { restoreBackup, type RestorePoint } from "../../storage/backup/restore-backup.ts";
import { join } from "../../storage/disk/layout.ts";
import type { WriteAheadLog } from "../../storage/index.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import type { StampInput } from "../../storage/types.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { grouped } from "../numbers.ts";
import { printObject } from "../output.ts";
import { say } from "../terminal.ts";
import { noBackup } from "./backup.ts";
import { parseUntil } from "../read-position.ts";

export const restore = defineCommand({
  details:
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
    "keep-all": {
      type: "boolean",
      describe: "Turn retention.ms and retention.bytes off, so that the nodes delete nothing",
    },
  },
  examples: [
    ["restore /mnt/backup/orders --data-dir data", "then `balsa cluster up`"],
    ["restore /mnt/backup/orders --data-dir data --to 48211", "without that record and later ones"],
    ["restore /mnt/backup/orders --data-dir data --to @2026-01-31T12:00:00Z", "as it was then"],
  ],
  async run({ folder, dataDir, nodes, backup: id, to, keepAll, writeOut }) {
    const { backups } = await listBackups(nodeFileSystem, folder);
    if (backups.length === 0) throw noBackup(folder);
    const backup = choose(backups, id, to);
    const retention = new Retention(keepAll);
    const directories = nodes.map((nodeId) => ({ nodeId, path: join(dataDir, nodeId) }));
    const { clusterId, end } = await restoreBackup({
      fileSystem: nodeFileSystem,
      folder,
      backup,
      to,
      nodes: directories,
      random: systemRandom,
      async addEntries(log, checkpoints) {
        const origin = { voters: [], clusterVersion: backup.clusterVersion };
        const image = await deriveImage(log, checkpoints, origin, log.tail.last.index);
        return [
          ...newMembers(image, nodes),
          ...trimToStart(log, image),
          ...retention.entriesFor(log, image),
        ];
      },
    });
    if (retention.warning !== undefined) say(retention.warning);
    if (to !== undefined && "offset" in to && end.offset < Math.min(to.offset, backup.end.offset))
      say(`offset ${to.offset} lies within a batch, which is left out as a whole`);
    const paths = directories.map(({ path }) => path);
    const made = { backup: backup.id, clusterId, nextOffset: end.offset, directories: paths };
    const text =
      `restored the log up to offset ${grouped(end.offset)} from backup ${backup.id}\n` +
      `new cluster ${clusterId}: ${paths.join(", ")}\n` +
      "next: start the nodes";
    await printObject(writeOut, made, text);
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
): Backup {
  const newest = backups.at(-1) as Backup;
  if (id !== undefined) {
    const found = backups.find((backup) => backup.id === id);
    if (found !== undefined) return found;
    throw invalidValue("--backup", `there is no backup ${id}`, `the newest one is ${newest.id}`);
  }
  if (to === undefined) return newest;
  const reaches = ({ start }: Backup) =>
    "offset" in to ? start.offset <= to.offset : start.timestamp <= to.timestamp;
  return backups.findLast(reaches) ?? newest;
}

const WITHOUT_RECORDS = { recordCount: 0, producer: undefined } as const;

/** The log may name members of the old cluster; then its last entry names those of the new one. */
function newMembers(
  { configuration }: StateImage,
  voters: readonly string[],
): readonly StampInput[] {
  if (configuration === undefined) return [];
  return [{ ...WITHOUT_RECORDS, type: "config", payload: encodeMembers({ voters }) }];
}

/**
 * A log with remote storage names objects of the old cluster. Those before its start may be deleted
 * by now, by an entry that the backup does not have.
 */
function trimToStart(log: WriteAheadLog, { remote }: StateImage): readonly StampInput[] {
  if (remote === undefined) return [];
  const payload = encodeControl({ control: "trim", logStartOffset: log.logStartOffset });
  return [{ ...WITHOUT_RECORDS, type: "control", payload }];
}

/** Records that are older than the log's settings allow are deleted soon after the start. */
class Retention {
  readonly #keepAll: boolean;
  warning: string | undefined;

  constructor(keepAll: boolean) {
    this.#keepAll = keepAll;
  }

  entriesFor(log: WriteAheadLog, { settings }: StateImage): readonly StampInput[] {
    if (settings === undefined) return [];
    if (this.#keepAll) {
      const unlimited = { ...settings, retentionMs: undefined, retentionBytes: undefined };
      const payload = encodeControl({ control: "settings", settings: unlimited });
      return [{ ...WITHOUT_RECORDS, type: "control", payload }];
    }
    const { retentionMs = Number.POSITIVE_INFINITY } = settings;
    const expired = log
      .segments()
      .filter(({ lastTimestamp }) => lastTimestamp + retentionMs < Date.now());
    const bytes = expired.reduce((sum, segment) => sum + segment.bytes, 0);
    if (bytes > 0)
      this.warning =
        `${megabytes(bytes)} of the log are older than retention.ms (${ageText(retentionMs)}): ` +
        "the nodes delete them soon after the start; restore with --keep-all to keep them";
    return [];
  }
}
