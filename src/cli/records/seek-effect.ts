// This file says what `balsa group seek` changes.
import type { Move } from "../../client/admin/group-changes.ts";
import type { Client } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import { positionsOf } from "../connection/listed-groups.ts";
import { pluralize } from "../output/numbers.ts";

/** A group, and the log that it reads, before a seek. */
export interface BeforeSeek {
  /** Null if the group has no position yet. Undefined if the caller may not see it. */
  readonly previousOffset: number | null | undefined;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** True if some offsets may have no record. */
  readonly isCompacted: boolean;
}

/** The records between the old and the new position. Those that the log lacks do not count. */
export interface SeekEffect {
  readonly skipped: number;
  readonly repeated: number;
}

/** The seek in one partition. */
interface Step {
  readonly log: string;
  readonly before: BeforeSeek;
  readonly nextOffset: number;
}

export async function askBeforeSeek(
  client: Client,
  group: string,
  moves: readonly Move[],
): Promise<readonly Step[]> {
  const isOfKafka = moves.some(({ previousOffset }) => previousOffset === undefined);
  const ofKafka = isOfKafka ? await positionsOf(client, group).catch(unlessDenied) : undefined;

  const steps = moves.map(async ({ nextOffset, source, ...move }) => {
    const log = source.binding.key;
    const read = client.log(log);
    const { highWatermark, logStartOffset } = await read.offsets();
    const settings = await read.admin.settings().catch(unlessDenied);

    const previousOffset = isOfKafka
      ? ofKafka &&
        (ofKafka.find((one) => isSamePartition(one.source ?? "", log))?.nextOffset ?? null)
      : move.previousOffset;
    const isCompacted = settings?.cleanupPolicy !== "delete";
    return {
      log,
      before: { previousOffset, logStartOffset, highWatermark, isCompacted },
      nextOffset,
    };
  });
  return Promise.all(steps);
}

function unlessDenied(thrown: unknown): undefined {
  if (LogError.from(thrown).code !== "PERMISSION_DENIED") throw thrown;
}

/** Returns undefined if no old position is known. */
export function effectOf(before: BeforeSeek, nextOffset: number): SeekEffect | undefined {
  const { highWatermark, logStartOffset, previousOffset } = before;
  if (typeof previousOffset !== "number") return undefined;
  const inLog = (offset: number) => Math.min(Math.max(offset, logStartOffset), highWatermark);
  const moved = inLog(nextOffset) - inLog(previousOffset);
  return { skipped: Math.max(0, moved), repeated: Math.max(0, -moved) };
}

/** Returns the words that follow the new position, such as ` instead of 7, and skips 2 records`. */
export function effectText(before: BeforeSeek, nextOffset: number, isDryRun: boolean): string {
  const effect = effectOf(before, nextOffset);
  if (effect === undefined) return before.previousOffset === null ? ", as its first position" : "";
  if (before.previousOffset === nextOffset) return ", as before";

  const { repeated, skipped } = effect;
  const s = isDryRun ? "" : "s";
  const count = `${before.isCompacted ? "at most " : ""}${pluralize(skipped + repeated, "record")}`;
  const does = skipped + repeated === 0 ? "" : `, and ${skipped ? "skip" : "repeat"}${s} ${count}`;
  return ` instead of ${before.previousOffset}${does}`;
}
