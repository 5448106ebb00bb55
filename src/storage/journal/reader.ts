import type { LogId } from "../../common/log-id.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt, unlessDeleted } from "../disk/files.ts";
import {
  decodeGroups,
  decodeSlotHeader,
  JOURNAL_COPY_BYTES,
  PART_BYTES,
  SLOT_BYTES,
  SLOT_HEADER_BYTES,
  type SlotHeader,
  slotsFor,
} from "./format.ts";
import {
  ABSENT_JOURNAL,
  framesOfGroup,
  type JournaledGroup,
  type JournalFault,
  shortJournal,
} from "./replay.ts";

/** The file is read in pieces of this many slots, so that it is never in memory as a whole. */
const PIECE_SLOTS = 128;

/** What a journal holds. */
export interface JournalContents {
  readonly id: number;
  /** The groups of each log that may be in no segment, newest first. */
  readonly groups: ReadonlyMap<LogId, readonly JournaledGroup[]>;
  /**
   * The positions of invalid copies whose other copy is intact. Corruption and an interrupted write
   * look the same here, and in both cases nothing is lost.
   */
  readonly brokenCopies: readonly number[];
  /** Set if a record is corrupt that may hold acknowledged entries of any log. */
  readonly lost: JournalFault | undefined;
}

interface Copy {
  readonly header: SlotHeader;
  readonly position: number;
  readonly bytes: Uint8Array;
}

interface Slot {
  /** The newer of the intact copies. They differ only after an interrupted write. */
  readonly copy: Copy | undefined;
  readonly brokenCopy: number | undefined;
  readonly position: number;
}

/** Reads the journal of a running node, or the journal that a killed node left behind. */
export async function readJournal(
  fileSystem: FileSystem,
  path: string,
): Promise<JournalContents | JournalFault> {
  const read = () => withFile(fileSystem, path, "read", contentsOf);
  return (await unlessDeleted(fileSystem, path, read)) ?? ABSENT_JOURNAL;
}

/**
 * Finds the newest record first, and then reads the records that it says are needed. These were
 * complete before it was begun, so the result also holds while a node writes to the file.
 */
async function contentsOf(file: File): Promise<JournalContents | JournalFault> {
  const fileBytes = await file.size();
  const slots = Math.floor(fileBytes / SLOT_BYTES);
  const brokenCopies: number[] = [];
  let newest: SlotHeader | undefined;
  for await (const { copy, brokenCopy } of slotsOf(file, slots, 0, slots)) {
    if (brokenCopy !== undefined) brokenCopies.push(brokenCopy);
    if (copy !== undefined && copy.header.sequence > (newest?.sequence ?? -1)) newest = copy.header;
  }
  if (newest === undefined) return { byte: 0, what: "it has no intact record" };
  if (slots < newest.slots) return shortJournal(fileBytes);
  return { id: newest.id, brokenCopies, ...(await neededRecords(file, newest)) };
}

async function neededRecords(
  file: File,
  newest: SlotHeader,
): Promise<Pick<JournalContents, "groups" | "lost">> {
  const groups = new Map<LogId, JournaledGroup[]>();
  // Only the newest record may be torn.
  const proven = newest.sequence - newest.part;
  const end = proven + slotsFor(newest.recordBytes);
  let lost: JournalFault | undefined;
  let parts: Copy[] = [];
  let sequence = newest.oldest;
  for await (const { copy, position } of slotsOf(file, newest.slots, newest.oldest, end)) {
    const expected = sequence++;
    if (copy === undefined || copy.header.sequence !== expected) {
      // A running node may have reused the slot meanwhile, because its entries have moved.
      const isReused = copy !== undefined && copy.header.sequence > expected;
      if (expected < proven && !isReused) lost ??= lostRecord(position);
      continue;
    }
    if (copy.header.part === 0) parts = [];
    parts.push(copy);
    if (isWhole(parts, copy.header) && !addGroups(groups, parts)) lost ??= lostRecord(position);
  }
  for (const ofLog of groups.values()) ofLog.reverse();
  return { groups, lost };
}

function lostRecord(byte: number): JournalFault {
  return {
    byte,
    what: "both copies of a record are corrupt, and its entries may be in no segment",
  };
}

/** Whether `parts`, which end with the slot `last`, are all slots of its record. */
function isWhole(parts: readonly Copy[], last: SlotHeader): boolean {
  const count = slotsFor(last.recordBytes);
  const first = last.sequence - last.part;
  return parts.length === count && last.part === count - 1 && parts[0]?.header.sequence === first;
}

/** Adds the groups of one record. Returns false if the record is not valid. */
function addGroups(groups: Map<LogId, JournaledGroup[]>, parts: readonly Copy[]): boolean {
  const pieces = parts.map(({ bytes }) => bytes.subarray(SLOT_HEADER_BYTES));
  const decoded = decodeGroups(Buffer.concat(pieces, parts[0]?.header.recordBytes));
  if (decoded === undefined) return false;
  const positions = parts.map(({ position }) => position + SLOT_HEADER_BYTES);
  const inFile = (byte: number): number =>
    (positions[Math.floor(byte / PART_BYTES)] ?? 0) + (byte % PART_BYTES);
  for (const { logId, prevChain, bytes, start } of decoded) {
    const frames = framesOfGroup(bytes, prevChain);
    if (frames === undefined) return false;
    const ofLog = groups.get(logId) ?? [];
    ofLog.push({ frames, positionOf: (byte) => inFile(start + byte) });
    groups.set(logId, ofLog);
  }
  return true;
}

/** Yields the slots where the sequence numbers from..to-1 belong, in a ring of `slots` slots. */
async function* slotsOf(file: File, slots: number, from: number, to: number): AsyncIterable<Slot> {
  for (let sequence = from; sequence < to; ) {
    const first = sequence % slots;
    const count = Math.min(PIECE_SLOTS, to - sequence, slots - first);
    const piece = await readAt(file, first * SLOT_BYTES, count * SLOT_BYTES);
    for (let at = 0; at < count; at++)
      yield decodeSlot(piece.subarray(at * SLOT_BYTES), (first + at) * SLOT_BYTES);
    sequence += count;
  }
}

function decodeSlot(slot: Uint8Array, position: number): Slot {
  const [first, second] = [0, JOURNAL_COPY_BYTES].map((at): Copy | undefined => {
    const bytes = slot.subarray(at, at + JOURNAL_COPY_BYTES);
    const header = decodeSlotHeader(bytes);
    return header && { header, position: position + at, bytes };
  });
  if (first !== undefined && second !== undefined) {
    const copy = second.header.sequence > first.header.sequence ? second : first;
    return { copy, brokenCopy: undefined, position };
  }
  const copy = first ?? second;
  const other = first === undefined ? position : position + JOURNAL_COPY_BYTES;
  return { copy, brokenCopy: copy && other, position };
}
