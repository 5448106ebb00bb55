import type { ConsumerGroup } from "../../client/index.ts";
import { logFlags, withLog } from "../cluster-logs.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { grouped } from "../numbers.ts";
import { type Column, printObject, printRows } from "../output.ts";
import { printable } from "../../common/printable.ts";
import { say } from "../terminal.ts";
import { parseFrom } from "../read-position.ts";

const groupPositional = { group: { required: true, describe: "Name of the group" } } as const;

const COLUMNS: readonly Column<ConsumerGroup>[] = [
  { header: "GROUP", value: ({ name }) => name ?? "(encrypted)" },
  { header: "NEXT OFFSET", align: "right", value: ({ nextOffset }) => grouped(nextOffset) },
  { header: "LAG", align: "right", value: ({ lag }) => grouped(lag) },
  { header: "LAST USED", value: ({ usedTimestamp }) => new Date(usedTimestamp).toISOString() },
];

export const list = defineCommand({
  details:
    "The log keeps the position of a consumer group, and one member at a time is active.\n" +
    "The lag is what the group has not committed yet, in records.",
  flags: logFlags,
  examples: [["group list", "position and lag of every group"]],
  async run(args) {
    const { groups } = await withLog(args, ({ admin }) => admin.names());
    await printRows(args.writeOut, groups, COLUMNS);
  },
});

export const describe = defineCommand({
  details: "Exit code 3 when the log has no such group.",
  positionals: groupPositional,
  flags: logFlags,
  examples: [["group describe billing", "its position, and how much is left"]],
  async run(args) {
    const { groups } = await withLog(args, ({ admin }) => admin.names());
    const found = groups.find(({ name }) => name === args.group);
    if (found === undefined)
      throw invalidValue("group", `the log has no group "${args.group}"`, "`balsa group list`");
    const { id, lag, nextOffset, usedTimestamp } = found;
    const lines = [
      `group        ${printable(args.group)}`,
      `next offset  ${nextOffset}`,
      `lag          ${lag}`,
      `last used    ${new Date(usedTimestamp).toISOString()}`,
      `id           ${id}`,
    ];
    await printObject(args.writeOut, found, lines.join("\n"));
  },
});

export const seek = defineCommand({
  details:
    "Its members begin again there. Records may be processed twice, or not at all: that is what\n" +
    "this command is for. A group that is new is made.",
  positionals: groupPositional,
  flags: {
    to: {
      required: true,
      describe: "The next record: start, end, N, -N (the last N) or @time, as for `balsa tail -o`",
    },
    ...logFlags,
  },
  examples: [
    ["group seek billing --to start", "process everything again"],
    ["group seek billing --to @2026-01-31", "from a day on"],
    ["group seek billing --to end", "skip all that is there"],
  ],
  async run(args) {
    const from = parseFrom("--to", args.to);
    await withLog(args, async (log) => {
      // Asked first, so that a failure does not hide a seek that has happened.
      const { highWatermark } = await log.offsets();
      const nextOffset = await log.admin.seekGroup(args.group, from);
      const name = printable(args.group);
      say(`${name} continues at offset ${nextOffset}`);
      const isOffset = typeof from === "object" && "offset" in from;
      if (isOffset && nextOffset > highWatermark)
        say(
          `warning: the log ends at offset ${highWatermark}, so ${name} will skip the next ` +
            `${grouped(nextOffset - highWatermark)} records. \`--to end\` skips none of them`,
        );
    });
  },
});

export const remove = defineCommand({
  details:
    "The log forgets the position. Members that are running make the group again, and begin\n" +
    "where a new group begins.",
  positionals: groupPositional,
  flags: logFlags,
  examples: [["group delete billing", "nobody needs it any more"]],
  async run(args) {
    await withLog(args, ({ admin }) => admin.forgetName("group", args.group));
    say(`deleted the group ${printable(args.group)}`);
  },
});
