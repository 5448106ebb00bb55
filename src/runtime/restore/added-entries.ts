import type { NodeId } from "../../common/brand.ts";
import { megabytes } from "../../common/event-text.ts";
import type { StateImage } from "../../statemachine/log-state.ts";
import type { WriteAheadLog } from "../../storage/index.ts";
import type { StampInput } from "../../storage/types.ts";
import { ageText } from "../config/quantity.ts";
import { controlEntry, membersEntry } from "../offline-entries.ts";

/** The log may name members of the old cluster; then its last entry names those of the new one. */
export function newMembers(
  { configuration }: StateImage,
  voters: readonly NodeId[],
  preferred: readonly NodeId[],
): readonly StampInput[] {
  if (configuration === undefined) return [];
  return [membersEntry({ voters, ...(preferred.length > 0 && { preferred }) })];
}

/**
 * A log with remote storage names objects of the old cluster. Those before its start may be deleted
 * by now, by an entry that the backup does not have.
 */
export function trimToStart(log: WriteAheadLog, { remote }: StateImage): readonly StampInput[] {
  if (remote === undefined) return [];
  return [controlEntry({ control: "trim", logStartOffset: log.logStartOffset })];
}

export function withoutRetention({ settings }: StateImage): readonly StampInput[] {
  if (settings === undefined) return [];
  const unlimited = { ...settings, retentionMs: undefined, retentionBytes: undefined };
  return [controlEntry({ control: "settings", settings: unlimited })];
}

/** Records that are older than the log's settings allow are deleted soon after the start. */
export function retentionWarning(
  log: WriteAheadLog,
  { settings }: StateImage,
  logText: string,
  wallMs: number,
): string | undefined {
  const { retentionMs = Number.POSITIVE_INFINITY } = settings ?? {};
  const expired = log
    .segments()
    .filter(({ lastTimestamp }) => lastTimestamp + retentionMs < wallMs);
  const bytes = expired.reduce((sum, segment) => sum + segment.bytes, 0);
  if (bytes === 0) return undefined;
  return (
    `${megabytes(bytes)} of ${logText} are older than retention.ms (${ageText(retentionMs)}): ` +
    "the nodes delete them soon after the start; restore with --keep-all to keep them"
  );
}
