import type { LogIndex } from "../../common/brand.ts";
import { viewOf } from "../../common/frame.ts";
import { withFile } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";
import {
  decodeIndexHeader,
  INDEX_ENTRY_BYTES,
  INDEX_HEADER_BYTES,
  indexEntryKnownCommit,
  indexEntryRelativeIndex,
  indexEntrySeed,
  isIndexEntryIntact,
  signIndexEntry,
} from "./index-entry.ts";
import type { SegmentFiles } from "./segment-files.ts";

/**
 * Rewrites the index file of a segment so that it shows no entry from `from` on as committed. Only
 * then can a rescue give these entries up. The log must be closed.
 */
export async function forgetCommit(
  files: SegmentFiles,
  stem: string,
  from: LogIndex,
): Promise<void> {
  const path = files.indexPath(stem);
  const bytes = await withFile(files.fileSystem, path, "read", async (file) =>
    readAt(file, 0, await file.size()),
  );
  const start = decodeIndexHeader(bytes);
  if (typeof start === "string") return;

  const view = viewOf(bytes);
  const seed = indexEntrySeed(start);
  for (
    let at = INDEX_HEADER_BYTES;
    at + INDEX_ENTRY_BYTES <= bytes.length;
    at += INDEX_ENTRY_BYTES
  ) {
    if (!isIndexEntryIntact(view, at, seed)) continue;
    const index = start.firstIndex + indexEntryRelativeIndex(view, at);
    const knownCommit = Math.min(indexEntryKnownCommit(view, at, start), from - 1);
    signIndexEntry(view, at, index - knownCommit, seed);
  }

  await files.replace(path, (file) => file.write([bytes], 0));
}
