import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../src/common/brand.ts";
import {
  decodeStateImage,
  encodeStateImage,
  LogState,
  type StateImage,
} from "../../src/statemachine/log-state.ts";
import { DEFAULT_LOG_SETTINGS } from "../../src/statemachine/settings.ts";

const IMAGE: StateImage = {
  clusterVersion: 1,
  settings: { ...DEFAULT_LOG_SETTINGS, segmentBytes: 4096, retentionMs: 7 },
  logStartOffset: Offset(12),
  snapshot: { index: LogIndex(9), timestamp: 1_700_000_000_000 },
  voters: [
    { nodeId: "n2", diskId: "d2" },
    { nodeId: "n1", diskId: "d1" },
  ],
};

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytes = (json: string) => new TextEncoder().encode(json);

describe("a checkpoint's state", () => {
  it("is decoded as it was encoded, with the voters sorted by name", () => {
    const back = decodeStateImage(encodeStateImage(IMAGE));
    expect(back).toEqual({ ...IMAGE, voters: [...IMAGE.voters].reverse() });
  });

  it("has the same bytes for every order of the voters", () => {
    const other = { ...IMAGE, voters: [...IMAGE.voters].reverse() };
    expect(encodeStateImage(other)).toEqual(encodeStateImage(IMAGE));
    expect(text(encodeStateImage({ ...IMAGE, settings: undefined }))).toBe(
      '{"logStartOffset":12,"snapshot":{"index":9,"timestamp":1700000000000},' +
        '"voters":[{"diskId":"d1","nodeId":"n1"},{"diskId":"d2","nodeId":"n2"}]}',
    );
  });

  it("is unreadable to programs of the first cluster version if its version is later", () => {
    const image = { ...IMAGE, clusterVersion: 2 };
    expect(decodeStateImage(encodeStateImage(image))).toMatchObject({ clusterVersion: 2 });
    // A program of version 1 looks for `logStartOffset` at the top, and stops if it is missing.
    expect(Object.keys(JSON.parse(text(encodeStateImage(image))) as object)).toEqual([
      "clusterVersion",
      "state",
    ]);
  });

  it("keeps time periods", () => {
    const periods = [5, 8].map((index) => ({ index: LogIndex(index), timestamp: 100 - index }));
    const snapshot = { ...IMAGE.snapshot, period: periods[0] };
    const image = { ...IMAGE, clusterVersion: 2, periods, snapshot };
    const back = decodeStateImage(encodeStateImage(image));
    expect(back).toMatchObject({ periods, snapshot });
    const state = LogState.restore(back, { index: LogIndex(20), nextOffset: Offset(40) });
    expect(state.period).toEqual(periods[1]);
    expect(encodeStateImage(state.image())).toEqual(encodeStateImage(image));
  });

  it("restores the state at that entry", () => {
    const state = LogState.restore(IMAGE, { index: LogIndex(20), nextOffset: Offset(40) });
    expect(state).toMatchObject({ appliedIndex: 20, highWatermark: 40, logStartOffset: 12 });
    expect(state).toMatchObject({ snapshotMark: IMAGE.snapshot, settings: IMAGE.settings });
    expect(state.image()).toEqual(IMAGE);
  });

  it.each([
    ["no JSON", "{"],
    ["an unknown cluster version", '{"clusterVersion":99,"state":{}}'],
    ["a list", "[]"],
    ["no log start", '{"snapshot":{"index":0,"timestamp":0},"voters":[]}'],
    ["a negative index", '{"logStartOffset":0,"snapshot":{"index":-1,"timestamp":0},"voters":[]}'],
    ["no voters", '{"logStartOffset":0,"snapshot":{"index":0,"timestamp":0}}'],
    [
      "a voter without a disk",
      '{"logStartOffset":0,"snapshot":{"index":0,"timestamp":0},"voters":[{"nodeId":"n1"}]}',
    ],
    [
      "settings that cannot be proposed",
      '{"logStartOffset":0,"settings":{},"snapshot":{"index":0,"timestamp":0},"voters":[]}',
    ],
  ])("is refused as CORRUPT if it has %s", (_what, json) => {
    expect(() => decodeStateImage(bytes(json))).toThrowError(
      expect.objectContaining({ code: "CORRUPT" }),
    );
  });
});
