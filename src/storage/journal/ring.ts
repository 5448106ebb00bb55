import { assert } from "../../common/assert.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { directoryOf } from "../disk/layout.ts";
import {
  encodeGroups,
  encodeSlot,
  type Group,
  PART_BYTES,
  SLOT_BYTES,
  slotsFor,
} from "./format.ts";

/** One write holds about 128 KiB of frames. A longer one would delay the groups behind it. */
const MAX_RECORD_SLOTS = 32;
/** A small journal has smaller records, so that at least this many fit into it. */
const MIN_RECORDS = 8;
const ZEROS_BYTES = 1 << 20;

/** Writes records into the slots of the journal's file. After the last slot comes the first. */
export class JournalRing {
  readonly id: number;
  readonly maxRecordBytes: number;
  /** The largest record always fits while at most this many slots are in use. */
  readonly capacity: number;
  readonly #file: File;
  readonly #slots: number;
  readonly #maxRecordSlots: number;
  readonly #record: Buffer;
  readonly #encoded: Buffer;
  #next = 0;

  private constructor(file: File, id: number, slots: number) {
    this.id = id;
    this.#file = file;
    this.#slots = slots;
    this.#maxRecordSlots = Math.min(MAX_RECORD_SLOTS, Math.floor(slots / MIN_RECORDS));
    this.maxRecordBytes = this.#maxRecordSlots * PART_BYTES;
    this.capacity = slots - 2 * this.#maxRecordSlots;
    this.#record = Buffer.alloc(this.maxRecordBytes);
    this.#encoded = Buffer.alloc(this.#maxRecordSlots * SLOT_BYTES);
  }

  /**
   * Creates the file at its full size, because a write that does not grow a file syncs faster. It
   * begins with an empty record, so a journal without any record is corrupt.
   */
  static async create(
    fileSystem: FileSystem,
    path: string,
    id: number,
    bytes: number,
  ): Promise<JournalRing> {
    const slots = bytes / SLOT_BYTES;
    assert(Number.isInteger(slots) && slots >= MIN_RECORDS, "a journal has enough whole slots");
    const file = await fileSystem.open(path, "create", "synced");
    try {
      const zeros = Buffer.alloc(Math.min(ZEROS_BYTES, bytes));
      const pieces = Array.from({ length: Math.ceil(bytes / zeros.length) }, (_, at) =>
        zeros.subarray(0, bytes - at * zeros.length),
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
   * Returns how many bytes the next record may have, if the slots from `oldest` on are needed.
   * Space for one more record stays free behind it. So a torn write destroys only slots that the
   * record before it has declared free, and recovery does not take them for lost ones.
   */
  room(oldest: number): number {
    const free = this.#slots - (this.#next - oldest) - this.#maxRecordSlots;
    return Math.min(free * PART_BYTES, this.maxRecordBytes);
  }

  /** Writes one record, and resolves when it is durable. Calls must not overlap. */
  async write(groups: readonly Group[], oldest: number): Promise<void> {
    const { id } = this;
    const slots = this.#slots;
    const recordBytes = encodeGroups(this.#record, groups);
    const count = slotsFor(recordBytes);
    const position = (this.#next % slots) * SLOT_BYTES;
    for (let part = 0; part < count; part++) {
      const header = { id, sequence: this.#next++, oldest, slots, recordBytes, part };
      encodeSlot(this.#encoded.subarray(part * SLOT_BYTES), header, this.#record);
    }
    const bytes = count * SLOT_BYTES;
    const beforeEnd = Math.min(bytes, slots * SLOT_BYTES - position);
    await this.#file.writeAndSync([this.#encoded.subarray(0, beforeEnd)], position);
    if (beforeEnd < bytes)
      await this.#file.writeAndSync([this.#encoded.subarray(beforeEnd, bytes)], 0);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
