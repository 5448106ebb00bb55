// An extension changes the partition that gets a new key, so two creators of one key could ask two
// leaders. docs/internals/wire.md#conditions-across-an-extension says how this file prevents that.
import { LogError } from "../../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { type LogId, tokenOf } from "../../common/log-id.ts";
import type { AppendRequest } from "../messages/log-messages.ts";
import { encodeRecordBatch } from "./record-batch.ts";

/**
 * No log meets this condition. A leader says so only when its earlier appends are committed, and a
 * majority has answered it.
 */
const PROBE: AppendRequest = {
  batch: encodeRecordBatch([{ key: undefined, value: new Uint8Array(0), headers: [] }]),
  recordCount: 1,
  producerId: 0,
  producerEpoch: 0,
  producerSequence: 0,
  expectNextOffset: MAX_RECEIVED_NUMBER,
};

/** Returns the error for a condition whose key was not looked for in all partitions. */
export function notChecked(has: "has" | "may have"): LogError {
  return new LogError(
    "UNAVAILABLE",
    `the topic ${has} new partitions, so the condition was not checked: repeat the append`,
  );
}

/** The partitions that a topic is created with share the random part of their ids. */
export function mayBeExtended(first: LogId | undefined, last: LogId | undefined): boolean {
  return first === undefined || last === undefined || tokenOf(first) !== tokenOf(last);
}

/**
 * Resolves when each append whose condition has missed one of these partitions is committed, or
 * will never be written.
 * @param append sends a request to the leader of a partition
 */
export async function fenceOlderConditions<Partition>(
  partitions: readonly Partition[],
  append: (partition: Partition, request: AppendRequest) => Promise<unknown>,
): Promise<void> {
  const probe = (partition: Partition) =>
    append(partition, PROBE).catch((thrown: unknown) => {
      if (LogError.from(thrown).code !== "EXPECTATION_FAILED") throw thrown;
    });

  // This shows that a majority has opened the newest partition.
  await probe(partitions.at(-1) as Partition);
  // Each leader hears of that partition from its own majority.
  await Promise.all(partitions.map(probe));
  // Each leader commits what it had admitted until then.
  await Promise.all(partitions.map(probe));
}
