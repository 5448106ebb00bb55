import type { Mutant } from "../mutant.ts";

const SOURCE = "Balsa 0.4.0";
const COVERAGE_TEST = "test/backups/restore/coverage.simulated.test.ts";
const MANY_LOGS_TEST = "test/backups/restore/many-logs.simulated.test.ts";

/** Bugs in which a backup or a restore claims more than it has. */
export const BACKUP_BUGS: readonly Mutant[] = [
  {
    name: "unread-manifest-is-absent",
    title: "a backup takes an unreadable manifest for a log without compaction",
    source: SOURCE,
    breaks: "The backup lacks all compacted records.",
    edits: [
      {
        file: "storage/backup/copy-log.ts",
        find: "if (gap !== undefined) throw",
        replace: 'if (gap === "") throw',
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "backup-ends-before-roll",
    title: "a backup ends wherever the sealed segments of its node end",
    source: SOURCE,
    breaks: "The backup lacks the newest records.",
    edits: [
      {
        file: "storage/backup/copy-log.ts",
        find: "if (next < rolledAt)",
        replace: "if (next < 0)",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "stored-file-is-trusted",
    title: "a backup reuses a stored file whose contents are corrupt",
    source: SOURCE,
    breaks: "No new backup can be restored.",
    edits: [
      {
        file: "storage/backup/copy-log.ts",
        find: "(await whyUnusable(fileSystem, path, file)) === undefined",
        replace: '(await whyUnusable(fileSystem, path, file)) !== "the file is absent"',
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "default-log-seems-empty",
    title: "a default log without a sealed segment counts as copied",
    source: SOURCE,
    breaks: "The backup does not name the log that it lacks.",
    edits: [
      {
        file: "backups/create-backup.ts",
        find: "undefined && options.logs.length > 1",
        replace: "undefined && options.logs.length < 1",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "compacted-copy-begins-at-zero",
    title: "a restore ignores a trim of the compacted files",
    source: SOURCE,
    breaks: "Keys are missing, and the plan does not say so.",
    edits: [
      {
        file: "storage/backup/coverage.ts",
        find: "compacted: manifest",
        replace: "compacted: manifest && { ...manifest, logStartOffset: 0 }",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "old-backup-is-complete",
    title: "a backup counts as complete wherever it begins",
    source: SOURCE,
    breaks: "An incomplete backup passes the verification.",
    edits: [
      {
        file: "backups/restore/verify-backup.ts",
        find: "movesRecords ? state.logStartOffset : first",
        replace: "movesRecords ? Math.max(state.logStartOffset, first) : first",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "corrupt-beginning-is-trimmed",
    title: "a restore takes a corrupt older backup for one without the records",
    source: SOURCE,
    breaks: "The restore succeeds, and blames retention.",
    edits: [
      {
        file: "backups/restore/best-copy.ts",
        find: "fault ??= message;",
        replace: "void message;",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "prune-trusts-newest",
    title: "pruning does not verify the backups that it keeps",
    source: SOURCE,
    breaks: "The last complete backup is deleted.",
    edits: [
      {
        file: "backups/restore/prune-backups.ts",
        find: "(await faultOfCopy(this.#place, { backup, log }, this.#found))",
        replace: '(await faultOfCopy(this.#place, { backup, log }, this.#found)) === ""',
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "backup-begins-before-gap",
    title: "a backup begins with a remote segment whose successors are deleted",
    source: SOURCE,
    breaks: "A healthy log cannot be backed up.",
    edits: [
      {
        file: "storage/backup/copy-log.ts",
        find: "slice(beforeGap + 1)",
        replace: "slice(Math.min(0, beforeGap + 1))",
      },
    ],
    test: COVERAGE_TEST,
  },
  {
    name: "quiet-catalogue-is-current",
    title: "a restore trusts the catalogue of an older backup of a quiet default log",
    breaks: "A log that had records is restored empty, as if it were younger.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: " && main.isQuiet !== true;",
        replace: ";",
      },
    ],
    source: SOURCE,
    test: MANY_LOGS_TEST,
  },
  {
    name: "topic-takes-later-settings",
    title: "a restore gives a topic the settings from after the restore time",
    breaks: "Retention deletes the restored records.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "timely.length > 0",
        replace: "timely.length < 0",
      },
    ],
    source: SOURCE,
    test: MANY_LOGS_TEST,
  },
  {
    name: "offset-keeps-later-trim",
    title: "a restore to an offset prefers a backup that begins there",
    breaks: "Trimmed keys are missing, although an older backup has them.",
    edits: [
      {
        file: "backups/restore/best-copy.ts",
        find: "start.offset < to.offset &&",
        replace: "start.offset <= to.offset &&",
      },
    ],
    source: SOURCE,
    test: MANY_LOGS_TEST,
  },
  {
    name: "compacted-records-expire-unannounced",
    title: "a restore's warning about retention ignores the compacted files",
    source: SOURCE,
    breaks: "The nodes delete the restored records without a warning.",
    edits: [
      {
        file: "backups/restore/added-entries.ts",
        find: "bytes += file.bytes;",
        replace: "bytes += 0;",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "clock-orders-backups",
    title: "only their ids order the backups of a quiet default log",
    breaks: "After a wrong clock, prune deletes the newest backup.",
    edits: [
      {
        file: "storage/backup/backup-folder.ts",
        find: "logs.every(isShortest)",
        replace: "logs.slice(0, 0).every(isShortest)",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "prune-mixes-clusters",
    title: "prune compares the backups of two clusters",
    breaks: "The last backup of a cluster is deleted.",
    edits: [
      {
        file: "backups/restore/histories.ts",
        find: "backup.clusterId !== history.clusterId",
        replace: 'backup.clusterId === ""',
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "later-copy-vouches-for-itself",
    title: "a restore compares a later copy with itself",
    breaks: "Keys that were trimmed after the restore point are not named.",
    edits: [
      {
        file: "backups/restore/best-copy.ts",
        find: "closest.isLater ? undefined : closest",
        replace: "closest",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "backup-copies-old-leader",
    title: "a backup falls back on a node that leads on an old copy",
    breaks: "The backup has the records of another history.",
    edits: [
      {
        file: "cli/backup-sources.ts",
        find: 'node.role !== "leader"',
        replace: "true",
      },
    ],
    test: "test/cli/backup-sources.test.ts",
  },
  {
    source: SOURCE,
    name: "later-deletion-is-silent",
    title: "a restore trusts the deletions of a later default log",
    breaks: "A log of that time is neither restored nor named.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "else if (main.isLater)",
        replace: "else if (main.isYounger)",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "restore-trusts-backup-clock",
    title: "a restore believes the time of a backup",
    breaks: "Records between the backup and the restore point are not named.",
    edits: [
      {
        file: "backups/restore/best-copy.ts",
        find: "one.end.timestamp >= to.timestamp",
        replace: "one.end.timestamp >= 0",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "omitted-log-passes",
    title: "a backup is not compared with its catalogue",
    breaks: "Prune deletes the last copy of a log.",
    edits: [
      {
        file: "backups/restore/omitted-logs.ts",
        find: "last.logs.filter",
        replace: "EMPTY_CATALOGUE.logs.filter",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "omitted-log-looks-deleted",
    title: "a restore takes an omitted log for deleted",
    breaks: "A log that an older backup has is not restored.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "omitted.length === 0",
        replace: "omitted.length >= 0",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "backup-goes-back",
    title: "a cluster that was set back is backed up into its old folder",
    breaks: "Prune deletes the newest backup.",
    edits: [
      {
        file: "storage/backup/backup-folder.ts",
        find: "if (end.index < before.end.index) return false",
        replace: "if (end.index < before.end.index) return true",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "lagging-partition-sets-retention",
    title: "a restore to a time takes the settings of a partition that lags behind",
    breaks: "An outdated retention deletes restored records.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "return [first];",
        replace: "return usable.slice(-1);",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "restore-ignores-cluster-time",
    title: "a restore to a time during a backup trusts the clock that made the backup",
    breaks: "Missing records are not named.",
    edits: [
      {
        file: "backups/restore/best-copy.ts",
        find: "backup.clusterTime ?? backup.madeAt",
        replace: "backup.madeAt",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "verify-trusts-backup-clock",
    title: "verify takes an omitted log for younger than a backup whose clock was behind",
    breaks: "An incomplete backup passes.",
    edits: [
      {
        file: "backups/restore/verify-backup.ts",
        find: "backup.clusterTime",
        replace: "backup.madeAt",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "backup-of-other-history",
    title: "a cluster that was set back and has grown again is backed up into its old folder",
    breaks: "Prune deletes the only copy of the lost records.",
    edits: [
      {
        file: "storage/backup/backup-folder.ts",
        find: "sha256 === last.sha256",
        replace: "sha256.length === last.sha256.length",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "last-partition-sets-retention",
    title: "a restore takes the settings of the partition that ends last",
    breaks: "An outdated retention deletes restored records.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "widestRetention(own, other)",
        replace: "widestRetention(own, own)",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "prune-deletes-newest-records",
    title: "prune deletes an incomplete backup that a restore would use",
    breaks: "The records after the last complete backup are lost.",
    edits: [
      {
        file: "backups/restore/prune-backups.ts",
        find: "found.push(...best.backups)",
        replace: "found.push()",
      },
    ],
    test: MANY_LOGS_TEST,
  },
  {
    source: SOURCE,
    name: "default-log-goes-back-silently",
    title: "the restore of a deleted log does not say that the default log goes back",
    breaks: "Groups and settings are outdated without a warning.",
    edits: [
      {
        file: "backups/restore/restore-plan.ts",
        find: "...lost]",
        replace: "...lost.slice(0, -1)]",
      },
    ],
    test: MANY_LOGS_TEST,
  },
];
