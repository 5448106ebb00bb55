import { once } from "node:events";
import { Readable } from "node:stream";
import { describe, expect, it } from "vitest";
import { MAX_LINE_LENGTH, onLine, readLines } from "../../src/cli/lines.ts";

const TEXT = "a\u2028b\n\nc\u2029ü\r\nlast";
const LINES = ["a\u2028b", "", "c\u2029ü", "last"];

function byteByByte() {
  const chunks = [...Buffer.from(TEXT)].map((byte) => Buffer.of(byte));
  return Readable.from(chunks, { objectMode: false, highWaterMark: 1 });
}

describe("the lines of a program", () => {
  it("end only at a line feed when they are iterated", async () => {
    expect(await Readable.from(readLines(byteByByte())).toArray()).toEqual(LINES);
  });

  it("are cut into pieces only above the limit", async () => {
    const half = "x".repeat(MAX_LINE_LENGTH / 2);
    const chunks = [half, half, "\n", half, half, half, "y"];
    const lengths = [];
    for await (const line of readLines(Readable.from(chunks))) lengths.push(line.length);
    expect(lengths).toEqual([MAX_LINE_LENGTH, 1.5 * MAX_LINE_LENGTH, 1]);
  });

  it("all reach a listener before the stream closes", async () => {
    const input = byteByByte();
    const lines = [];
    onLine(input, (line) => lines.push(line));
    await once(input, "close");
    expect(lines).toEqual(LINES);
  });
});
