// A slip such as `retentionMs: 7` for seven days would empty a log before anybody could step in.
import { LogError } from "../common/errors.ts";
import type { DeletingSetting } from "../common/log-settings.ts";
import type { LogApi } from "../node/node-api.ts";
import { countOverLimit } from "../replica/truncation/deletable-segments.ts";
import type { LogSettings } from "../node/settings-api.ts";
import { deletionsBy } from "../node/config/setting-deletions.ts";
import type { ReplicaApi } from "../features/replica-api.ts";

/** A record that expires within this time counts as deleted at once. */
const AT_ONCE_MS = 60_000;

/**
 * Refuses settings that would at once delete records of a topic.
 * @param wanted all settings after the change
 * @throws LogError INVALID_ARGUMENT
 */
export async function refuseDeletion(
  partitions: readonly LogApi[],
  wanted: LogSettings,
  nowMs: number,
): Promise<void> {
  const deletions = new Set<string>();
  for (const partition of partitions) {
    // An interrupted change may have left the partitions with different settings.
    const replica = partition.replica();
    for (const { records, setting } of deletionsBy(replica.settings.current() ?? wanted, wanted)) {
      if (await deletesAtOnce(replica, setting, wanted, nowMs)) deletions.add(records);
    }
  }
  if (deletions.size === 0) return;

  const what = `these settings would at once delete ${[...deletions].join(", and ")}`;
  throw new LogError("INVALID_ARGUMENT", `nothing was changed: ${what}`, {
    hint: "if you mean that, add --yes to the command, or confirmDeletion: true in a program",
  });
}

/**
 * Returns whether the log has records that the changed `setting` no longer keeps. It reads no keys,
 * so every record that is old enough for a compaction counts.
 */
async function deletesAtOnce(
  { maintenance, reader }: ReplicaApi,
  setting: DeletingSetting,
  after: LogSettings,
  nowMs: number,
): Promise<boolean> {
  const { highWatermark, logStartOffset } = await reader.offsets("linearizable");
  const segments = maintenance.retentionStatus().map(({ segment }) => segment);
  const oldest = segments.find((one) => one.nextOffset > Math.max(one.baseOffset, logStartOffset));
  if (oldest === undefined) return false;

  const areOld = async (endOffset: number, ageMs = Number.POSITIVE_INFINITY): Promise<boolean> => {
    const youngFromMs = nowMs + AT_ONCE_MS - ageMs;
    if (youngFromMs <= 0) return false;
    return ageMs <= AT_ONCE_MS || (await reader.offsetAtTime(youngFromMs)) >= endOffset;
  };
  // One new record keeps its whole segment, but only until it has expired itself.
  const isTooOld = () => areOld(logStartOffset + 1, after.retentionMs);

  // An active segment above the limit ends with the next append, and is deleted soon after it.
  const limit = after.retentionBytes ?? Number.POSITIVE_INFINITY;
  const isTooLarge =
    countOverLimit(segments, limit) > segments.indexOf(oldest) ||
    (segments.at(-1)?.bytes ?? 0) > limit;

  if (setting === "retentionMs") return isTooOld();
  if (setting === "retentionBytes") return isTooLarge;
  if (setting === "retentionKeepUnprocessed") return isTooLarge || isTooOld();
  if (setting === "maxCompactionLagMs") {
    return (maintenance.oldestJob()?.offset ?? highWatermark) < highWatermark;
  }

  // The other settings concern tombstones, which must first be old enough for a compaction.
  const staysMs = setting === "minCompactionLagMs" ? 0 : after.deleteRetentionMs;
  return areOld(logStartOffset + 1, Math.max(after.minCompactionLagMs, staysMs));
}
