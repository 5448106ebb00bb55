import { join } from "node:path";
import { type Client, connect, type Log } from "balsa";
import type { ProcessCluster } from "#dist/chaos/process-cluster.js";
import { withCluster } from "../../support/cluster-commands.ts";
import type { BenchmarkName } from "../benchmarks.ts";
import type { Figure } from "../figure.ts";
import { answered, DirectCalls } from "../scale/direct-calls.ts";
import { memoryOf } from "../scale/process-figures.ts";
import { balsaJobLog } from "./balsa-jobs.ts";
import { Histories, HISTORY_RECORDS } from "./histories.ts";
import type { JobLog } from "./job-log.ts";
import { IDEAL_ORDERED_PER_SECOND, orderedJobsPerSecond, runEmptyJobs } from "./job-loads.ts";
import { measureWaitingJobs, type OnNewCluster } from "./waiting-jobs.ts";

const VALUE = Buffer.alloc(100, "a");

/** A new cluster and its client. */
interface Bench {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly rounds: number;
}

type Measure = (bench: Bench) => Promise<readonly Omit<Figure, "name">[]>;

type Benchmark = (onNewCluster: OnNewCluster, rounds: number) => ReturnType<Measure>;

function onOneCluster(measure: Measure): Benchmark {
  return (onNewCluster, rounds) =>
    onNewCluster(async (cluster) => {
      await using client = await connect({ endpoints: cluster.endpoints });
      return await measure({ cluster, client, rounds });
    });
}

/** The benchmarks of queues and histories that compare Balsa with itself or with an ideal. */
export const JOB_BENCHMARKS: ReadonlyMap<BenchmarkName, Benchmark> = new Map([
  ["ordered-jobs", onOneCluster(measureOrderedJobs)],
  ["history-growth", onOneCluster(measureHistoryGrowth)],
  ["queue-growth", onOneCluster(measureQueueGrowth)],
  ["waiting-jobs", measureWaitingJobs],
]);

interface JobOptions {
  readonly names: ReadonlySet<BenchmarkName>;
  readonly directory: string;
  readonly rounds: number;
  readonly nodeFlags: (nodeId: string) => readonly string[];
}

export async function measureJobs(options: JobOptions): Promise<readonly Figure[]> {
  const { names, rounds, nodeFlags } = options;
  const directory = join(options.directory, "jobs");
  const figures: Figure[] = [];
  for (const [name, measure] of JOB_BENCHMARKS) {
    if (!names.has(name)) continue;
    const measured = await measure((run) => withCluster({ directory, nodeFlags }, run), rounds);
    figures.push(...measured.map((figure) => ({ ...figure, name })));
  }
  return figures;
}

function jobLogOf({ cluster }: Bench, log: Log): JobLog {
  return balsaJobLog(cluster.endpoints, log, VALUE);
}

async function measureOrderedJobs(bench: Bench): ReturnType<Measure> {
  const rounds: Figure["rounds"][number][] = [];
  while (rounds.length < bench.rounds) {
    const log = jobLogOf(bench, await bench.client.logs.create(`jobs-${rounds.length}`));
    rounds.push({ value: await orderedJobsPerSecond(log), against: IDEAL_ORDERED_PER_SECOND });
  }
  const what = "jobs of 200 ms in order by key, 4 workers with 16 places";
  return [{ what, unit: "/s", better: "higher", against: "ideal", goal: 0.9, rounds }];
}

async function measureHistoryGrowth(bench: Bench): ReturnType<Measure> {
  const historiesOf = async (records: number): Promise<Histories> => {
    const log = await bench.client.logs.create(`events-${records}`, { keyIndex: true });
    return Histories.of(jobLogOf(bench, log), records);
  };
  const [few, many] = [await historiesOf(1_000_000), await historiesOf(10_000_000)];
  const rounds: Figure["rounds"][number][] = [];
  while (rounds.length < bench.rounds) {
    rounds.push({ value: await many.medianMs(), against: await few.medianMs() });
  }
  const what = `a history of ${HISTORY_RECORDS} records among 10 million, p50`;
  return [{ what, unit: "ms", better: "lower", against: "among a million", goal: 3, rounds }];
}

const COSTS = [
  { key: "leaderMib", what: "memory of the leader", unit: "MiB" },
  { key: "restartMs", what: "a killed follower serves again", unit: "ms" },
  { key: "restartedMib", what: "its highest memory until then", unit: "MiB" },
] as const;

type Costs = Record<(typeof COSTS)[number]["key"], number>;

async function measureQueueGrowth(bench: Bench): ReturnType<Measure> {
  const log = jobLogOf(bench, bench.client.log("default"));
  await runEmptyJobs(log, { from: 0, to: 100_000 });
  const few = await measureCosts(bench);
  await runEmptyJobs(log, { from: 100_000, to: 1_000_000 });
  const many = await measureCosts(bench);
  return COSTS.map(({ key, what, unit }) => ({
    what: `after a million jobs, ${what}`,
    unit,
    better: "lower",
    against: "after 100 000",
    rounds: many.map((costs, at) => ({ value: costs[key], against: few[at]?.[key] ?? Number.NaN })),
  }));
}

/** Kills and restarts a follower in each round. */
async function measureCosts({ cluster, client, rounds }: Bench): Promise<readonly Costs[]> {
  const { leader } = await client.admin.status();
  const follower = cluster.nodes.find(({ nodeId }) => nodeId !== leader);
  if (leader === null || follower === undefined) throw new Error("the cluster has no leader");
  const memory = (id: string) => memoryOf(cluster.process(id).pid ?? 0);
  const leaderMib = memory(leader).rssMib;
  const calls = new DirectCalls(follower.client);
  const costs: Costs[] = [];
  while (costs.length < rounds) {
    await cluster.kill(follower.nodeId);
    const startMs = performance.now();
    cluster.start(follower.nodeId);
    await answered(() => calls.firstRecord(), 2);
    const restartMs = performance.now() - startMs;
    costs.push({ leaderMib, restartMs, restartedMib: memory(follower.nodeId).peakMib });
  }
  calls.close();
  return costs;
}
