import { viewOf } from "../../common/frame.ts";
import { corruptionAt, unknownVersion } from "../disk/corruption.ts";
import type { File } from "../disk/file-system.ts";
import {
  decodeIndexHeader,
  INDEX_HEADER_BYTES,
  isIndexEntryIntact,
  readIndexEntry,
  type IndexEntry,
  INDEX_ENTRY_BYTES,
  indexEntryKnownCommit,
  indexEntryRelativeIndex,
  indexEntrySeed,
  type SegmentStart,
} from "./index-entry.ts";
import { countProven } from "./proof.ts";

/** An `.index` file as found. */
export interface IndexEntryScan {
  readonly path: string;
  readonly start: SegmentStart;
  /** Why the header must be written again; absent when it is intact. */
  readonly headerFault: string | undefined;
  readonly fileBytes: number;
  /**
   * Index entries up to the last intact one. Each of them proves its frame, and all frames before.
   */
  readonly proven: number;
  /** The highest commit index that an intact index entry knows of. */
  readonly knownCommit: number;
  /** The index entry in slot `at`; absent when it is not intact. */
  indexEntry(at: number): IndexEntry | undefined;
}

/**
 * Reads an `.index` file whole; `file` is absent where there is none.
 * @param expected where the segment must begin, as the segment before says; it also stands in for a
 *   header that is corrupt, because the sums of intact index entries agree only with the right one.
 * @throws FatalError("corruption") when the header is corrupt and nothing stands in for it,
 *   FatalError("config") when it was written by another version.
 */
export async function scanIndexEntries(
  path: string,
  file: File | undefined,
  expected: SegmentStart | undefined,
): Promise<IndexEntryScan> {
  const fileBytes = file === undefined ? 0 : await file.size();
  const bytes = Buffer.allocUnsafeSlow(fileBytes);
  const filled = file === undefined ? 0 : await file.read(bytes, 0);
  const header = decodeIndexHeader(bytes.subarray(0, filled));
  const place = { file: path, byte: 0 };
  if (header === "version") throw unknownVersion(place, "the header is");
  const fault = typeof header !== "string" ? undefined : faultWords(header, file === undefined);
  const start = typeof header === "string" ? expected : header;
  if (start === undefined)
    throw corruptionAt(place, `${fault}, and nothing else says where the segment begins`);
  const rest = bytes.subarray(Math.min(INDEX_HEADER_BYTES, filled), filled);
  return { path, start, headerFault: fault, fileBytes, ...readIndexEntries(rest, start) };
}

function faultWords(fault: "cut" | "corrupt", absent: boolean): string {
  if (absent) return "the file is absent";
  return fault === "cut" ? "the header is cut off" : "the header does not match its checksum";
}

function readIndexEntries(
  bytes: Uint8Array,
  start: SegmentStart,
): Pick<IndexEntryScan, "proven" | "knownCommit" | "indexEntry"> {
  const view = viewOf(bytes);
  const seed = indexEntrySeed(start);
  /** 1 for each slot with an intact index entry. */
  const intact = new Uint8Array(Math.floor(view.byteLength / INDEX_ENTRY_BYTES));
  let knownCommit = 0;
  for (let at = 0; at < intact.length; at++) {
    const byte = at * INDEX_ENTRY_BYTES;
    if (!isIndexEntryIntact(view, byte, seed) || indexEntryRelativeIndex(view, byte) !== at)
      continue;
    intact[at] = 1;
    knownCommit = Math.max(knownCommit, indexEntryKnownCommit(view, byte, start));
  }
  const proven = countProven(intact.length, (at) => intact[at] === 1);
  const indexEntry = (at: number): IndexEntry | undefined =>
    intact[at] === 1 ? readIndexEntry(view, at * INDEX_ENTRY_BYTES, start) : undefined;
  return { proven, knownCommit, indexEntry };
}
