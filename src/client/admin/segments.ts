import { LogError } from "../../common/errors.ts";
import { MAX_CLEANUP_WAIT_MS } from "../../common/limits.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type {
  SegmentsResponse,
  SnapshotsResponse,
  TriggerSnapshotResponse,
  WireCheckpoint,
  WireSegmentOutlook,
  WireSnapshotCleanup,
  WireTransfer,
} from "../../wire/messages/admin-messages.ts";
import { shownOption } from "../shown-values.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";

/** A segment of one member, why it is still there, and when it will be deleted. */
export type SegmentOutlook = WireSegmentOutlook;

/** A checkpoint file of one member. `damage` is empty unless it is corrupt. */
export type CheckpointInfo = WireCheckpoint;

/** A snapshot that the member is sending or receiving. */
export type SnapshotTransfer = WireTransfer;

/** The result of `triggerSnapshot`. */
export type TriggeredSnapshot = TriggerSnapshotResponse & { readonly cleanup: SnapshotCleanup };

/** What a snapshot has freed on the leader's disk, and why it has freed no more. */
export type SnapshotCleanup = WireSnapshotCleanup;

export type MemberSegments = SegmentsResponse;

/**
 * The snapshots of one member. `index` is the last entry of the newest one, or 0 if there is none.
 */
export type MemberSnapshots = SnapshotsResponse;

export async function triggerSnapshot(
  context: ClientContext,
  options: CallOptions | undefined,
): Promise<TriggeredSnapshot> {
  const timeoutMs = options?.timeoutMs ?? context.policy.maxElapsedMs;
  const waitMs = Math.min(Math.floor(timeoutMs / 2), MAX_CLEANUP_WAIT_MS);
  const answer = await callCluster(context, "change", "TriggerSnapshot", { waitMs }, options);
  const snapshot = answer as TriggeredSnapshot;
  if (context.binding.topic === DEFAULT_LOG_NAME) return snapshot;
  const explanation = withLogFlag(snapshot.cleanup.explanation, context.binding.name);
  return { ...snapshot, cleanup: { ...snapshot.cleanup, explanation } };
}

export function checkOffset(offset: number): void {
  if (Number.isSafeInteger(offset) && offset >= 0) return;
  throw new LogError("INVALID_ARGUMENT", `${shownOption(offset)} is not a valid offset`, {
    hint: "give a number: 0, 1, 2 …",
  });
}
