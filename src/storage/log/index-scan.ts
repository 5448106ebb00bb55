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

/** The result of reading a whole `.index` file. */
export interface IndexEntryScan {
  readonly path: string;
  readonly start: SegmentStart;
  /** Why the header must be rewritten. Undefined if it is intact. */
  readonly headerFault: string | undefined;
  readonly fileBytes: number;
  /**
   * The number of index entries up to and including the last intact one. An intact index entry
   * proves that its frame and all earlier frames were synced.
   */
  readonly proven: number;
  /** The highest commit index that an intact index entry records. */
  readonly knownCommit: number;
  /** Returns the index entry in slot `at`, or undefined if it is not intact. */
  indexEntry(at: number): IndexEntry | undefined;
}

/**
 * Reads a whole `.index` file. `file` is undefined if the file does not exist.
 * @param expected Where the segment must begin, according to the previous segment. It replaces a
 *   corrupt header. This is safe because the index entries' checksums match only the right header.
 * @throws FatalError("corruption") if the header is corrupt and `expected` is undefined.
 * @throws FatalError("config") if the header has an unknown version.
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
  /** Holds 1 for each slot whose index entry is intact. */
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
