import { Readable } from "node:stream";
import type { AppendInput, Job, JobFailure, Log, QueueInfo } from "../../client/index.ts";
import { GiveUp, RetryLater } from "../../client/queues/job-verdicts.ts";
import { LogError } from "../../common/errors.ts";
import {
  LONGEST_DOUBLED_DELAY_MS,
  MAX_BATCH_RECORDS,
  MAX_JOB_ATTEMPTS,
  MAX_JOB_DELAY_MS,
  MAX_JOB_TIMEOUT_MS,
  MAX_LEASE_MS,
  MAX_OPEN_JOBS,
  MAX_QUEUE_WINDOW,
  MAX_RETRY_DELAY_MS,
  MIN_LEASE_MS,
  WORKER_DEFAULTS,
} from "../../common/limits.ts";
import { isSamePartition, namesOnePartition } from "../../common/partition-name.ts";
import { printable } from "../../common/text/printable.ts";
import { formatDuration, InvalidValue, parseDurationMs } from "../../common/text/quantity.ts";
import { JsonRecords } from "../../wire/input/json-records.ts";
import { givenLog, logNameIn } from "../arguments/log-flag.ts";
import { type ArgumentsOf, defineCommand, integer } from "../command.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { invalidValue } from "../failure.ts";
import { pluralize } from "../output/numbers.ts";
import { exitWhenReaderLeaves, say } from "../output/terminal.ts";
import { requireProgram } from "../queues/find-program.ts";
import { jobInputOf } from "../queues/job-input.ts";
import { CommandFailure, JobProcesses } from "../queues/job-processes.ts";
import { jobName } from "../queues/open-jobs.ts";
import { reportLeftJobs, untilEmpty } from "../queues/until-empty.ts";
import { batchesOfLines } from "../records/append-input.ts";
import { parseFrom } from "../records/read-position.ts";
import { parseByte } from "../records/record-text.ts";
import { shownPartitionOfJobs } from "../records/shown-partition.ts";
import { onStopSignal } from "../stop-signals.ts";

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
  "retry-jitter": {
    read: share,
    describe: "Make each delay longer by a random share of up to this, from 0 to 1",
  },
  "retry-later-exit": {
    read: exitCodes,
    describe: "These exit codes put the job off, and count as no failure: 75 or 75,111",
  },
  "retry-later-delay": {
    read: duration(0, MAX_JOB_DELAY_MS),
    describe: "How long --retry-later-exit puts a job off (default: --retry-delay)",
  },
  "give-up-exit": {
    read: exitCodes,
    describe: "These exit codes end the job as dead, without further attempts",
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
    describe: "Exit when no job can run soon: with 0, or with 5 if parked or paused jobs are left",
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
    read: count(MAX_QUEUE_WINDOW),
    describe: "The most jobs that can be open at once (default: 250000)",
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
  timeout: {
    read: parseDurationMs,
    group: logFlags.timeout.group,
    describe:
      "Give up after this long without a leader " +
      `(default: ${logFlags.timeout.default} to start or stop, else never)`,
  },
} as const;

type Arguments = ArgumentsOf<typeof positionals & typeof flags>;

function count(most: number): (text: string) => number {
  return (text) => {
    const value = integer(1)(text);
    if (value <= most) return value;
    throw new InvalidValue(`"${text}" is too large: at most ${most}`);
  };
}

function share(text: string): number {
  if (/^\d*\.?\d+$/.test(text) && Number(text) <= 1) return Number(text);
  throw new InvalidValue(`"${text}" is not a share from 0 to 1, such as 0.2`);
}

function exitCodes(text: string): readonly number[] {
  return text.split(",").map(count(255));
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
    "Exit code 0 finishes the job. Otherwise the job has failed, and the queue keeps the error\n" +
    "from stderr. It inherits the worker's environment, but not its flags, and also gets:\n\n" +
    "  JOB_QUEUE, JOB_LOG          the names of the queue and of the log that has the job\n" +
    "  JOB_PARTITION, JOB_OFFSET   the place of the job's record\n" +
    "  JOB_TIMESTAMP               its time, in milliseconds since 1970\n" +
    "  JOB_KEY, JOB_HEADERS        its key, if it has one, and its headers as a JSON object\n" +
    "  JOB_TOMBSTONE               1, only if the record has no value\n" +
    "  JOB_ATTEMPT, JOB_RUN_ID     the number of this attempt, from 1, and a random id for it\n" +
    "  JOB_OMITTED                 the variables that were left out: they are not UTF-8, have\n" +
    "                              a zero byte or exceed 32 KiB; use --job-json instead\n\n" +
    "With --source, each line that the command prints becomes a record. More than 4 MiB or\n" +
    "65536 records fail the job. All workers of a queue must give the same --source and\n" +
    "--order.\n\n" +
    "When a job fails, times out or is taken from this worker, its process group gets\n" +
    "SIGTERM, and SIGKILL two seconds later. No worker gets the job or, with --order key,\n" +
    "the later jobs of its key until then, unless the job was dropped or the lease has\n" +
    "ended.\n\n" +
    "Ctrl-C or SIGTERM lets the running commands finish. A second signal ends them, and\n" +
    "their jobs fail. If the worker is killed, a helper process ends them. Under systemd,\n" +
    "set KillMode=mixed, or its SIGTERM also ends the running commands.\n\n" +
    "--until-empty waits for jobs that run on other workers or are due within a minute, and\n" +
    "for retries that are due within an hour or within --retry-delay. It exits with 5 if\n" +
    "jobs are parked, paused or behind a full window, and otherwise with 0.",
  positionals,
  flags,
  refuses: [
    ["retry-later-delay", "without", "retry-later-exit"],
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
    // Working on would finish jobs whose output nobody gets.
    exitWhenReaderLeaves("the worker stops, and jobs may be left in the queue");

    const from = args.from === undefined ? undefined : parseFrom("--from", args.from);
    const both = args.giveUpExit?.find((code) => args.retryLaterExit?.includes(code));
    if (both !== undefined) {
      throw invalidValue(
        "--give-up-exit",
        `--retry-later-exit has ${both} too`,
        "give each exit code to only one of them",
      );
    }

    const timeout = args.timeout ?? parseDurationMs(logFlags.timeout.default);
    const left = await withLog({ ...args, timeout }, (log) => {
      if (args.source !== undefined && isSamePartition(args.source, log.name)) {
        throw invalidValue(
          "--source",
          "it is the queue's own log, where each result would be a new job",
          "leave it out, or name the log for the results with --log",
        );
      }

      return workOn(log, [program, ...words], from, args);
    });
    if (left !== undefined) reportLeftJobs(givenLog(args), args.queue, left);
  },
});

/**
 * The leader's timeout for a job is this much longer than the worker's. The worker thus has time to
 * end a slow command's processes before the leader assigns the job to another worker.
 */
const LEADER_TIMEOUT_MARGIN_MS = 30_000;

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

  const leaderLimitMs = Math.min(args.jobTimeout + LEADER_TIMEOUT_MARGIN_MS, MAX_JOB_TIMEOUT_MS);
  await using processes = new JobProcesses({
    command,
    keepsStdout: source !== undefined,
    timeoutMs: leaderLimitMs - LEADER_TIMEOUT_MARGIN_MS,
    isOrdered: order === "key",
    cannotStart: fail,
  });
  stopAtSignals(stop, processes);

  const queue = log.queue(name, { source, order, window, from });
  const shownPartition = await shownPartitionOfJobs(queue);
  const input = { queue: name, log: source ?? log.name, asJson: args.jobJson, shownPartition };
  // Each reading of `process.env` calls native code for every variable.
  const env = { ...process.env };
  const shown = ({ offset, partition }: Pick<Job, "offset" | "partition">): string =>
    partition === 0 || namesOnePartition(input.log)
      ? `${offset}`
      : `${offset} of partition ${partition}`;
  const handle = async (job: Job): Promise<readonly AppendInput[]> => {
    try {
      const stdout = await processes.run(jobInputOf(job, input, env), jobName(job), job.signal);
      return await resultsIn(stdout, args);
    } catch (thrown) {
      throw thrown instanceof CommandFailure ? errorForExitCode(thrown, shown(job), args) : thrown;
    }
  };

  const retryMs =
    Math.max(args.retryDelay, LONGEST_DOUBLED_DELAY_MS) * (1 + (args.retryJitter ?? 0));
  const emptied = args.untilEmpty
    ? untilEmpty(log.admin, name, {
        isBusy: () => processes.running > 0,
        retryMs,
        signal: stop.signal,
      })
        .catch(fail)
        .finally(() => stop.abort())
    : undefined;

  try {
    await queue.work(handle, {
      concurrency: args.concurrency,
      maxAttempts: args.maxAttempts,
      deadLetters: args.deadLetters,
      retryDelayMs: args.retryDelay,
      retryJitter: args.retryJitter,
      jobTimeoutMs: leaderLimitMs,
      maxOutageMs: args.timeout ?? Number.POSITIVE_INFINITY,
      leaseMs: args.lease,
      onTrimmed: args.onTrimmed,
      workerName: args.workerName,
      onFailure: (failed) => reportFailure(shown(failed), failed),
      onNotice: (message) => say(`balsa: ${message}`),
      signal: stop.signal,
    });
  } finally {
    stop.abort();
  }

  if (failure !== undefined) throw failure;
  return await emptied;
}

/**
 * Turns a failed command into a GiveUp or a RetryLater, if `--give-up-exit` or `--retry-later-exit`
 * lists its exit code. Any other failure is returned unchanged.
 */
function errorForExitCode(failure: CommandFailure, job: string, args: Arguments): Error {
  const { exitCode, message } = failure;
  if (exitCode === null) return failure;
  if (args.giveUpExit?.includes(exitCode)) return new GiveUp(message);
  if (!args.retryLaterExit?.includes(exitCode)) return failure;
  const delayMs = args.retryLaterDelay ?? args.retryDelay;
  say(`balsa: job ${job} is put off for ${formatDuration(delayMs)}: ${printable(message)}`);
  return new RetryLater(delayMs, { cause: failure });
}

function reportFailure(job: string, { attempt, error }: JobFailure): void {
  const what = error instanceof GiveUp ? "was given up" : "failed";
  const why = printable(LogError.from(error).message);
  say(`balsa: job ${job} ${what} in attempt ${attempt}: ${why}`);
}

/** Splits the stdout of a command into records, as `balsa append` splits its stdin. */
async function resultsIn(stdout: Buffer, args: Arguments): Promise<readonly AppendInput[]> {
  const results: AppendInput[] = [];
  if (stdout.length === 0) return results;
  const json = args.fromJson ? new JsonRecords() : undefined;
  const options = { json, keyDelimiter: args.keyDelimiter };
  for await (const batch of batchesOfLines(Readable.from([stdout]), options, args.delimiter)) {
    results.push(...batch);
    if (results.length > MAX_BATCH_RECORDS) {
      throw new Error(`the command has printed more than ${MAX_BATCH_RECORDS} results`);
    }
  }
  return results;
}

/** The first signal stops the worker, the second ends its commands, and the third exits at once. */
function stopAtSignals(stop: AbortController, processes: JobProcesses): void {
  let signals = 0;
  const stopWith = (exitCode: number): void => {
    process.exitCode = exitCode;
    stop.abort();
    const commands = pluralize(processes.running, "command");
    if (++signals > 2) process.exit();
    if (processes.running > 0) {
      say(
        signals === 1 ? `waiting for ${commands}; a second signal ends them` : `ending ${commands}`,
      );
    }
    if (signals === 2) void processes.endAll();
  };
  onStopSignal(stopWith, stopWith);
}
