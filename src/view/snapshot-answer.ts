import { sizeText } from "../common/text/event-text.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import type { TriggerSnapshotResponse } from "../wire/messages/admin-messages.ts";

/** Why a snapshot has deleted no more, for each `reason` that a node reports. */
const REASONS: Readonly<Record<string, string>> = {
  deleted: "an earlier snapshot has already replaced every segment that has records",
  retained: "this log keeps its records until a retention limit or a trim removes them",
  "remote storage": "this log deletes segments only by the rules of its remote storage",
  "embedded state": "a program builds its state from this log, and has not saved it yet",
  "saving state": "a program is still saving the state that it builds from this log",
  "dirty ratio": "too little of the log is new for a compaction",
  follower: "a follower still needs the oldest segment",
  delayed: "a full disk or a corrupt file stops the work",
  "in progress": "it is still working on the files",
};

/** Says in one sentence what a click on Snapshot has deleted, or why it has deleted nothing. */
export function snapshotAnswer(log: string, { index, cleanup }: TriggerSnapshotResponse): string {
  const name = log === DEFAULT_LOG_NAME ? "the log" : `the log ${log}`;
  if (index === 0 || cleanup === null) {
    return `Nothing was deleted, because ${name} holds no record.`;
  }

  const { nodeId, deletedSegments, deletedBytes, keptSegments, reason, explanation } = cleanup;
  // A newer node may report a reason that is unknown here.
  const why = REASONS[reason] ?? explanation;
  if (deletedSegments === 0) return `${nodeId} deleted nothing from ${name}, because ${why}.`;

  const segments = `${deletedSegments} ${deletedSegments === 1 ? "segment" : "segments"}`;
  const deleted = `${nodeId} deleted ${segments} (${sizeText(deletedBytes)}) from ${name}`;
  if (reason === "compacted") return `${deleted}, and kept the newest record of each key.`;
  if (keptSegments === 0) return `${deleted}.`;
  return `${deleted}, and kept ${keptSegments}, because ${why}.`;
}
