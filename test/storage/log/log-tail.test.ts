import { describe, expect, it } from "vitest";
import { LogIndex, Offset, Term } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { encodeFrame, type Frame, FrameBlock, type FrameStamp } from "../../../src/common/frame.ts";
import { encodeControl } from "../../../src/statemachine/control.ts";
import { initialChain } from "../../../src/storage/disk/identity.ts";
import type { LogEnd, LogTail, RollSettings, StampInput } from "../../../src/storage/types.ts";
import {
  followFault,
  isRollRequest,
  MAX_NON_DATA_BYTES,
  TERMS_PER_SEGMENT,
} from "../../../src/storage/log/log-tail.ts";
import { bytesOf, data, other } from "./support/log-bench.ts";
import { emptyTail, nextTail, parseFrames, stampFrames } from "../../support/log-frames.ts";

const SEED = 7;
const ROLL: StampInput = {
  type: "control",
  payload: encodeControl({ control: "roll" }),
  recordCount: 0,
  producer: undefined,
};

function tailAfter(tail: LogTail, frames: readonly Frame[]): LogTail {
  return frames.reduce(
    (end, { header, bytes }) =>
      nextTail(end, header, bytes.length, isRollRequest(header.type, bytes.subarray(88))),
    tail,
  );
}

function segmentsOf(
  settings: RollSettings,
  groups: readonly { readonly at: number; readonly inputs: readonly StampInput[] }[],
): readonly number[] {
  let tail = emptyTail(SEED);
  const found: number[] = [];
  for (const { at, inputs } of groups) {
    const frames = stampFrames(tail, settings, Term(1), at, inputs);
    found.push(...frames.map(({ header }) => header.segmentFirstIndex));
    tail = tailAfter(tail, frames);
  }
  return found;
}

describe("a leader's stamp", () => {
  it("numbers indexes and offsets without gaps, and uses offsets only for records", () => {
    const inputs = [other("noop"), data(1, 3), other("config"), data(2, 2), data(3)];
    const frames = stampFrames(
      emptyTail(SEED),
      { segmentBytes: 1 << 20, segmentMs: undefined },
      Term(4),
      9,
      inputs,
    );
    expect(frames.map(({ header }) => header.index)).toEqual([1, 2, 3, 4, 5]);
    expect(frames.map(({ header }) => header.baseOffset)).toEqual([0, 0, 3, 3, 5]);
    expect(parseFrames([bytesOf(frames)], SEED)).toEqual(frames);
  });

  it("never has a falling timestamp", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const first = stampFrames(emptyTail(SEED), settings, Term(1), 500, [data(1)]);
    const tail = tailAfter(emptyTail(SEED), first);
    const [second] = stampFrames(tail, settings, Term(2), 400, [data(2)]);
    expect(second?.header.timestamp).toBe(500);
  });

  it("may have a falling timestamp with control: time, which starts a segment", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const payload = encodeControl({ control: "time" });
    const start: StampInput = { ...ROLL, payload };
    const first = stampFrames(emptyTail(SEED), settings, Term(1), 500, [data(1)]);
    const tail = tailAfter(emptyTail(SEED), first);
    const second = stampFrames(tail, settings, Term(1), 400, [start, data(2)]);
    expect(second.map(({ header }) => header.timestamp)).toEqual([400, 400]);
    expect(second.map(({ header }) => header.segmentFirstIndex)).toEqual([2, 2]);
    expect(parseFrames([bytesOf([...first, ...second])], SEED)).toHaveLength(3);
  });

  it("is refused by followers if the timestamp falls without control: time", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const first = stampFrames(emptyTail(SEED), settings, Term(1), 500, [data(1)]);
    const tail = { ...tailAfter(emptyTail(SEED), first), timestamp: 0 };
    for (const input of [data(2), ROLL]) {
      const second = stampFrames(tail, { ...settings, segmentBytes: 1 }, Term(1), 400, [input]);
      expect(() => parseFrames([bytesOf([...first, ...second])], SEED)).toThrow(/do not follow/);
    }
  });

  it("starts a segment when the entry would exceed segment.bytes", () => {
    const settings = { segmentBytes: 300, segmentMs: undefined };
    const inputs = [62, 62, 10, 10, 500, 5].map((bytes, at) => data(at, 1, bytes));
    expect(segmentsOf(settings, [{ at: 1, inputs }])).toEqual([1, 1, 3, 3, 5, 6]);
  });

  it("starts a segment when a batch would exceed segment.records, and splits none", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined, segmentRecords: 5 };
    const inputs = [0, 9, 0, 2, 3, 0, 4, 2].map((n, at) => (n > 0 ? data(at, n) : other("noop")));
    const expected = [1, 1, 1, 4, 4, 4, 7, 8];

    expect(segmentsOf(settings, [{ at: 1, inputs }])).toEqual(expected);
    const singly = inputs.map((input) => ({ at: 1, inputs: [input] }));
    expect(segmentsOf(settings, singly)).toEqual(expected);
  });

  it("starts a segment when the first entry is segment.ms old", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: 100 };
    const groups = [0, 99, 100, 200].map((at) => ({ at, inputs: [data(at), data(at)] }));
    expect(segmentsOf(settings, groups)).toEqual([1, 1, 1, 1, 5, 5, 7, 7]);
  });

  it("starts a segment after many bytes of entries without records, but not of records", () => {
    const settings = { segmentBytes: 1 << 30, segmentMs: undefined };
    const half = MAX_NON_DATA_BYTES / 2;
    const [large, records] = [{ ...ROLL, payload: Buffer.alloc(half) }, data(1, 1, half)];
    const groups = [
      { at: 1, inputs: [records, large, records, large, records, large] },
      { at: 1, inputs: [large, large] },
    ];
    expect(segmentsOf(settings, groups)).toEqual([1, 1, 1, 1, 5, 5, 5, 8]);
  });

  it("starts a segment when the term passes a mark, even if it skips that very term", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const terms = [1, TERMS_PER_SEGMENT - 1, TERMS_PER_SEGMENT + 1, TERMS_PER_SEGMENT + 2];

    let tail = emptyTail(SEED);
    const segments = terms.flatMap((term) => {
      const frames = stampFrames(tail, settings, Term(term), 1, [other("noop"), data(1)]);
      tail = tailAfter(tail, frames);
      return frames.map(({ header }) => header.segmentFirstIndex);
    });

    expect(segments).toEqual([1, 1, 1, 1, 5, 5, 5, 5]);
  });

  it("ends a segment without records by its age only beyond 4 KiB", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: 100 };
    const inputs = [{ ...ROLL, payload: Buffer.alloc(1500) }];
    const groups = [0, 100, 200].map((at) => ({ at, inputs }));
    expect(segmentsOf(settings, groups)).toEqual([1, 1, 3]);
  });

  it("starts a segment after control: roll, in the same group or the next", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const groups = [
      { at: 1, inputs: [data(1), ROLL, data(2), ROLL] },
      { at: 1, inputs: [data(3)] },
    ];
    expect(segmentsOf(settings, groups)).toEqual([1, 1, 3, 3, 5]);
  });

  it("starts no segment after entries that only look like control: roll", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const longer = Buffer.concat([ROLL.payload, Buffer.from(" ")]);
    const inputs = [{ ...ROLL, type: "noop" as const }, { ...ROLL, payload: longer }, data(1)];
    expect(segmentsOf(settings, [{ at: 1, inputs }])).toEqual([1, 1, 1]);
  });

  it("includes the producer of each entry", () => {
    const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
    const producer = { id: 7, epoch: 1, sequence: 3 };
    const inputs = [{ ...data(1), producer }, data(2)];
    const frames = stampFrames(emptyTail(SEED), settings, Term(1), 1, inputs);
    expect(frames.map(({ header }) => header.producer)).toEqual([producer, undefined]);
  });
});

describe("the frames after an entry", () => {
  const END: LogEnd = {
    last: { index: LogIndex(9), term: Term(4) },
    nextOffset: Offset(20),
    chain: SEED,
    timestamp: 500,
    segmentFirstIndex: LogIndex(6),
  };
  const TIME = encodeControl({ control: "time" });
  const FALLS = "timestamps fall only where a time period starts";

  /** The fault of entry 10, which has no records and differs from the right one in `wrong`. */
  function faultOf(
    wrong: Partial<FrameStamp>,
    payload: Uint8Array = new Uint8Array(0),
    chain = SEED,
  ) {
    const right: FrameStamp = {
      type: "control",
      index: LogIndex(10),
      term: Term(4),
      baseOffset: Offset(20),
      segmentFirstIndex: LogIndex(6),
      timestamp: 500,
      recordCount: 0,
      producer: undefined,
    };
    const frame = encodeFrame({ ...right, ...wrong }, payload, chain);
    return followFault(END, FrameBlock.of([frame]));
  }

  it("continue its chain, index, offset, term, time and segment", () => {
    expect(faultOf({})).toBeUndefined();
    expect(faultOf({}, undefined, SEED + 1)).toBe("frames continue the tail's chain");
    expect(faultOf({ index: LogIndex(11) })).toBe("indexes have no gaps");
    expect(faultOf({ baseOffset: Offset(21) })).toBe("offsets have no gaps");
    expect(faultOf({ term: Term(3) })).toBe("terms never fall");
    expect(faultOf({ timestamp: 499 })).toBe(FALLS);
    expect(faultOf({ recordCount: 1 })).toBe("only data has records");
    expect(faultOf({ type: "data" })).toBe("only data has records");
    expect(faultOf({ segmentFirstIndex: LogIndex(10) })).toBeUndefined();
    const segment = "an entry continues or starts a segment";
    expect(faultOf({ segmentFirstIndex: LogIndex(9) })).toBe(segment);
  });

  it("may have an earlier time only if control: time starts a segment", () => {
    const starts = { timestamp: 400, segmentFirstIndex: LogIndex(10) };
    expect(faultOf(starts, TIME)).toBeUndefined();
    expect(faultOf(starts)).toBe(FALLS);
    expect(faultOf({ ...starts, type: "noop" }, TIME)).toBe(FALLS);
    expect(faultOf({ timestamp: 400 }, TIME)).toBe(FALLS);
  });
});

describe("received frames", () => {
  const settings = { segmentBytes: 1 << 20, segmentMs: undefined };
  const frames = stampFrames(emptyTail(SEED), settings, Term(1), 1, [data(1), data(2), data(3)]);

  it("are refused if any byte was changed", () => {
    const bytes = bytesOf(frames);
    for (let at = 0; at < bytes.length; at++) {
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] ?? 0) ^ 0x10;
      expect(() => parseFrames([changed], SEED), `byte ${at}`).toThrow(LogError);
    }
  });

  it("are returned, however few they are", () => {
    for (const count of [0, 1, 2, 3]) {
      expect(parseFrames([bytesOf(frames.slice(0, count))], SEED)).toEqual(frames.slice(0, count));
    }
  });

  it("are refused if the term falls between them", () => {
    const tail = tailAfter(emptyTail(SEED), frames);
    const [next] = stampFrames(tail, settings, Term(3), 1, [data(4)]);
    if (next === undefined) throw new Error("a frame was stamped");
    const [older] = stampFrames(tailAfter(tail, [next]), settings, Term(2), 1, [data(5)]);
    if (older === undefined) throw new Error("a frame was stamped");
    expect(() => parseFrames([bytesOf([...frames, next, older])], SEED)).toThrow(
      "entries 1 to 5 do not follow each other: terms never fall",
    );
  });

  it("are refused when they do not continue the chain, or are out of order", () => {
    expect(() => parseFrames([bytesOf(frames)], SEED + 1)).toThrow(/chain/);
    const [first, , third] = frames;
    if (first === undefined || third === undefined) throw new Error("three frames were stamped");
    expect(() => parseFrames([first.bytes, third.bytes], SEED)).toThrow(/chain/);
    expect(() => parseFrames([bytesOf(frames).subarray(0, 100)], SEED)).toThrow(/cut off/);
  });
});

describe("the first chain value", () => {
  const voters = [
    { nodeId: "n1", diskId: "a" },
    { nodeId: "n2", diskId: "b" },
  ];

  it("depends on cluster id and voters, but not on their order", () => {
    const chain = initialChain({ clusterId: "c", voters, formed: true });
    expect(initialChain({ clusterId: "c", voters: voters.toReversed(), formed: false })).toBe(
      chain,
    );
    expect(initialChain({ clusterId: "d", voters, formed: true })).not.toBe(chain);
    expect(initialChain({ clusterId: "c", voters: voters.slice(1), formed: true })).not.toBe(chain);
  });
});
