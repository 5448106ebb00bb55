import { lastAtMost, type OffsetRange, segmentHolding } from "../../storage/log/search.ts";
import { INTEGER, type Lab, shown, task } from "../lab.ts";
import { LOOKUP_SCENARIOS } from "../scenarios/lookup.ts";
import { combinations, range, sortedListsOf } from "./inputs.ts";

type KeyAt = (position: number) => number;

/** As the contract says. */
const MAX_READS = 100;
const SHOWN_KEYS = 20;

function among(keys: readonly number[], target: number): [number, KeyAt, number] {
  return [keys.length, (position) => keys[position] ?? Number.NaN, target];
}

/** Refuses what the contract does not allow. */
function guarded(count: number, keyAt: KeyAt): KeyAt {
  let reads = 0;
  return (position) => {
    if (!Number.isInteger(position) || position < 0 || position >= count) {
      throw new RangeError(`keyAt(${position}): there is no such position among ${count} keys`);
    }
    if (++reads > MAX_READS) {
      throw new RangeError(`more than ${MAX_READS} keys were read: use a binary search`);
    }
    return keyAt(position);
  };
}

/** The segments between these offsets. */
function segmentsOf(bounds: readonly number[]): OffsetRange[] {
  return bounds.slice(1).map((nextOffset, at) => ({ baseOffset: bounds[at] ?? 0, nextOffset }));
}

const KEYS = [10, 14, 14, 14, 20];
const SEGMENTS = segmentsOf([100, 150, 150, 230]);

export const LOOKUP: Lab = {
  name: "lookup",
  title: "Where is the record at an offset? From the segment to the entry of its index",
  file: "storage/log/search.ts",
  scenarios: LOOKUP_SCENARIOS,
  clusters: [{ nodes: 3, faults: "kill,isolate,restart", sizes: { segmentBytes: 2048 } }],
  tasks: {
    lastAtMost: task(lastAtMost, {
      returns: INTEGER,
      copy: (count, keyAt, target) => [count, guarded(count, keyAt), target],
      show(count, keyAt, target) {
        const keys = shown(range(0, Math.min(count, SHOWN_KEYS) - 1).map(keyAt));
        const which = count > SHOWN_KEYS ? "keys that begin with" : "keys";
        return `${count}, <${which} ${keys}>, ${target}`;
      },
      examples: [
        { title: "the first record of a batch", args: among(KEYS, 10), expected: 0 },
        { title: "a record inside a batch", args: among(KEYS, 12), expected: 0 },
        { title: "a batch after entries without records", args: among(KEYS, 14), expected: 3 },
        { title: "a record in the last batch", args: among(KEYS, 25), expected: 4 },
        { title: "before the first key", args: among(KEYS, 9), expected: -1 },
        { title: "an empty index", args: among([], 5), expected: -1 },
        { title: "a million keys", args: [1e6, (at) => 3 * at, 2_000_000], expected: 666_666 },
        { title: "a million equal keys", args: [1e6, () => 7, 7], expected: 999_999 },
      ],
      cases: () =>
        combinations(sortedListsOf([2, 4, 6], 6), range(1, 7)).map(([keys, target]) =>
          among(keys, target),
        ),
    }),
    segmentHolding: task(segmentHolding, {
      returns: INTEGER,
      copy: (segments, offset) => [
        segments.map(({ baseOffset, nextOffset }) => ({ baseOffset, nextOffset })),
        offset,
      ],
      show(segments, offset) {
        const each = segments.map(({ baseOffset, nextOffset }) => `[${baseOffset}, ${nextOffset})`);
        return `<segments: ${each.join(" ") || "none"}>, ${offset}`;
      },
      examples: [
        { title: "the last record of a segment", args: [SEGMENTS, 149], expected: 0 },
        { title: "after a segment without records", args: [SEGMENTS, 150], expected: 2 },
        { title: "a record that was deleted", args: [SEGMENTS, 99], expected: -1 },
        { title: "a record that is not written yet", args: [SEGMENTS, 230], expected: -1 },
        { title: "no segments", args: [[], 0], expected: -1 },
      ],
      cases: () => combinations(sortedListsOf([2, 4, 6], 5).map(segmentsOf), range(1, 7)),
    }),
  },
};
