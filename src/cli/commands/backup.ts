import type { Client } from "../../client/index.ts";
import { sizeText } from "../../common/text/event-text.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME, type NamedLog } from "../../common/log-id.ts";
import { urlProblem } from "../../common/url-as-path.ts";
import { parseDurationMs } from "../../common/text/quantity.ts";
import { historiesOf, SEPARATE_HISTORIES, whyNoNewest } from "../../backups/restore/histories.ts";
import { planPruning, pruneBackups } from "../../backups/restore/prune-backups.ts";
import { faultsOf } from "../../backups/restore/verify-backup.ts";
import { hideFromGit } from "../../server/git-ignore.ts";
import {
  type Backup,
  BACKUP_PATTERNS,
  type BackupLog,
  backupPath,
  filesOf,
  listBackups,
  logsOf,
  missingTexts,
  storedPath,
} from "../../storage/backup/backup-folder.ts";
import { createBackup } from "../../backups/create-backup.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { BackupProgress } from "../backup-progress.ts";
import {
  type ClusterArguments,
  clusterFlags,
  leaderOf,
  withClient,
} from "../connection/cluster-client.ts";
import { localNodeNames, resolveEndpoints } from "../connection/endpoints.ts";
import { badUsage, defineCommand, integer } from "../command.ts";
import { corruptionFound, EXIT, Failure, invalidValue } from "../failure.ts";
import { pluralize } from "../output/numbers.ts";
import { printConclusion, printObject, printRows, printVerdicts } from "../output/output.ts";
import { say } from "../output/terminal.ts";

export const folderFlag = {
  required: true,
  read: parseFolder,
  describe: "The folder with the backups of this cluster: /mnt/backup/orders",
} as const;

/** @throws Failure if the text is a URL instead of a local folder */
function parseFolder(text: string): string {
  const problem = urlProblem(text);
  if (problem === undefined) return text;
  throw invalidValue(
    "<folder>",
    problem,
    "back up into a local folder and copy that, as in `balsa backup create backups && " +
      "aws s3 sync backups s3://bucket/x`; copy it back to verify or restore it",
  );
}

const MISSING_HINT =
  "`balsa check` says what is wrong with a log, and " +
  "`balsa verify DIR --remote-storage-location LOCATION` names its lost objects; " +
  "until a backup has it again, a restore takes it from an older backup";

export const create = defineCommand({
  details:
    "Copies every log: it ends the active segment, and copies the sealed ones. Appends go on.\n" +
    "Files have mode 0600. After an interrupted run the next one copies only what is missing.\n" +
    "If a log cannot be copied, the others still are, and the exit code is 8.",
  positionals: { folder: folderFlag },
  flags: {
    "from-node": {
      complete: localNodeNames,
      describe: "Copy from this node (default: a follower that is up to date)",
    },
    ...clusterFlags,
  },
  examples: [["backup create /mnt/backup/orders", "every night, from cron"]],
  async run(args) {
    const backup = await withClient(args, (client) => backUp(client, args));
    if (backup === undefined) {
      throw new Failure(EXIT.error, "INVALID_ARGUMENT", "the log holds no record yet");
    }

    const summary = summaryOf(backup);
    const { id, files, bytes, newBytes } = summary;
    const size = `${sizeText(bytes)}, ${sizeText(newBytes)} of it new`;
    const logs = logsOf(backup);
    const head = `${id}: ${pluralize(files, "file")}`;
    const lines =
      backup.logs === undefined
        ? [`${head}, the log ${rangeText(backup)}: ${size}`]
        : [
            `${head}, ${pluralize(logs.length, "log")}: ${size}`,
            ...logs.map((log) => `${log.name ?? DEFAULT_LOG_NAME}: ${rangeText(log)}`),
            ...(backup.missing ?? []).map(({ name }) => `${name}: NOT COPIED`),
          ];
    await printObject(args.writeOut, summary, lines.join("\n  "));

    const missing = missingTexts(backup);
    for (const text of missing.slice(1)) say(text);
    if (missing.length > 0) throw corruptionFound("incomplete", missing, MISSING_HINT);
  },
});

async function backUp(
  client: Client,
  args: ClusterArguments & { readonly folder: string; readonly fromNode: string | undefined },
): Promise<Backup | undefined> {
  const { NodeConnections } = await import("../../wire/grpc/calls.ts");
  const { logsToCopy } = await import("../backup-sources.ts");

  using connections = new NodeConnections(await args.connection.access());
  const notes: string[] = [];
  try {
    // The backup must have every log that was created before this time.
    const wallMs = Date.now();
    const listed = await logsToCopy({ client, connections, args, wanted: args.fromNode }, notes);

    const nodes = await args.connection.askStatus(
      await resolveEndpoints(args.endpoints),
      args.timeout,
    );
    // A corrupt default log has no leader.
    const node = leaderOf(nodes) ?? nodes.find(({ clusterId }) => clusterId === client.clusterId);
    if (node === undefined) throw new LogError("NO_QUORUM", "no node leads", { hint: "try again" });

    const { clusterId, clusterVersion } = node;
    const prepared = () => hideFromGit(args.folder, BACKUP_PATTERNS);
    const place = { fileSystem: nodeFileSystem, folder: args.folder, prepared };
    using progress = new BackupProgress(process.stderr, listed.logs.length);
    return await createBackup({
      ...place,
      ...listed,
      clusterId,
      clusterVersion,
      wallMs,
      notes,
      onProgress: (copied) => progress.show(copied),
    });
  } finally {
    for (const note of notes) say(note);
  }
}

/** Returns a text such as `up to offset 40000, copied from n2`. */
function rangeText({ end, nodeId }: BackupLog): string {
  return `up to offset ${end.offset}, copied from ${nodeId}`;
}

/** Replaces the list of a log's files, which may be long, with their count and total size. */
function countsOf({ files, logStartOffset: _, ...rest }: BackupLog & Partial<NamedLog>) {
  return { ...rest, files: files.length, bytes: files.reduce((sum, one) => sum + one.bytes, 0) };
}

/**
 * Summarizes a backup. The counts cover all logs, but the positions refer to the default log. A
 * file that a log shares with its copy is stored once, and so counts once.
 */
function summaryOf(backup: Backup) {
  const all = logsOf(backup).map(countsOf);
  const sizes = new Map(filesOf(backup).map((file) => [storedPath(".", file), file.bytes]));
  const bytes = sizes.values().reduce((sum, one) => sum + one, 0);
  const totals = {
    files: sizes.size,
    bytes,
    newBytes: all.reduce((sum, log) => sum + log.newBytes, 0),
  };
  const { logStartOffset: _, deleted: _deleted, clusterTime: _time, ...shown } = backup;
  return { ...shown, ...totals, logs: backup.logs && all };
}

type Row = ReturnType<typeof countsOf>;

function lastRecordText({ lastRecordAt }: Row): string {
  if (lastRecordAt === undefined) return "unknown";
  return lastRecordAt === null ? "none" : new Date(lastRecordAt).toISOString();
}

export const list = defineCommand({
  details:
    "A restore can end anywhere between FROM and TO: what lies before FROM is compacted, or was\n" +
    "deleted before the backup was made. Only `balsa backup verify FOLDER` checks the contents.",
  positionals: { folder: folderFlag },
  examples: [["backup list /mnt/backup/orders", "oldest first"]],
  async run({ folder, writeOut }) {
    const { backups, corrupt } = await listBackups(nodeFileSystem, folder);
    const summaries = backups.map(summaryOf);

    // JSON has one object for each backup, whereas a table has one row for each log of a backup.
    const isJson = writeOut === "json" || writeOut === "ndjson";
    const rows: readonly Row[] = isJson
      ? summaries
      : summaries.flatMap((one) => (one.logs ?? [one]).map((log) => ({ ...log, id: one.id })));
    const hasLogs = backups.some(({ logs }) => logs !== undefined);
    await printRows(writeOut, rows, [
      { header: "BACKUP", value: ({ id }) => id ?? "" },
      ...(hasLogs
        ? [{ header: "LOG", mayBeLong: true, value: ({ name }: Row) => name ?? DEFAULT_LOG_NAME }]
        : []),
      { header: "FROM", align: "right", value: ({ start }) => start.offset },
      { header: "TO", align: "right", value: ({ end }) => end.offset },
      { header: "LAST RECORD", value: lastRecordText },
      { header: "FILES", align: "right", value: ({ files }) => files },
      { header: "BYTES", align: "right", value: ({ bytes }) => bytes },
      { header: "NEW", align: "right", value: ({ newBytes }) => newBytes },
      { header: "NODE", value: ({ nodeId }) => nodeId },
    ]);

    for (const { path, what } of corrupt) say(`${path}: ${what}`);
    for (const text of backups.flatMap(missingTexts)) say(text);
    await warnOfHistories(folder, backups);
  },
});

async function warnOfHistories(folder: string, backups: readonly Backup[]): Promise<void> {
  const histories = await historiesOf({ fileSystem: nodeFileSystem, folder }, backups);
  const why = whyNoNewest(folder, histories);
  if (why === undefined) return;
  say(`warning: ${why}; next: ${SEPARATE_HISTORIES}`);
  for (const [at, history] of histories.entries()) {
    say(`history ${at + 1}: ${history.map(({ id }) => id).join(", ")}`);
  }
}

export const verify = defineCommand({
  details:
    "Exit code 8 when anything is corrupt or missing; the message names the file or offsets.",
  positionals: { folder: folderFlag },
  examples: [["backup verify /mnt/backup/orders", "every week, from cron"]],
  async run({ folder, writeOut }) {
    const { backups, corrupt } = await listBackups(nodeFileSystem, folder);

    const place = { fileSystem: nodeFileSystem, folder, verified: new Map() };
    const check = async (id: string) => {
      const backup = backups.find((one) => one.id === id) as Backup;
      const damage = (await faultsOf(place, backup)).join("; ") || undefined;
      return { ...summaryOf(backup), ok: damage === undefined, damage };
    };

    const ids = backups.map(({ id }) => id);
    const verdicts = await printVerdicts(
      writeOut,
      ids,
      check,
      ({ id, ok, damage, files, bytes }) =>
        ok ? `${id}: ok: ${pluralize(files, "file")}, ${sizeText(bytes)}\n` : `${id}: ${damage}\n`,
    );
    await warnOfHistories(folder, backups);

    const found = verdicts.flatMap(({ damage }) => damage ?? []);
    const all = [...corrupt.map(({ path, what }) => `${path}: ${what}`), ...found];
    const last = verdicts.findLast(({ ok }) => !ok);
    const hint =
      last &&
      `once a newer backup is ok, delete ${backupPath(folder, last.id)}, or prune it; ` +
        "records that only the deleted backups have are then lost";
    const lacksLog = backups.some(({ missing }) => missing !== undefined);
    if (all.length > 0) throw corruptionFound(lacksLog ? "incomplete" : "corrupt", all, hint);
    if (ids.length === 0) throw noBackup(folder);
    if (ids.length > 1) await printConclusion(writeOut, "verdict: ok");
  },
});

/**
 * Returns the error for a folder that exists but has no backup. Probably the path is mistyped, or a
 * disk is not mounted.
 */
export function noBackup(folder: string): Failure {
  return new Failure(
    EXIT.error,
    "INVALID_ARGUMENT",
    `${folder} has no backup`,
    `\`balsa backup create ${folder}\` makes one`,
  );
}

export const prune = defineCommand({
  details:
    "A backup stays if --keep or --keep-for covers it. The newest one always stays.\n" +
    "Those that stay are verified. If one is corrupt or incomplete, the last good one stays, too.",
  positionals: { folder: folderFlag },
  flags: {
    keep: { read: integer(1), describe: "Keep this many of the newest backups" },
    "keep-for": { read: parseDurationMs, describe: "Keep backups that are younger: 30d" },
    "dry-run": { type: "boolean", describe: "Show what would be deleted, and delete nothing" },
  },
  examples: [
    ["backup prune /mnt/backup/orders --keep 7", "the last seven"],
    ["backup prune /mnt/backup/orders --keep-for 30d", "those of the last 30 days"],
  ],
  async run({ folder, keep, keepFor, dryRun, writeOut }) {
    if (keep === undefined && keepFor === undefined) {
      throw badUsage(
        "say what to keep: --keep 7, --keep-for 30d",
        "see `balsa backup prune --help`",
      );
    }

    const sinceMs = keepFor === undefined ? Number.POSITIVE_INFINITY : Date.now() - keepFor;
    const keptOf = (backups: readonly Backup[]) => {
      const newest = backups.slice(-(keep ?? 1));
      return backups.filter((backup) => newest.includes(backup) || backup.madeAt >= sinceMs);
    };

    const notes: string[] = [];
    const { backups, files, bytes } = dryRun
      ? await planPruning(nodeFileSystem, folder, keptOf, notes)
      : await pruneBackups(nodeFileSystem, folder, keptOf, notes);
    for (const note of notes) say(note);

    const ids = backups.map(({ id }) => id);
    const what = `${pluralize(ids.length, "backup")} and ${pluralize(files, "file")}`;
    const text = `${dryRun ? "would delete" : "deleted"} ${what}, ${sizeText(bytes)}`;
    await printObject(writeOut, { backups: ids, files, bytes }, [text, ...ids].join("\n  "));
  },
});
