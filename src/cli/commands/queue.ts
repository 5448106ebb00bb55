import type { Client, Log, OpenJob, QueueInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { MAX_OPEN_JOBS } from "../../common/limits.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { namesOnePartition, partitionName, partitionOf } from "../../common/partition-name.ts";
import { printable } from "../../common/text/printable.ts";
import { bytesJson } from "../../wire/records/record-lines.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { badUsage, defineCommand, helpHint, integer } from "../command.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { withClient } from "../connection/cluster-client.ts";
import { askEachLog, type Stored } from "../connection/each-log.ts";
import { pluralize } from "../output/numbers.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { printObject, printRows } from "../output/output.ts";
import { confirm, say } from "../output/terminal.ts";
import { readKeys } from "../queues/job-keys.ts";
import {
  jobName,
  type MeantQueue,
  notableJobs,
  withAllJobs,
  withOldestJobs,
} from "../queues/open-jobs.ts";
import {
  adviceOn,
  JOBS_SHOWN,
  leftParkedText,
  parkedAdvice,
  pausedAdvice,
  queueColumns,
  queueText,
} from "../queues/queue-text.ts";

const queue = { required: true, describe: "Name of the queue" } as const;
const offset = { many: true, read: integer(), describe: "Offsets of jobs" } as const;
const partitionFlag = {
  read: integer(),
  describe: "Only this partition of the jobs; offsets in a topic need it",
} as const;
const yes = { alias: "y", type: "boolean", describe: "Do not ask" } as const;

export const list = defineCommand({
  details:
    "Without --log, lists the queues of all logs. With it, lists those that read that log or\n" +
    "are stored there. Exit code 7 if a log does not answer. STALLED is how long a due job has\n" +
    "waited behind jobs that do not end.\n" +
    "The lag counts all jobs that are not closed. Running, waiting and parked jobs are the open\n" +
    "ones among them. Without a majority the numbers are marked as unconfirmed, and without a\n" +
    "leader the workers are not known.",
  flags: logFlags,
  examples: [["queue list", "lag, open jobs and workers of every queue"]],
  async run(args) {
    const given = givenLog(args);
    const { readers } = await withClient(args, (client) =>
      askEachLog(
        args,
        client,
        "queues",
        (log, options) =>
          wholeLog(client, log, given)?.admin.queues(options) ?? Promise.resolve([]),
      ),
    );
    const queues = readers.map((one) =>
      isNamedAlone(one.log, given) ? one : { ...one, log: partitionOf(one.log).topic },
    );

    const isElsewhere = queues.some(({ log }) => log !== (given ?? DEFAULT_LOG_NAME));
    const ofLog = isElsewhere ? [{ header: "LOG", value: ({ log }: Stored) => log }] : [];
    await printRows<QueueInfo & Stored>(args.writeOut, queues, [...queueColumns(queues), ...ofLog]);

    for (const one of queues) {
      const log = given === undefined && one.log === DEFAULT_LOG_NAME ? undefined : one.log;
      for (const advice of adviceOn(one)) {
        say(withLogFlag(`balsa: queue ${printable(one.name ?? "")}: ${advice}`, log));
      }
    }
  },
});

/** Whether the command line names a single partition of this log's topic. */
function isNamedAlone(log: string, given = ""): boolean {
  return namesOnePartition(given) && partitionOf(given).topic === partitionOf(log).topic;
}

/** Returns the handle that lists the queues of a partition. A topic is asked once, for all. */
function wholeLog(client: Client, log: Log, given: string | undefined): Log | undefined {
  if (isNamedAlone(log.name, given)) return log;
  const { partition, topic } = partitionOf(log.name);
  return partition === 0 ? client.log(topic) : undefined;
}

export const describe = defineCommand({
  details:
    "Shows the lag, the totals, the workers, and the jobs that are parked, have failed, or have\n" +
    "run for ten seconds. --json has all open jobs. Exit code 3 when the log has no such queue.",
  positionals: { queue },
  flags: {
    all: { type: "boolean", describe: "Show all open jobs" },
    only: {
      choices: ["waiting", "running", "parked", "delayed", "failed"],
      describe: "Show all jobs of this kind, and no others",
    },
    partition: partitionFlag,
    ...logFlags,
  },
  examples: [
    ["queue describe send", "which jobs hold it up?"],
    ["queue describe send --only delayed", "which jobs run later, and when?"],
  ],
  async run(args) {
    await withLog(args, async (log, client) => {
      const { only, partition, queue: name, writeOut } = args;
      const meant = { admin: log.admin, name, partition };
      const all = args.all || only !== undefined;
      const found =
        all || writeOut === "json" || writeOut === "ndjson"
          ? await withAllJobs(meant, only)
          : await withOldestJobs(meant);

      const { source = log.name } = found;
      const nowMs = Date.now();
      const wanted = all ? found.jobs : await notableJobs(meant, found, JOBS_SHOWN + 1);
      const sourceOf = (job: OpenJob): Log => {
        const number = job.partition ?? partition;
        const { partition: only, topic } = partitionOf(source ?? "");
        return client.log(partitionName(topic, number ?? only));
      };
      const keys = await readKeys(sourceOf, source ? wanted : []);
      const jobs = found.jobs.map(({ key: sent, ...job }) => {
        const key = sent ?? keys.get(jobName(job));
        return { ...job, key: key && bytesJson(key) };
      });

      const text = queueText(found, { all, chosen: wanted, keys, log: givenLog(args), nowMs });
      await printObject(args.writeOut, { ...found, jobs }, text);
    });
  },
});

export const retry = defineCommand({
  details:
    "A job is parked when it has used up its attempts and has no dead letters. This command\n" +
    "gives it as many attempts again. A delayed job runs now, with its remaining attempts.\n" +
    "If one of the jobs is neither, nothing changes. --parked leaves out the jobs whose records\n" +
    "are deleted; `balsa queue drop NAME --lost` gives those up.",
  positionals: { queue, offset },
  flags: {
    parked: { type: "boolean", describe: "All parked jobs" },
    failed: { type: "boolean", describe: "All jobs that wait for their next attempt" },
    delayed: { type: "boolean", describe: "These, and also all jobs that were appended for later" },
    partition: partitionFlag,
    ...logFlags,
  },
  examples: [
    ["queue retry send 17 23", "two jobs"],
    ["queue retry send 17 --partition 2", "one job of a topic"],
    ["queue retry send --parked", "all parked jobs"],
    ["queue retry send --failed", "the mail server is back, so do not wait any longer"],
  ],
  async run(args) {
    const jobs = chosenJobs("retry", args.offset, {
      parked: args.parked,
      failed: args.failed,
      delayed: args.delayed,
    });

    const count = await withLog(args, async ({ admin }) => {
      const { partition, queue: name } = args;
      // The jobs are counted before the retry, because a retried job may fail again at once and so
      // change the counts.
      const { parked = 0, paused = false } = (await infoOf({ admin, name, partition })) ?? {};
      const retried = await admin.retryJobs(name, jobs, { partition });

      const tell = (text: string): void => say(withLogFlag(`balsa: ${text}`, givenLog(args)));
      if (jobs === "parked" && retried < parked) tell(leftParkedText(args.queue, parked - retried));
      if (jobs === "failed" && parked > 0) {
        tell(`left out ${pluralize(parked, "parked job")}; ${parkedAdvice(args.queue)}`);
      }
      const after = jobs === "delayed" ? await infoOf({ admin, name, partition }) : undefined;
      const unopened = after ? after.lag - after.running - after.waiting - after.parked : 0;
      if (unopened > 0) {
        tell(`left out ${pluralize(unopened, "job")} for which the queue has no room yet`);
      }
      if (paused) tell(`the queue is paused; ${pausedAdvice(args.queue)}`);
      return retried;
    });

    const text = `${printable(args.queue)} tries ${pluralize(count, "job")} again`;
    await printObject(args.writeOut, { queue: args.queue, retried: count }, text);
  },
});

/** Describes a queue. Returns undefined if the caller lacks the right to inspect it. */
async function infoOf({ admin, name, partition }: MeantQueue): Promise<QueueInfo | undefined> {
  try {
    return await admin.describeQueue(name, { maxJobs: 1, partition });
  } catch (thrown) {
    if (LogError.from(thrown).code === "PERMISSION_DENIED") return undefined;
    throw thrown;
  }
}

export const drop = defineCommand({
  details:
    "A dropped job is never done, and a running one is taken from its worker. Its record stays\n" +
    "in the log. If one of the jobs is closed or does not exist, nothing changes.",
  positionals: { queue, offset },
  flags: {
    parked: { type: "boolean", describe: "All parked jobs" },
    lost: {
      type: "boolean",
      describe: "The jobs that retention or a restore has deleted; a stopped queue then continues",
    },
    partition: partitionFlag,
    yes,
    ...logFlags,
  },
  examples: [
    ["queue drop send 17", "one job"],
    ["queue drop send --parked --yes", "all parked jobs, without a question"],
    ["queue drop send --lost", "accept that jobs were deleted, and continue"],
  ],
  async run(args) {
    const jobs = chosenJobs("drop", args.offset, { parked: args.parked, lost: args.lost });
    const name = printable(args.queue);
    const count = await withLog(args, async ({ admin }) => {
      const only = { partition: args.partition };
      if (args.yes) return admin.dropJobs(args.queue, jobs, only);

      // More jobs may be parked while the question waits, and the answer does not cover those.
      const { jobs: parked } = await withAllJobs({ admin, name: args.queue, ...only }, "parked");
      const meant = jobs === "parked" ? parked : jobs;
      if (meant !== "lost" && meant.length === 0) return 0;

      const which = meant === "lost" ? "the lost jobs" : pluralize(meant.length, "job");
      const question = `drop ${which} of the queue ${name}, for good?`;
      await confirm(question, "nothing was dropped", "--yes drops without a question");

      if (jobs !== "parked") return admin.dropJobs(args.queue, jobs, only);
      let dropped = 0;
      for (const [partition, some] of Map.groupBy(
        parked,
        (job) => job.partition ?? args.partition,
      )) {
        for (let at = 0; at < some.length; at += MAX_OPEN_JOBS) {
          const offsets = some.slice(at, at + MAX_OPEN_JOBS).map((job) => job.offset);
          dropped += await admin.dropJobs(args.queue, offsets, { partition });
        }
      }
      return dropped;
    });

    const text = `dropped ${pluralize(count, "job")} of ${name}`;
    await printObject(args.writeOut, { queue: args.queue, dropped: count }, text);
  },
});

/** @throws Failure unless the line has either offsets or exactly one of the switches */
function chosenJobs<Word extends string>(
  command: string,
  offsets: readonly number[],
  switches: Readonly<Record<Word, boolean>>,
): readonly number[] | Word {
  const words = Object.keys(switches) as Word[];
  const given = [...(offsets.length > 0 ? [offsets] : []), ...words.filter((one) => switches[one])];
  if (given[0] !== undefined && given.length === 1) return given[0];
  const ways = ["offsets", ...words.map((word) => `--${word}`)].join(" or ");
  const message = given.length === 0 ? `say which jobs: ${ways}` : `give only one of ${ways}`;
  throw badUsage(message, helpHint(["queue", command]));
}

export const remove = defineCommand({
  details:
    "The log forgets which jobs are done, and the workers end with an error. The records\n" +
    "stay. A new worker creates the queue again, and by default runs all records again.",
  positionals: { queue },
  flags: { yes, ...logFlags },
  examples: [["queue delete send --yes", "without a question"]],
  async run(args) {
    const name = printable(args.queue);
    await withLog(args, async ({ admin }) => {
      if (!args.yes) {
        const { lag, totals } = await admin.describeQueue(args.queue, { maxJobs: 1 });
        const finished = formatCount(totals.finished);
        const jobs = `${finished} finished and ${formatCount(lag)} unfinished jobs`;
        const question = `delete the queue ${name}, and forget its ${jobs}?`;
        await confirm(question, "nothing was deleted", "--yes deletes it without a question");
      }
      await admin.deleteQueue(args.queue);
    });
    await printObject(args.writeOut, { queue: args.queue }, `deleted the queue ${name}`);
  },
});
