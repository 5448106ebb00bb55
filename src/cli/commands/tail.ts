import type { Log, LogRecord } from "../../client/index.ts";
import { isError } from "../../common/realms.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { commandLogOf } from "../arguments/log-flag.ts";
import { addressOfNode } from "../connection/cluster-client.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { localNodeNames } from "../connection/endpoints.ts";
import { type ArgumentsOf, defineCommand, integer, type OutputArguments } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { BufferedOutput } from "../output/buffered-output.ts";
import { recordJson } from "../../wire/records/record-lines.ts";
import type { ReadFrom, ReadUntil } from "../../wire/read-from.ts";
import { parseTemplate } from "../records/record-text.ts";
import { exitWhenReaderLeaves, forStdout, onOutputError, say } from "../output/terminal.ts";
import { printFailure } from "../output/print-failure.ts";
import { parseFrom, parseUntil } from "../records/read-position.ts";
import { type ShownPartition, shownPartitionOf } from "../records/shown-partition.ts";
import { reportSkipped, tailedRecords } from "../records/tailed-records.ts";
import { onStopSignal } from "../stop-signals.ts";

const flags = {
  offset: {
    alias: "o",
    describe:
      "Where to begin: start, end, N, -N (the last N records), or a time: @ISO, @ and " +
      "seconds or ms since 1970, 'an hour ago', 'in 10m' (default: the last ten records; with " +
      "--key or --key-prefix: start)",
  },
  until: {
    alias: "u",
    describe: "Stop before this offset or time, whose records are not printed",
  },
  key: { alias: "k", mayBeEmpty: true, describe: "Only records with this key" },
  last: { read: integer(1), describe: "Begin with the newest N records, as -o -N does" },
  "key-prefix": { mayBeEmpty: true, describe: "Only records whose key begins with this" },
  count: { alias: "n", read: integer(), describe: "Stop after this many records" },
  "exit-at-end": {
    alias: "e",
    type: "boolean",
    describe: "Stop at the end that the log had when the command started",
  },
  format: {
    alias: "f",
    missing: "tail follows already: -f takes a format, such as -f '%o %v\\n'",
    describe: "How to print each record, for example '%o %t %k %v\\n'",
  },
  "from-node": {
    complete: localNodeNames,
    describe: "Read this node only, its own copy of the log: n3",
  },
  group: {
    alias: "g",
    describe:
      "Read as a member of this group: what is printed is committed, and -o is where a new " +
      "group begins (default: start)",
  },
  "on-trimmed": {
    choices: ["error", "skip-to-start"],
    default: "error",
    describe: "When the next record was deleted before it was read: end, or go on from the start",
  },
  ...logFlags,
} as const;

type Arguments = ArgumentsOf<typeof flags> & OutputArguments;

export const tail = defineCommand({
  details:
    "Without flags: the last ten records, then all that is appended. Values are printed as\n" +
    "they are, each followed by a newline; -f prints something else:\n\n" +
    "  %o offset   %t term   %i index   %T time (ISO)   %k key   %v value\n" +
    "  %h headers   %p partition   %% a percent sign\n" +
    "  \\n newline   \\t tab   \\0 zero byte   \\xHH any byte\n\n" +
    "Any node serves reads. By default the output includes everything that was acknowledged\n" +
    "before the command started; --from-node reads one node's own copy.\n\n" +
    "The name of a topic means all its partitions, each in order. An offset needs one\n" +
    "partition, such as orders@2.\n\n" +
    "--group commits every second, at SIGINT or SIGTERM, and when the output fails. Exit\n" +
    "code 3 when records that should be printed have been deleted.",
  flags,
  examples: [
    ["tail", "the last ten, then follow"],
    ["tail -o start -e > copy.txt", "the whole log"],
    ["tail --last 100 -e", "the last hundred"],
    ["tail -o @2026-01-31T12:00:00Z -n 5", "five records from a time on"],
    ["tail -o @2026-01-31 -u @2026-02-01", "the records of one day"],
    ["tail -o '2 hours ago' -u 'an hour ago'", "the hour before the last"],
    ["tail -k o-1 -e", "the history of a key"],
    ["tail -k o-1 --last 5 -e", "its five newest records"],
    ["tail -f '%o %T %k=%v\\n'", "with offset, time and key"],
    ["tail -o start -e --from-node n3", "the copy of n3"],
    ["tail -w ndjson", "one JSON object a record"],
    ["tail --group billing", "continues where the group was"],
  ],
  async run(args) {
    exitWhenReaderLeaves();
    checkGroup(args);
    checkLast(args);
    if (args.format !== undefined && (args.writeOut === "json" || args.writeOut === "ndjson")) {
      say(`warning: --format decides how a record is printed, not -w ${args.writeOut}`);
    }

    const startsAtEnd = (args.key ?? args.keyPrefix ?? args.group) === undefined;
    const isDefaultStart = startsAtEnd && (args.offset ?? args.last) === undefined;
    const from = parseFrom("-o", args.offset ?? (args.last ? `-${args.last}` : "start"));
    const until = args.until === undefined ? undefined : parseUntil("-u", args.until);
    if (until !== undefined) explainRange(from, until, isDefaultStart);

    const output = new BufferedOutput();
    const isArray = args.writeOut === "json";
    const printValue = printerFor(args, output);

    try {
      const { fromNode, count } = args;
      const endpoints =
        fromNode === undefined
          ? args.endpoints
          : await addressOfNode("--from-node", fromNode, args);
      if (count !== 0) {
        await withLog(
          { ...args, endpoints, hasFixedEndpoints: fromNode !== undefined },
          async (log) => {
            const shown = await shownPartitionOf(log);
            const print = (record: LogRecord): void => {
              if (isArray) output.beginElement();
              printValue(record, shown);
            };
            if (args.group !== undefined) {
              return printAsMember(log, args.group, from, { output, print }, args);
            }
            const start = isDefaultStart ? "default" : from;
            for await (const batch of tailedRecords(log, start, until, args)) {
              for (const record of batch) print(record);
              await output.flush();
            }
          },
        );
      }
    } catch (thrown) {
      // Close the array, so that the output before the error is valid JSON.
      if (isArray && output.hasElements) output.endArray();
      await output.flush();
      throw thrown;
    }

    if (isArray) output.endArray();
    await output.flush();
  },
});

/** @throws Failure if --group is combined with a flag that a group member cannot obey */
function checkGroup({ exitAtEnd, fromNode, group, until }: Arguments): void {
  if (group === undefined || !(exitAtEnd || (fromNode ?? until) !== undefined)) return;
  throw invalidValue("--group", "a group has no end and no node of its own", "use -n, or no group");
}

/** @throws Failure if `--last` is given with `-o` or `--group` */
function checkLast({ group, last, offset }: Arguments): void {
  if (last === undefined) return;
  if (offset === undefined && group === undefined) return;
  const other = offset === undefined ? "--group" : "-o";
  throw invalidValue("--last", `${other} also says where to begin`, "leave out one of them");
}

/** Prints a hint if a tail with `-u` (until) is likely to show fewer records than expected. */
function explainRange(from: ReadFrom, until: ReadUntil, isDefaultStart: boolean): void {
  if (isDefaultStart) {
    return say("without -o, only the last 10 records count; -o start prints all before -u");
  }
  if (typeof from !== "object") return;
  const isReversed =
    "offset" in until
      ? "offset" in from && until.offset < from.offset
      : "timestamp" in from && until.timestamp < from.timestamp;
  if (isReversed) say("-u is before -o, so no record is between them");
}

/** After a signal, the current write gets this much time to finish. */
const LAST_WRITE_MS = 1000;
/** A pipe of Linux takes a write of up to this size whole or not at all, so no record is cut. */
const WHOLE_WRITE_BYTES = 4096;

/**
 * Prints records as a member of a consumer group. After a signal or an output error, the process
 * commits what it has printed before it exits.
 */
async function printAsMember(
  log: Log,
  name: string,
  from: ReadFrom,
  { output, print }: { readonly output: BufferedOutput; readonly print: (one: LogRecord) => void },
  args: Arguments,
): Promise<void> {
  const { count, key, keyPrefix, onTrimmed } = args;
  const [stop, abandon] = [new AbortController(), new AbortController()];
  onStopSignal((exitCode) => {
    process.exitCode = exitCode;
    stop.abort();
    setTimeout(() => abandon.abort(), LAST_WRITE_MS).unref();
  });

  // Ignore the error event, because the failing write reports the same error.
  process.stdout.on("error", () => {}).off("error", onOutputError);
  let isWriting = false;
  const write = async (records: readonly LogRecord[]): Promise<void> => {
    for (const record of records) print(record);
    isWriting = true;
    await output.flushThrough();
    isWriting = false;
  };

  const { printGroup } = await import("../../client/groups/print-group.ts");
  const keys = { ...(key !== undefined && { key }), ...(keyPrefix !== undefined && { keyPrefix }) };
  const reading = { from, count, ...keys, onTrimmed, onSkipped: reportSkipped };
  const signals = { signal: stop.signal, abandon: abandon.signal };
  try {
    await printGroup(log, name, { maxBytes: WHOLE_WRITE_BYTES, write }, { ...reading, ...signals });
  } catch (thrown) {
    if (isError(thrown) && "syscall" in thrown) onOutputError(thrown as Error);
    // Exit explicitly, because the unfinished write would keep the process alive.
    if (isWriting) process.exit(printFailure(thrown, process.argv, commandLogOf(args)));
    throw thrown;
  }

  if (isWriting) process.exit();
  process.stdout.on("error", onOutputError);
}

const NEWLINE = 0x0a;

type Print = (record: LogRecord, shownPartition: ShownPartition) => void;

function printerFor({ format, writeOut }: Arguments, output: BufferedOutput): Print {
  const shown = writeOut === "simple" ? (data: string | Uint8Array) => data : forStdout;
  if (format !== undefined) {
    const parts = parseTemplate(format);
    return (record: LogRecord) => {
      for (const part of parts) output.add(typeof part === "function" ? shown(part(record)) : part);
    };
  }
  if (writeOut === "json" || writeOut === "ndjson") {
    const end = writeOut === "ndjson" ? "\n" : "";
    return (record, shownPartition) => {
      const [partition, fields] = [shownPartition(record.partition), recordJson(record)];
      const object = partition === undefined ? fields : { partition, ...fields };
      output.add(`${jsonLine(object)}${end}`);
    };
  }
  return ({ value }: LogRecord) => {
    if (value !== null) output.add(shown(value));
    output.addByte(NEWLINE);
  };
}
