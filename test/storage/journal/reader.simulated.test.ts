import { beforeEach, describe, expect, it } from "vitest";
import { Term } from "../../../src/common/brand.ts";
import type { Frame } from "../../../src/common/frame.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { EXTENT_FILLS, extentOf } from "../../../src/testing/sim/disk/extents.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import {
  copiesOf,
  decodeSlotHeader,
  encodeSlot,
  JOURNAL_COPY_BYTES,
  maxRecordSlots,
  PART_BYTES,
  SLOT_BYTES,
  SLOT_HEADER_BYTES,
} from "../../../src/storage/journal/format.ts";
import { readJournal } from "../../../src/storage/journal/reader.ts";
import { endBehind, missingEntries } from "../../../src/storage/journal/replay.ts";
import { JournalRing } from "../../../src/storage/journal/ring.ts";
import { tailBehind } from "../../../src/storage/log/log-tail.ts";
import { emptyTail, stampFrames } from "../../support/log-frames.ts";
import { bytesOf, data, LARGE_SEGMENTS } from "../log/support/log-bench.ts";

const PATH = "data/journal";
const SLOTS = 32;
/** A record may have 16 slots in a journal of this size. */
const MANY_SLOTS = 128;
/** The number of slots that a small record announces for the next write. */
const REACH = 4;
const ORDERS = "1-00000000000000aa";

let disk: SimDisk;
let shape: { readonly slots: number };
let ring: JournalRing;
/** Entries 1 to 4 are in the segment. */
let segment: readonly Frame[];

async function create(slots: number) {
  shape = { slots };
  disk = new SimDisk();
  const fileSystem = disk.mount();
  await fileSystem.makeDirectory("data");
  ring = await JournalRing.create(fileSystem, PATH, 7, slots * SLOT_BYTES);
  const inputs = [1, 2, 3, 4].map((seed) => data(seed));
  segment = stampFrames(emptyTail(1), LARGE_SEGMENTS, Term(1), 1_000, inputs);
}

function endOf(frames: readonly Frame[]) {
  const last = frames.at(-1);
  if (last === undefined) throw new Error("there are frames");
  return endBehind(last.header);
}

/** `count` entries of `term` that follow `before`. */
function after(before: readonly Frame[], term: number, count: number, bytes = 40) {
  const end = endOf(before);
  const tail = { ...tailBehind(end), segmentFirstIndex: end.segmentFirstIndex, segmentBytes: 1 };
  const inputs = Array.from({ length: count }, (_, at) => data(term * 10 + at, 1, bytes));
  return stampFrames(tail, LARGE_SEGMENTS, Term(term), 1_000, inputs);
}

function group(before: readonly Frame[], frames: readonly Frame[], logId = "") {
  return { logId, prevChain: endOf(before).chain, chunks: [bytesOf(frames)] };
}

/** Writes a record that says that every slot after the first is needed. */
function write(before: readonly Frame[], frames: readonly Frame[], oldest = 1) {
  return ring.write([group(before, frames)], oldest);
}

async function contents() {
  const found = await readJournal(disk.mount(), PATH);
  if ("groups" in found) return found;
  throw new Error(found.what);
}

/** Returns the entries that recovery adds to a log that ends with `end`. */
async function foundAfter(end: readonly Frame[], logId = "") {
  const groups = (await contents()).groups.get(logId) ?? [];
  return missingEntries(endOf(end), groups).map(({ frame }) => nameOf(frame));
}

const nameOf = ({ header }: Frame) => `${header.index} of term ${header.term}`;

function corruptBothCopies(slot: number) {
  for (const copy of copiesOf(shape, slot)) disk.flip(PATH, copy + 50);
}

/** Writes records of one entry each, until the next one would get this sequence number. */
async function fillUpTo(next: number, records: number) {
  while (ring.next < next - records) await ring.write([], ring.next);
  for (let last = segment; ring.next < next;) {
    const frames = after(last, 1, 1);
    await write(last, frames, next - records);
    last = frames;
  }
}

function overwriteSlots(from: number, count: number, copy: Uint8Array) {
  for (let slot = from; slot < from + count; slot++) {
    for (const position of copiesOf(shape, slot)) disk.patch(PATH, position, copy);
  }
}

describe.each(EXTENT_FILLS)("an extent of %s", (fill) => {
  const bytes = extentOf(fill, SLOTS * SLOT_BYTES, seededRandom(1));
  const copy = bytes.subarray(0, JOURNAL_COPY_BYTES);

  it.each([11, SLOTS + 3])("never loses one of %i slots silently", async (next) => {
    await create(SLOTS);
    await fillUpTo(next, 10);
    const intact = disk.readFile(PATH);
    for (const copies of [1, 2 * REACH + 1, SLOTS, 2 * SLOTS - 1]) {
      const extent = bytes.subarray(0, copies * JOURNAL_COPY_BYTES);
      for (let at = 0; at + extent.length <= intact.length; at += JOURNAL_COPY_BYTES) {
        disk.patch(PATH, at, extent);
        const found = await readJournal(disk.mount(), PATH);
        const isRefused = !("groups" in found) || found.lost !== undefined;
        const outcome = isRefused ? "refused" : found.groups.get("")?.length;
        expect(copies > 1 ? [10, "refused"] : [10], `${copies} at ${at}`).toContain(outcome);
        disk.patch(PATH, 0, intact);
      }
    }
  });

  describe.each([20, MANY_SLOTS - 1, MANY_SLOTS + 3])("near slot %i", (next) => {
    beforeEach(async () => {
      await create(MANY_SLOTS);
      await fillUpTo(next, 10);
    });

    it.each([1, 3, 16])("is torn if it was announced for %i waiting slots", async (waiting) => {
      await ring.write([], next - 10, waiting * PART_BYTES);
      expect(ring.announcedBytes).toBeGreaterThanOrEqual(waiting * PART_BYTES);
      overwriteSlots(ring.next, ring.announcedBytes / PART_BYTES, copy);
      expect(await contents()).toMatchObject({ corruptCopies: [], lost: undefined });
      expect(await foundAfter(segment)).toHaveLength(10);
    });

    it.each([
      { side: "before", slot: next - REACH - 1, which: 1 as const },
      { side: "behind", slot: next, which: 0 as const },
    ])("is corrupt if it covers one copy $side the announced slots", async ({ slot, which }) => {
      const position = copiesOf(shape, slot)[which];
      overwriteSlots(next - REACH, REACH, copy);
      // A flipped bit beside a torn write must not be taken for a destroyed range of slots.
      disk.flip(PATH, position);
      expect((await contents()).lost).toBeUndefined();
      disk.patch(PATH, position, copy);
      expect((await contents()).lost?.byte).toBe(copiesOf(shape, next - REACH)[0]);
    });

    it("is torn in every choice of the copies of one record", async () => {
      const before = Buffer.from(disk.readFile(PATH));
      await ring.write([group(segment, after(segment, 2, 2, 3000), ORDERS)], next - 10);
      const written = Buffer.from(disk.readFile(PATH));
      const positions = [next, next + 1].flatMap((slot) => copiesOf(shape, slot));
      for (let choice = 0; choice < 3 ** positions.length; choice++) {
        for (const [at, position] of positions.entries()) {
          const source = [before, written][Math.floor(choice / 3 ** at) % 3];
          disk.patch(PATH, position, source?.subarray(position, position + copy.length) ?? copy);
        }
        expect(await contents()).toMatchObject({ corruptCopies: [], lost: undefined });
      }
    });

    it("is torn in the slots of an announced erasure, until the next record", async () => {
      await ring.erase({ from: next - 14, to: next - 10 }, next - 10);
      overwriteSlots(next - 14, 4, copy);
      expect(await contents()).toMatchObject({ corruptCopies: [], lost: undefined });
      expect(await foundAfter(segment)).toHaveLength(10);
      overwriteSlots(next - 15, 1, copy);
      expect((await contents()).corruptCopies).toEqual(copiesOf(shape, next - 15));
      await ring.write([], next - 10);
      expect((await contents()).corruptCopies).toHaveLength(10);
    });

    it("is corrupt if it covers a newer record and the slots of an announced erasure", async () => {
      await ring.erase({ from: next - 14, to: next - 10 }, next - 10);
      overwriteSlots(next - 14, 4, copy);
      overwriteSlots(ring.next, 1, copy);
      expect((await contents()).lost?.byte).toBe(copiesOf(shape, ring.next)[0]);
    });

    it("is corrupt if it covers all records behind erased slots", async () => {
      await ring.erase({ from: next - 14, to: next - 10 }, next - 10);
      overwriteSlots(next - 10, 11, copy);
      expect((await contents()).lost?.byte).toBe(copiesOf(shape, next - 10)[0]);
    });

    it.each([REACH + 1, 8])("is corrupt if it covers %i small records", async (count) => {
      overwriteSlots(next - count, count, copy);
      expect((await contents()).lost?.byte).toBe(copiesOf(shape, next - count)[0]);
    });
  });
});

describe("an announcement", () => {
  it("grows with a large record, and shrinks after many small ones", async () => {
    await create(MANY_SLOTS);
    await write(segment, after(segment, 1, 3, 3000));
    expect(ring.announcedBytes).toBe(6 * PART_BYTES);
    await fillUpTo(ring.next + 16, 1);
    expect(ring.announcedBytes).toBe(REACH * PART_BYTES);
  });
});

describe("the journal of a release that announces nothing and leaves zeros in unused slots", () => {
  it("opens whole after the longest possible torn write, but not after a longer one", async () => {
    await create(MANY_SLOTS);
    await fillUpTo(11, 10);
    for (let position = 0; position < MANY_SLOTS * SLOT_BYTES; position += SLOT_BYTES) {
      const copy = Buffer.from(disk.readPart(PATH, position, JOURNAL_COPY_BYTES));
      const header = decodeSlotHeader(copy);
      const slot = Buffer.alloc(SLOT_BYTES);
      if (header) encodeSlot(slot, { ...header, nextSlots: 0 }, copy.subarray(SLOT_HEADER_BYTES));
      disk.patch(PATH, position, slot);
    }

    const end = 11 + maxRecordSlots(MANY_SLOTS);
    for (let slot = 11; slot < end; slot++) corruptBothCopies(slot);
    expect(await contents()).toMatchObject({ corruptCopies: [], lost: undefined });
    expect(await foundAfter(segment)).toHaveLength(10);

    corruptBothCopies(end);
    expect((await contents()).lost?.byte).toBe(11 * SLOT_BYTES);
  });
});

describe("a journal", () => {
  beforeEach(() => create(SLOTS));

  it("does not mistake a misplaced newer copy for a reused slot", async () => {
    await fillUpTo(11, 10);
    const [wrong] = copiesOf(shape, 3);
    disk.patch(PATH, wrong, disk.readPart(PATH, copiesOf(shape, 9)[0], JOURNAL_COPY_BYTES));
    expect(await contents()).toMatchObject({ corruptCopies: [wrong], lost: undefined });
    expect(await foundAfter(segment)).toHaveLength(10);
  });

  it("returns the entries that the segment lacks, from all records", async () => {
    const first = after(segment, 1, 2);
    const second = after(first, 1, 1);
    await write(segment, first);
    await write(first, second);
    expect(await foundAfter(segment)).toEqual(["5 of term 1", "6 of term 1", "7 of term 1"]);
    expect(await foundAfter(first.slice(0, 1))).toEqual(["6 of term 1", "7 of term 1"]);
    expect(await foundAfter(second)).toEqual([]);
  });

  it("gives each log only its own entries, even if the others would continue it", async () => {
    const groups = [
      group(segment, after(segment, 1, 1)),
      group(segment, after(segment, 2, 2), ORDERS),
    ];
    await ring.write(groups, 1);
    expect(await foundAfter(segment)).toEqual(["5 of term 1"]);
    expect(await foundAfter(segment, ORDERS)).toEqual(["5 of term 2", "6 of term 2"]);
    expect(await foundAfter(segment, "2-00000000000000bb")).toEqual([]);
  });

  it("loses nothing when one copy of a slot is corrupt, whichever it is", async () => {
    const frames = after(segment, 1, 2, 3000);
    await write(segment, frames);
    for (const copy of [1, 2].flatMap((slot) => copiesOf(shape, slot))) {
      for (let byte = 0; byte < JOURNAL_COPY_BYTES; byte += byte < 64 ? 1 : 251) {
        disk.flip(PATH, copy + byte);
        expect(await foundAfter(segment)).toEqual(frames.map(nameOf));
        expect(await contents()).toMatchObject({ brokenCopies: [copy], lost: undefined });
        disk.flip(PATH, copy + byte);
      }
    }
  });

  it.each([2, 3, 4])("ignores the newest record if its slot %i is torn", async (slot) => {
    const first = after(segment, 1, 1);
    await write(segment, first);
    await write(first, after(first, 1, 3, 3000));
    corruptBothCopies(slot);
    expect(await foundAfter(segment)).toEqual(["5 of term 1"]);
    expect(await contents()).toMatchObject({ brokenCopies: [], lost: undefined });
  });

  it("prefers the newer of two groups that continue the same entry", async () => {
    await write(segment, after(segment, 1, 2));
    await write(segment, after(segment, 2, 1));
    expect(await foundAfter(segment)).toEqual(["5 of term 2"]);
  });

  it("takes from an older group only what was not cut off", async () => {
    const old = after(segment, 1, 3);
    const kept = old.slice(0, 2);
    await write(segment, old);
    await write(kept, after(kept, 2, 1));
    expect(await foundAfter(segment)).toEqual(["5 of term 1", "6 of term 1", "7 of term 2"]);
  });

  it("ignores groups of a history that the segment has replaced", async () => {
    const old = after(segment, 1, 2);
    await write(segment, old);
    await write(old, after(old, 1, 2));
    expect(await foundAfter(after(segment, 2, 1))).toEqual([]);
  });

  it("continues a record at the beginning of the file", async () => {
    while (ring.next < SLOTS - 1) await ring.write([], ring.next);
    const frames = after(segment, 1, 3, 3000);
    await write(segment, frames, ring.next);
    const found = missingEntries(endOf(segment), (await contents()).groups.get("") ?? []);
    expect(bytesOf(found.map(({ frame }) => frame))).toEqual(bytesOf(frames));
    expect(found.map(({ position }) => Math.floor(position / SLOT_BYTES))).toEqual([31, 31, 0]);
  });

  it("keeps room for a record, whose torn write then destroys nothing needed", async () => {
    let last = segment;
    while (ring.room(1) > 0) {
      const next = after(last, 1, 1);
      await write(last, next);
      last = next;
    }
    const spare = ring.maxRecordBytes / PART_BYTES;
    expect(ring.next).toBe(1 + SLOTS - spare);
    for (let at = 0; at < spare; at++) corruptBothCopies((ring.next + at) % SLOTS);
    expect((await contents()).lost).toBeUndefined();
    expect(await foundAfter(segment)).toHaveLength(SLOTS - spare);
  });

  it("has lost entries if both copies of an older record are corrupt and needed", async () => {
    const first = after(segment, 1, 1);
    const second = after(first, 1, 1);
    await write(segment, first);
    await write(first, second);
    corruptBothCopies(1);
    expect((await contents()).lost?.byte).toBe(SLOT_BYTES);
    await write(second, after(second, 1, 1), 2);
    expect((await contents()).lost).toBeUndefined();
  });

  it("never erases the place of the next record, where garbage looks like a lost end", async () => {
    await fillUpTo(SLOTS + 3, 1);
    const before = disk.operations.length;
    await ring.erase({ from: 3, to: 7 }, ring.next);
    const writes = disk.operations.slice(before).filter(({ label }) => label.startsWith("write"));
    expect(writes.map(({ label }) => label)).toEqual([
      `write ${PATH} ${3 * SLOT_BYTES}+${SLOT_BYTES}`,
      `write ${PATH} ${5 * SLOT_BYTES}+${2 * SLOT_BYTES}`,
    ]);
  });

  it("is refused when it is short, empty or absent", async () => {
    const read = () => readJournal(disk.mount(), PATH);
    disk.cut(PATH, SLOTS * SLOT_BYTES - 1);
    expect(await read()).toEqual({ byte: SLOTS * SLOT_BYTES - 1, what: "the file ends early" });
    disk.cut(PATH, 0);
    expect(await read()).toEqual({ byte: 0, what: "it has no intact record" });
    disk.remove(PATH);
    expect(await read()).toEqual({
      byte: undefined,
      what: "absent, although the hard state says that it is in use",
    });
  });
});
