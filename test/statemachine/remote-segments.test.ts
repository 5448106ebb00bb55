import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../src/common/brand.ts";
import type { RemoteSegment } from "../../src/common/remote-segment.ts";
import { type Control, decodeControl, encodeControl } from "../../src/statemachine/control.ts";
import {
  applyRemote,
  remoteFields,
  remoteOfFields,
  type RemoteSegments,
  applyRemoteSetting,
  trimmed,
} from "../../src/statemachine/remote-segments.ts";

const nameOf = (number: number, attempt = 0) =>
  `c1/${String(number).padStart(20, "0")}-${String(attempt).padStart(16, "0")}`;

/** Segment `number` has ten entries and ten records. */
function segment(number: number, attempt = 0): RemoteSegment {
  return {
    object: nameOf(number, attempt),
    baseOffset: Offset(10 * number),
    nextOffset: Offset(10 * number + 10),
    firstIndex: LogIndex(10 * number + 1),
    lastIndex: LogIndex(10 * number + 10),
    firstTimestamp: 5,
    lastTimestamp: 6,
    bytes: 1000,
    sha256: "a".repeat(64),
  };
}

const ON = applyRemoteSetting(undefined, true, LogIndex(3)) as RemoteSegments;
type Step = Parameters<typeof applyRemote>[1];
const begin = (number: number, attempt = 0): Step => ({
  control: "upload",
  object: nameOf(number, attempt),
  firstIndex: LogIndex(10 * number + 1),
});
const confirm = (number: number, attempt = 0): Step => ({
  control: "uploaded",
  segment: segment(number, attempt),
});
const after = (steps: readonly Step[], from = ON, logStart = 0) =>
  steps.reduce((remote, step) => applyRemote(remote, step, Offset(logStart)), from);
const objects = ({ segments }: RemoteSegments) => segments.map(({ object }) => object);

describe("the segments in a remote store", () => {
  it("are those whose upload was announced and then confirmed", () => {
    const remote = after([begin(0), confirm(0), begin(1), confirm(1), begin(2)]);
    expect(objects(remote)).toEqual([nameOf(0), nameOf(1)]);
    expect(remote).toMatchObject({ since: 3, upload: { object: nameOf(2) }, leaving: [] });
  });

  it("do not include a replaced upload, even if it is confirmed late", () => {
    const remote = after([begin(0), begin(0, 1), confirm(0), confirm(0, 1)]);
    expect(objects(remote)).toEqual([nameOf(0, 1)]);
    expect(remote.leaving).toEqual([nameOf(0)]);
  });

  it("follow each other without a gap", () => {
    const remote = after([begin(0), confirm(0), begin(2), confirm(2)]);
    expect(objects(remote)).toEqual([nameOf(0)]);
    expect(remote.leaving).toEqual([nameOf(2)]);
  });

  it("are replaced by another copy, as after a rescue", () => {
    const remote = after([begin(0), confirm(0), begin(1), confirm(1), begin(0, 1), confirm(0, 1)]);
    expect(objects(remote)).toEqual([nameOf(0, 1), nameOf(1)]);
    expect(remote.leaving).toEqual([nameOf(0)]);
  });

  it("are marked for deletion by a trim, and forgotten when they are erased", () => {
    const three = after([0, 1, 2].flatMap((number) => [begin(number), confirm(number)]));
    const remote = trimmed(three, Offset(25));
    expect(objects(remote)).toEqual([nameOf(2)]);
    expect(remote.leaving).toEqual([nameOf(0), nameOf(1)]);
    const erased = after([{ control: "erased", objects: [nameOf(0)] }], remote);
    expect(erased.leaving).toEqual([nameOf(1)]);
  });

  it("do not include one that was trimmed during its upload", () => {
    const remote = after([begin(0), confirm(0)], ON, 10);
    expect(remote).toMatchObject({ segments: [], leaving: [nameOf(0)] });
  });

  it("do not include a running upload once remote storage is switched off", () => {
    const off = applyRemoteSetting(after([begin(0)]), false, LogIndex(9));
    expect(off).toEqual({ since: 3, segments: [], leaving: [nameOf(0)] });
  });

  it("keep an object whose name is used again", () => {
    const remote = after([begin(0), confirm(0), begin(0), begin(1)]);
    expect(objects(remote)).toEqual([nameOf(0)]);
    expect(remote.leaving).toEqual([]);
  });

  it("are decoded from checkpoints and entries as they were encoded", () => {
    const remote = after([begin(0), confirm(0), begin(1), begin(1, 1)]);
    const fields = JSON.parse(JSON.stringify(remoteFields(remote))) as Record<string, unknown>;
    expect(remoteOfFields(fields)).toEqual(remote);
    for (const control of [begin(0), confirm(0), { control: "erased", objects: [nameOf(0)] }]) {
      expect(decodeControl(encodeControl(control as Control))).toEqual(control);
    }
  });

  it.each([
    { control: "upload", object: "../../etc/passwd", firstIndex: 1 },
    { control: "erased", objects: ["c1/1"] },
    { control: "uploaded", segment: { ...segment(0), sha256: "b" } },
    { control: "uploaded", segment: { ...segment(0), lastIndex: 0 } },
  ])("cannot come from a malformed entry such as %o", (control) => {
    const payload = Buffer.from(JSON.stringify(control));
    expect(() => decodeControl(payload)).toThrow("unknown control entry");
  });
});
