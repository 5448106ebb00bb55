// This file checks the arguments of the methods, such as `kill` and `pause`, that both the
// simulated and the real test cluster have. All checks throw a LogError with the code
// INVALID_ARGUMENT, unless they say otherwise.
import type { DiskFault } from "./chaos/disk-switch.ts";
import { shownOption } from "../client/shown-values.ts";
import { rejectUnknownOptions } from "../client/usage-checks.ts";
import { invalid, LogError } from "../common/errors.ts";
import { checkLogName, DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { checkLogExists } from "./failpoints.ts";
import { checkDuration, checkNode } from "./arguments.ts";

export interface NodeOptions {
  /**
   * If the node is given as `"leader"`, the log whose leader is meant. Default: the default log.
   */
  readonly log?: string | undefined;
}

export interface KillOptions extends NodeOptions {
  /** `SIGTERM` makes the call the same as `stop`. Default `SIGKILL`. */
  readonly signal?: "SIGKILL" | "SIGTERM" | undefined;
}

export type DiskFaultKind = DiskFault["kind"];

export interface DiskFaultOptions extends NodeOptions {
  /** The delay of the fault `slow-sync`. Default 200. */
  readonly byMs?: number | undefined;
}

const DISK_FAULTS: readonly DiskFaultKind[] = [
  "sync-error",
  "no-space",
  "short-write",
  "hang",
  "slow-sync",
  "low-space",
];
const SLOW_SYNC_MS = 200;

/** What a test cluster knows about its nodes and logs without sending a request. */
export interface NamedNodes {
  readonly nodes: readonly string[];
  logs(): readonly string[];
  /** Returns the node that leads the newest term of the log. A paused node does not count. */
  leaderOf(log: string): string | undefined;
}

/**
 * Checks the name of a node, and replaces `"leader"` by the present leader of the log.
 * @throws LogError INVALID_ARGUMENT | LOG_NOT_FOUND | NO_QUORUM
 */
export function nodeNamed(cluster: NamedNodes, name: string, log = DEFAULT_LOG_NAME): string {
  checkLogName(log);
  if (name !== "leader") {
    checkNode(name, cluster.nodes);
    return name;
  }
  const leader = cluster.leaderOf(log);
  if (leader !== undefined) return leader;
  checkLogExists(log, cluster.logs());
  const options = log === DEFAULT_LOG_NAME ? "" : `{ log: ${JSON.stringify(log)} }`;
  throw new LogError(
    "NO_QUORUM",
    `no node leads the log ${log} at the moment: await cluster.leader(${options}) waits for one`,
  );
}

/**
 * Checks the options of a cluster method such as `kill`, whose name is `verb`. The allowed options
 * are `log` and those in `others`.
 */
export function checkVerbOptions(
  verb: string,
  options: unknown,
  others: Readonly<Record<string, true>> = {},
): void {
  const known = { log: true, ...others } as const;
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw invalid(
      `the options of cluster.${verb}() are ${shownOption(options)}`,
      `name one node, and give an object with some of ${Object.keys(known).join(", ")}`,
    );
  }
  rejectUnknownOptions(`cluster.${verb}()`, options, known);
}

/**
 * Checks the options of `kill`. A JavaScript caller may instead pass a signal's name, which is
 * accepted, or a number, which is ignored because `Array.map` passes an index in that position.
 */
export function killOptionsOf(given: KillOptions): KillOptions {
  if (typeof given === "number") return {};
  const options: KillOptions = typeof given === "string" ? { signal: given } : given;
  checkVerbOptions("kill", options, { signal: true });
  const { signal = "SIGKILL" } = options;
  if (signal === "SIGKILL" || signal === "SIGTERM") return options;
  throw invalid(
    `the signal is ${shownOption(signal)}`,
    'give "SIGKILL" or "SIGTERM"; cluster.pause(node) freezes a node',
  );
}

/** Returns the names of the two ends of a link, of which one may be `"leader"`. */
export function linkNamed(cluster: NamedNodes, from: string, to: string): [string, string] {
  if (to === undefined) {
    throw invalid(
      "the second node is missing",
      'a link has two ends, as in ("n1", "n2"); cluster.partition(["n1"]) isolates a node',
    );
  }
  const ends: [string, string] = [nodeNamed(cluster, from), nodeNamed(cluster, to)];
  if (ends[0] !== ends[1]) return ends;
  throw invalid(`both ends of the link are ${ends[0]}`, "give two different nodes");
}

export function checkDelay(ms: number): void {
  if (Number.isFinite(ms) && ms >= 0) return;
  throw invalid(`the delay is ${shownOption(ms)}`, "give a number of milliseconds; 0 ends a delay");
}

/** Checks the arguments of `failDisk`, and returns the fault. */
export function diskFaultOf(
  node: string,
  kind: DiskFaultKind,
  options: DiskFaultOptions,
): DiskFault {
  checkVerbOptions("failDisk", options, { byMs: true });
  if (!DISK_FAULTS.includes(kind)) {
    throw invalid(`the fault is ${JSON.stringify(kind)}`, `give one of ${DISK_FAULTS.join(", ")}`);
  }
  if (kind !== "slow-sync" && options.byMs !== undefined) {
    throw invalid(`${kind} has no byMs`, `leave it out; cluster.healDisk("${node}") ends a fault`);
  }
  const { byMs = SLOW_SYNC_MS } = options;
  checkDuration("byMs", byMs);
  return kind === "slow-sync" ? { kind, byMs } : { kind };
}
