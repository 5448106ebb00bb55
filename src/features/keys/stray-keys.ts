// A key is stray if it is in another partition than that of its hash.
import { LogError } from "../../common/errors.ts";
import { payloadOf } from "../../common/frame.ts";
import { exactName, partitionName, partitionOf } from "../../common/partition-name.ts";
import { partitionForKey } from "../../common/partitioner.ts";
import { bytesOfRun } from "../../replica/reads/record-source.ts";
import type { FrameRun } from "../../storage/types.ts";
import { iterateFrames } from "../../wire/records/frame-records.ts";
import { splitBatch } from "../../wire/records/record-batch.ts";

/** Where a stray key is, and where it belongs. The key itself may be secret. */
export interface StrayKey {
  readonly log: string;
  readonly offset: number;
  readonly home: string;
}

export const MOVE_A_TOPIC =
  "move the records into a new topic (docs/reference/keys-and-values.md#move-a-topic)";

/**
 * Returns the first stray key of a batch for the partition `log`. The batch begins at offset 0, and
 * its records below `from` are ignored.
 */
export function strayIn(
  batch: Uint8Array,
  log: string,
  partitions: number,
  from = 0,
): StrayKey | undefined {
  if (partitions === 1) return undefined;
  const { partition, topic } = partitionOf(log);

  for (const [offset, { key }] of splitBatch(batch).entries()) {
    const home = key === undefined ? partition : partitionForKey(key, partitions);
    if (home === partition || offset < from) continue;
    return { log: exactName(log), offset, home: exactName(partitionName(topic, home)) };
  }
  return undefined;
}

/** Returns the first stray key from the offset `from` on, in frames of the partition `log`. */
export function strayInRun(
  run: FrameRun,
  from: number,
  log: string,
  partitions: number,
): StrayKey | undefined {
  for (const frame of iterateFrames(bytesOfRun(run))) {
    const { baseOffset, type } = frame.header;
    if (type !== "data") continue;
    const stray = strayIn(payloadOf(frame), log, partitions, from - baseOffset);
    if (stray !== undefined) return { ...stray, offset: baseOffset + stray.offset };
  }
  return undefined;
}

export function hasKeys(batch: Uint8Array): boolean {
  return splitBatch(batch).some(({ key }) => key !== undefined);
}

export function stillExtending(): LogError {
  return new LogError("UNAVAILABLE", "the topic was extended, and its keys are being verified", {
    hint: "try again",
  });
}

/** Continues a sentence whose subject is the record. */
export function strayText({ home, log }: StrayKey): string {
  return `has a key that belongs in ${home}, not in ${log}`;
}
