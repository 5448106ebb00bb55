import { beforeEach, describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../../src/common/brand.ts";
import type { Frame } from "../../../src/common/frame.ts";
import { SimDisk } from "../../../src/sim/disk/index.ts";
import type { LogEnd } from "../../../src/storage/types.ts";
import {
  endBehind,
  Journal,
  JOURNAL_BYTES,
  JOURNAL_COPY_BYTES,
  type JournalContents,
  lookAtJournal,
  lostGroup,
  missingEntries,
} from "../../../src/storage/log/journal.ts";
import { tailBehind } from "../../../src/storage/log/log-tail.ts";
import { emptyTail, stampFrames } from "../../support/log-frames.ts";
import { bytesOf, data, LARGE_SEGMENTS } from "./support/log-bench.ts";

const PATH = "data/journal";

let disk: SimDisk;
let journal: Journal;
/** Entries 1 to 4 are in the segment. */
let segment: readonly Frame[];

beforeEach(async () => {
  disk = new SimDisk();
  const fileSystem = disk.mount();
  await fileSystem.makeDirectory("data");
  journal = await Journal.create(fileSystem, PATH);
  segment = stampFrames(emptyTail(1), LARGE_SEGMENTS, Term(1), 1_000, [1, 2, 3, 4].map(seeded));
});

const seeded = (seed: number) => data(seed);

function endOf(frames: readonly Frame[]): LogEnd {
  const last = frames.at(-1);
  if (last === undefined) throw new Error("there are frames");
  return endBehind(last.header);
}

/** `count` entries of `term` that follow `before`. */
function after(before: readonly Frame[], term: number, count: number): readonly Frame[] {
  const end = endOf(before);
  const tail = { ...tailBehind(end), segmentFirstIndex: end.segmentFirstIndex, segmentBytes: 1 };
  const inputs = Array.from({ length: count }, (_, at) => data(term * 10 + at));
  return stampFrames(tail, LARGE_SEGMENTS, Term(term), 1_000, inputs);
}

async function write(before: readonly Frame[], group: readonly Frame[]): Promise<void> {
  const { last, chain } = { last: endOf(group).last, chain: endOf(before).chain };
  await journal.write([bytesOf(group)], chain, last.index);
}

async function contents(): Promise<JournalContents> {
  const found = await lookAtJournal(disk.mount(), PATH);
  if ("groups" in found) return found;
  throw new Error(found.what);
}

/** Returns the entries that recovery adds to a log that ends with `end`. */
async function foundAfter(end: readonly Frame[]): Promise<readonly string[]> {
  const { groups } = await contents();
  return missingEntries(endOf(end), groups).map(({ frame }) => nameOf(frame));
}

const nameOf = ({ header }: Frame) => `${header.index} of term ${header.term}`;

describe("a journal", () => {
  it("returns the entries that the segment lacks, from all groups", async () => {
    const first = after(segment, 1, 2);
    const second = after(first, 1, 1);
    await write(segment, first);
    await write(first, second);
    expect(await foundAfter(segment)).toEqual(["5 of term 1", "6 of term 1", "7 of term 1"]);
    expect(await foundAfter(first.slice(0, 1))).toEqual(["6 of term 1", "7 of term 1"]);
    expect(await foundAfter(second)).toEqual([]);
  });

  it("loses nothing when one copy of a group is corrupt, whichever it is", async () => {
    const group = after(segment, 1, 2);
    await write(segment, group);
    for (const copy of [0, JOURNAL_COPY_BYTES]) {
      for (let byte = 0; byte < JOURNAL_COPY_BYTES; byte += 13) {
        disk.flip(PATH, copy + byte);
        const { groups, brokenCopies } = await contents();
        const found = missingEntries(endOf(segment), groups);
        expect(found.map(({ frame }) => nameOf(frame))).toEqual(group.map(nameOf));
        expect(brokenCopies).toEqual([copy]);
        disk.flip(PATH, copy + byte);
      }
    }
  });

  it("ignores a group of which neither copy is whole: its write was torn", async () => {
    const first = after(segment, 1, 1);
    await write(segment, first);
    await write(first, after(first, 1, 1));
    for (const copy of [2, 3]) disk.flip(PATH, copy * JOURNAL_COPY_BYTES + 50);
    expect(await foundAfter(segment)).toEqual(["5 of term 1"]);
    expect(await lookAtJournal(disk.mount(), PATH)).toMatchObject({ brokenCopies: [] });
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

  it("uses a slot again once the segments hold its entries", async () => {
    const slots = JOURNAL_BYTES / JOURNAL_COPY_BYTES / 2;
    let last = segment;
    for (let written = 0; written < slots; written++) {
      expect(journal.hasRoomFor(100)).toBe(true);
      const next = after(last, 1, 1);
      await write(last, next);
      last = next;
    }
    expect(journal.hasRoomFor(100)).toBe(false);
    journal.settled(LogIndex(5));
    expect(journal.hasRoomFor(100)).toBe(true);
    await write(last, after(last, 1, 1));
    expect(journal.hasRoomFor(100)).toBe(false);
    const indexes = (await contents()).groups.map(({ frames }) => frames.index(0));
    expect(indexes).toEqual(Array.from({ length: slots }, (_, at) => 5 + slots - at));
  });

  it("uses the slot of a group again when its last entries were cut off", async () => {
    await write(segment, after(segment, 1, 3));
    while (journal.hasRoomFor(100)) await write(segment, after(segment, 2, 1));
    journal.settled(LogIndex(5));
    expect(journal.hasRoomFor(100)).toBe(true);
  });

  it("has lost entries when both copies of a group before the newest are corrupt", async () => {
    const first = after(segment, 1, 1);
    const second = after(first, 1, 1);
    await write(segment, first);
    await write(first, second);
    for (const copy of [0, 1]) disk.flip(PATH, copy * JOURNAL_COPY_BYTES + 50);
    const found = await contents();
    expect(found.corruptGroup).toBe(0);
    expect(lostGroup(found, 4)?.what).toBe("both copies of a group after entry 4 are corrupt");
    // A segment has the entries of the corrupt group.
    expect(lostGroup(found, 5)).toBe(undefined);
  });

  it("is refused when it is absent or short", async () => {
    disk.cut(PATH, JOURNAL_BYTES - 1);
    expect(await lookAtJournal(disk.mount(), PATH)).toEqual({
      byte: JOURNAL_BYTES - 1,
      what: "the file ends early",
    });
    disk.remove(PATH);
    expect(await lookAtJournal(disk.mount(), PATH)).toEqual({
      byte: undefined,
      what: "absent, although the hard state says that it is in use",
    });
  });
});
