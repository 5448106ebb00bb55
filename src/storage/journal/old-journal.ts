import { crc32 } from "node:zlib";
import { readU64, viewOf } from "../../common/frame.ts";
import { type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt, unlessDeleted } from "../disk/files.ts";
import { JOURNAL_COPY_BYTES, SLOT_BYTES } from "./format.ts";
import {
  ABSENT_JOURNAL,
  framesOfGroup,
  type JournaledGroup,
  type JournalFault,
  shortJournal,
} from "./replay.ts";

/*
 * Releases up to cluster version 7 keep a journal in the directory of each log. One that crashed
 * has left its newest entries there. Group n is in slot n % 128, in two equal copies of 4 KiB:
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
const SLOTS = 128;
const FILE_BYTES = SLOTS * SLOT_BYTES;

interface OldGroup extends JournaledGroup {
  readonly sequence: number;
}

/** What the journal of one log holds. */
export interface OldJournalContents {
  /** The intact groups, newest first. Many of them are also in their segments. */
  readonly groups: readonly JournaledGroup[];
  /** The positions of invalid copies whose other copy is intact. */
  readonly brokenCopies: readonly number[];
  /**
   * The position of a group whose two copies are both corrupt, although a newer group proves that
   * it was written. Undefined if there is no such group.
   */
  readonly corruptGroup: number | undefined;
}

export async function readOldJournal(
  fileSystem: FileSystem,
  path: string,
): Promise<OldJournalContents | JournalFault> {
  const bytes = await unlessDeleted(fileSystem, path, () =>
    withFile(fileSystem, path, "read", (file) => readAt(file, 0, FILE_BYTES)),
  );
  if (bytes === undefined) return ABSENT_JOURNAL;
  if (bytes.length < FILE_BYTES) return shortJournal(bytes.length);

  const slots: (OldGroup | undefined)[] = [];
  const brokenCopies: number[] = [];
  for (let slot = 0; slot < bytes.length; slot += SLOT_BYTES) {
    const copies = [slot, slot + JOURNAL_COPY_BYTES];
    const groups = copies.map((at) => decodeCopy(bytes.subarray(at, at + JOURNAL_COPY_BYTES), at));
    const intact = groups.find((group) => group !== undefined);
    slots.push(intact);
    if (intact !== undefined) {
      brokenCopies.push(...copies.filter((_, at) => groups[at] === undefined));
    }
  }

  const groups = slots.flatMap((group) => group ?? []).sort((a, b) => b.sequence - a.sequence);
  return { groups, brokenCopies, corruptGroup: corruptSlot(slots, groups[0]?.sequence) };
}

/** Whether the file is a journal of this format that has been used. */
export async function isOldJournal(fileSystem: FileSystem, path: string): Promise<boolean> {
  const found = await readOldJournal(fileSystem, path);
  return "groups" in found && found.groups.length > 0;
}

/**
 * Returns the position of a slot that lacks its expected group. Every used slot must hold one of
 * the latest groups, except the slot after the newest, whose write may be torn.
 */
function corruptSlot(slots: readonly (OldGroup | undefined)[], newest = -1): number | undefined {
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
  { groups, corruptGroup }: OldJournalContents,
  last: number,
): JournalFault | undefined {
  const newest = groups[0]?.frames;
  if (corruptGroup === undefined || newest === undefined || newest.header(0).index <= last + 1) {
    return undefined;
  }
  return { byte: corruptGroup, what: `both copies of a group after entry ${last} are corrupt` };
}

/**
 * Decodes one copy of a group. Returns undefined if it was never written, is torn or is corrupt.
 */
function decodeCopy(copy: Uint8Array, at: number): OldGroup | undefined {
  const view = viewOf(copy);
  if (!MAGIC.equals(copy.subarray(0, MAGIC.length))) return undefined;
  if (view.getUint32(CRC_AT, true) !== crc32(copy.subarray(LENGTH_AT), MAGIC_CRC)) return undefined;
  const length = view.getUint32(LENGTH_AT, true);
  const prevChain = view.getUint32(PREV_CHAIN_AT, true);
  const frames = framesOfGroup(copy.subarray(FRAMES_AT, FRAMES_AT + length), prevChain);
  const sequence = readU64(view, SEQUENCE_AT);
  return frames && { sequence, frames, positionOf: (byte) => at + FRAMES_AT + byte };
}
