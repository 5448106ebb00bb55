import type { NamedProducer } from "../../client/index.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { defineCommand } from "../command.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { type Column, printRows } from "../output/output.ts";
import { say } from "../output/terminal.ts";

const COLUMNS: readonly Column<NamedProducer>[] = [
  { header: "PRODUCER", value: ({ name }) => name ?? "(encrypted)" },
  {
    header: "LAST SEQUENCE",
    align: "right",
    value: ({ lastSequence }) => (lastSequence === undefined ? "-" : formatCount(lastSequence)),
    inTable: ({ lastSequence }) => lastSequence ?? "-",
  },
  { header: "LAST USED", value: ({ usedTimestamp }) => new Date(usedTimestamp).toISOString() },
];

export const list = defineCommand({
  details: "The least recently used one comes first.",
  flags: logFlags,
  examples: [["producer list", "the last sequence number of each"]],
  async run(args) {
    const { producers } = await withLog(args, ({ admin }) => admin.names());
    const rows = producers.toSorted((one, other) => one.usedTimestamp - other.usedTimestamp);
    await printRows(args.writeOut, rows, COLUMNS);
  },
});

export const remove = defineCommand({
  details:
    "The log forgets its last sequence number: a program that uses the name now fails,\n" +
    "and an import that is repeated under it writes everything again.",
  positionals: { producer: { required: true, describe: "Name of the producer" } },
  flags: logFlags,
  examples: [["producer delete import", "this import will not be repeated"]],
  async run(args) {
    await withLog(args, ({ admin }) => admin.forgetName("producer", args.producer));
    say(`deleted the producer ${args.producer}`);
  },
});
