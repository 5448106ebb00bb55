import type { Client, ConsumerGroup, Log } from "../../client/index.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { chosenLog } from "../arguments/log-flag.ts";
import { grouped } from "../output/numbers.ts";
import { type Column, printObject, printRows } from "../output/output.ts";
import { namingLog } from "../../common/log-hints.ts";
import { printable } from "../../common/printable.ts";
import { lagText, sourceText } from "../../wire/answers/group-position.ts";
import { say } from "../output/terminal.ts";
import { parseFrom } from "../records/read-position.ts";

const groupPositional = { group: { required: true, describe: "Name of the group" } } as const;

const COLUMNS: readonly Column<ConsumerGroup>[] = [
  { header: "GROUP", value: ({ name }) => name ?? "(encrypted)" },
  { header: "NEXT OFFSET", align: "right", value: ({ nextOffset }) => grouped(nextOffset) },
  { header: "LAG", align: "right", value: (group) => lagText(group, grouped) },
  { header: "LAST USED", value: ({ usedTimestamp }) => new Date(usedTimestamp).toISOString() },
];

const LOST =
  "were deleted before the group read them; `balsa group seek GROUP --to start` accepts the loss";

/** This column is shown only if a group reads another log than the one that stores it. */
const SOURCE: Column<ConsumerGroup> = { header: "SOURCE", value: sourceText };

export const list = defineCommand({
  details:
    "The log keeps the position of a consumer group, and one member at a time is active.\n" +
    "The lag is what the group has not committed yet, in records of the log that it reads.\n" +
    "Records that retention or a trim deleted before the group read them are shown as lost.",
  flags: logFlags,
  examples: [["group list", "position and lag of every group"]],
  async run(args) {
    const { groups } = await withLog(args, ({ admin }) => admin.names());
    const hasSources = groups.some(({ source }) => source !== undefined);
    await printRows(args.writeOut, groups, hasSources ? [...COLUMNS, SOURCE] : COLUMNS);
    if (groups.some(({ lost }) => lost !== undefined))
      say(namingLog(`balsa: lost records ${LOST}`, chosenLog(args)));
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
    const { lost, ...position } = found;
    const { id, nextOffset, source, stopped, usedTimestamp } = position;
    const why = "its source has lost records that it had passed: it needs `balsa group seek`";
    const lines = [
      `group        ${printable(args.group)}`,
      ...(source === undefined ? [] : [`source       ${sourceText(found)}`]),
      `next offset  ${nextOffset}`,
      `lag          ${stopped === true ? "-" : lagText(position)}`,
      ...(lost === undefined ? [] : [`lost         ${lost} ${namingLog(LOST, chosenLog(args))}`]),
      ...(stopped === true ? [`stopped      ${namingLog(why, chosenLog(args))}`] : []),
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
    source: { describe: "The log that a new group reads, if not the one that has the group" },
    ...logFlags,
  },
  examples: [
    ["group seek billing --to start", "process everything again"],
    ["group seek billing --to @2026-01-31", "from a day on"],
    ["group seek billing --to end", "skip all that is there"],
    ["group seek billing --log bills --source orders --to end", "a new group that reads orders"],
  ],
  async run(args) {
    const from = parseFrom("--to", args.to);
    await withLog(args, async (log, client) => {
      // Ask before the seek, so that a failure of this call cannot hide a successful seek.
      const isOffset = typeof from === "object" && "offset" in from;
      const highWatermark = isOffset ? await endOfSource(client, log, args) : Infinity;
      const nextOffset = await log.admin.seekGroup(args.group, from, { source: args.source });
      const name = printable(args.group);
      say(`${name} continues at offset ${nextOffset}`);
      if (nextOffset > highWatermark)
        say(
          `warning: the log ends at offset ${highWatermark}, so ${name} will skip the next ` +
            `${grouped(nextOffset - highWatermark)} records. \`--to end\` skips none of them`,
        );
    });
  },
});

/** Returns the high watermark of the log that the group reads. */
async function endOfSource(
  client: Client,
  log: Log,
  { group, source }: { readonly group: string; readonly source?: string | undefined },
): Promise<number> {
  // This call waits for a leader, which `admin.names()` does not.
  const own = await log.offsets();
  const name = source ?? (await log.admin.names()).groups.find((one) => one.name === group)?.source;
  // If the source is deleted or hidden, the seek itself reports the error.
  return (typeof name === "string" && name !== "" ? await client.log(name).offsets() : own)
    .highWatermark;
}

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
