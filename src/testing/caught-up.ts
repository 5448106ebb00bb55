// This file has the rule of `cluster.caughtUp()` for every kind of test cluster. It asks the nodes
// only through the client. A node has caught up with a log when it has answered a linearizable read
// of it, because it must first apply all that was committed before the read.
import { partitionHandle } from "../client/topics/partition-handle.ts";
import type { Client } from "../client/log-client.ts";
import { type Names, rejectUnknownOptions } from "../client/usage-checks.ts";
import { LogError } from "../common/errors.ts";
import { coversLog } from "../common/partition-name.ts";
import type { StateCallOptions } from "../embedding/state-machine.ts";
import { checkDuration, DEFAULT_TIMEOUT_MS, withLog } from "./arguments.ts";
import { checkLogExists } from "./failpoints.ts";

export interface CaughtUpOptions extends StateCallOptions {
  /** Waits only for this log, with all its partitions. By default, the call waits for all logs. */
  readonly log?: string | undefined;
  /** Waits only for this node, and fails if the test has killed, paused or isolated it. */
  readonly node?: string | undefined;
}

/** What `untilCaughtUp` needs from a test cluster. */
export interface CatchingUpCluster {
  readonly nodes: readonly string[];
  /** Checks the name of a node, and replaces `"leader"` by the present leader of the log. */
  named(node: string, log: string | undefined): string;
  /** Says whether the node is gone until the test brings it back. A random fault does not count. */
  absence(node: string): "down" | "paused" | "removed" | undefined;
  /** Whether the test has cut this direction of the link. */
  isCut(from: string, to: string): boolean;
  /** Returns why the node has ended by itself, if it has and nothing will start it again. */
  whyHalted(node: string): string | undefined;
  /** Runs `use` with a client that has only this node as its endpoint, and does not retry. */
  ask(node: string, use: (client: Client) => Promise<void>, call: StateCallOptions): Promise<void>;
  nowMs(): number;
  sleep(ms: number): Promise<void>;
}

const OPTIONS: Names<CaughtUpOptions> = { log: true, node: true, timeoutMs: true };
const RETRY_MS = 50;
/**
 * A call ends after this time, so that a node that has halted meanwhile is noticed. Later calls get
 * as long as the wait has lasted, so that a slow node can answer too.
 */
const CALL_MS = 5000;
/** Even the last attempt gets this long, so that the error can say where a node is. */
const MIN_CALL_MS = 1000;
/** Waiting does not help against these errors. */
const FINAL: ReadonlySet<string> = new Set([
  "CLOSED",
  "CORRUPT",
  "LOG_NOT_FOUND",
  "PERMISSION_DENIED",
]);

/**
 * Resolves when the nodes have applied every entry that was committed before the call. It leaves
 * out the nodes that the test has killed, paused or cut off from the majority.
 * @throws LogError TIMEOUT, NO_QUORUM, UNAVAILABLE, CORRUPT, LOG_NOT_FOUND, INVALID_ARGUMENT
 */
export async function untilCaughtUp(
  cluster: CatchingUpCluster,
  options: CaughtUpOptions = {},
): Promise<void> {
  if (typeof options === "string" && cluster.nodes.includes(options)) {
    throw new LogError("INVALID_ARGUMENT", "the options are a string", {
      hint: `write { node: ${JSON.stringify(options)} }`,
    });
  }

  const { log, node, timeoutMs = DEFAULT_TIMEOUT_MS } = { ...withLog(options), log: options?.log };
  rejectUnknownOptions("cluster.caughtUp()", options, OPTIONS);
  checkDuration("timeoutMs", timeoutMs);

  const wanted = node === undefined ? cluster.nodes : [cluster.named(node, log)];
  const startMs = cluster.nowMs();
  const endMs = startMs + Number(timeoutMs);
  const done = new Set<string>();
  const lags = new Map<string, string>();

  const attempt = async (name: string): Promise<void> => {
    const leftMs = Math.max(MIN_CALL_MS, endMs - cluster.nowMs());
    const call = { timeoutMs: Math.min(Math.max(CALL_MS, cluster.nowMs() - startMs), leftMs) };
    try {
      await cluster.ask(name, (client) => confirmLogs(client, name, log, call), call);
      done.add(name);
    } catch (thrown) {
      const { code, message } = LogError.from(thrown);
      if (FINAL.has(code)) throw thrown;
      lags.set(name, `${name} (${message})`);
    }
  };

  const lagging = (): readonly string[] =>
    reachable(cluster, wanted).filter((name) => !done.has(name));

  for (;;) {
    await Promise.all(lagging().map(attempt));
    const left = lagging().map((name) => lags.get(name) ?? name);
    if (left.length === 0) return;

    if (cluster.nowMs() >= endMs) {
      throw new LogError("TIMEOUT", `not caught up within ${timeoutMs} ms: ${left.join(", ")}`, {
        hint: "end the faults of these nodes; if they need longer, give the option timeoutMs",
      });
    }
    await cluster.sleep(RETRY_MS);
  }
}

/** Returns the wanted nodes that can catch up. Throws if none can, or if one of them has halted. */
function reachable(cluster: CatchingUpCluster, wanted: readonly string[]): readonly string[] {
  const members = cluster.nodes.filter((node) => cluster.absence(node) !== "removed");
  const present = members.filter((node) => cluster.absence(node) === undefined);
  const hasMajority = (node: string): boolean => {
    const linked = present.filter(
      (other) => other === node || !(cluster.isCut(node, other) || cluster.isCut(other, node)),
    );
    return 2 * linked.length > members.length;
  };

  const found = wanted.filter((node) => present.includes(node) && hasMajority(node));
  if (found.length === 0) {
    const states = wanted.map(
      (node) => `${node} is ${cluster.absence(node) ?? "cut off from a majority"}`,
    );
    const code = wanted.length === 1 ? "UNAVAILABLE" : "NO_QUORUM";
    throw new LogError(code, `there is no node that can catch up: ${states.join(", ")}`, {
      hint: "end the fault with cluster.restart(node), cluster.resume(node) or cluster.heal()",
    });
  }

  for (const node of found) {
    const why = cluster.whyHalted(node);
    if (why !== undefined) {
      throw new LogError("UNAVAILABLE", `${node} cannot catch up, because it has halted: ${why}`, {
        hint: `await cluster.restart("${node}") starts it; the option node waits for another node`,
      });
    }
  }
  return found;
}

/** Resolves if the client's node has all committed entries of the log, or of all logs. */
async function confirmLogs(
  client: Client,
  node: string,
  log: string | undefined,
  call: StateCallOptions,
): Promise<void> {
  // The list is a linearizable read of the default log, and of each log that answers quickly.
  const all = await client.logs.list(call);
  const names = all.map(({ name }) => name);
  if (log !== undefined) checkLogExists(log, names);

  for (const { corruption, highWatermark, name, notOpen, unconfirmed } of all) {
    if (log !== undefined && !coversLog(log, name)) continue;
    if (corruption !== undefined) {
      throw new LogError("CORRUPT", `${node} cannot catch up in the log ${name}: ${corruption}`, {
        hint: "the options log and node wait for other logs and nodes",
      });
    }

    if (unconfirmed !== true) continue;
    try {
      await partitionHandle(client, name).offsets(call);
    } catch (thrown) {
      const place = notOpen === true ? "has not opened" : `is at offset ${highWatermark} of`;
      const message = `it ${place} the log ${name}: ${LogError.from(thrown).message}`;
      throw new LogError("UNAVAILABLE", message, { cause: thrown });
    }
  }
}
