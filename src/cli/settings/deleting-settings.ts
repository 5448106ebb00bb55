import type { LogSettings } from "../../client/index.ts";
import { compacts, deletes } from "../../statemachine/settings.ts";
import { valueText } from "./settings-text.ts";

type Limit = "retentionMs" | "retentionBytes" | "deleteRetentionMs" | "minCompactionLagMs";

/** Describes the records that the settings `after` would delete and the settings `before` keep. */
export function deletionsBy(before: LogSettings, after: LogSettings): readonly string[] {
  const found: string[] = [];
  const lowered = (name: Limit, applies: typeof deletes, records: (limit: string) => string) => {
    const limitIn = (settings: LogSettings) =>
      (applies(settings) ? settings[name] : null) ?? Number.POSITIVE_INFINITY;
    if (limitIn(after) < limitIn(before)) found.push(records(valueText(name, after[name])));
  };
  lowered("retentionMs", deletes, (age) => `records that are older than ${age}`);
  lowered("retentionBytes", deletes, (size) => `the oldest records, down to ${size}`);
  lowered("minCompactionLagMs", compacts, () => "all records of a key but the newest");
  lowered("deleteRetentionMs", compacts, (age) => `tombstones, ${age} after their compaction`);
  return found;
}
