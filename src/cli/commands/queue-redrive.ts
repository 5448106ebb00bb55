import type { Client, Log, QueueInfo } from "../../client/index.ts";
import { overwritingText } from "../../client/queues/queue-redrive.ts";
import { joinNames } from "../../common/text/event-text.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import { isSamePartition, partitionOf } from "../../common/partition-name.ts";
import { nameOfPosition } from "../../common/position-of-partition.ts";
import { printable } from "../../common/text/printable.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { defineCommand } from "../command.ts";
import { type LogCommandArguments, logFlags, withLog } from "../connection/cluster-logs.ts";
import { askAllReaders, type Reader, readerText } from "../connection/log-readers.ts";
import { pluralize } from "../output/numbers.ts";
import { printObject } from "../output/output.ts";
import { confirm, say } from "../output/terminal.ts";
import { adviceOn } from "../queues/queue-text.ts";
import { parseFrom } from "../records/read-position.ts";

export const redrive = defineCommand({
  details:
    "Appends the queue's dead letters to the log of its jobs, as new jobs. Each letter is sent\n" +
    "once, even if you interrupt or repeat the command. The letters stay in their log.\n" +
    "Every reader of the jobs' log gets these records a second time, so the command asks first\n" +
    "if it finds another queue or group there, or if that log is compacted.",
  positionals: { queue: { required: true, describe: "Name of the queue" } },
  flags: {
    from: { describe: "Skip the letters before this offset or @time, also in later runs" },
    "dead-letters": { describe: "A restored log that replaces the deleted log of the letters" },
    "dry-run": { type: "boolean", describe: "Only count the letters" },
    yes: { alias: "y", type: "boolean", describe: "Do not ask" },
    ...logFlags,
  },
  examples: [
    ["queue redrive send", "all letters that were not sent back yet"],
    ["queue redrive send --from @2026-01-31T12:00:00Z", "only those of the latest outage"],
  ],
  async run(args) {
    const { deadLetters, dryRun, queue: name } = args;
    const from = args.from === undefined ? undefined : parseFrom("--from", args.from);
    await withLog(args, async (log, client) => {
      const queue = await log.admin.describeQueue(name, { maxJobs: 1 });
      const source = queue.source ?? log.name;

      let result = await log.admin.redriveQueue(name, { from, deadLetters, dryRun: true });
      const effects = result.redriven === 0 ? [] : await otherReaders(client, log, queue, args);
      if (result.overwrites) effects.push(overwritingText(source));
      for (const effect of effects) say(`warning: ${effect}`);

      // Even without a letter to send, the queue is to remember a restored log.
      if (!dryRun && (result.redriven > 0 || deadLetters !== undefined)) {
        const question = `append ${pluralize(result.redriven, "job")} to the log ${source}?`;
        if (effects.length > 0 && !args.yes) {
          await confirm(question, "nothing was sent back", "--yes sends without a question");
        }
        result = await log.admin.redriveQueue(name, {
          from,
          deadLetters,
          overwrite: result.overwrites,
        });
      }

      const { missingLogs, redriven, skipped } = result;
      const text =
        `${dryRun ? "would send" : "sent"} ${pluralize(redriven, "dead letter")} ` +
        `of ${printable(name)} back to the log ${source}` +
        (skipped === 0 ? "" : `; skipped ${pluralize(skipped, "earlier letter")}`);
      await printObject(args.writeOut, { queue: name, dryRun, ...result }, text);

      if (missingLogs > 0 && deadLetters === undefined) {
        const logs = pluralize(missingLogs, "deleted or hidden log");
        say(`warning: left out ${logs} of dead letters; --dead-letters names a restored one`);
      }
      for (const advice of adviceOn(queue)) {
        say(withLogFlag(`balsa: queue ${printable(name)}: ${advice}`, givenLog(args)));
      }
    });
  },
});

/**
 * Returns warnings about the other readers of the log of jobs, which also receive the dead letters
 * (copies of jobs that failed for good) that are appended to it.
 */
async function otherReaders(
  client: Client,
  log: Log,
  queue: QueueInfo,
  args: LogCommandArguments,
): Promise<string[]> {
  const source = queue.source || log.name;
  const { topic } = partitionOf(source);
  const names = queue.partitions?.map(({ partition }) => `${topic}@${partition}`) ?? [source];
  const sourceIds = await Promise.all(
    names.map(async (name) => {
      const partition = client.log(name);
      // A handle learns the id of its log with its first call.
      await partition.admin.settings();
      return partition.id ?? DEFAULT_LOG.id;
    }),
  );

  const isItself = (one: Reader): boolean =>
    one.kind === "queue" &&
    (queue.partitions ?? [{ log: log.name, partition: 0 }]).some(
      (row) =>
        isSamePartition(row.log, one.log.name) &&
        nameOfPosition(one.name ?? "", row.partition) === queue.name,
    );

  const effects: string[] = [];
  const others = (await askAllReaders(args, (gap) => effects.push(gap))).filter(
    (one) => sourceIds.some((id) => id === one.sourceId) && !isItself(one),
  );
  if (others.length > 0) {
    effects.push(`${joinNames(others.map(readerText))} will get these records again`);
  }
  return effects;
}
