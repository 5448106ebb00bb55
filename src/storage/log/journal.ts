import { crc32 } from "node:zlib";
import type { LogIndex, Offset } from "../../common/brand.ts";
import {
  type Frame,
  type FrameBlock,
  type FrameHeader,
  readU64,
  viewOf,
  writeU64,
} from "../../common/frame.ts";
import { LogError } from "../../common/errors.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt, unlessDeleted } from "../disk/files.ts";
import { directoryOf } from "../disk/layout.ts";
import type { LogEnd } from "../types.ts";
import { followFault, parseBlock } from "./log-tail.ts";

/*
 * The journal makes a small group of entries durable with one sync. One write stores two copies of
 * the group. The entries move to their segment a little later, together with later groups. A torn
 * write was never acknowledged, and if one copy becomes corrupt, the other remains. So the journal,
 * unlike a segment with its index entries, needs no second write to prove that the first was
 * durable (docs/internals/crash-safety.md).
 *
 * Group n is in slot n % 128, in two equal copies of 4 KiB:
 *
 *   0 magic "BALSAJNL"     8 crc u32 of all other bytes   12 length u32 of the frames
 *  16 sequence u64         24 prevChain u32               28 zero u32
 *  32 frames, and zeros to the end
 */
const MAGIC = Buffer.from("BALSAJNL");
const MAGIC_CRC = crc32(MAGIC);
const CRC_AT = 8;
const LENGTH_AT = 12;
const SEQUENCE_AT = 16;
const PREV_CHAIN_AT = 24;
const FRAMES_AT = 32;
export const JOURNAL_COPY_BYTES = 4096;
const SLOT_BYTES = 2 * JOURNAL_COPY_BYTES;
const SLOTS = 128;
export const JOURNAL_BYTES = SLOTS * SLOT_BYTES;

/**
 * The file that holds the groups of entries that are not yet in a segment. The log deletes the file
 * when it closes.
 */
export class Journal {
  readonly #file: File;
  readonly #fileSystem: FileSystem;
  readonly #slot = Buffer.alloc(SLOT_BYTES);
  readonly #view = viewOf(this.#slot);
  /** The position in the slot buffer at which the frames of the previous group end. */
  #end = FRAMES_AT;
  /** The sequence number of the next group, which goes into slot `sequence % SLOTS`. */
  #sequence = 0;
  /** The last index of each group that may not be in a segment yet, oldest group first. */
  #lasts: LogIndex[] = [];

  private constructor(fileSystem: FileSystem, file: File) {
    this.#fileSystem = fileSystem;
    this.#file = file;
  }

  /** Creates the file at its full size, because a write that does not grow a file syncs faster. */
  static async create(fileSystem: FileSystem, path: string): Promise<Journal> {
    const file = await fileSystem.open(path, "create", "synced");
    try {
      await file.writeAndSync([Buffer.alloc(JOURNAL_BYTES)], 0);
      await fileSystem.syncDirectory(directoryOf(path));
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
    return new Journal(fileSystem, file);
  }

  hasRoomFor(frameBytes: number): boolean {
    return frameBytes <= JOURNAL_COPY_BYTES - FRAMES_AT && this.#lasts.length < SLOTS;
  }

  /** Writes a group of frames that ends with entry `last`, and resolves when it is durable. */
  async write(chunks: readonly Uint8Array[], prevChain: number, last: LogIndex): Promise<void> {
    const slot = this.#slot;
    let end = FRAMES_AT;
    for (const chunk of chunks) {
      slot.set(chunk, end);
      end += chunk.length;
    }
    if (end < this.#end) slot.fill(0, end, this.#end);
    this.#end = end;
    slot.set(MAGIC, 0);
    this.#view.setUint32(LENGTH_AT, end - FRAMES_AT, true);
    writeU64(this.#view, SEQUENCE_AT, this.#sequence);
    this.#view.setUint32(PREV_CHAIN_AT, prevChain, true);
    this.#view.setUint32(CRC_AT, crcOf(slot.subarray(0, JOURNAL_COPY_BYTES)), true);
    slot.copyWithin(JOURNAL_COPY_BYTES, 0, JOURNAL_COPY_BYTES);
    this.#lasts.push(last);
    await this.#file.writeAndSync([slot], (this.#sequence++ % SLOTS) * SLOT_BYTES);
  }

  /** Frees the slots of the entries up to `index`, which must be durable in the segments. */
  settled(index: LogIndex): void {
    // Earlier groups are freed too: any entry above `index` in them has been truncated.
    this.#lasts = this.#lasts.slice(this.#lasts.findLastIndex((last) => last <= index) + 1);
  }

  /** Deletes the file. The segments must already hold all entries. */
  async remove(): Promise<void> {
    await this.#file.close();
    await this.#fileSystem.unlink(this.#file.path);
    await this.#fileSystem.syncDirectory(directoryOf(this.#file.path));
  }
}

/** A group that was found in a journal. */
interface JournaledGroup {
  readonly sequence: number;
  /** Where the frames begin in the file. */
  readonly position: number;
  readonly frames: FrameBlock;
}

/** What a journal holds. */
export interface JournalContents {
  /** The intact groups, newest first. Many of them are also in their segments. */
  readonly groups: readonly JournaledGroup[];
  /**
   * The positions of invalid copies whose other copy is intact. Corruption and an interrupted write
   * look the same here, and in both cases nothing is lost.
   */
  readonly brokenCopies: readonly number[];
  /**
   * The position of a group whose two copies are both corrupt, although a newer group proves that
   * it was written. Undefined if there is no such group.
   */
  readonly corruptGroup: number | undefined;
}

/** A problem with the journal that prevents the node from starting. */
export interface JournalFault {
  /** The position of the problem. Undefined if the file is missing. */
  readonly byte: number | undefined;
  readonly what: string;
}

/**
 * Whether a journal exists that may have been used. A journal reaches its full size before the hard
 * state records it, so a shorter file comes from an interrupted creation.
 */
export async function isJournal(fileSystem: FileSystem, path: string): Promise<boolean> {
  const bytes = await unlessDeleted(fileSystem, path, () =>
    withFile(fileSystem, path, "read", (file) => file.size()),
  );
  return bytes !== undefined && bytes >= JOURNAL_BYTES;
}

/** Reads the journal of a running node, or the journal that a killed node left behind. */
export async function lookAtJournal(
  fileSystem: FileSystem,
  path: string,
): Promise<JournalContents | JournalFault> {
  const bytes = await unlessDeleted(fileSystem, path, () =>
    withFile(fileSystem, path, "read", (file) => readAt(file, 0, JOURNAL_BYTES)),
  );
  if (bytes === undefined)
    return { byte: undefined, what: "absent, although the hard state says that it is in use" };
  if (bytes.length < JOURNAL_BYTES) return { byte: bytes.length, what: "the file ends early" };
  const slots: (JournaledGroup | undefined)[] = [];
  const brokenCopies: number[] = [];
  for (let slot = 0; slot < bytes.length; slot += SLOT_BYTES) {
    const copies = [slot, slot + JOURNAL_COPY_BYTES];
    const groups = copies.map((at) => decodeCopy(bytes.subarray(at, at + JOURNAL_COPY_BYTES), at));
    const intact = groups.find((group) => group !== undefined);
    slots.push(intact);
    if (intact !== undefined)
      brokenCopies.push(...copies.filter((_, at) => groups[at] === undefined));
  }
  const groups = slots.flatMap((group) => group ?? []).sort((a, b) => b.sequence - a.sequence);
  return { groups, brokenCopies, corruptGroup: corruptSlot(slots, groups[0]?.sequence) };
}

/**
 * Returns the position of a slot that lacks its expected group. Every used slot must hold one of
 * the latest groups, except the slot after the newest, whose write may be torn.
 */
function corruptSlot(
  slots: readonly (JournaledGroup | undefined)[],
  newest = -1,
): number | undefined {
  for (let sequence = newest; sequence >= 0 && sequence > newest - SLOTS + 1; sequence--) {
    const at = sequence % SLOTS;
    if (slots[at]?.sequence !== sequence) return at * SLOT_BYTES;
  }
  return undefined;
}

/**
 * Returns a fault if acknowledged entries are lost: both copies of a group are corrupt, and the
 * newest group does not connect to the log.
 * @param last The last index of the log, including all entries recovered from the journal.
 */
export function lostGroup(
  { groups, corruptGroup }: JournalContents,
  last: number,
): JournalFault | undefined {
  const newest = groups[0]?.frames;
  if (corruptGroup === undefined || newest === undefined || newest.index(0) <= last + 1)
    return undefined;
  return { byte: corruptGroup, what: `both copies of a group after entry ${last} are corrupt` };
}

/**
 * Decodes one copy of a group. Returns undefined if it was never written, is torn or is corrupt.
 */
function decodeCopy(copy: Uint8Array, at: number): JournaledGroup | undefined {
  const view = viewOf(copy);
  if (!MAGIC.equals(copy.subarray(0, MAGIC.length))) return undefined;
  if (view.getUint32(CRC_AT, true) !== crcOf(copy)) return undefined;
  const length = view.getUint32(LENGTH_AT, true);
  const prevChain = view.getUint32(PREV_CHAIN_AT, true);
  try {
    const frames = parseBlock(copy.subarray(FRAMES_AT, FRAMES_AT + length), prevChain);
    return { sequence: readU64(view, SEQUENCE_AT), position: at + FRAMES_AT, frames };
  } catch (thrown) {
    if (thrown instanceof LogError) return undefined;
    throw thrown;
  }
}

/** Computes the checksum of a copy, assuming that the copy begins with the magic. */
function crcOf(copy: Uint8Array): number {
  return crc32(copy.subarray(LENGTH_AT), MAGIC_CRC);
}

/** An entry that only the journal has, and where its frame begins in the file. */
export interface JournaledEntry {
  readonly frame: Frame;
  readonly position: number;
}

/**
 * Returns the journal's entries that continue a log that ends at `end`. If two entries continue the
 * same entry, the one in the newer group wins, because the other was truncated.
 * @param groups The journal's groups, newest first.
 */
export function missingEntries(
  end: LogEnd,
  groups: readonly JournaledGroup[],
): readonly JournaledEntry[] {
  const missing: JournaledEntry[] = [];
  for (let next = entryAfter(end, groups); next !== undefined; next = entryAfter(end, groups)) {
    missing.push(next);
    end = endBehind(next.frame.header);
  }
  return missing;
}

function entryAfter(end: LogEnd, groups: readonly JournaledGroup[]): JournaledEntry | undefined {
  for (const { frames, position } of groups) {
    const at = end.last.index + 1 - frames.index(0);
    if (at >= 0 && at < frames.count && followFault(end, frames, at, at) === undefined)
      return { frame: frames.frame(at), position: position + frames.start(at) };
  }
  return undefined;
}

/** The end of a log whose last entry has this header. */
export function endBehind(header: FrameHeader): LogEnd {
  const { index, term, baseOffset, recordCount, chain, timestamp, segmentFirstIndex } = header;
  const nextOffset = (baseOffset + recordCount) as Offset;
  return { last: { index, term }, nextOffset, chain, timestamp, segmentFirstIndex };
}
