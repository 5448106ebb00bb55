import type { Batch, BatchSize, ImportResult } from "../../client/producer/import.ts";
import type { AppendAck, DelayOptions, Log } from "../../client/index.ts";
import { MAX_JOB_DELAY_MS } from "../../common/limits.ts";
import { RUN_AT_HEADER, runAtOf } from "../../common/run-at.ts";
import { systemClock, systemScheduler } from "../../common/system-platform.ts";
import { MARKED_OFFSET } from "../../wire/read-from.ts";
import { readTime } from "../arguments/time.ts";
import { JsonObjects } from "../../wire/input/json-objects.ts";
import { JsonRecords } from "../../wire/input/json-records.ts";
import {
  BATCH_RECORDS,
  batchesOfLines,
  batchesOfValues,
  conditionalBatch,
  InputNotes,
} from "../records/append-input.ts";
import { AppendProgress } from "../records/append-progress.ts";
import { importFailure, importWarning } from "../records/append-report.ts";
import { CsvRows } from "../records/csv-rows.ts";
import { laterBytes } from "../records/growing-file.ts";
import { OutageNotice, startWhenUp } from "../records/outage.ts";
import { InvalidValue, parseDurationMs } from "../../common/text/quantity.ts";
import { logFlags, logIdOf, withLog } from "../connection/cluster-logs.ts";
import { type ArgumentsOf, defineCommand, integer, type OutputArguments } from "../command.ts";
import { Failure, invalidValue } from "../failure.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { parseKeyOffset } from "../records/read-position.ts";
import { parseByte, unescaped } from "../records/record-text.ts";
import { say } from "../output/terminal.ts";
import { onStopSignal } from "../stop-signals.ts";

const positionals = {
  value: { many: true, describe: "Values; after -- also those that begin with a dash" },
} as const;

const flags = {
  key: { alias: "k", mayBeEmpty: true, describe: "The key of every record" },
  "key-delimiter": {
    alias: "K",
    describe: "The part of each line before this text, such as : or \\t, is its key",
  },
  delimiter: {
    alias: "D",
    read: parseByte,
    describe:
      "Read stdin as bytes, which this one cuts into records: \\n, \\0; '' makes one of all",
  },
  "from-json": {
    alias: "J",
    type: "boolean",
    describe: "Each line is a record with key and headers, as `balsa tail -w ndjson` prints it",
  },
  objects: {
    type: "boolean",
    describe: "The input is JSON objects, in lines or in arrays; each is stored whole as a value",
  },
  csv: {
    type: "boolean",
    describe: "The input is CSV with a header; each row is stored as a JSON object of strings",
  },
  separator: {
    read: parseSeparator,
    describe: "With --csv: what separates the cells; by default the , ; \\t or | in the header",
  },
  quotes: {
    choices: ["csv", "text"],
    describe: "With --csv: quotes enclose cells, or are text; by default doubtful ones are refused",
  },
  "key-field": {
    describe: "This column of --csv, or else this field of each JSON object, is the key: host, a.b",
  },
  header: {
    alias: "H",
    many: true,
    read: parseHeader,
    describe: "A header name=value of every record; may be repeated",
  },
  delay: {
    read: parseDelay,
    describe: "Queues run each record this long after it is read, such as 10m; up to a year",
  },
  "run-at": {
    read: parseRunAt,
    describe:
      "Queues run the records at this time: 2027-01-31T12:00:00Z, 'in 2 hours' or a Unix time",
  },
  tombstone: {
    alias: "Z",
    type: "boolean",
    describe: "An empty value deletes its key, where the log is compacted",
  },
  producer: {
    describe: "Append as this named producer: the log remembers its last sequence number",
  },
  sequence: {
    read: integer(),
    describe: "Number of the first record: those that the log has under the name are skipped",
  },
  "expect-next-offset": {
    read: integer(),
    describe: "Append only if the first record gets this offset",
  },
  "expect-last-key-offset": {
    read: parseKeyOffset,
    describe:
      "Append all records at once, and only if the newest record of the first one's key has " +
      "this offset; none: only if the key has no record",
  },
  rate: { read: integer(1), describe: "At most this many records per second" },
  wait: {
    type: "boolean",
    describe: "Wait out an outage of any length, also at the start; say so after --timeout",
  },
  "print-acks": {
    type: "boolean",
    describe:
      "Print offset and term of each record as it is acknowledged; in a topic, also its partition",
  },
  quiet: { alias: "q", type: "boolean", describe: "No progress, no summary" },
  ...logFlags,
} as const;

function parseHeader(text: string): readonly [name: string, value: string] {
  const at = text.indexOf("=");
  if (at <= 0) throw new InvalidValue(`"${text}" is not name=value`);
  return [text.slice(0, at), text.slice(at + 1)];
}

function parseSeparator(text: string): string {
  const separator = unescaped(text).toString();
  if (/^[^"\r\n]$/u.test(separator)) return separator;
  throw new InvalidValue(`"${text}" is not one character, such as ; or \\t`);
}

function parseDelay(text: string): number {
  const delayMs = parseDurationMs(text);
  if (delayMs > MAX_JOB_DELAY_MS) throw new InvalidValue(`"${text}" is more than a year`);
  return delayMs;
}

/** Parses a time as `tail -o` does, except that a bare number is a Unix time and not an offset. */
function parseRunAt(text: string): number {
  const time = /^(\d+$|\d{4}-)/.test(text) ? `@${text}` : text;
  const timeMs = MARKED_OFFSET.test(time) ? undefined : readTime("--run-at", time);
  if (timeMs === undefined || timeMs <= MAX_JOB_DELAY_MS) {
    throw new InvalidValue(
      `"${text}" is not a time such as 2027-01-31T12:00:00Z; --delay takes a duration`,
    );
  }
  if (timeMs > systemClock.wallMs() + MAX_JOB_DELAY_MS) {
    throw new InvalidValue(`"${text}" is more than a year ahead`);
  }
  return timeMs;
}

/**
 * Returns the delay that `--delay`, `--run-at` or the header `balsa-run-at` gives the records.
 * @throws Failure if more than one of them is given, or if the header is not a valid time
 */
function delayIn({ delay, runAt, header }: Arguments): DelayOptions {
  const inHeader = header.findLast(([name]) => name === RUN_AT_HEADER)?.[1];
  if ([delay, runAt, inHeader].filter((given) => given !== undefined).length > 1) {
    throw invalidValue(
      delay === undefined ? "--run-at" : "--delay",
      "the time is given twice",
      `give only one of --delay, --run-at and the header ${RUN_AT_HEADER}`,
    );
  }
  if (inHeader === undefined) return { delayMs: delay, runAt };
  const timeMs = runAtOf(inHeader, systemClock.wallMs());
  if (typeof timeMs === "string") throw invalidValue("--header", timeMs, "--run-at takes a date");
  return { runAt: timeMs };
}

type Arguments = ArgumentsOf<typeof positionals & typeof flags> & OutputArguments;

export const append = defineCommand({
  details:
    "Each value, or each line of stdin, becomes one record. A line ends with \\n or \\r\\n\n" +
    "and has no byte order mark; its other bytes are kept. A record counts as appended when\n" +
    "it is synced on a majority of the nodes. Leaders may be killed meanwhile: nothing is\n" +
    "lost, nothing is written twice.\n\n" +
    "UTF-16 with a byte order mark becomes UTF-8. Input with a zero byte near its start is\n" +
    "taken as binary, as with -D '\\n'. With -K or --csv, blank rows are skipped, and a\n" +
    "malformed row ends the command with exit code 3.\n\n" +
    "With --csv, a repeated header is skipped, and missing last cells are empty. If the\n" +
    "header has blanks around its names, those around all cells are left out too.",
  positionals,
  flags,
  refuses: [
    ["delimiter", "with", "value"],
    ["csv", "with", "value"],
    ["delimiter", "with", "csv"],
    ["objects", "with", "csv"],
    ["separator", "without", "csv"],
    ["quotes", "without", "csv"],
  ],
  ignores: [
    ["delimiter", "with", "objects"],
    ["delimiter", "with", "key-field"],
  ],
  examples: [
    ['append "hello, raft"', "one record"],
    ["append < /var/log/dpkg.log", "every line of a file"],
    ["append -D '' -k page < page.html", "a whole file as one record"],
    ["append -J < records.ndjson", "what `balsa tail -w ndjson` has printed"],
    ["append --key-field host < app.ndjson", "each JSON object whole, with its host as the key"],
    ["append --csv --key-field id < orders.csv", "each row as JSON, with its id as the key"],
    ["append --wait < /var/log/dpkg.log", "waits while the cluster is down, however long"],
    ["append -K : 'o-1:{\"total\":42}'", "key o-1"],
    ["append -k o-1 -H source=shop 42", "key o-1, and a header"],
    ["append -Z -k o-1 ''", "a tombstone: deletes key o-1"],
    ["append -k o-1 --expect-last-key-offset 7 paid", "only if 7 is the newest record of o-1"],
    ["append --delay 10m remind", "a job that queues run in ten minutes"],
    ["append ''", "an empty value"],
    ["append --print-acks a b c", "three records and their offsets"],
    ["append -- -1", "a value that begins with a dash"],
    ["append --producer import --sequence 0 < f", "can be repeated after a crash"],
  ],
  async run(args) {
    const { key, keyDelimiter, tombstone, fromJson, header } = args;
    if (key !== undefined && keyDelimiter !== undefined) {
      throw invalidValue("--key", "the keys come from --key-delimiter already");
    }
    if (fromJson && (key ?? keyDelimiter ?? header[0]) !== undefined) {
      throw invalidValue("--from-json", "keys and headers come from the JSON already");
    }
    if (
      (args.csv || hasObjects(args)) &&
      (fromJson || tombstone || (key ?? keyDelimiter) !== undefined)
    ) {
      throw invalidValue(
        args.csv ? "--csv" : args.objects ? "--objects" : "--key-field",
        "does not go with --key, --key-delimiter, --from-json or --tombstone",
        "each object is stored whole, and --key-field NAME takes its key from the field NAME",
      );
    }
    if (tombstone && key === undefined && keyDelimiter === undefined) {
      throw invalidValue("--tombstone", "which key?", "`balsa append -Z -k KEY ''`");
    }
    if (args.sequence !== undefined && args.producer === undefined) {
      throw invalidValue("--sequence", "needs a named producer", "add --producer NAME");
    }

    const repeated = header.find(
      ([name], at) => header.findLastIndex(([one]) => one === name) > at,
    );
    if (repeated !== undefined) {
      throw invalidValue("--header", `"${repeated[0]}" is given twice`, "join its values into one");
    }

    const run = new AppendRun(args);
    try {
      await run.start();
    } catch (thrown) {
      throw run.explained(thrown);
    }
  },
});

function hasObjects({ csv, objects, keyField }: Arguments): boolean {
  return !csv && (objects || keyField !== undefined);
}

const PROGRESS_INTERVAL_MS = 250;
/**
 * How long `--wait` goes on reading a pipe after a signal. A program such as rsyslog sends the
 * signal first and closes the pipe then, and the lines in the pipe exist nowhere else.
 */
const LAST_LINES_MS = 2_000;

/** Connects an import to the input, output and signals of the process. */
class AppendRun {
  readonly #args: Arguments;
  readonly #json: JsonRecords | JsonObjects | undefined;
  readonly #delay: DelayOptions;
  readonly #outage = new OutageNotice();
  readonly #notes: InputNotes;
  /** Whether the name means several partitions, as far as the nodes have reported. */
  #hasPartitions = (): boolean => false;
  #progress = new AppendProgress(this.#hasPartitions);
  #result: ImportResult | undefined;
  #printing: boolean;

  constructor(args: Arguments) {
    this.#args = args;
    this.#delay = delayIn(args);
    if (hasObjects(args)) this.#json = new JsonObjects(args.keyField);
    else if (args.fromJson) this.#json = new JsonRecords("--objects in place of --from-json");
    this.#notes = new InputNotes();
    this.#printing = args.printAcks;
    // The append continues when the reader of the acknowledgements goes away.
    process.stdout.removeAllListeners("error").on("error", () => (this.#printing = false));
  }

  async start(): Promise<void> {
    const args = this.#args;
    const attempt = async (use: (log: Log) => Promise<void>): Promise<void> => {
      // Check that the log exists before any input is consumed.
      await logIdOf(args);
      await withLog(args, use);
    };

    if (!args.wait) return attempt((log) => this.#all(log, interruption(0)));

    const readsPipe = args.value.length === 0 && process.stdin.isTTY !== true;
    const signal = interruption(readsPipe ? LAST_LINES_MS : 0);
    const whenInputIsEmpty = () =>
      new Promise<void>((resolve) => {
        if (!readsPipe) return;
        process.stdin.once("readable", () => process.stdin.readableLength === 0 && resolve());
      });

    await startWhenUp(
      (begin) =>
        attempt((log) => {
          begin();
          this.#outage.continues();
          return this.#all(log, signal);
        }),
      { notice: this.#outage, signal, whenInputIsEmpty },
    ).finally(() => readsPipe && process.stdin.destroy());
  }

  async #all(log: Log, signal: AbortSignal): Promise<void> {
    const args = this.#args;
    const { importRecords } = await import("../../client/producer/import.ts");
    const { LogHandle } = await import("../../client/log.ts");
    const csv = args.csv ? await CsvRows.open(args) : undefined;
    const { binding } = LogHandle.contextOf(log);
    this.#hasPartitions = () => binding.partitions > 1;
    this.#progress = new AppendProgress(this.#hasPartitions);
    const stopProgress = this.#showProgress();

    const { expectLastKeyOffset } = args;
    const input = this.#batches(csv);
    const batches =
      expectLastKeyOffset === undefined ? input : conditionalBatch(input, expectLastKeyOffset);

    const result = await importRecords(log, batches, {
      clock: systemClock,
      scheduler: systemScheduler,
      ...this.#delay,
      name: args.producer,
      sequence: args.sequence,
      expectNextOffset: args.expectNextOffset,
      expectLastKeyOffset,
      recordsPerSecond: args.rate,
      fillsSegments: true,
      silenceMs: args.timeout,
      onOutage: args.wait ? (cause) => this.#outage.waits(cause) : undefined,
      signal,
      onAcknowledged: (acks, size) => this.#acknowledged(acks, size),
    }).finally(stopProgress);
    this.#result = result;

    // An open stdin would keep the process running.
    if (args.value.length === 0) process.stdin.destroy();
    this.#printSummary(result);
    if (result.end === "failed") throw result.error;
    if (result.end === "interrupted") throw signal.reason;
  }

  /** Returns the error, extended by the place at which the user can continue the import. */
  explained(thrown: unknown): unknown {
    if (this.#result === undefined) return thrown;
    const { lastOffset } = this.#progress.summary();
    return importFailure(thrown, this.#result, this.#args, lastOffset, this.#hasPartitions());
  }

  #showProgress(): () => void {
    // Each drawing erases its line, and with it what the user is typing.
    const isTyped = this.#args.value.length === 0 && process.stdin.isTTY === true;
    if (this.#args.quiet || isTyped || process.stderr.isTTY !== true) return () => {};

    // A user may also type into a pipe, so only new records cause a drawing.
    let drawn = 0;
    const timer = setInterval(() => {
      const { records } = this.#progress.summary();
      if (records === drawn) return;
      drawn = records;
      process.stderr.write(`\r\u001B[K${this.#progress.line()}`);
    }, PROGRESS_INTERVAL_MS);
    return () => {
      clearInterval(timer);
      process.stderr.write("\r\u001B[K");
    };
  }

  #printSummary(result: ImportResult): void {
    const { unacknowledged } = result;
    const skipped = result.skipped + this.#progress.duplicates;
    const warnings = [importWarning(result, this.#args) ?? [], this.#json?.warning ?? []].flat();
    warnings.push(...this.#notes.warnings);

    if (this.#asJson) {
      const line = JSON.stringify({
        ...this.#progress.summary(),
        skipped: skipped || undefined,
        unacknowledged,
        warning: warnings.join("; ") || undefined,
      });
      // If acknowledgements go to stdout, the summary goes to stderr so that it is not taken for
      // one.
      if (this.#args.printAcks) say(line);
      else process.stdout.write(`${line}\n`);
      return;
    }

    if (!this.#args.quiet || unacknowledged > 0) {
      const rest = unacknowledged === 0 ? "" : `; ${unacknowledged} sent and not acknowledged`;
      const known = skipped === 0 ? "" : `; ${formatCount(skipped)} were in the log before`;
      say(`acknowledged: ${this.#progress.line()}${known}${rest}`);
    }
    for (const warning of warnings) say(`warning: ${warning}`);
  }

  get #asJson(): boolean {
    return this.#args.writeOut === "json" || this.#args.writeOut === "ndjson";
  }

  #batches(csv: CsvRows | undefined): AsyncIterable<Batch> | Iterable<Batch> {
    const { value: values, key, keyDelimiter, header, tombstone, rate } = this.#args;
    const maxRecords = Math.min(BATCH_RECORDS, Math.max(1, Math.floor((rate ?? Infinity) / 20)));
    const json = this.#json;
    const notes = this.#notes;
    const options = { json, key, keyDelimiter, headers: header, tombstone, maxRecords, notes };
    if (values.length > 0) return batchesOfValues(values, options);
    if (process.stdin.isTTY === true) say("reading lines from the terminal; Ctrl-D ends");

    // Such a command runs for long, and is repeated after it was stopped.
    const mayGrow = this.#args.wait && this.#args.sequence !== undefined;
    const later = (end: number) => laterBytes(process.stdin.fd, end);
    return batchesOfLines(process.stdin, { ...options, csv, mayGrow, later }, this.#args.delimiter);
  }

  #acknowledged(acks: readonly AppendAck[], { valueBytes }: BatchSize): void {
    this.#outage.continues();
    this.#progress.acknowledged(acks, valueBytes);
    if (!this.#printing) return;
    const hasPartitions = this.#hasPartitions();
    const lines = acks.map(({ partition, ...ack }) => {
      if (this.#asJson) return JSON.stringify(hasPartitions ? { partition, ...ack } : ack);
      // The offset and the term keep their columns when a log gets partitions.
      const line = `${ack.offset}\t${ack.term}${hasPartitions ? `\t${partition}` : ""}`;
      return ack.duplicate ? `${line}\tduplicate` : line;
    });
    process.stdout.write(`${lines.join("\n")}\n`);
  }
}

/**
 * Returns a signal that the first Ctrl-C or SIGTERM aborts with a Failure, after `delayMs`. The
 * second one ends the process.
 */
function interruption(delayMs: number): AbortSignal {
  const controller = new AbortController();
  onStopSignal((exitCode, name) => {
    const abort = () =>
      controller.abort(new Failure(exitCode, "ABORTED", `interrupted by ${name}`));
    if (delayMs === 0) abort();
    else setTimeout(abort, delayMs).unref();
  });
  return controller.signal;
}
