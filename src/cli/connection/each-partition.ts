import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { topicOf } from "../../common/topics.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { reportOf } from "../failure.ts";
import { type OutputFormat, PartitionOutput } from "../output/output.ts";
import { say } from "../output/terminal.ts";
import { countPartitions, type LogCommandArguments } from "./cluster-logs.ts";

/** Returns the values of `--log` for each partition, if the command line means several. */
export async function severalPartitions(args: LogCommandArguments): Promise<readonly string[]> {
  const length = await countPartitions(args);
  const topic = topicOf(givenLog(args) ?? DEFAULT_LOG_NAME);
  if (length === 1) return [];
  return Array.from({ length }, (_, partition) => partitionName(topic, partition));
}

/**
 * Runs a command about one Raft group once for each partition that `--log` means. A partition that
 * fails is reported, and the others still run.
 */
export async function inEachPartition<
  Arguments extends LogCommandArguments & { readonly writeOut: OutputFormat },
>(args: Arguments, run: (args: Arguments) => Promise<void>): Promise<void> {
  const partitions = await severalPartitions(args);
  if (partitions.length === 0) return run(args);

  const output = new PartitionOutput(args.writeOut);
  for (const log of partitions) {
    await output
      .of(log, () => run({ ...args, log }))
      .catch((thrown: unknown) => {
        const { exitCode, hint, message } = reportOf(thrown);
        say(`balsa: ${log}: ${message}${hint ? `; ${withLogFlag(hint, log)}` : ""}`);
        process.exitCode = exitCode;
      });
  }
  await output.end();
}
