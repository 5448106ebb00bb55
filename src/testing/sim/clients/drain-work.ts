import { partitionHandle } from "../../../client/topics/partition-handle.ts";
import type { Admin } from "../../../client/admin/admin.ts";
import type { Job } from "../../../client/queues/job.ts";
import type { Log } from "../../../client/log.ts";
import { LogError } from "../../../common/errors.ts";
import type { QueueInfo } from "../../../wire/answers/queue-info.ts";
import { ClientProcess } from "../calls/client-process.ts";
import type { Fault } from "../observations/history.ts";
import type { DrainWork } from "../observations/queues-record.ts";
import type { Appender } from "./appender.ts";
import type { Operations } from "./operations.ts";
import type { Run } from "./program.ts";
import { QUEUE_NAME, type QueueWork } from "./queue-work.ts";
import { WorkerCalls } from "./worker-calls.ts";

/** The number of batches that are appended, so that there are jobs during the handover. */
const NEW_BATCHES = 6;
const APPEND_EVERY_MS = 15;
/** The jobs of those batches take up to this long, and older jobs take no time. */
const WORK_MS_MAX = 40;
const LOOK_EVERY_MS = 200;
/**
 * The workers must finish all jobs within this time, plus an allowance for the size of the backlog.
 */
const CALM_WORK_MS = 20_000;

/**
 * The work after the faults. Two workers whose handlers always succeed do all jobs, including the
 * parked and delayed ones. Meanwhile the leader of the queue's log hands over.
 */
export class DrainWorkers {
  /** The time within which the workers must finish all jobs. */
  readonly limitMs: number;
  readonly #work: QueueWork;
  readonly #home: Operations;
  readonly #fromMs: number;
  readonly #errors: string[] = [];
  readonly #stop = new AbortController();
  #sourceEnd: number;

  constructor(work: QueueWork, home: Operations) {
    this.#work = work;
    this.#home = home;
    this.#fromMs = home.nowMs;
    this.#sourceEnd = work.source.acknowledgedEnd;
    this.limitMs = CALM_WORK_MS + work.source.backlogMs;
  }

  get record(): DrainWork {
    const { id: logId } = this.#home.log;
    return { logId, fromMs: this.#fromMs, sourceEnd: this.#sourceEnd, errors: this.#errors };
  }

  /** Resolves when all programs have ended. The handover is added to `faults`. */
  async run(appender: Appender, faults: Fault[]): Promise<void> {
    const operator = async (log: Log): Promise<void> => {
      await this.#waitForJobs(log);
      for (let batch = 1; batch <= NEW_BATCHES; batch++) {
        await appender.appendOne();
        if (batch === NEW_BATCHES / 2) handOver(this.#work, this.#home, faults);
        await this.#home.sleep(APPEND_EVERY_MS);
      }
      this.#sourceEnd = this.#work.source.acknowledgedEnd;
      await this.#waitForJobs(log);
    };
    const workers = [1, 2].map(() => this.#program((log, host) => this.#worker(log, host)));
    await this.#program(operator);
    this.#stop.abort();
    await Promise.all(workers);
  }

  #worker(log: Log, host: ClientProcess): Promise<void> {
    const work = this.#work;
    const firstNew = this.#sourceEnd;
    return runHealthyWorker(work, this.#home, { log, host }, this.#stop.signal, async (job) => {
      if (job.offset >= firstNew) await host.sleep(work.fateOf(job.offset) * WORK_MS_MAX);
    });
  }

  /**
   * Waits until all jobs are finished or the time is up. Meanwhile it keeps removing whatever
   * blocks jobs: pauses, rate limits, delays, and the need for an operator's retry.
   */
  async #waitForJobs({ admin }: Log): Promise<void> {
    while (this.#home.nowMs < this.#fromMs + this.limitMs) {
      await this.#home.sleep(LOOK_EVERY_MS);
      const [queue] = await admin.queues();
      if (queue === undefined) continue;
      await unblock(this.#work, this.#home, admin, queue);
      if (queue.oldestOffset >= this.#sourceEnd) return;
    }
  }

  async #program(main: (log: Log, host: ClientProcess) => Promise<void>): Promise<void> {
    const { log, simulation } = this.#home;
    const host = new ClientProcess(simulation, simulation.fork());
    try {
      const client = await host.connect({ endpoints: simulation.members.map((one) => one.nodeId) });
      await main(partitionHandle(client, log.name), host);
    } catch (thrown) {
      const { code, message } = LogError.from(thrown);
      this.#errors.push(`${code}: ${message}`);
    } finally {
      host.process.end();
    }
  }
}

/** Asks the leader of the queue's log to transfer its leadership, and records that in `faults`. */
export function handOver(work: QueueWork, home: Operations, faults: Fault[]): void {
  const { log, nowMs, simulation } = home;
  const leader = simulation.running.find((host) => log.isLedBy(host));
  const transfer = leader && log.on(leader)?.recoveredReplica?.transfer;
  faults.push({ kind: "transfer", atMs: nowMs, untilMs: nowMs });
  // The leader refuses if no other voter can take over.
  void transfer?.request(undefined).then(
    () => work.report("queue.handedOver"),
    () => undefined,
  );
}

/** Runs a worker whose jobs all succeed, and which skips jobs that retention has deleted. */
export function runHealthyWorker(
  work: QueueWork,
  home: Operations,
  { host, log }: Pick<Run, "host" | "log">,
  signal: AbortSignal,
  behave: (job: Job) => Promise<void>,
): Promise<void> {
  work.order(home, "accept loss");
  const handler = new WorkerCalls(work, home, host).handler(behave);
  return log.queue(QUEUE_NAME, { ...work.options, from: "end" }).work(handler, {
    concurrency: 64,
    maxAttempts: work.maxAttempts,
    onTrimmed: "skip-to-start",
    signal,
  });
}

/**
 * Ends the queue's pause and rate limit, and retries its delayed jobs and its parked jobs (those
 * that wait for an operator).
 */
export async function unblock(
  work: QueueWork,
  home: Operations,
  admin: Admin,
  queue: QueueInfo,
): Promise<void> {
  await liftLimits(admin, queue);
  for (const which of ["parked", "delayed"] as const) {
    if (queue[which] === 0) continue;
    work.order(home, "retry");
    await admin.retryJobs(QUEUE_NAME, which).catch((thrown: unknown) => {
      if (LogError.from(thrown).code !== "OFFSET_TRIMMED") throw thrown;
      return admin.dropJobs(QUEUE_NAME, "lost");
    });
  }
}

/** Ends a queue's pause and its rate limit. Resolves with whether it had either. */
export async function liftLimits(admin: Admin, { paused, rate }: QueueInfo): Promise<boolean> {
  if (paused) await admin.resumeQueue(QUEUE_NAME);
  if (rate) await admin.changeQueue(QUEUE_NAME, { rate: null });
  return Boolean(paused || rate);
}
