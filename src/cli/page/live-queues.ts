import { partitionHandle } from "../../client/topics/partition-handle.ts";
import type { Client, Log, OpenJob, QueueDetails, QueueInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { isSamePartition, namesOnePartition } from "../../common/partition-name.ts";
import { printable } from "../../common/text/printable.ts";
import type {
  JobRow,
  JobsQuery,
  QueueAction,
  QueuePage,
  ShownQueue,
} from "../../common/scene/queue-page.ts";
import { systemClock } from "../../common/system-platform.ts";
import { topicOf } from "../../common/topics.ts";
import { type QueueSource, RequestError } from "../../view/server.ts";
import { leaderErrorOf } from "./request-error.ts";

const JOBS_PER_PAGE = 50;
/** The page reads unread jobs only for their offsets, times and keys, so it stops at this size. */
const UNREAD_BYTES_MAX = 1 << 20;
const READ_BYTES = 64 << 10;
/** The nodes cut the key of an open job at the same length. */
const KEY_BYTES = 100;
const LIMIT = { timeoutMs: 5000 } as const;

/** What one log stores of a queue for one partition of its source. Only there do offsets count. */
interface Part {
  readonly queue: QueueInfo;
  readonly id: number;
  readonly log: string;
  readonly partition: number | undefined;
}

/** Lists and changes the queues of all logs for the web page, through one shared client. */
export class LiveQueues implements QueueSource {
  readonly #connect: () => Promise<Client>;
  readonly #mayChange: boolean;
  #client: Promise<Client> | undefined;

  constructor(connect: () => Promise<Client>, mayChange: boolean) {
    this.#connect = connect;
    this.#mayChange = mayChange;
  }

  page(log: string, query: JobsQuery): Promise<QueuePage> {
    return this.#withClient(log, async (client) => {
      const { all, gap } = await queuesOfTopic(client, log);
      const parts = all.flatMap((queue) => partsOf(queue, log));
      const own = parts.filter((part) => isSamePartition(part.log, log));

      const queues = all.map((queue) => {
        const part = [...own, ...parts].find((one) => one.queue === queue) as Part;
        return { id: part.id, log: part.log, name: printable(queue.name ?? `(id ${queue.id})`) };
      });
      const part = own.find(({ id }) => id === (query.queue ?? id));
      const shown = part && (await shownQueue(client, part, query));
      return { queues, shown, gap, mayChange: this.#mayChange };
    });
  }

  async act(log: string, action: QueueAction): Promise<void> {
    if (!this.#mayChange) {
      throw new RequestError(403, "this web UI is read-only; `balsa view --manage-queues` is not");
    }
    await this.#withClient(log, async (client) => {
      const stored = await partitionHandle(client, log).admin.queues(LIMIT);
      const part = stored
        .flatMap((queue) => partsOf(queue, log))
        .find(({ id }) => id === action.queue);
      if (part?.queue.name === undefined) {
        throw new LogError("INVALID_ARGUMENT", `the log ${log} no longer has this queue`);
      }
      await change(client, part.queue.name, part, action);
    });
  }

  async close(): Promise<void> {
    const client = await this.#client?.catch(() => undefined);
    await client?.close();
  }

  async #withClient<T>(log: string, use: (client: Client) => Promise<T>): Promise<T> {
    this.#client ??= this.#connect();
    let client: Client | undefined;
    try {
      client = await this.#client;
      return await use(client);
    } catch (thrown) {
      if (client === undefined) this.#client = undefined;
      throw leaderErrorOf(thrown, log);
    }
  }
}

/** Lists the whole queues. If another partition fails, it lists what this one has of them. */
async function queuesOfTopic(
  client: Client,
  log: string,
): Promise<{ readonly all: readonly QueueInfo[]; readonly gap?: string }> {
  try {
    return { all: await client.log(topicOf(log)).admin.queues(LIMIT) };
  } catch (thrown) {
    if (!namesOnePartition(log)) throw thrown;
    const all = await client.log(log).admin.queues(LIMIT);
    return { all, gap: printable(LogError.from(thrown).message) };
  }
}

function partsOf(queue: QueueInfo, log: string): readonly Part[] {
  const rows = queue.partitions ?? [{ id: queue.id, log, partition: undefined }];
  return rows.map((row) => ({ queue, id: row.id, log: row.log, partition: row.partition }));
}

/** Only the change of a single job stays in its partition. */
function change(client: Client, name: string, part: Part, action: QueueAction): Promise<unknown> {
  const { admin } = client.log(topicOf(part.log));
  if (!("jobs" in action)) {
    return action.verb === "pause" ? admin.pauseQueue(name, LIMIT) : admin.resumeQueue(name, LIMIT);
  }

  const method = action.verb === "retry" ? "retryJobs" : "dropJobs";
  if (action.jobs === "parked") return admin[method](name, "parked", LIMIT);
  const options = { ...LIMIT, partition: part.partition };
  return partitionHandle(client, part.log).admin[method](name, [action.jobs], options);
}

/** Returns the counts of the whole queue, and a page of the part's jobs. */
async function shownQueue(
  client: Client,
  { log, partition, queue }: Part,
  { filter, from }: JobsQuery,
): Promise<ShownQueue | undefined> {
  if (queue.name === undefined) return undefined;
  const options = { ...LIMIT, partition, from, filter, maxJobs: JOBS_PER_PAGE };
  const details = await partitionHandle(client, log).admin.describeQueue(queue.name, options);

  const summary = { ...summaryOf(queue.partitions ? queue : details), id: details.id };
  const jobs = details.jobs.map((job) => jobRowOf(job, details));
  const reachesUnread = filter === undefined && details.moreJobsFrom === undefined;
  if (!reachesUnread || unreadOf(details) === 0) {
    return { ...summary, jobs, moreJobsFrom: details.moreJobsFrom };
  }

  const source = partitionHandle(client, details.source ?? log);
  const unread = await unreadJobs(source, details, from ?? 0, JOBS_PER_PAGE - jobs.length);
  return { ...summary, jobs: [...jobs, ...unread.jobs], moreJobsFrom: unread.moreJobsFrom };
}

/**
 * Returns up to `count` of the records that the queue has not looked at. They are left out if the
 * caller may not read them, or if no node serves them. The page still says how many there are.
 */
async function unreadJobs(
  source: Log,
  { nextOffset, order }: QueueDetails,
  from: number,
  count: number,
): Promise<Pick<ShownQueue, "jobs" | "moreJobsFrom">> {
  const jobs: JobRow[] = [];
  let bytes = 0;
  try {
    const records = source.tail({
      ...LIMIT,
      from: Math.max(from, nextOffset),
      to: "end",
      consistency: "local",
      onTrimmed: "skip-to-start",
      maxBytes: READ_BYTES,
    });
    for await (const { key, offset, timestamp, value } of records) {
      if (jobs.length === count || bytes > UNREAD_BYTES_MAX) return { jobs, moreJobsFrom: offset };
      const start = order === "key" && key ? Buffer.from(key).subarray(0, KEY_BYTES) : undefined;
      jobs.push({ offset, state: "unread", attempt: 0, timestamp, key: start && printable(start) });
      bytes += value?.length ?? 0;
    }
  } catch (thrown) {
    // The open jobs are worth showing without these.
    if (!(thrown instanceof LogError)) throw thrown;
  }
  return { jobs };
}

function summaryOf(queue: QueueInfo): Omit<ShownQueue, "id" | "jobs"> {
  const { lag, name = "", parked, partitions = [], running, totals, waiting, workers } = queue;
  return {
    name: printable(name),
    isPaused: queue.paused,
    isStopped: queue.stopped !== undefined,
    isUnconfirmed: queue.unconfirmed === true,
    lag,
    unread: unreadOf(queue),
    running,
    waiting,
    parked,
    finished: totals.finished,
    deadLetters: totals.deadLetters,
    workers: workers?.length,
    partitions: partitions.map((row) => {
      return {
        id: row.id,
        log: row.log,
        partition: row.partition,
        lag: row.lag,
        isPaused: row.paused,
      };
    }),
  };
}

function unreadOf({ lag, parked, running, waiting }: QueueInfo): number {
  return lag - running - waiting - parked;
}

function jobRowOf(job: OpenJob, { workers }: QueueDetails): JobRow {
  const { attempt, dueTimestamp = 0, key, lastError, offset, sinceTimestamp } = job;
  const isDelayed = dueTimestamp > systemClock.wallMs();
  const state = job.dead && job.state !== "parked" ? "dead" : job.state;
  const worker = workers?.find(({ id }) => id === job.workerId);
  return {
    offset,
    state: isDelayed ? "delayed" : state,
    attempt,
    timestamp: Math.max(dueTimestamp, sinceTimestamp),
    worker: worker && printable(worker.name),
    key: key && printable(key),
    error: lastError && printable(lastError),
  };
}
