import { assert } from "../../common/assert.ts";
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
  isIntact(at: number): boolean;
  /**
   * Loads the part of the index file that contains slot `at`, unless it is already in memory. The
   * file must still be open.
   */
  load(at: number): Promise<void>;
  /** Returns the index entry in slot `at`, if it is intact. Call `load` for that slot first. */
  indexEntry(at: number): IndexEntry | undefined;
}

/**
 * Reads a whole `.index` file. `file` is undefined if the file does not exist.
 * @param expected Where the segment must begin, according to the previous segment. It replaces a
 *   corrupt header. This is safe because the index entries' checksums match only the right header.
 * @param windowSlots How many slots are in memory at once. By default all are, and need no `load`.
 * @throws FatalError("corruption") if the header is corrupt and `expected` is undefined.
 * @throws FatalError("config") if the header has an unknown version.
 */
export async function scanIndexEntries(
  path: string,
  file: File | undefined,
  expected: SegmentStart | undefined,
  windowSlots = Number.MAX_SAFE_INTEGER,
): Promise<IndexEntryScan> {
  const fileBytes = file === undefined ? 0 : await file.size();
  const bytes = Buffer.allocUnsafeSlow(Math.min(fileBytes, slotPosition(windowSlots)));
  const filled = file === undefined ? 0 : await file.read(bytes, 0);

  const header = decodeIndexHeader(bytes.subarray(0, filled));
  const place = { file: path, byte: 0 };
  if (header === "version") throw unknownVersion(place, "the header is");
  const fault = typeof header !== "string" ? undefined : faultWords(header, file === undefined);
  const start = typeof header === "string" ? expected : header;
  if (start === undefined) {
    throw corruptionAt(place, `${fault}, and nothing else says where the segment begins`);
  }

  const rest = bytes.subarray(Math.min(INDEX_HEADER_BYTES, filled), filled);
  const window = new IndexWindow(file, start, rest, windowSlots);
  const slots = Math.floor(Math.max(0, fileBytes - INDEX_HEADER_BYTES) / INDEX_ENTRY_BYTES);
  return {
    path,
    start,
    headerFault: fault,
    fileBytes,
    ...(await checkSlots(window, slots, start)),
  };
}

function faultWords(fault: "cut" | "corrupt", absent: boolean): string {
  if (absent) return "the file is absent";
  return fault === "cut" ? "the header is cut off" : "the header does not match its checksum";
}

function slotPosition(at: number): number {
  return INDEX_HEADER_BYTES + at * INDEX_ENTRY_BYTES;
}

async function checkSlots(
  window: IndexWindow,
  slots: number,
  { firstIndex }: SegmentStart,
): Promise<Omit<IndexEntryScan, "path" | "start" | "headerFault" | "fileBytes">> {
  /** Holds 1 for each slot whose index entry is intact. */
  const intact = new Uint8Array(slots);
  let knownCommit = 0;
  for (let at = 0; at < slots; at++) {
    if (!window.holds(at)) await window.load(at);
    if (!window.isIntact(at)) continue;
    intact[at] = 1;
    // A slot knows of later commits only within its own write. If a later slot of that write knows
    // less, the rescue of an earlier release has cut the log there and has written another entry.
    knownCommit = Math.max(Math.min(knownCommit, firstIndex + at - 1), window.knownCommit(at));
  }

  const isIntact = (at: number): boolean => intact[at] === 1;
  return {
    proven: countProven(slots, isIntact),
    knownCommit,
    isIntact,
    load: (at) => window.load(at),
    // Check the slot again. The window may have reread this part of the file since the scan, and
    // the second read may have returned corrupt bytes.
    indexEntry: (at) => (isIntact(at) && window.isIntact(at) ? window.indexEntry(at) : undefined),
  };
}

/** Holds consecutive slots of an `.index` file, in a buffer that every read reuses. */
class IndexWindow {
  readonly #file: File | undefined;
  readonly #start: SegmentStart;
  readonly #seed: number;
  readonly #bytes: Uint8Array;
  readonly #slots: number;
  #view: DataView;
  #first = 0;

  /** @param bytes The buffer, already filled with the first slots of the file. */
  constructor(file: File | undefined, start: SegmentStart, bytes: Uint8Array, slots: number) {
    this.#file = file;
    this.#start = start;
    this.#seed = indexEntrySeed(start);
    this.#bytes = bytes;
    this.#slots = slots;
    this.#view = viewOf(bytes);
  }

  holds(at: number): boolean {
    return at >= this.#first && at - this.#first < this.#slots;
  }

  async load(at: number): Promise<void> {
    if (this.holds(at)) return;
    this.#first = at - (at % this.#slots);
    const filled = (await this.#file?.read(this.#bytes, slotPosition(this.#first))) ?? 0;
    this.#view = viewOf(this.#bytes.subarray(0, filled));
  }

  isIntact(at: number): boolean {
    const byte = this.#byteOf(at);
    return (
      byte + INDEX_ENTRY_BYTES <= this.#view.byteLength &&
      isIndexEntryIntact(this.#view, byte, this.#seed) &&
      indexEntryRelativeIndex(this.#view, byte) === at
    );
  }

  knownCommit(at: number): number {
    return indexEntryKnownCommit(this.#view, this.#byteOf(at), this.#start);
  }

  indexEntry(at: number): IndexEntry {
    return readIndexEntry(this.#view, this.#byteOf(at), this.#start);
  }

  #byteOf(at: number): number {
    assert(this.holds(at), "the window of the slot is loaded");
    return (at - this.#first) * INDEX_ENTRY_BYTES;
  }
}
