import { LogIndex } from "../../common/brand.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import { membersOf } from "../../common/membership.ts";
import { decodeStateImage, LogState } from "../../statemachine/log-state.ts";
import { isAbsent } from "../../storage/disk/file-system.ts";
import { KNOWN_DISKS_FORMAT } from "../../storage/disk/known-disks.ts";
import { inspectPair, winnerOf } from "../../storage/disk/paired-record.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { holdsSnapshots, nonDataFrames } from "../../storage/recovery/dump.ts";
import type { Journals } from "../../storage/recovery/journal-scan.ts";
import { describedFiles } from "../../storage/recovery/list.ts";
import { storedIdentity } from "../../storage/recovery/stored-logs.ts";

/**
 * Returns the state of the log in a directory, from the newest checkpoint and the entries after it.
 * Returns undefined if there is no checkpoint and the log does not begin with entry 1.
 * @param leftOut receives the index at which unreadable entries are skipped
 */
export async function stateIn(
  path: string,
  journals: Journals,
  leftOut?: (index: number) => void,
): Promise<LogState | undefined> {
  try {
    return await readState(path, journals, leftOut);
  } catch (thrown) {
    if (!isAbsent(thrown)) throw thrown;
    // A running node has deleted a file meanwhile.
    return readState(path, journals, leftOut);
  }
}

/** Whether the data directory belongs to a cluster with a single member. */
export async function isOnlyMember(path: string, journals: Journals): Promise<boolean> {
  const { cluster } = (await storedIdentity(nodeFileSystem, path)) ?? {};
  if (cluster === undefined) return false;
  const state = await stateIn(path, journals).catch((thrown: unknown) => {
    if (thrown instanceof LogError || thrown instanceof FatalError) return undefined;
    throw thrown;
  });
  const { membership } = state?.configuration ?? {};
  if (membership !== undefined) return membersOf(membership).size === 1;
  // The current membership is unreadable, so use the initial one. But the cluster may have grown
  // since. A node stores the disk id of every other member that it meets, in `marks`. So this node
  // counts as the only member only if `marks` is empty.
  const names = (await nodeFileSystem.list(path)) ?? [];
  const disks = winnerOf(await inspectPair(nodeFileSystem, path, KNOWN_DISKS_FORMAT, names));
  return cluster.voters.length === 1 && (disks?.value.marks.size ?? 0) === 0;
}

async function readState(
  path: string,
  journals: Journals,
  leftOut?: (index: number) => void,
): Promise<LogState | undefined> {
  const hasCheckpoints = await holdsSnapshots(nodeFileSystem, path);
  const files = hasCheckpoints ? await describedFiles(nodeFileSystem, path) : [];
  const checkpoint = files.findLast((file) => file.checkpoint !== undefined)?.checkpoint;

  let state: LogState | undefined;
  if (checkpoint !== undefined) {
    const { last, nextOffset } = checkpoint.start;
    state = LogState.restore(decodeStateImage(checkpoint.state), { index: last.index, nextOffset });
  }

  const after = state?.appliedIndex ?? LogIndex(0);
  for await (const frame of nonDataFrames(nodeFileSystem, path, after, journals, leftOut)) {
    // A leader's first entry is never a data entry, so this loop sees entry 1 if the log has it.
    if (frame.header.index === 1) state ??= new LogState();
    state?.apply(frame);
  }
  return state;
}
