import { withLogFlag } from "../../common/log-hints.ts";
import { printable } from "../../common/text/printable.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { defineCommand } from "../command.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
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
    "if it finds another queue or group there, or if that log is compacted or has a key index.",
  positionals: { queue: { required: true, describe: "Name of the queue" } },
  flags: {
    from: { describe: "Skip the letters before this offset or @time, also in later runs" },
    "dead-letters": { describe: "Read only this log of letters, such as a restored one" },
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
    await withLog(args, async (log) => {
      const queue = await log.admin.describeQueue(name, { maxJobs: 1 });
      const source = queue.source ?? log.name;

      let result = await log.admin.redriveQueue(name, { from, deadLetters, dryRun: true });
      const { effects, overwrites: overwrite } = result;
      for (const effect of effects) say(`warning: ${printable(effect)}`);

      if (!dryRun && result.redriven > 0) {
        const question = `append ${pluralize(result.redriven, "job")} to the log ${source}?`;
        if (overwrite && !args.yes) {
          await confirm(question, "nothing was sent back", "--yes sends without a question");
        }
        result = await log.admin.redriveQueue(name, { from, deadLetters, overwrite });
      }

      const { missingLogs, redriven, skipped } = result;
      const text =
        `${dryRun ? "would send" : "sent"} ${pluralize(redriven, "dead letter")} ` +
        `of ${printable(name)} back to the log ${source}` +
        (skipped === 0 ? "" : `; skipped ${pluralize(skipped, "earlier letter")}`);
      await printObject(
        args.writeOut,
        { queue: name, dryRun, ...result, effects, overwrites: overwrite },
        text,
      );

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
