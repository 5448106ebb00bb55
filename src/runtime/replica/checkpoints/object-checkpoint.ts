import { SINCE_VERSION } from "../../../common/cluster-version.ts";
import { decodeStateImage, encodeStateImage } from "../../../statemachine/log-state.ts";
import { decodeCheckpoint, encodeCheckpoint } from "../../../storage/snapshots/checkpoint-file.ts";

/**
 * Returns a checkpoint file as a remote object stores it. If each object listed all earlier ones,
 * the store would grow with the square of their number. So only the last one stays listed, which
 * the next `control: uploaded` must continue.
 *
 * Only a backup may begin with the result, and only if all earlier records are trimmed. A restore
 * repeats that trim, so it never needs the earlier objects.
 */
export function objectCheckpoint(file: Uint8Array): Uint8Array {
  const decoded = decodeCheckpoint(file);
  // The first segment of a log has no checkpoint.
  if (decoded.kind !== "valid") return file;
  const { start, state } = decoded.checkpoint;
  const image = decodeStateImage(state);
  // The checkpoint's own version decides, so that an older program refuses every shortened one.
  if (image.remote === undefined || image.clusterVersion < SINCE_VERSION.shortObjectLists)
    return file;
  const remote = { ...image.remote, segments: image.remote.segments.slice(-1), leaving: [] };
  return encodeCheckpoint({ start, state: encodeStateImage({ ...image, remote }) });
}
