import type { LogIndex, Offset } from "../common/brand.ts";
import {
  isObjectName,
  type RemoteSegment,
  remoteSegmentFields,
  remoteSegmentOf,
} from "../common/remote-segment.ts";
import type { RemoteControl } from "./control.ts";

/** An upload that the log has announced and not confirmed yet. */
interface Upload {
  readonly object: string;
  readonly firstIndex: LogIndex;
}

/** The contents of the remote store, according to the committed entries. */
export interface RemoteSegments {
  /** The entry that switched remote storage on for the first time. */
  readonly since: LogIndex;
  /** The confirmed segments, oldest first. Each one continues the one before it. */
  readonly segments: readonly RemoteSegment[];
  readonly upload?: Upload | undefined;
  /** The objects that the log does not need any more. The leader deletes them. */
  readonly leaving: readonly string[];
}

/** Applies the settings of entry `index`, which switch remote storage on or off. */
export function applyRemoteSetting(
  remote: RemoteSegments | undefined,
  enabled: boolean,
  index: LogIndex,
): RemoteSegments | undefined {
  if (remote === undefined) return enabled ? { since: index, segments: [], leaving: [] } : remote;
  return enabled ? remote : withoutUpload(remote);
}

/**
 * Applies a control that concerns the remote store. An upload is abandoned if a newer one begins,
 * or if its segment does not fit the list any more.
 */
export function applyRemote(
  remote: RemoteSegments,
  control: RemoteControl,
  logStartOffset: Offset,
): RemoteSegments {
  if (control.control === "erased") {
    const erased = new Set(control.objects);
    return { ...remote, leaving: remote.leaving.filter((object) => !erased.has(object)) };
  }

  if (control.control === "upload") {
    const { object, firstIndex } = control;
    // An object name is never used twice, because abandoning one use would delete the other.
    const used = [...remote.segments.map((segment) => segment.object), ...remote.leaving];
    if (used.includes(object)) return remote;
    return { ...withoutUpload(remote), upload: { object, firstIndex } };
  }

  const { segment } = control;
  if (remote.upload?.object !== segment.object) return remote;

  const { upload: _upload, ...rest } = remote;
  const segments = placed(rest.segments, segment, logStartOffset);
  if (segments === undefined || isDeleted(segment, logStartOffset)) return withoutUpload(remote);

  const stay = new Set(segments);
  const replaced = rest.segments.filter((one) => !stay.has(one));
  return { ...rest, segments, leaving: [...rest.leaving, ...replaced.map(({ object }) => object)] };
}

/**
 * Returns whether a segment lies below the log start. A segment without records that ends exactly
 * at the log start is kept, as it is on the nodes.
 */
export function isDeleted(
  { baseOffset, nextOffset }: Pick<RemoteSegment, "baseOffset" | "nextOffset">,
  logStartOffset: Offset,
): boolean {
  return nextOffset <= logStartOffset && baseOffset < logStartOffset;
}

/** Returns the first offset that is neither trimmed nor in the store, so a node must have it. */
export function unlocatedFrom(state: {
  readonly logStartOffset: Offset;
  readonly remote: RemoteSegments | undefined;
}): Offset {
  return Math.max(state.logStartOffset, state.remote?.segments.at(-1)?.nextOffset ?? 0) as Offset;
}

/** Applies a trim. Objects whose records are all below `logStartOffset` are marked for deletion. */
export function trimmed(remote: RemoteSegments, logStartOffset: Offset): RemoteSegments {
  const gone = remote.segments.filter((segment) => isDeleted(segment, logStartOffset));
  if (gone.length === 0) return remote;
  const kept = remote.segments.filter((segment) => !isDeleted(segment, logStartOffset));
  const leaving = [...remote.leaving, ...gone.map(({ object }) => object)];
  return { ...remote, segments: kept, leaving };
}

/**
 * Returns the list with `segment` added at the end, or in place of an older copy of it. Returns
 * undefined if the segment fits in neither place.
 */
function placed(
  segments: readonly RemoteSegment[],
  segment: RemoteSegment,
  logStartOffset: Offset,
): readonly RemoteSegment[] | undefined {
  const isSame = ({ firstIndex, lastIndex }: RemoteSegment) =>
    firstIndex === segment.firstIndex && lastIndex === segment.lastIndex;
  if (segments.some(isSame)) return segments.map((one) => (isSame(one) ? segment : one));
  if (!continues(segments, segment, logStartOffset)) return undefined;
  const last = segments.at(-1);
  const follows = last === undefined || segment.firstIndex === last.lastIndex + 1;
  return follows ? [...segments, segment] : [segment];
}

/** Whether `segment` can be the next one in the store. */
export function continues(
  segments: readonly RemoteSegment[],
  { firstIndex }: Pick<RemoteSegment, "firstIndex">,
  logStartOffset: Offset,
): boolean {
  const last = segments.at(-1);
  if (last === undefined || firstIndex === last.lastIndex + 1) return true;
  // A gap is allowed here, because the nodes may have deleted segments without records in between.
  return last.nextOffset <= logStartOffset;
}

function withoutUpload(remote: RemoteSegments): RemoteSegments {
  const { upload, ...rest } = remote;
  if (upload === undefined) return remote;
  return { ...rest, leaving: [...rest.leaving, upload.object] };
}

/** Returns the JSON fields for a checkpoint, with sorted keys. */
export function remoteFields(remote: RemoteSegments): object {
  const { since, segments, upload, leaving } = remote;
  return {
    leaving,
    segments: segments.map(remoteSegmentFields),
    since,
    ...(upload && { upload: { firstIndex: upload.firstIndex, object: upload.object } }),
  };
}

/** Reads the fields of a checkpoint. Returns undefined if they are malformed. */
export function remoteOfFields(fields: Record<string, unknown>): RemoteSegments | undefined {
  const { since, segments, upload, leaving } = fields;
  if (!isIndex(since) || !Array.isArray(segments) || !Array.isArray(leaving)) return undefined;
  const read = segments.map(remoteSegmentOf).filter((segment) => segment !== undefined);
  if (read.length < segments.length || !leaving.every(isObjectName)) return undefined;
  const found = { since, segments: read, leaving };
  if (upload === undefined) return found;
  const { object, firstIndex } = (upload ?? {}) as Record<string, unknown>;
  if (!isObjectName(object) || !isIndex(firstIndex)) return undefined;
  return { ...found, upload: { object, firstIndex } };
}

function isIndex(value: unknown): value is LogIndex {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}
