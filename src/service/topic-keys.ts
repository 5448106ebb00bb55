// This file tells the callers of a whole topic whether a key's hash finds its partition.
import { invalid, type LogError } from "../common/errors.ts";
import { partitionName } from "../common/partition-name.ts";
import { topicOf } from "../common/topics.ts";
import { hasKeys, stillExtending } from "../features/keys/stray-keys.ts";
import type { ReplicaApi } from "../features/replica-api.ts";
import type { ServiceContext } from "./context.ts";
import { partitionsOfTopic } from "./partitions-beside.ts";

type LogOnNode = Pick<ServiceContext, "log" | "node">;

/** Returns the number of partitions if there are several, and each key is in that of its hash. */
export function hashPartitions(context: LogOnNode): number | undefined {
  const partitions = partitionsOfTopic(context);
  if (partitions === undefined) return undefined;

  const replica = replicaWithSettings(context);
  const isHash = replica?.settings.current()?.keyRouting === "hash";
  return isHash && !replica.keyRouting.isExtending ? partitions : undefined;
}

/**
 * Returns the error for a caller that has named the whole topic, and reads or writes a key's value,
 * if the key may be in any partition. A tombstone that missed the value would not delete it.
 */
export function unhashedKeys(context: LogOnNode): LogError | undefined {
  const keyRouting = replicaWithSettings(context)?.keyRouting;
  if (keyRouting?.isAny !== true) return undefined;

  const topic = topicOf(context.log.name);
  const last = partitionName(topic, (partitionsOfTopic(context) ?? 1) - 1);
  return invalid(
    `a key of ${topic} may be in any partition, because its key.routing is not hash`,
    `name the key's partition, from ${partitionName(topic, 0)} to ${last}; or ${keyRouting.wayOn}`,
  );
}

/** Works like {@link unhashedKeys} for an append, which may have no key. */
export function unhashedBatch(context: LogOnNode, batch: Uint8Array): LogError | undefined {
  const refusal = unhashedKeys(context);
  return refusal && hasKeys(batch) ? refusal : undefined;
}

/**
 * Checks a read of a key's value.
 * @throws LogError INVALID_ARGUMENT as {@link unhashedKeys} says; UNAVAILABLE after an extension
 */
export function requireHashedKeys(context: LogOnNode): void {
  const refusal = unhashedKeys(context);
  if (refusal !== undefined) throw refusal;
  if (replicaWithSettings(context)?.keyRouting.isExtending === true) throw stillExtending();
}

/** The partitions share their settings, so another one stands in for one that is not open here. */
function replicaWithSettings({ log, node }: LogOnNode): ReplicaApi | undefined {
  const own = log.recoveredReplica;
  if (own?.settings.current() !== undefined) return own;

  const topic = topicOf(log.name);
  for (let at = 0; node.knowsLog(partitionName(topic, at)); at++) {
    const other = node.named(partitionName(topic, at))?.recoveredReplica;
    if (other?.settings.current() !== undefined) return other;
  }
  return undefined;
}
