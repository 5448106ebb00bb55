import { Readable } from "node:stream";
import { describe, expect, it } from "vitest";
import { batchesOfLines, InputNotes } from "../../../src/cli/records/append-input.ts";
import { MAX_RECORD_BYTES } from "../../../src/common/limits.ts";

const NEWLINE = 10;
const objects = (count: number) =>
  Array.from({ length: count }, () => ({ text: "x".repeat(1000) }));

async function warningsFor(input: string): Promise<readonly string[]> {
  const notes = new InputNotes(NEWLINE);
  const batches = batchesOfLines(Readable.from([Buffer.from(input)]), { notes }, NEWLINE);
  for await (const batch of batches) expect(batch).not.toEqual([]);
  return notes.warnings;
}

describe("A JSON array that is appended as lines", () => {
  it("is refused with the advice of --objects if it is too large for a record", async () => {
    const advice = { code: "RECORD_TOO_LARGE", hint: expect.stringContaining("--objects") };
    await expect(warningsFor(JSON.stringify(objects(1100)))).rejects.toMatchObject(advice);
    await expect(warningsFor("[{".padEnd(MAX_RECORD_BYTES))).rejects.toMatchObject(advice);
    await expect(warningsFor("[INFO]".padEnd(2 * MAX_RECORD_BYTES))).rejects.toMatchObject({
      hint: "store the large value elsewhere and append its name",
    });
  });

  it("causes a warning if it is large, or spread over lines", async () => {
    const advice = [expect.stringContaining("--objects")];
    expect(await warningsFor(JSON.stringify(objects(100)))).toEqual(advice);
    expect(await warningsFor(JSON.stringify(objects(2), undefined, 2))).toEqual(advice);
    expect(await warningsFor(JSON.stringify(objects(2)))).toEqual([]);
    expect(await warningsFor("[INFO] started\n[\n")).toEqual([]);
  });
});

describe("The delimiter of the key", () => {
  it.each([
    ["\\t", "a\t1\t2\nb\t", ["a", "1\t2", "b", ""], 0],
    ["\t", "a\\t\t1", ["a\\t", "1"], 0],
    ["é\\x1f\\0", "aé\u001F\u00001", ["a", "1"], 0],
    ["\\t", "a\t1\nC:\\temp\tD:\\tmp", ["a", "1", "C:\\temp", "D:\\tmp"], 0],
    ["\\t", "a\tC:\\temp", ["a", "C:\\temp"], 1],
    ["\\x09", "C:\\temp\t1", ["C:\\temp", "1"], 0],
    ["\\t", "title\na\t1", [undefined, "title", "a", "1"], 1],
    ["\\t", "a\\t1\nb\tc\\t2\nd\t3", ["a", "1", "b\tc", "2", undefined, "d\t3"], 1],
    ["\\t", "a\\t1\t2", ["a", "1\t2"], 1],
    ["\\t", "a\t1\nb\\t2", ["a", "1", "b", "2"], 0],
    ["\\", "a\\t1", ["a", "t1"], 0],
    ["\\\\", "a\\b\\\\1", ["a\\b", "1"], 0],
    ["\\|", "a|b\\|1", ["a|b", "1"], 0],
  ])("%j splits %j into %j, with %i warnings", async (keyDelimiter, input, expected, warnings) => {
    const notes = new InputNotes(NEWLINE);
    const stream = Readable.from([Buffer.from(input)]);
    const records = [];
    for await (const batch of batchesOfLines(stream, { keyDelimiter, notes }, NEWLINE)) {
      records.push(...batch);
    }

    expect(records.flatMap(({ key, value }) => [key, value])).toEqual(
      expected.map((text) => (text === undefined ? text : Buffer.from(text))),
    );
    expect(notes.warnings).toHaveLength(warnings);
  });
});
