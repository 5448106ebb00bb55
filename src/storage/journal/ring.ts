import { assert } from "../../common/assert.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { directoryOf } from "../disk/layout.ts";
import {
  BLANK_COPY,
  copiesOf,
  encodeGroups,
  encodeSlot,
  type Group,
  type JournalLayout,
  type JournalShape,
  maxRecordSlots,
  PART_BYTES,
  SLOT_BYTES,
  slotsFor,
  strideOf,
} from "./format.ts";

const BLANKS_BYTES = 1 << 20;

/** Writes records into the slots of the journal's file. After the last slot comes the first. */
export class JournalRing {
  readonly id: number;
  readonly maxRecordBytes: number;
  /** The largest record always fits while at most this many slots are in use. */
  readonly capacity: number;
  readonly #file: File;
  readonly #shape: JournalShape;
  readonly #maxRecordSlots: number;
  readonly #record: Buffer;
  readonly #encoded: Buffer;
  #next = 0;

  private constructor(file: File, id: number, shape: JournalShape) {
    const { slots } = shape;
    this.id = id;
    this.#file = file;
    this.#shape = shape;
    this.#maxRecordSlots = maxRecordSlots(slots);
    this.maxRecordBytes = this.#maxRecordSlots * PART_BYTES;
    this.capacity = slots - 2 * this.#maxRecordSlots;
    this.#record = Buffer.alloc(this.maxRecordBytes);
    this.#encoded = Buffer.alloc(this.#maxRecordSlots * strideOf(shape.layout));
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
    layout: JournalLayout,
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
      const ring = new JournalRing(file, id, { layout, slots });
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
    const free = this.#shape.slots - (this.#next - oldest) - this.#maxRecordSlots;
    return Math.min(free * PART_BYTES, this.maxRecordBytes);
  }

  /** Writes one record, and resolves when it is durable. Calls must not overlap. */
  async write(groups: readonly Group[], oldest: number): Promise<void> {
    const { id } = this;
    const { layout, slots } = this.#shape;
    const stride = strideOf(layout);
    const recordBytes = encodeGroups(this.#record, groups);
    const count = slotsFor(recordBytes);
    const first = this.#next % slots;
    for (let part = 0; part < count; part++) {
      const header = { layout, id, sequence: this.#next++, oldest, slots, recordBytes, part };
      encodeSlot(this.#encoded.subarray(part * stride), header, this.#record);
    }
    const bytes = count * stride;
    const beforeEnd = Math.min(count, slots - first) * stride;
    await this.#writeSlots(first, this.#encoded.subarray(0, beforeEnd));
    if (beforeEnd < bytes) await this.#writeSlots(0, this.#encoded.subarray(beforeEnd, bytes));
  }

  #writeSlots(first: number, encoded: Buffer): Promise<void> {
    const copies = copiesOf(this.#shape, first);
    return this.#file.writeAndSync(
      [encoded],
      this.#shape.layout === "distant" ? copies : copies[0],
    );
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
