import { MAX_JOURNALED_LOG_BYTES } from "../../common/limits.ts";
import { corruptionAt } from "../disk/corruption.ts";
import type { File } from "../disk/file-system.ts";
import { type JournaledEntry, missingEntries } from "../journal/replay.ts";
import type { UnflushedGroups } from "../journal/stored-journal.ts";
import type { LogContents } from "../log/log-contents.ts";

/**
 * Adds the entries that only the journal has to the last segment.
 * @returns Whether there were any. If so, all files of the log have been closed.
 * @throws FatalError("corruption") if acknowledged entries may be lost
 */
export async function takeFromJournal(
  left: UnflushedGroups,
  { tail, segments }: LogContents,
  notes: string[],
): Promise<boolean> {
  const entries = missingEntries(tail, left.groups);
  const last = tail.last.index + entries.length;
  const fault = left.faultAt(last);
  if (fault !== undefined) {
    throw corruptionAt({ file: left.file, byte: fault.byte ?? 0 }, fault.what);
  }

  const { active } = segments;
  if (entries.length === 0 || active?.files === undefined) return false;

  const { log } = active.files;
  await writeInPieces(log, active.indexEntries.frameBytes, entries);
  notes.push(`moved entries ${tail.last.index + 1} to ${last} from ${left.file} to ${log.path}`);

  for (const segment of segments.all) {
    if (segment.sealed) continue;
    await segment.files?.log.close();
    await segment.files?.index.close();
  }
  return true;
}

/**
 * Syncs the frames in pieces. After a crash in one large write, a good frame far behind a torn one
 * would look like proof of corruption.
 */
async function writeInPieces(
  log: File,
  position: number,
  entries: readonly JournaledEntry[],
): Promise<void> {
  const bytes = Buffer.concat(entries.map(({ frame }) => frame.bytes));
  for (let at = 0; at < bytes.length; at += MAX_JOURNALED_LOG_BYTES) {
    await log.writeAndSync([bytes.subarray(at, at + MAX_JOURNALED_LOG_BYTES)], position + at);
  }
}
