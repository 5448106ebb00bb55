import { assert } from "../../common/assert.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { directoryOf } from "../disk/layout.ts";
import {
  BLANK_COPY,
  encodeGroups,
  encodeSlot,
  type Group,
  maxRecordSlots,
  PART_BYTES,
  SLOT_BYTES,
  type SlotRange,
  slotsFor,
} from "./format.ts";

const BLANKS_BYTES = 1 << 20;
/**
 * Each journal record announces how many slots the next record may take, and never announces fewer
 * than this. Recovery may mistake corruption in the announced slots for a torn write, so a lower
 * value would detect more corruption. But more writes would then exceed the announced size, and
 * need an extra record and sync just to raise it.
 */
const MIN_ANNOUNCED_SLOTS = 4;
/**
 * Each journal record announces a size limit for the next one. The limit is normally twice the size
 * of the largest recent record. This many records count as recent.
 */
const RECENT_RECORDS = 16;
/**
 * Erasing deleted entries takes two journal records: one announces the slots to be overwritten, and
 * the next one shows that the overwriting has ended.
 */
const ERASURE_RECORDS = 2;

/**
 * Writes journal records (batches of log entries) into the journal's file, which is a ring buffer
 * of fixed-size slots.
 */
export class JournalRing {
  readonly id: number;
  readonly slots: number;
  readonly maxRecordBytes: number;
  /** A record of the maximum size always fits while at most this many slots are in use. */
  readonly capacity: number;
  readonly #file: File;
  readonly #maxRecordSlots: number;
  readonly #record: Buffer;
  readonly #encoded: Buffer;
  /** The sizes of the latest records, in slots. */
  readonly #recent: number[] = [];
  #announcedSlots = 1;
  #next = 0;

  private constructor(file: File, id: number, slots: number) {
    this.id = id;
    this.#file = file;
    this.slots = slots;
    this.#maxRecordSlots = maxRecordSlots(slots);
    this.maxRecordBytes = this.#maxRecordSlots * PART_BYTES;
    this.capacity = slots - 2 * this.#maxRecordSlots;
    this.#record = Buffer.alloc(this.maxRecordBytes);
    this.#encoded = Buffer.alloc(this.#maxRecordSlots * SLOT_BYTES);
  }

  /**
   * Creates the file at its full size, because a write that does not grow a file syncs faster. An
   * empty record is written first, so recovery can treat a journal without records as corrupt.
   */
  static async create(
    fileSystem: FileSystem,
    path: string,
    id: number,
    bytes: number,
  ): Promise<JournalRing> {
    const slots = bytes / SLOT_BYTES;
    assert(
      Number.isInteger(slots) && maxRecordSlots(slots) > 0,
      "a journal has enough whole slots",
    );

    const file = await fileSystem.open(path, "create", "synced");
    try {
      const blanks = Buffer.alloc(Math.min(BLANKS_BYTES, bytes), BLANK_COPY);
      const pieces = Array.from({ length: Math.ceil(bytes / blanks.length) }, (_, at) =>
        blanks.subarray(0, bytes - at * blanks.length),
      );
      await file.writeAndSync(pieces, 0);

      const ring = new JournalRing(file, id, slots);
      await ring.write([], 0);
      await fileSystem.syncDirectory(directoryOf(path));
      return ring;
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
  }

  /** The sequence number of the first slot of the next record. */
  get next(): number {
    return this.#next;
  }

  /**
   * Returns how many bytes the next record may have, if the slots from `oldest` on are still
   * needed. Space for one more record always stays free. So a torn write destroys only slots that
   * the previous record has declared free, and recovery does not mistake them for lost data.
   */
  room(oldest: number): number {
    return Math.min(this.#freeSlots(oldest) * PART_BYTES, this.maxRecordBytes);
  }

  /**
   * Whether there is room for the two journal records that an erasure of deleted entries needs. One
   * announces the erasure, and the other marks its end.
   */
  hasRoomToErase(oldest: number): boolean {
    return this.#freeSlots(oldest) >= ERASURE_RECORDS;
  }

  #freeSlots(oldest: number): number {
    return this.slots - (this.#next - oldest) - this.#maxRecordSlots;
  }

  /** The size limit in bytes for the next journal record, as stored in the newest record. */
  get announcedBytes(): number {
    return this.#announcedSlots * PART_BYTES;
  }

  /**
   * Overwrites the slots in `range`, so that deleted entries leave the disk. An empty journal
   * record that names the range is written first, so that recovery does not report torn slots there
   * as corrupt. The caller must write another record afterwards, to show that the overwriting
   * ended.
   */
  async erase(range: SlotRange, oldest: number, waitingBytes = 0): Promise<void> {
    const { id, slots } = this;
    const { to } = range;
    assert(to <= oldest, "only released slots are erased");

    // An erasure writes two journal records, one before and one after it overwrites the range. The
    // ring wraps around, so their slots may lie in the range. Such slots are not erased. A crash
    // while erasing one could tear the slot just after the newest record, and recovery could then
    // conclude that corruption has destroyed newer records.
    const from = Math.max(range.from, this.#next + ERASURE_RECORDS - slots);
    await this.write([], oldest, waitingBytes, { from, to });

    // Fill the erased slots with empty records, because a blank slot marks the end of the journal.
    // If erased slots were blank and corruption destroyed all newer slots, recovery would take them
    // for the end, and would not notice the loss.
    const empty = { id, slots, recordBytes: 0, part: 0, nextSlots: 1 };
    for (let sequence = from; sequence < to; sequence++) {
      const slot = this.#encoded.subarray((sequence - from) * SLOT_BYTES);
      encodeSlot(slot, { ...empty, sequence, oldest: sequence }, this.#record);
    }
    if (from < to) await this.#writeSlots(from, to - from);
  }

  /**
   * Writes one journal record, and resolves when it is durable. Calls must not overlap.
   * @param waitingBytes the size of the data that is already waiting for the next record
   */
  write(
    groups: readonly Group[],
    oldest: number,
    waitingBytes = 0,
    erases?: SlotRange,
  ): Promise<void> {
    const { id, slots } = this;
    const recordBytes = encodeGroups(this.#record, groups);
    const count = slotsFor(recordBytes);
    assert(count <= this.#announcedSlots, "a record is no larger than was announced");

    const nextSlots = this.#announce(count, slotsFor(waitingBytes));
    for (let part = 0; part < count; part++) {
      const sequence = this.#next++;
      const header = { id, sequence, oldest, slots, recordBytes, part, nextSlots, erases };
      encodeSlot(this.#encoded.subarray(part * SLOT_BYTES), header, this.#record);
    }

    return this.#writeSlots(this.#next - count, count);
  }

  /** Writes the slots that were just encoded, and syncs them. */
  async #writeSlots(from: number, count: number): Promise<void> {
    const position = (from % this.slots) * SLOT_BYTES;
    const bytes = count * SLOT_BYTES;
    const beforeEnd = Math.min(bytes, this.slots * SLOT_BYTES - position);
    await this.#file.writeAndSync([this.#encoded.subarray(0, beforeEnd)], position);
    if (beforeEnd < bytes) {
      await this.#file.writeAndSync([this.#encoded.subarray(beforeEnd, bytes)], 0);
    }
  }

  /**
   * Chooses the maximum number of slots for the next journal record. A torn write cannot affect
   * more slots than that, so recovery treats invalid bytes beyond those slots as corruption.
   */
  #announce(recordSlots: number, waitingSlots: number): number {
    this.#recent.push(recordSlots);
    if (this.#recent.length > RECENT_RECORDS) this.#recent.shift();
    const expected = Math.max(waitingSlots, ...this.#recent);
    const wanted = Math.max(MIN_ANNOUNCED_SLOTS, 2 * expected);
    this.#announcedSlots = Math.min(wanted, this.#maxRecordSlots);
    return this.#announcedSlots;
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
