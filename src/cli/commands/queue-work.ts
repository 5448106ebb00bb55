import { Readable } from "node:stream";
import type { AppendInput, Job, JobFailure, Log, QueueInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import {
  MAX_BATCH_RECORDS,
  MAX_JOB_ATTEMPTS,
  MAX_JOB_TIMEOUT_MS,
  MAX_LEASE_MS,
  MAX_OPEN_JOBS,
  MAX_RETRY_DELAY_MS,
  MIN_LEASE_MS,
  WORKER_DEFAULTS,
} from "../../common/limits.ts";
import { printable } from "../../common/printable.ts";
import { formatDuration, InvalidValue, parseDurationMs } from "../../runtime/config/quantity.ts";
import { JsonRecords } from "../../wire/records/json-records.ts";
import { logNameIn } from "../arguments/log-flag.ts";
import { type ArgumentsOf, defineCommand, integer } from "../command.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { EXIT, Failure, invalidValue } from "../failure.ts";
import { counted } from "../output/numbers.ts";
import { say } from "../output/terminal.ts";
import { requireProgram } from "../queues/find-program.ts";
import { jobInputOf } from "../queues/job-input.ts";
import { JobProcesses } from "../queues/job-processes.ts";
import { parkedAdvice } from "../queues/queue-text.ts";
import { untilEmpty } from "../queues/until-empty.ts";
import { batchesOfLines } from "../records/append-input.ts";
import { parseFrom } from "../records/read-position.ts";
import { parseByte } from "../records/record-text.ts";

const positionals = {
  queue: { required: true, describe: "Name of the queue; a new one is created" },
  command: {
    required: true,
    many: true,
    afterDashes: true,
    describe: "The program and its arguments, after --",
  },
} as const;

const flags = {
  concurrency: {
    alias: "c",
    read: count(MAX_OPEN_JOBS),
    default: String(WORKER_DEFAULTS.places),
    describe: "How many commands run at once",
  },
  "max-attempts": {
    read: count(MAX_JOB_ATTEMPTS),
    default: String(WORKER_DEFAULTS.maxAttempts),
    describe: "A job that has failed this often is dead",
  },
  "dead-letters": {
    read: (text: string) => logNameIn("--dead-letters", text),
    describe: "The log that receives dead jobs (default: they are parked)",
  },
  "retry-delay": {
    read: duration(0, MAX_RETRY_DELAY_MS),
    default: formatDuration(WORKER_DEFAULTS.retryDelayMs),
    describe: "The delay after a job's first failure; it doubles with each failure",
  },
  "job-timeout": {
    read: duration(1, MAX_JOB_TIMEOUT_MS),
    default: formatDuration(WORKER_DEFAULTS.jobTimeoutMs),
    describe: "A command that runs for this long is ended, and its job has failed",
  },
  lease: {
    read: duration(MIN_LEASE_MS, MAX_LEASE_MS),
    default: formatDuration(WORKER_DEFAULTS.leaseMs),
    describe: "The worker loses its jobs if it is silent for this long",
  },
  "on-trimmed": {
    choices: ["error", "skip-to-start"],
    default: "error",
    describe: "When retention has deleted jobs: end, or skip and count them",
  },
  "worker-name": { describe: "The name in `balsa queue describe` (default: host and process id)" },
  "job-json": {
    type: "boolean",
    describe: "Write the whole record to stdin, as `balsa tail -w ndjson` prints it",
  },
  "until-empty": {
    alias: "e",
    type: "boolean",
    describe: "Exit when no job can run: with 0, or with 5 if parked jobs are left",
  },
  source: {
    read: (text: string) => logNameIn("--source", text),
    describe: "Take the jobs from this log, and append the command's stdout to the queue's log",
  },
  order: {
    choices: ["key"],
    describe: "Run the jobs of each key one after the other",
  },
  window: {
    read: count(MAX_OPEN_JOBS),
    describe: "The most jobs that can be open at once (default: 1024)",
  },
  from: {
    describe: "Where a new queue begins: start (default), end, N, -N or @time",
  },
  delimiter: {
    alias: "D",
    read: parseByte,
    default: "\\n",
    describe: "With --source: the byte that ends each result; '' makes one record of all",
  },
  "key-delimiter": {
    alias: "K",
    describe: "With --source: the part of each result before this text is its key",
  },
  "from-json": {
    alias: "J",
    type: "boolean",
    describe: "With --source: each result is JSON with key and headers, as for `append -J`",
  },
  ...logFlags,
} as const;

type Arguments = ArgumentsOf<typeof positionals & typeof flags>;

function count(most: number): (text: string) => number {
  return (text) => {
    const value = integer(1)(text);
    if (value <= most) return value;
    throw new InvalidValue(`"${text}" is too large: at most ${most}`);
  };
}

function duration(leastMs: number, mostMs: number): (text: string) => number {
  return (text) => {
    const ms = parseDurationMs(text);
    if (ms >= leastMs && ms <= mostMs) return ms;
    const range = `${formatDuration(leastMs)} to ${formatDuration(mostMs)}`;
    throw new InvalidValue(`"${text}" is not in the range from ${range}`);
  };
}

export const work = defineCommand({
  details:
    "The command runs once for each job, without a shell, and reads the job's value from stdin.\n" +
    "Exit code 0 finishes the job. Otherwise the job has failed, and the queue keeps the last\n" +
    "line of stderr. The command gets the variables JOB_OFFSET, JOB_ATTEMPT and JOB_KEY, and\n" +
    "more: see docs/reference/cli.md.\n\n" +
    "All workers of a queue must give the same --source and --order. Ctrl-C or SIGTERM lets the\n" +
    "running commands finish, and a second signal ends them.",
  positionals,
  flags,
  ignores: [
    ["delimiter", "without", "source"],
    ["key-delimiter", "without", "source"],
    ["from-json", "without", "source"],
    ["key-delimiter", "with", "from-json"],
  ],
  examples: [
    ["queue work send --log mails -c 8 -- ./send.py", "eight at once"],
    ["queue work upper --log loud --source words -- tr a-z A-Z", "with results"],
    ["queue work send --log mails --until-empty -- ./send.py", "then exit"],
  ],
  async run(args) {
    const [program = "", ...words] = args.command;
    requireProgram(program);
    const from = args.from === undefined ? undefined : parseFrom("--from", args.from);
    const left = await withLog(args, (log) => {
      if (args.source === log.name)
        throw invalidValue(
          "--source",
          "it is the queue's own log, where each result would be a new job",
          "leave it out, or name the log for the results with --log",
        );
      return workOn(log, [program, ...words], from, args);
    });
    if (left === undefined || left.lag === 0) return;
    const jobs = `${counted(left.lag, "job")} left, ${left.parked} of them parked`;
    const message = `the queue ${printable(args.queue)} has ${jobs}`;
    throw new Failure(EXIT.unhealthy, "UNHEALTHY", message, parkedAdvice(args.queue));
  },
});

/** Works until the worker is stopped. Returns the queue if `--until-empty` has stopped it. */
async function workOn(
  log: Log,
  command: readonly [string, ...string[]],
  from: ReturnType<typeof parseFrom> | undefined,
  args: Arguments,
): Promise<QueueInfo | undefined> {
  const { queue: name, order, source, window } = args;
  const stop = new AbortController();
  let failure: Error | undefined;
  const fail = (error: Error): undefined => {
    failure ??= error;
    stop.abort();
  };
  const keepsStdout = source !== undefined;
  await using processes = new JobProcesses({ command, keepsStdout, cannotStart: fail });
  stopAtSignals(stop, processes);
  const input = { queue: name, log: source ?? log.name, asJson: args.jobJson };
  const handle = async (job: Job): Promise<readonly AppendInput[]> =>
    resultsIn(await processes.run(jobInputOf(job, input), job.signal), args);
  const emptied = args.untilEmpty
    ? untilEmpty(log.admin, name, () => processes.running > 0, stop.signal)
        .catch(fail)
        .finally(() => stop.abort())
    : undefined;
  try {
    await log.queue(name, { source, order, window, from }).work(handle, {
      concurrency: args.concurrency,
      maxAttempts: args.maxAttempts,
      deadLetters: args.deadLetters,
      retryDelayMs: args.retryDelay,
      jobTimeoutMs: args.jobTimeout,
      leaseMs: args.lease,
      onTrimmed: args.onTrimmed,
      workerName: args.workerName,
      onFailure: reportFailure,
      signal: stop.signal,
    });
  } finally {
    stop.abort();
  }
  if (failure !== undefined) throw failure;
  return await emptied;
}

function reportFailure({ attempt, error, offset }: JobFailure): void {
  say(
    `balsa: job ${offset} failed in attempt ${attempt}: ${printable(LogError.from(error).message)}`,
  );
}

/** Splits the stdout of a command into records, as `balsa append` splits its stdin. */
async function resultsIn(stdout: Buffer, args: Arguments): Promise<readonly AppendInput[]> {
  const results: AppendInput[] = [];
  if (stdout.length === 0) return results;
  const json = args.fromJson ? new JsonRecords() : undefined;
  const options = { json, keyDelimiter: args.keyDelimiter };
  for await (const batch of batchesOfLines(Readable.from([stdout]), options, args.delimiter)) {
    results.push(...batch);
    if (results.length > MAX_BATCH_RECORDS)
      throw new Error(`the command has printed more than ${MAX_BATCH_RECORDS} results`);
  }
  // Nobody may read a warning of a worker, so a result that would lose fields fails its job.
  if (json?.warning !== undefined) throw new Error(`the results are refused: ${json.warning}`);
  return results;
}

/** `npx` and `timeout` pass on a signal that the worker has received too. It counts once. */
const SAME_SIGNAL_MS = 30;

/** The first signal stops the worker, the second ends its commands, and the third exits at once. */
function stopAtSignals(stop: AbortController, processes: JobProcesses): void {
  let signals = 0;
  let lastMs = Number.NEGATIVE_INFINITY;
  const stopWith = (exitCode: number) => (): void => {
    if (performance.now() - lastMs < SAME_SIGNAL_MS) return;
    lastMs = performance.now();
    process.exitCode = exitCode;
    stop.abort();
    const commands = counted(processes.running, "command");
    if (++signals > 2) process.exit();
    if (processes.running > 0)
      say(
        signals === 1 ? `waiting for ${commands}; a second signal ends them` : `ending ${commands}`,
      );
    if (signals === 2) void processes.endAll();
  };
  process.on("SIGINT", stopWith(EXIT.interrupted)).on("SIGTERM", stopWith(EXIT.terminated));
}
