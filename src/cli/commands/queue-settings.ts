import type { QueueRate } from "../../client/index.ts";
import { nameInCommand, withLogFlag } from "../../common/log-hints.ts";
import { printable } from "../../common/text/printable.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { badUsage, defineCommand, helpHint, integer } from "../command.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { printObject } from "../output/output.ts";
import { parseRate, rateText } from "../queues/rate.ts";

const queue = { required: true, describe: "Name of the queue" } as const;

export const pause = defineCommand({
  details:
    "The running jobs finish, and the workers stay connected. Producers can still append, and\n" +
    "retention still applies. The pause lasts through restarts, until you resume the queue.",
  positionals: { queue },
  flags: logFlags,
  examples: [["queue pause send", "while the mail server is down"]],
  async run(args) {
    await withLog(args, ({ admin }) => admin.pauseQueue(args.queue));
    const undo = withLogFlag(`\`balsa queue resume ${nameInCommand(args.queue)}\``, givenLog(args));
    const text = `paused the queue ${printable(args.queue)}: no further job starts until ${undo}`;
    await printObject(args.writeOut, { queue: args.queue, paused: true }, text);
  },
});

export const resume = defineCommand({
  details: "A queue that is not paused stays as it is.",
  positionals: { queue },
  flags: logFlags,
  examples: [["queue resume send", "jobs start again"]],
  async run(args) {
    await withLog(args, ({ admin }) => admin.resumeQueue(args.queue));
    const text = `resumed the queue ${printable(args.queue)}`;
    await printObject(args.writeOut, { queue: args.queue, paused: false }, text);
  },
});

export const set = defineCommand({
  details:
    "The change applies at once, and the workers keep running. A smaller window closes no job.\n" +
    "The rate counts the attempts of all workers together.",
  positionals: { queue },
  flags: {
    window: { read: integer(1), describe: "The most jobs that can be open at once" },
    rate: {
      read: parseRate,
      describe: "The most jobs that start in a time: 10/s, 500/15m, or off",
    },
    ...logFlags,
  },
  examples: [
    ["queue set send --window 250000", "room for many jobs that wait"],
    ["queue set send --rate 10/s", "at most ten jobs a second"],
    ["queue set send --rate off", "no limit"],
  ],
  async run(args) {
    const { window } = args;
    const rate: QueueRate | null | undefined = args.rate === "off" ? null : args.rate;
    if (window === undefined && rate === undefined) {
      throw badUsage("say what to change: --window or --rate", helpHint(["queue", "set"]));
    }
    await withLog(args, ({ admin }) => admin.changeQueue(args.queue, { window, rate }));
    const changes: string[] = [];
    if (window !== undefined) changes.push(`a window of ${formatCount(window)}`);
    if (rate !== undefined) {
      changes.push(rate === null ? "no rate limit" : `a rate limit of ${rateText(rate)}`);
    }
    const text = `the queue ${printable(args.queue)} has ${changes.join(" and ")}`;
    await printObject(args.writeOut, { queue: args.queue, window, rate }, text);
  },
});
