// A checkpoint (a copy of the state machine) is written at the end of each segment, and with each
// segment in remote storage. So a log with a large state gets longer segments, to keep its
// checkpoints from taking more space than its entries.
import type { LogState } from "../../../statemachine/log-state.ts";
import { type LogSettings, segmentLimit } from "../../../statemachine/settings.ts";
import type { CheckpointStore } from "../../../storage/snapshots/checkpoints.ts";
import type { RollSettings, SegmentStatus } from "../../../storage/types.ts";

/**
 * A state counts as large above this size. A smaller checkpoint costs little more than the syncs
 * that end a segment.
 */
const LARGE_STATE_BYTES = 64 << 10;
/**
 * Segments that end by age must last long enough that their checkpoints average at most this many
 * bytes per millisecond.
 */
const BYTES_PER_MS = 4;

type State = Pick<LogState, "cursors" | "queues">;

/** Returns the approximate size of a checkpoint of this state, or 0 if the state is small. */
function largeBytes({ cursors, queues }: State): number {
  const imageBytes = queues.imageBytes + cursors.kafkaUsage.imageBytes;
  return imageBytes > LARGE_STATE_BYTES ? imageBytes : 0;
}

/** Returns the settings with the segment size and age limits raised to suit a large state. */
export function withLongerSegments(
  settings: LogSettings,
  state: State,
): LogSettings & RollSettings {
  const minBytes = largeBytes(state);
  const segmentBytes = segmentLimit(settings);
  if (minBytes === 0)
    return segmentBytes === settings.segmentBytes ? settings : { ...settings, segmentBytes };
  const { segmentMs } = settings;
  return {
    ...settings,
    minBytes,
    segmentBytes: Math.max(segmentBytes, minBytes),
    segmentMs: segmentMs && Math.max(segmentMs, Math.ceil(minBytes / BYTES_PER_MS)),
  };
}

/**
 * Whether the active segment is large or old enough to justify the checkpoint that is written if
 * retention or compaction ends the segment early.
 */
export function isWorthCheckpoint(
  state: State,
  { bytes, firstTimestamp }: SegmentStatus,
  nowMs = firstTimestamp,
): boolean {
  return Math.max(bytes, (nowMs - firstTimestamp) * BYTES_PER_MS) >= largeBytes(state);
}

/**
 * Returns the free space that a log needs for large checkpoints. Before the log can delete
 * anything, it may have to write two: one at its end, and one at its new start, where the state may
 * have been larger than it is now.
 */
export function checkpointRoom(state: State, store: Pick<CheckpointStore, "list">): number {
  const stored = store.list().reduce((most, { bytes }) => Math.max(most, bytes), 0);
  return 2 * Math.max(largeBytes(state), stored > LARGE_STATE_BYTES ? stored : 0);
}
