import { keyHistoryWarning } from "../../common/log-hints.ts";
import type { DeletingSetting, LogSettings as PublicSettings } from "../../common/log-settings.ts";
import { formatDuration, formatSize } from "../../common/text/quantity.ts";
import { compacts, deletes, type LogSettings } from "../../statemachine/settings.ts";

type Settings = LogSettings | PublicSettings;
type Limit = "retentionMs" | "retentionBytes" | "deleteRetentionMs" | "minCompactionLagMs";

/** Records that a change of one setting lets the nodes delete. */
export interface Deletion {
  readonly setting: DeletingSetting;
  readonly records: string;
}

function hasDeadline({ maxCompactionLagMs }: Settings): boolean {
  return typeof maxCompactionLagMs === "number";
}

/** Describes the records that the settings `after` would delete and the settings `before` keep. */
export function deletionsBy(before: Settings, after: Settings): readonly Deletion[] {
  const lowered = (name: Limit, applies: typeof deletes, records: (limit: string) => string) => {
    const limitIn = (settings: Settings) =>
      (applies(settings) ? settings[name] : null) ?? Number.POSITIVE_INFINITY;
    const format = name === "retentionBytes" ? formatSize : formatDuration;
    return limitIn(after) < limitIn(before) && records(format(limitIn(after)));
  };

  const cost = keyHistoryWarning(after);
  const hasLimit = typeof (after.retentionMs ?? after.retentionBytes) === "number";
  const turnedOff = (name: DeletingSetting, records: string) =>
    before[name] === true && after[name] === false && records;

  const found: Record<DeletingSetting, string | false> = {
    retentionMs: lowered(
      "retentionMs",
      deletes,
      (age) => `records that are older than ${age}${cost}`,
    ),
    retentionBytes: lowered(
      "retentionBytes",
      deletes,
      (size) => `the oldest records, down to ${size}${cost}`,
    ),
    retentionKeepUnprocessed:
      hasLimit &&
      turnedOff(
        "retentionKeepUnprocessed",
        "unprocessed records that are beyond the retention limits",
      ),
    minCompactionLagMs: lowered(
      "minCompactionLagMs",
      compacts,
      () => "all records of a key but the newest",
    ),
    deleteRetentionMs: lowered(
      "deleteRetentionMs",
      compacts,
      (age) => `tombstones, ${age} after their compaction`,
    ),
    compactionKeepLastRecord:
      compacts(after) &&
      turnedOff("compactionKeepLastRecord", "an expired tombstone at the end of the log"),
    // Without this setting, a compaction waits for the jobs.
    maxCompactionLagMs:
      !hasDeadline(before) && hasDeadline(after) && "replaced records, even jobs that have not run",
    // This decides only whether the limits above apply.
    cleanupPolicy: false,
  };
  return Object.entries(found).flatMap(([setting, records]) =>
    records === false ? [] : { setting: setting as DeletingSetting, records },
  );
}
