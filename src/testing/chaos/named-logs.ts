import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect, LogError, type LogSettings } from "../../client/index.ts";
import { checkTopicName, type LogId, type NamedLog } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { type Random, randomInteger, seededRandom } from "../../common/platform.ts";
import { poll } from "../../common/system-poll.ts";
import type {
  CatalogueChange,
  Fault,
  HeldLogs,
  NamedLogsRecord,
} from "../sim/observations/history.ts";
import { hasFollowedCatalogue, traceOfLog } from "../sim/observations/named-logs-record.ts";
import { LOGS_DIRECTORY } from "../../storage/disk/layout.ts";
import { fullLoad, idleLoad, lightLoad, type Load } from "./clients.ts";
import { type ChaosNode, driverNowMs } from "./cluster.ts";
import { RunHistory } from "./history.ts";
import { LoadedLog, type LoadOptions, type LogHistory } from "./loaded-log.ts";
import { JOBS_LOG, jobsLoad, RESULTS_LOG, resultsLoad } from "./pipeline.ts";
import { RECOVERY_STEP } from "./recovery.ts";

/** The shortest time for which a log exists before the driver tries to delete it. */
const LIFE_MS_MIN = 2000;
const LIFE_MS_MAX = 10_000;
const CALL_LIMIT_MS = 5000;
const CREATION_LIMIT_MS = 60_000;
const RETRY_MS = 200;

export const IDLE_LOG = "chaos-idle";
/**
 * While a user's program is tested on the default log, the run's own clients use this log instead.
 */
export const MAIN_LOG = "chaos-main";

/** A named log that a run creates, with its clients and settings. */
export interface LogPlan {
  readonly name: string;
  readonly load: Load;
  readonly settings?: Partial<LogSettings>;
}

/**
 * Returns the logs that a run creates before the first fault. Only a run that has started its own
 * cluster creates them.
 */
export function initialLogs(hasProgram: boolean): readonly LogPlan[] {
  return [
    { name: IDLE_LOG, load: idleLoad },
    { name: JOBS_LOG, load: jobsLoad, settings: { keyIndex: true } },
    { name: RESULTS_LOG, load: resultsLoad },
    ...(hasProgram ? [{ name: MAIN_LOG, load: fullLoad }] : []),
  ];
}

interface UsedLog extends NamedLog {
  readonly load: LoadedLog;
  /** Returns the history as read before the deletion. Undefined until the log is to be deleted. */
  lastHistory?: () => LogHistory;
  deletedMs?: number;
}

/** Creates named logs and lets clients use them. */
export class NamedLogs implements Disposable {
  readonly #options: LoadOptions;
  readonly #defaultLog: LoadedLog;
  readonly #logs: UsedLog[] = [];
  readonly #changes: CatalogueChange[] = [];
  /** Once this is aborted, no further log is created or chosen for deletion. */
  readonly #stopping = new AbortController();
  /** True once failed requests are not to be retried. */
  #isGivingUp = false;
  #working: Promise<unknown> = Promise.resolve();

  constructor(options: LoadOptions, defaultLog: LoadedLog) {
    this.#options = options;
    this.#defaultLog = defaultLog;
  }

  /** Creates logs that exist until the run ends. @throws LogError */
  async create(plans: readonly LogPlan[]): Promise<void> {
    const deadlineMs = driverNowMs() + CREATION_LIMIT_MS;
    // Delete existing logs with these names first. A reused data directory may still have them from
    // an earlier run, with jobs that this run's checks do not expect.
    await this.#retry(async ({ logs }) => {
      for (const { id, name } of await logs.list()) {
        if (id !== null && plans.some((plan) => plan.name === name)) {
          await logs.delete(name, { id });
        }
      }
    }, deadlineMs);

    for (const plan of plans) {
      const log = await this.#create(plan, deadlineMs);
      this.#options.signal.throwIfAborted();
      if (log === undefined) {
        throw new LogError("NO_QUORUM", `the log ${plan.name} cannot be created before the faults`);
      }
    }
  }

  /**
   * Begins to create `count` more logs. The first of them exists until the run ends. Each of the
   * others is repeatedly read, deleted while clients use it, and created again with the same name.
   */
  start(count: number): void {
    const lives = Array.from({ length: count }, (_, at) =>
      this.#keep(`chaos-${at + 1}`, at > 0, seededRandom(this.#options.seed ^ (at + 1))),
    );
    this.#working = Promise.all(lives);
    // `recover` reports the error; until then nobody waits for the promise.
    this.#working.catch(() => undefined);
  }

  historyOf(name: string): RunHistory | undefined {
    return this.#logs.find((log) => log.name === name)?.load.history;
  }

  /** Call this when the faults end. A creation or deletion that has already begun continues. */
  stop(): void {
    this.#stopping.abort();
  }

  /**
   * Waits for pending creations and deletions of logs, and then for the remaining logs to recover
   * from the faults.
   */
  async recover(): Promise<void> {
    let isIdle = false;
    const idle = this.#working.finally(() => (isIdle = true));
    idle.catch(() => undefined);
    await poll(() => isIdle, RECOVERY_STEP, this.#options.signal);
    this.#isGivingUp = true;
    await idle;
    const live = this.#logs.filter(({ deletedMs }) => deletedMs === undefined);
    // The log that stores the jobs' results is awaited last. Its clients must process every job, so
    // they can finish only after the writers of jobs have stopped.
    const results = live.find(({ name }) => name === RESULTS_LOG);
    await Promise.all(live.filter((log) => log !== results).map(({ load }) => load.recover()));
    await results?.load.recover();
  }

  async readBack(
    faults: readonly Fault[],
  ): Promise<{ record: NamedLogsRecord; unchecked: ReadonlyMap<LogId, readonly string[]> }> {
    const held = await this.#held();
    const events = await this.#options.cluster.trace();
    const unchecked = new Map<LogId, readonly string[]>();
    const logs = [];
    for (const { id, name, load, lastHistory, deletedMs } of this.#logs) {
      const history =
        (deletedMs === undefined ? undefined : lastHistory?.()) ?? (await load.readBack());
      unchecked.set(id, history.unchecked);
      const record = { ...history.record, trace: traceOfLog(events, id), faults };
      logs.push({ id, name, deletedMs, record });
    }
    return { record: { changes: this.#changes, logs, held }, unchecked };
  }

  [Symbol.dispose](): void {
    this.#isGivingUp = true;
    this.stop();
    for (const { load } of this.#logs) load[Symbol.dispose]();
  }

  async #keep(name: string, isPassing: boolean, random: Random): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const log = await this.#create({ name, load: lightLoad });
      if (log === undefined || !isPassing) return;
      const lifeMs = randomInteger(random, LIFE_MS_MIN, LIFE_MS_MAX);
      await sleep(lifeMs, undefined, { signal }).catch(() => undefined);
      while (!signal.aborted && log.lastHistory === undefined) await this.#tryToRead(log, random);
      if (log.lastHistory !== undefined) await this.#delete(log);
    }
  }

  async #create(
    { load, name, settings = {} }: LogPlan,
    deadlineMs?: number,
  ): Promise<UsedLog | undefined> {
    const change = this.#begin("create", name, undefined);
    const created = await this.#retry(
      ({ logs }) => logs.create(name, settings, { ifNotExists: true }),
      deadlineMs,
    );
    const id = created?.id;
    if (id === undefined || this.#isGivingUp) return undefined;

    change.id = id;
    change.outcome = "acknowledged";
    this.#options.log(`the log ${name} is created`);

    const logRef = { id, name: partitionName(checkTopicName(name), 0, 1) };
    const history = new RunHistory(this.#defaultLog.history.prefix, logRef);
    const log = { ...logRef, load: new LoadedLog(this.#options, history) };
    this.#logs.push(log);
    log.load.start(load, 0);
    return log;
  }

  /**
   * Reads the log before its deletion. The read counts only if every required check is possible.
   */
  async #tryToRead(log: UsedLog, random: Random): Promise<void> {
    const { nodes } = this.#options.cluster;
    const node = nodes[randomInteger(random, 0, nodes.length - 1)] as ChaosNode;
    const read = await log.load.readBeforeDeletion(node).catch(() => undefined);
    if (read?.().unchecked.length === 0) log.lastHistory = read;
    else await sleep(RETRY_MS);
  }

  async #delete(log: UsedLog): Promise<void> {
    const { id, name } = log;
    const change = this.#begin("delete", name, id);
    const isDeleted = await this.#retry(({ logs }) => logs.delete(name, { id }).then(() => true));
    if (isDeleted === undefined) return;
    change.outcome = "acknowledged";
    log.deletedMs = driverNowMs();
    this.#options.log(`the log ${name} is deleted`);
    await log.load.stop();
  }

  #begin(kind: CatalogueChange["kind"], name: string, id: LogId | undefined): CatalogueChange {
    const change: CatalogueChange = {
      kind,
      name,
      id,
      invokedMs: driverNowMs(),
      outcome: "unknown",
    };
    this.#changes.push(change);
    return change;
  }

  /**
   * Repeats a request until it succeeds. Returns undefined if the run stops or `deadlineMs` passes
   * first.
   */
  async #retry<T>(
    request: (client: Client) => Promise<T>,
    deadlineMs = Infinity,
  ): Promise<T | undefined> {
    const endpoints = this.#options.cluster.nodes.map(({ client }) => client);
    while (!this.#isGivingUp && !this.#options.signal.aborted && driverNowMs() < deadlineMs) {
      try {
        await using client = await connect({ endpoints, retry: { maxElapsedMs: CALL_LIMIT_MS } });
        return await request(client);
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
        await sleep(RETRY_MS);
      }
    }
    return undefined;
  }

  /** Returns the logs that each node holds, once all nodes have caught up or the wait times out. */
  async #held(): Promise<readonly HeldLogs[] | undefined> {
    const { cluster, signal } = this.#options;
    const isSettled = (one: HeldLogs) =>
      hasFollowedCatalogue(one) &&
      one.open.every(({ members }) => members.roles === one.members.roles);
    let held: readonly HeldLogs[] | undefined;
    const areSettled = async (): Promise<boolean> => {
      const asked = Promise.all(cluster.nodes.map((node) => this.#heldBy(node)));
      held = await asked.catch(() => held);
      return held?.every(isSettled) === true;
    };
    await poll(areSettled, RECOVERY_STEP, signal);
    return held;
  }

  async #heldBy(node: ChaosNode): Promise<HeldLogs> {
    const { nodeId } = node;
    const { calls } = this.#defaultLog;
    const listed = await calls.namedLogs(node.client);

    // A user's program may have created logs of its own, which the checks must ignore.
    const isForeign = (id: LogId): boolean =>
      listed.some((log) => log.id === id && !this.#changes.some(({ name }) => name === log.name));
    const own = (ids: readonly LogId[]): readonly LogId[] => ids.filter((id) => !isForeign(id));

    const open = [];
    for (const { id, load } of this.#logs) {
      if (listed.some((log) => log.id === id && log.status !== null)) {
        open.push({ id, members: await load.calls.members(node) });
      }
    }

    const [, data] = this.#options.dataDirectories?.find(([one]) => one === nodeId) ?? [];
    const folder = data === undefined ? undefined : join(data, LOGS_DIRECTORY);
    return {
      nodeId,
      listed: own(listed.map(({ id }) => id)),
      stored: folder !== undefined && existsSync(folder) ? own(readdirSync(folder)) : undefined,
      members: await calls.members(node),
      open,
    };
  }
}
