import { LogError } from "../common/errors.ts";
import { partitionOf } from "../common/partition-name.ts";
import { sleep } from "../common/scope.ts";
import { topicOf } from "../common/topics.ts";
import type { LogApi, NodeApi } from "../node/node-api.ts";
import type { UpgradeRequest, UpgradeResponse } from "../wire/messages/admin-messages.ts";
import type { ServiceContext } from "./context.ts";
import { isUnsettled } from "./hash-routing.ts";

/**
 * How long one call waits for the named logs. It is shorter than a client's usual timeout, so that
 * the client learns which logs are missing before it gives up.
 */
const TIMEOUT_MS = 3000;
const CHECK_EVERY_MS = 50;

/** The error names at most this many logs. */
const NAMES_SHOWN = 10;

/**
 * Raises the cluster version of the default log, and waits until the leaders of the named logs have
 * followed it (docs/internals/logs.md), and have chosen their `key.routing`.
 * @throws LogError UNAVAILABLE naming the logs that were not raised in time
 */
export async function upgrade(
  { clock, node, scheduler }: ServiceContext,
  _request: UpgradeRequest,
  signal: AbortSignal,
): Promise<UpgradeResponse> {
  const clusterVersion = await node.catalogue.upgrade();
  const deadlineMs = clock.nowMs() + TIMEOUT_MS;
  for (;;) {
    const names = await logsBelow(node, clusterVersion);
    const isOver = signal.aborted || clock.nowMs() >= deadlineMs;
    if (names.length > 0 && isOver) throw notRaised(clusterVersion, names);

    // Partition 0 decides, and the others follow it within a second.
    const isOpen = (log: LogApi) => partitionOf(log.name).partition === 0 && isUnsettled(log);
    const unverifiedTopics = topicsOf(node, isOpen);
    if (names.length === 0 && (isOver || unverifiedTopics.length === 0)) {
      const isAny = (log: LogApi) => log.recoveredReplica?.keyRouting.isAny === true;
      return { clusterVersion, topicsWithAnyRouting: topicsOf(node, isAny), unverifiedTopics };
    }
    await sleep(scheduler, CHECK_EVERY_MS);
  }
}

/** Returns the topics of which a partition on this node passes the test. */
function topicsOf(node: NodeApi, test: (log: LogApi) => boolean): string[] {
  const logs = node.logs().filter((log) => !log.deleted.aborted && test(log));
  return [...new Set(logs.map(({ name }) => topicOf(name)))];
}

/** Returns the names of the named logs that have not reached `version` on this node. */
async function logsBelow(node: NodeApi, version: number): Promise<readonly string[]> {
  const logs = await node.catalogue.list("local");
  // The status shows the version that is stored beside the log. It is written after the entry is
  // applied, but a restore may write it without the entry. So both must have reached `version`.
  const raised = node.logs().filter((log) => {
    const applied = log.recoveredReplica?.clusterVersion() ?? 0;
    return Math.min(applied, log.status().clusterVersion) >= version;
  });
  const raisedIds = new Set(raised.map(({ id }) => id));
  return logs.filter(({ id }) => !raisedIds.has(id)).map(({ name }) => name);
}

function notRaised(version: number, names: readonly string[]): LogError {
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : "";
  const message =
    `the default log has cluster version ${version}, but these logs are not raised yet: ` +
    `${names.slice(0, NAMES_SHOWN).join(", ")}${more}; each is raised as soon as it has a leader`;
  const hint = "`balsa check` shows what is wrong; `balsa upgrade` waits again";
  return new LogError("UNAVAILABLE", message, { hint, outcome: "unknown" });
}
