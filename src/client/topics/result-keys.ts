import { invalid } from "../../common/errors.ts";
import { partitionForKey } from "../../common/partitioner.ts";
import { splitBatch } from "../../wire/records/record-batch.ts";
import type { LogBinding } from "../connection/log-binding.ts";

const PAGE = "docs/guide/pipeline.md#results-with-other-keys";

/**
 * Results are stored in one entry with their position, so their keys cannot pick a partition. A key
 * outside its own partition would lose its order, and tombstones and conditions would miss it.
 * @param own the log of the group or the queue, as the program has named it
 * @param home the partition of that log which stores the position
 * @throws LogError INVALID_ARGUMENT
 */
export function checkKeysOfResults(own: LogBinding, home: LogBinding, batch: Uint8Array): void {
  const { partitions, topic } = own;
  if (partitions === 1) return;

  for (const { key } of splitBatch(batch)) {
    const wanted = key === undefined ? home.partition : partitionForKey(key, partitions);
    if (wanted === home.partition) continue;

    // The page is in the message, because a dead job does not keep the hint.
    throw invalid(
      `the key of a result belongs in partition ${wanted} of ${topic}, but the result would be ` +
        `stored with its position in partition ${home.partition} (${PAGE})`,
      "store the results in a log with one partition, or append them with a named producer",
    );
  }
}
