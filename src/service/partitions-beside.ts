import { LogError } from "../common/errors.ts";
import { unconfirmedLog } from "../common/log-errors.ts";
import { DEFAULT_LOG } from "../common/log-id.ts";
import { namesOnePartition, partitionName, partitionOf } from "../common/partition-name.ts";
import type { Consistency } from "../replica/reads/read-api.ts";
import { notChecked } from "../wire/records/condition-fence.ts";
import type { ServiceContext } from "./context.ts";

type LogOnNode = Pick<ServiceContext, "log" | "node">;

/**
 * Returns the number of partitions if the log is the first of several. Answers to readers carry it,
 * so that a reader of the topic's bare name also learns of partitions that are added later.
 */
export function partitionsBeside({ log, node }: LogOnNode): number | undefined {
  if (!isFirstPartition(log)) return undefined;
  let count = 1;
  while (node.knowsLog(partitionName(log.name, count))) count++;
  return count > 1 ? count : undefined;
}

/**
 * Whether {@link partitionsBeside} may miss a partition that has acknowledged a record. Ask after
 * the read itself, whose majority has told this node of the newest logs (docs/internals/logs.md).
 */
export function mayMissPartitions({ log, node }: LogOnNode, consistency: Consistency): boolean {
  return consistency === "linearizable" && node.lacksLogs && isFirstPartition(log);
}

/** Resolves when this node knows all partitions that exist at the call. */
export async function learnPartitions({ log, node }: LogOnNode): Promise<void> {
  await node.catalogue.list("linearizable").catch((thrown: unknown) => {
    throw unconfirmedLog(log.name, LogError.from(thrown));
  });
}

/**
 * Returns the error for a condition whose key was looked for in `expected` partitions, if the topic
 * may have more. A new partition may have the key, and the condition would be wrongly true here.
 */
export function missedPartitions({ log, node }: LogOnNode, expected: number): LogError | undefined {
  const hasMore = node.knowsLog(partitionName(partitionOf(log.name).topic, expected));
  if (hasMore) return notChecked("has");
  return node.lacksLogs ? notChecked("may have") : undefined;
}

function isFirstPartition({ name }: LogOnNode["log"]): boolean {
  return name !== DEFAULT_LOG.name && !namesOnePartition(name);
}
