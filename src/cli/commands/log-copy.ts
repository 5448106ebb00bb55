import { LogError } from "../../common/errors.ts";
import { unknownLog } from "../../common/log-errors.ts";
import { checkTopicName, cipherOf, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionsOf } from "../../common/partition-name.ts";
import { parsePath } from "../../common/text/quantity.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { logNameIn } from "../arguments/log-flag.ts";
import { defineCommand } from "../command.ts";
import { clusterFlags } from "../connection/cluster-client.ts";
import { askLog, askLogs } from "../connection/cluster-logs.ts";
import { withPrivateFolder } from "../directories/private-folder.ts";

export const withoutReadersFlag = {
  type: "boolean",
  describe: "Leave the log's groups and queues out of the new log",
} as const;

export const copy = defineCommand({
  details:
    "The copy has the same offsets, times, keys, headers, settings and partitions, and the same\n" +
    "positions of its groups and queues. It appears whole or not at all, and both logs then go\n" +
    "their own ways. The files pass through this machine. An interrupted command can be repeated.",
  positionals: {
    log: {
      required: true,
      read: (text: string) => logNameIn("<log>", text),
      describe: "The log to copy, with all its partitions",
    },
    name: {
      required: true,
      read: (text: string) => logNameIn("<name>", text),
      describe: "The name of the copy",
    },
  },
  flags: {
    "temp-dir": {
      // Unlike /tmp, this folder is on a disk, and the log may be larger than the memory.
      default: "/var/tmp",
      read: parsePath,
      describe: "Where the files stay meanwhile, readable only by you",
    },
    "keep-all": {
      type: "boolean",
      describe: "Turn retention.ms and retention.bytes off in the copy",
    },
    "accept-loss": {
      type: "boolean",
      describe: "Copy even if retention at once deletes records that the original keeps",
    },
    "without-readers": withoutReadersFlag,
    "dry-run": {
      type: "boolean",
      describe: "Only list the readers, and check the name, the rights and the space",
    },
    ...clusterFlags,
  },
  examples: [["log copy orders orders-test --without-readers", "to try a program on real records"]],
  async run(args) {
    const { acceptLoss, dryRun, keepAll, withoutReaders } = args;
    const [log, name] = [checkTopicName(args.log), checkTopicName(args.name)];
    refuseDefaultLog(log);
    const { printAdded, withRunningCluster } = await import("../added-log.ts");
    const { rolledSources } = await import("../backup-sources.ts");
    const { copyOneLog } = await import("../../backups/one-log/copy-one-log.ts");

    const added = await withRunningCluster(args, async (options, access) => {
      await askLog(args, log);
      const { logs } = await askLogs(args, "linearizable");
      const [first, ...others] = partitionsOf(logs, log).map((one) => {
        return { id: one.id, name: one.name, ...cipherOf(one) };
      });
      if (first === undefined) throw unknownLog(log, undefined);

      const purpose = `${options.cluster.clusterId} ${name}`;
      return withPrivateFolder(args.tempDir, "balsa-copy", purpose, (folder) =>
        copyOneLog({
          ...options,
          name,
          keepAll,
          acceptLoss,
          withoutReaders,
          dryRun,
          fileSystem: nodeFileSystem,
          folder,
          partitions: [first, ...others],
          sourcesOf: (partition) => rolledSources(access, partition),
        }),
      );
    });
    await printAdded(args, name, added, { verb: "copy", done: "copied", what: log });
  },
});

/** @throws LogError if this is the name of the default log */
export function refuseDefaultLog(log: string): void {
  if (log !== DEFAULT_LOG_NAME) return;
  throw new LogError(
    "INVALID_ARGUMENT",
    "the default log cannot become another log, because it has the list of logs and the members",
    { hint: "`balsa restore FOLDER --data-dir DIR` makes a new cluster that has it" },
  );
}
