import { setTimeout as sleep } from "node:timers/promises";
import { connect, GiveUp, type Job } from "balsa";
import type { ProcessCluster } from "#dist/chaos/process-cluster.js";
import { deferred } from "#dist/common/promises.js";
import { cpuTimesUs } from "../cpu-time.ts";
import type { Figure } from "../figure.ts";
import { memoryOf } from "../scale/process-figures.ts";
import { fill } from "./job-log.ts";

const BACKLOG_JOBS = 200_000;
/**
 * The number of jobs whose cost is measured. They run one by one, so that no two share an entry.
 */
const SINGLE_JOBS = 1000;
/** A killed node has this long to start and to catch up. */
const RESTART_MS = 8000;
const VALUE = Buffer.alloc(100, "a");

const COSTS = [
  { key: "cpuUs", what: "CPU of the leader for one job", unit: "us", goal: 1.3 },
  { key: "failoverMs", what: "from killing the leader until a job runs", unit: "ms", goal: 2 },
] as const;

type Costs = Record<(typeof COSTS)[number]["key"] | "memoryMib", readonly number[]>;

/** Runs `measure` on a new cluster. */
export type OnNewCluster = <T>(measure: (cluster: ProcessCluster) => Promise<T>) => Promise<T>;

/** Compares a queue whose earlier jobs are still open with one that has finished as many. */
export async function measureWaitingJobs(
  onNewCluster: OnNewCluster,
  rounds: number,
): Promise<readonly Omit<Figure, "name">[]> {
  const none = await onNewCluster((cluster) => measureCosts(cluster, rounds, false));
  const many = await onNewCluster((cluster) => measureCosts(cluster, rounds, true));
  const pairs = (key: keyof Costs) =>
    many[key].map((value, at) => ({ value, against: none[key][at] ?? Number.NaN }));
  const beside = "beside 200 000 waiting or parked jobs";
  const better = "lower";
  const more = pairs("memoryMib").map(({ against, value }) => ({ value: value - against }));
  return [
    ...COSTS.map(({ goal, key, unit, what }) => {
      return {
        what: `${beside}, ${what}`,
        unit,
        better,
        against: "beside none",
        goal,
        rounds: pairs(key),
      } as const;
    }),
    { what: `${beside}, more memory of the leader`, unit: "MiB", better, goal: 50, rounds: more },
  ];
}

/** Measures the costs in the most expensive case: an ordered queue with one key per earlier job. */
async function measureCosts(
  cluster: ProcessCluster,
  rounds: number,
  fails: boolean,
): Promise<Costs> {
  await using client = await connect({ endpoints: cluster.endpoints });
  const producer = client.producer();
  const append = (keys: readonly string[]): Promise<unknown> =>
    producer.appendBatch(keys.map((key) => ({ key, value: VALUE })));
  let ran = deferred<void>();
  const handler = ({ offset }: Job): void => {
    if (offset >= BACKLOG_JOBS) ran.resolve();
    else if (fails) throw offset % 2 === 0 ? new GiveUp("gone") : new Error("refused");
  };
  const runJob = (): Promise<unknown> => Promise.all([(ran = deferred()).promise, append(["one"])]);
  const leader = async (): Promise<string> => (await client.admin.status()).leader ?? "";
  await fill({ append }, { to: BACKLOG_JOBS }, (offset) => `key-${offset}`);
  const queue = client.queue("bench", { order: "key" });
  const options = { concurrency: 256, retryDelayMs: 3_600_000, onFailure: () => undefined };
  const working = queue.work(handler, options);
  for (let job = 0; job < SINGLE_JOBS; job++) await runJob();
  const { lag } = await client.admin.describeQueue("bench", { maxJobs: 1 });
  if (lag >= BACKLOG_JOBS !== fails) throw new Error(`the queue has ${lag} open jobs`);
  const costs: Record<keyof Costs, number[]> = { cpuUs: [], memoryMib: [], failoverMs: [] };
  while (costs.cpuUs.length < rounds) {
    const pid = cluster.process(await leader()).pid ?? 0;
    const startUs = cpuTimesUs([pid]);
    for (let job = 0; job < SINGLE_JOBS; job++) await runJob();
    costs.cpuUs.push((cpuTimesUs([pid]) - startUs) / SINGLE_JOBS);
    costs.memoryMib.push(memoryOf(pid).rssMib);
  }
  while (costs.failoverMs.length < rounds) {
    const killed = await leader();
    const startMs = performance.now();
    await cluster.kill(killed);
    await runJob();
    costs.failoverMs.push(performance.now() - startMs);
    cluster.start(killed);
    await sleep(RESTART_MS);
  }
  await queue.close();
  await working;
  return costs;
}
