import { LogIndex, type NodeId, type Offset } from "../../common/brand.ts";
import type { TimePeriod } from "../../common/time-period.ts";
import type { SnapshotMark } from "../../statemachine/log-state.ts";
import { compacts, deletes, type LogSettings, segmentLimit } from "../../statemachine/settings.ts";
import { MIN_BYTES_WITHOUT_RECORDS } from "../../storage/log/log-tail.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import type { Downtime } from "../guards/log-time.ts";
import { type Timeline, timelineOf } from "../guards/timeline.ts";
import { countOverLimit, countReplicated } from "./deletable-segments.ts";
import type { Unprocessed } from "./unprocessed.ts";

/** The maximum number of expired segments that are kept for a live follower that lacks them. */
export const MAX_HELD_BACK_SEGMENTS = 8;

/** The leader keeps old segments for a follower that it heard from within this time. */
export const FOLLOWER_LIVE_MS = 10_000;

/** One follower, as its leader sees it. */
export interface FollowerPosition {
  readonly peer: NodeId;
  readonly matchIndex: LogIndex;
  /**
   * True if the leader heard from the follower recently. The leader then keeps the segments that
   * the follower lacks, up to the limit.
   */
  readonly live: boolean;
}

/** Everything that the retention decision depends on. */
export interface RetentionInput {
  readonly settings: LogSettings;
  /** The segments of the log, oldest first. The last one is active. */
  readonly segments: readonly SegmentStatus[];
  /** The segments of the compacted log, oldest first. */
  readonly compacted: readonly SegmentStatus[];
  /** The last index that the compacted log covers. */
  readonly compactedTo: LogIndex;
  /** The confirmed segments in the remote store, oldest first, with or without a local copy. */
  readonly remote: readonly SegmentStatus[];
  /** The snapshot that the newest applied `control: snapshot` entry describes. */
  readonly snapshotMark: SnapshotMark;
  /** The time periods after the first one, oldest first. */
  readonly periods: readonly TimePeriod[];
  /** Returns an age that the record at `offset` has certainly reached, if one is known. */
  readonly minAgeMs: (offset: number) => number | undefined;
  readonly logStartOffset: Offset;
  readonly appliedIndex: LogIndex;
  /**
   * The log time. It is undefined while the clocks do not confirm it, and then nothing expires by
   * age.
   */
  readonly nowMs: number | undefined;
  /** A time that does not count as age. */
  readonly downtime?: Downtime | undefined;
  /** True while no segment may expire by age, although segments still end by age. */
  readonly keepsOverdue?: boolean | undefined;
  readonly followers: readonly FollowerPosition[];
  /** The bytes that appends may still take on the leader's disk. */
  readonly roomBytes?: number;
  /** Finds the oldest unprocessed record. It looks at all logs, so it is called only if needed. */
  readonly unprocessed: () => Unprocessed | undefined;
  /** Finds the oldest job that is not closed. It looks at all logs too. */
  readonly oldestJob: () => Unprocessed | undefined;
  /** Returns the size of those entries of a segment that contain records, if it is known. */
  readonly recordBytes: (segment: SegmentStatus) => number | undefined;
}

/** The facts of a log that no queue or group reads. */
export const WITHOUT_CONSUMERS: Pick<RetentionInput, "oldestJob" | "recordBytes" | "unprocessed"> =
  {
    unprocessed: () => undefined,
    oldestJob: () => undefined,
    recordBytes: () => undefined,
  };

export type RetentionLimits = Partial<Pick<LogSettings, "retentionBytes" | "retentionMs">>;

type RollReason = "segment.ms" | "retention.ms" | "snapshot";

/** Why a sealed segment expires. */
type ExpiryReason = "trimmed" | "retention.bytes" | "retention.ms";

/** The entries that the leader should append now. An undefined field needs no entry. */
export interface RetentionDecision {
  readonly roll: RollReason | undefined;
  readonly snapshot: LogIndex | undefined;
  readonly trim: Offset | undefined;
  /** The expired segments, oldest first. Some of them may be held back for a follower. */
  readonly expired: readonly { readonly segment: SegmentStatus; readonly why: ExpiryReason }[];
  /**
   * How many of `expired` may be deleted now. The rest are held back for the follower `heldFor`.
   */
  readonly goes: number;
  readonly heldFor: NodeId | undefined;
  /**
   * The segments after `expired` that exceed the size or age limit, but are kept because they have
   * unprocessed records.
   */
  readonly awaited: readonly SegmentStatus[];
  /** The segments whose compaction is due, but waits for a job. */
  readonly uncompacted: readonly SegmentStatus[];
}

/**
 * Decides which segments expire and what to compact. It is a pure function, so the leader's
 * entries, the dry run and `segments info` all follow from the same decision.
 */
export function decideRetention(input: RetentionInput): RetentionDecision {
  const beyond = beyondLimits(input);
  const expired = beyond.slice(0, countReleased(input, beyond));
  const { goes, heldFor } = heldBack(
    input,
    expired.map(({ segment }) => segment),
  );

  const last = expired[goes - 1]?.segment;
  const isInLog = last !== undefined && !isCompacted(input, last) && !isRemote(last);
  const compaction = snapshotToCompact(input);
  const snapshot = Math.max(isInLog ? last.lastIndex : 0, compaction.index, localEnd(input));

  return {
    roll: rollByAge(input) ?? (compaction.needsRoll ? "snapshot" : undefined),
    snapshot: snapshot > input.snapshotMark.index ? LogIndex(snapshot) : undefined,
    trim:
      last !== undefined && last.nextOffset > input.logStartOffset ? last.nextOffset : undefined,
    expired,
    goes,
    heldFor,
    awaited: beyond.slice(expired.length).map(({ segment }) => segment),
    uncompacted: compaction.waiting ?? [],
  };
}

/** Whether the segment is sealed and applied. Only such segments may be deleted. */
export function isSealed({ appliedIndex }: RetentionInput, segment: SegmentStatus): boolean {
  return segment.state === "sealed" && segment.lastIndex <= appliedIndex;
}

/** Returns the segments that count for `retention.bytes`, oldest first. */
export function retained(input: RetentionInput): readonly SegmentStatus[] {
  const { compacted, segments, compactedTo } = input;
  return [
    ...compacted,
    ...onlyRemote(input),
    ...segments.filter(({ lastIndex }) => lastIndex > compactedTo),
  ];
}

/** Returns the remote segments that this node has neither in its log nor in its compacted log. */
export function onlyRemote({
  compactedTo,
  remote,
  segments,
}: RetentionInput): readonly SegmentStatus[] {
  const from = segments[0]?.firstIndex ?? Number.POSITIVE_INFINITY;
  return remote.filter(({ lastIndex }) => lastIndex > compactedTo && lastIndex < from);
}

function isRemote({ state }: SegmentStatus): boolean {
  return state === "remote";
}

export function bytesOf(files: readonly { readonly bytes: number }[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

export function hasRecords({ baseOffset, nextOffset }: SegmentStatus): boolean {
  return nextOffset > baseOffset;
}

/**
 * Whether the segments hold more than the few entries that log maintenance itself leaves behind.
 * The log of a queue can grow without a single record.
 */
function hasContent(segments: readonly SegmentStatus[]): boolean {
  return segments.some(hasRecords) || bytesOf(segments) > MIN_BYTES_WITHOUT_RECORDS;
}

/** Returns the segments after the last snapshot. */
export function uncovered({ segments, snapshotMark }: RetentionInput): readonly SegmentStatus[] {
  return segments.filter(({ firstIndex }) => firstIndex > snapshotMark.index);
}

function isCompacted({ compacted }: RetentionInput, segment: SegmentStatus): boolean {
  return compacted.includes(segment);
}

/** Returns the oldest segments that exceed the size or age limit, up to the first that does not. */
function beyondLimits(input: RetentionInput): RetentionDecision["expired"] {
  const all = retained(input);
  const { retentionBytes } = input.settings;
  const overLimit = retentionBytes === undefined ? 0 : countOverLimit(all, retentionBytes);

  const expired: { segment: SegmentStatus; why: ExpiryReason }[] = [];
  for (const segment of all) {
    if (!isSealed(input, segment) && !isCompacted(input, segment) && !isRemote(segment)) break;
    const why = expiry(input, segment, expired.length < overLimit);
    if (why === undefined) break;
    expired.push({ segment, why });
  }

  return expired;
}

/**
 * Returns how many of the segments that exceed the size or age limit may be deleted now. With
 * `retention.keep.unprocessed`, a segment is kept if a queue or group has not processed all its
 * records. Without that setting, `retention.bytes` counts only the log's records for such a segment
 * (not the other entries), and `retention.ms` waits for the jobs that are not closed.
 */
function countReleased(input: RetentionInput, beyond: RetentionDecision["expired"]): number {
  if (beyond.length === 0) return 0;
  const { retentionBytes, retentionKeepUnprocessed } = input.settings;
  const unprocessed = input.unprocessed();
  const processed = beyond.filter(({ segment }) => !reaches(segment, unprocessed)).length;
  if (retentionKeepUnprocessed) return processed;

  // A segment whose record bytes are not measured yet counts as empty.
  const records = retained(input).map((one) => ({ ...one, bytes: input.recordBytes(one) ?? 0 }));
  const overLimit = retentionBytes === undefined ? 0 : countOverLimit(records, retentionBytes);

  const job = awaitedJob(input);
  const stays = beyond.findIndex(({ segment, why }, at) => {
    const reason = at < processed ? why : expiry(input, segment, at < overLimit);
    return reason === undefined || (reason === "retention.ms" && reaches(segment, job));
  });
  return stays < 0 ? beyond.length : stays;
}

/**
 * Returns the job for which compaction or `retention.ms` waits. With `retention.keep.unprocessed`,
 * the latter waits for all consumers anyway.
 */
export function awaitedJob({ oldestJob, settings }: RetentionInput): Unprocessed | undefined {
  const waits = settings.retentionMs !== undefined && !settings.retentionKeepUnprocessed;
  return waits || compacts(settings) ? oldestJob() : undefined;
}

/** Whether the segment ends after the record that a consumer needs. */
export function reaches({ nextOffset }: SegmentStatus, needed: Unprocessed | undefined): boolean {
  return needed !== undefined && nextOffset > needed.offset;
}

/** A cache that stays valid, because an input is immutable. */
const TIMELINES = new WeakMap<RetentionInput, Timeline>();

/** Returns the time at which an entry counts as written. */
function entryMs(input: RetentionInput, index: LogIndex, timestamp: number): number {
  const { downtime } = input;
  const ms = inNewestPeriod(input, index, timestamp);
  const isBefore = downtime !== undefined && Math.min(ms, timestamp) <= downtime.fromMs;
  return isBefore ? ms + downtime.lengthMs : ms;
}

function inNewestPeriod(input: RetentionInput, index: LogIndex, timestamp: number): number {
  const { compactedTo, periods } = input;
  if (index >= (periods.at(-1)?.index ?? 0)) return timestamp;
  const timeline = TIMELINES.get(input) ?? timelineOf(periods, retained(input), compactedTo);
  TIMELINES.set(input, timeline);
  return timeline(index, timestamp);
}

/**
 * Returns the time at which the newest record of `segment` counts as written. The record is at
 * least as old as the segment's last entry, and as `minAgeMs` says. Its own timestamp is not used,
 * because all nodes may have restarted with wrong clocks between the record and that entry.
 */
export function newestMs(input: RetentionInput, segment: SegmentStatus): number {
  const { firstIndex, lastTimestamp, nextOffset } = segment;
  // The `lastIndex` of a compacted file may lie in a later period than its entries do.
  const lastEntryMs = entryMs(input, firstIndex, lastTimestamp);
  // A segment without records is older than the next record.
  const ageMs = input.minAgeMs(hasRecords(segment) ? nextOffset - 1 : nextOffset);
  if (ageMs === undefined || input.nowMs === undefined) return lastEntryMs;
  return Math.min(lastEntryMs, input.nowMs - ageMs);
}

function expiry(
  input: RetentionInput,
  segment: SegmentStatus,
  isOverLimit: boolean,
): ExpiryReason | undefined {
  const { settings, logStartOffset } = input;
  const { nextOffset } = segment;
  if (logStartOffset > 0 && nextOffset <= logStartOffset) return "trimmed";
  if (!deletes(settings)) return undefined;
  if (isOverLimit) return "retention.bytes";
  return isAged(input, segment) ? "retention.ms" : undefined;
}

/** Whether the segment is older than `retention.ms`. */
export function isAged(input: RetentionInput, segment: SegmentStatus): boolean {
  const { keepsOverdue, nowMs, settings } = input;
  if (settings.retentionMs === undefined || nowMs === undefined || keepsOverdue) return false;
  return newestMs(input, segment) + settings.retentionMs <= nowMs;
}

/**
 * Returns how many of the segments in `going` may be deleted now, oldest first. The rest are held
 * back for the slowest live follower, up to a limit.
 */
function heldBack(
  { settings, followers, roomBytes = Infinity }: RetentionInput,
  going: readonly SegmentStatus[],
): { readonly goes: number; readonly heldFor: NodeId | undefined } {
  const live = followers.filter((follower) => follower.live);
  const slowest = live.reduce<FollowerPosition | undefined>(
    (slow, next) => (slow === undefined || next.matchIndex < slow.matchIndex ? next : slow),
    undefined,
  );
  const replicated = countReplicated(
    going,
    live.map(({ matchIndex }) => matchIndex),
  );

  const limit = Math.min(MAX_HELD_BACK_SEGMENTS * segmentLimit(settings), roomBytes);
  let bytes = bytesOf(going.slice(replicated));
  let goes = replicated;
  for (const segment of going.slice(replicated)) {
    if (bytes <= limit) break;
    bytes -= segment.bytes;
    goes++;
  }

  return { goes, heldFor: goes < going.length ? slowest?.peer : undefined };
}

/**
 * Returns the last entry that nodes need not keep, because the remote store has its segment and
 * `local.retention` keeps no copy. Returns 0 if there is no such entry.
 */
function localEnd(input: RetentionInput): number {
  const { remote, settings } = input;
  if (!settings.remoteStorageEnable) return 0;

  const uploadedTo = remote.at(-1)?.lastIndex ?? 0;
  const going = beyondLocalLimits(input).filter(({ lastIndex }) => lastIndex <= uploadedTo);
  return going[heldBack(input, going).goes - 1]?.lastIndex ?? 0;
}

/** Returns the oldest segments of which `local.retention` keeps no copy. */
export function beyondLocalLimits(input: RetentionInput): readonly SegmentStatus[] {
  const { nowMs, segments, settings } = input;
  const { localRetentionBytes, localRetentionMs } = settings;
  const overLimit =
    localRetentionBytes === undefined ? 0 : countOverLimit(segments, localRetentionBytes);

  const beyond: SegmentStatus[] = [];
  for (const segment of segments) {
    if (!isSealed(input, segment)) break;
    const enough = beyond.length < overLimit;
    const aged = localRetentionMs !== undefined && nowMs !== undefined;
    if (!enough && !(aged && newestMs(input, segment) + localRetentionMs <= nowMs)) break;
    beyond.push(segment);
  }

  return beyond;
}

/**
 * Returns the last sealed entry as the index of a new snapshot, if compaction is on and enough was
 * written or enough time has passed. Otherwise the index is 0. The snapshot ends before the oldest
 * job that is not closed, and the sealed segments from there on are `waiting`.
 */
function snapshotToCompact(input: RetentionInput): {
  readonly index: number;
  readonly needsRoll: boolean;
  readonly waiting?: readonly SegmentStatus[];
} {
  const behind = uncovered(input);
  if (!compacts(input.settings) || !hasContent(behind) || !isSnapshotDue(input, behind)) {
    return { index: 0, needsRoll: false };
  }

  const sealed = behind.filter((segment) => isSealed(input, segment));
  if (sealed.length === 0) {
    return { index: 0, needsRoll: behind.length === 1 && behind[0]?.state === "active" };
  }

  const job = input.oldestJob();
  const done = sealed.filter((segment) => !reaches(segment, job));
  const index = done[heldBack(input, done).goes - 1]?.lastIndex ?? 0;
  return { index, needsRoll: false, waiting: sealed.slice(done.length) };
}

function isSnapshotDue(input: RetentionInput, behind: readonly SegmentStatus[]): boolean {
  const { settings, snapshotMark, nowMs } = input;
  if (bytesOf(behind) >= settings.snapshotMaxRecordBytes) return true;

  const snapshotMs = entryMs(
    input,
    snapshotMark.period?.index ?? LogIndex(0),
    snapshotMark.timestamp,
  );
  const [oldest] = behind;
  const sinceMs = Math.max(
    snapshotMark.index === 0 ? 0 : snapshotMs,
    oldest === undefined ? 0 : entryMs(input, oldest.firstIndex, oldest.firstTimestamp),
  );
  return nowMs !== undefined && nowMs - sinceMs >= settings.snapshotMaxIntervalMs;
}

/** Returns the reason to roll the active segment if it is old enough to end without an append. */
function rollByAge(input: RetentionInput): RollReason | undefined {
  const { settings, segments, nowMs } = input;
  const active = segments.at(-1);
  if (active?.state !== "active" || !hasContent([active]) || nowMs === undefined) return undefined;
  const { segmentMs, retentionMs } = settings;
  if (segmentMs !== undefined && active.firstTimestamp + segmentMs <= nowMs) return "segment.ms";
  if (!deletes(settings) || retentionMs === undefined) return undefined;
  return newestMs(input, active) + retentionMs <= nowMs ? "retention.ms" : undefined;
}

/** Returns the shortest of the log's time limits for retention, segment age and compaction. */
export function shortestLimitMs(settings: LogSettings): number {
  const { deleteRetentionMs, maxCompactionLagMs, minCompactionLagMs, snapshotMaxIntervalMs } =
    settings;
  const ofCompaction = compacts(settings)
    ? [
        deleteRetentionMs,
        maxCompactionLagMs,
        minCompactionLagMs || undefined,
        snapshotMaxIntervalMs,
      ]
    : [];
  const limits = [settings.retentionMs, settings.segmentMs, ...ofCompaction];
  return Math.min(...limits.map((ms) => ms ?? Number.POSITIVE_INFINITY));
}
