import { setTimeout as sleep } from "node:timers/promises";
import { LogError } from "../client/index.ts";
import type { NodeId } from "../common/brand.ts";
import { judge, uncheckedIn, type Verdict, type Violation } from "../sim/checkers/index.ts";
import type { Fault, ReadLog, RunRecord, SealedFile } from "../sim/history.ts";
import { Workload } from "./clients.ts";
import { type ChaosCluster, driverMs } from "./cluster.ts";
import { RunHistory } from "./history.ts";
import { Nemesis } from "./nemesis.ts";
import {
  foreignAppends,
  NodeCalls,
  readLogOf,
  sealedFilesOf,
  unseenBelowStart,
} from "./node-calls.ts";
import { recover } from "./recovery.ts";
import type { Scenario } from "./scenario.ts";

/** The first leader must be elected within this time. */
const FIRST_LEADER_MS = 60_000;
const CHECK_EVERY_MS = 50;
const REPORT_EVERY_MS = 10_000;

interface LoadOptions {
  readonly cluster: ChaosCluster;
  readonly seed: number;
  /** Data directories that the driver can read; absent: sealed segments are not compared. */
  readonly dataDirectories?: readonly (readonly [NodeId, string])[] | undefined;
  /** When it is aborted, faults end, nothing is judged, and the run throws the reason. */
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
}

export interface ChaosOptions extends LoadOptions {
  readonly scenario: Scenario;
  readonly durationMs: number;
}

export interface ChaosResult {
  readonly record: RunRecord;
  readonly verdict: Verdict;
  /** What every run must check and this one could not: its verdict cannot be "kept". */
  readonly unchecked: readonly string[];
  readonly startedMs: number;
  readonly endedMs: number;
}

/** Runs a scenario under load for `durationMs`, then judges the history. */
export async function runChaos(options: ChaosOptions): Promise<ChaosResult> {
  const { signal, durationMs } = options;
  const over = new AbortController();
  const end = () => over.abort();
  signal.addEventListener("abort", end);
  const nemesis = new Nemesis({ ...options, signal: over.signal });
  try {
    return await judgeUnderLoad(options, async () => {
      setTimeout(end, durationMs).unref();
      await nemesis.run();
      return nemesis.faults;
    });
  } finally {
    signal.removeEventListener("abort", end);
  }
}

/**
 * Lets clients work while `injectFaults` breaks the cluster and returns its faults. Then the
 * cluster recovers, every log is read, and the simulator's checkers judge the history.
 */
export async function judgeUnderLoad(
  options: LoadOptions,
  injectFaults: (history: RunHistory) => Promise<readonly Fault[]>,
): Promise<ChaosResult> {
  const { cluster, seed, signal, log } = options;
  const history = new RunHistory();
  using calls = new NodeCalls(history);
  await firstLeader(cluster, signal);
  const [first] = cluster.nodes;
  const endOffset = first === undefined ? 0 : (await calls.status(first.client)).highWatermark;
  using workload = new Workload(cluster.nodes, calls, history, seed, endOffset);
  const reports = setInterval(() => log(`${history.acknowledged} acknowledged`), REPORT_EVERY_MS);
  const startedMs = driverMs();
  workload.start();
  const faults = await injectFaults(history).finally(() => clearInterval(reports));
  const endedMs = driverMs();
  signal.throwIfAborted();
  log("faults are over; the cluster recovers");
  const recovery = await recover(cluster, calls, history, () => workload.stop(), signal);
  signal.throwIfAborted();
  log("reading everything back");
  const { logs, unread } = await readLogs(cluster, calls);
  const record: RunRecord = {
    nodes: cluster.nodes.map(({ nodeId }) => nodeId),
    appends: [...history.appends, ...foreignAppends(logs, history)],
    reads: history.reads,
    logs,
    sealed: await sealedFiles(options, calls),
    trace: await cluster.trace(),
    faults,
    recovery,
    // `uncheckedAmong` reports a run in which nothing was acknowledged.
    mayBeEmpty: true,
  };
  log(`judging ${record.appends.length} appends and ${record.reads.length} reads`);
  const { violations, skipped } = judge(record);
  const verdict = { violations: [...violations, ...unexplainedExits(cluster, record)], skipped };
  const unchecked = [...unread, ...uncheckedAmong(record)];
  return { record, verdict, unchecked, startedMs, endedMs };
}

async function firstLeader(cluster: ChaosCluster, signal: AbortSignal): Promise<void> {
  const deadlineMs = driverMs() + FIRST_LEADER_MS;
  while ((await cluster.leader()) === undefined) {
    signal.throwIfAborted();
    const exits = cluster.unexpectedExits().map(({ nodeId, how }) => `${nodeId} ended: ${how}`);
    if (driverMs() > deadlineMs || exits.length === cluster.nodes.length)
      throw new LogError(
        "NO_QUORUM",
        ["no node leads: there is nothing to break", ...exits].join("; "),
      );
    await sleep(CHECK_EVERY_MS);
  }
}

/** Reads every node's log. One that cannot be read leaves the verdict open. */
async function readLogs({ nodes }: ChaosCluster, calls: NodeCalls) {
  const logs: ReadLog[] = [];
  const unread: string[] = [];
  for (const node of nodes)
    try {
      logs.push(await readLogOf(node, calls));
    } catch (thrown) {
      unread.push(`the log of ${node.nodeId} could not be read: ${(thrown as Error).message}`);
    }
  return { logs, unread };
}

/** What must be checked in a run of real processes, and could not be in this one. */
function uncheckedAmong(record: RunRecord): readonly string[] {
  const unseen = unseenBelowStart(record);
  return [
    ...uncheckedIn(record),
    ...(record.reads.some(({ answer }) => answer !== undefined) ? [] : ["no read was answered"]),
    ...(unseen === 0
      ? []
      : [`retention deleted ${unseen} acknowledged records before anybody read them`]),
  ];
}

async function sealedFiles(
  { cluster, dataDirectories }: LoadOptions,
  calls: NodeCalls,
): Promise<SealedFile[]> {
  const files: SealedFile[] = [];
  for (const [nodeId, directory] of dataDirectories ?? []) {
    const address = cluster.nodes.find((node) => node.nodeId === nodeId)?.client ?? "";
    const status = await calls.status(address).catch(() => undefined);
    const segments = status?.segments.filter(({ state }) => state === "sealed") ?? [];
    const names = new Set(segments.map(({ file }) => file));
    files.push(...sealedFilesOf(nodeId, directory, names));
  }
  return files;
}

/** Processes may end because of a disk fault, and for no other reason. */
function unexplainedExits(cluster: ChaosCluster, { faults = [] }: RunRecord): Violation[] {
  const isExplained = (nodeId: NodeId, atMs: number) =>
    faults.some(
      (fault) =>
        fault.mayHalt?.includes(nodeId) === true &&
        fault.atMs <= atMs &&
        atMs <= (fault.untilMs ?? Infinity) + 1000,
    );
  return cluster
    .unexpectedExits()
    .filter(({ nodeId, atMs }) => !isExplained(nodeId, atMs))
    .map(({ nodeId, atMs, how }) => ({
      check: "process alive",
      name: "process-alive",
      message: `${nodeId} ended unexpectedly: ${how}`,
      nodes: [nodeId],
      timeMs: atMs,
    }));
}
