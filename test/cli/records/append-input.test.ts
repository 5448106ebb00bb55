import {
  appendFileSync,
  closeSync,
  createReadStream,
  mkdtempDisposableSync,
  openSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { batchesOfLines, InputNotes } from "../../../src/cli/records/append-input.ts";
import { laterBytes } from "../../../src/cli/records/growing-file.ts";
import { MAX_RECORD_BYTES, MAX_RECORD_HEADERS } from "../../../src/common/limits.ts";
import { JsonRecords } from "../../../src/wire/input/json-records.ts";

const NEWLINE = 10;
const objects = (count: number) =>
  Array.from({ length: count }, () => ({ text: "x".repeat(1000) }));

async function warningsFor(input: string): Promise<readonly string[]> {
  const notes = new InputNotes();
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

type Options = Parameters<typeof batchesOfLines>[1];

/** Returns the keys and values in an input that arrives in chunks of `size` bytes. */
async function recordsIn(input: string | Buffer, options: Options, size = 64, delimiter?: number) {
  const bytes = Buffer.from(input);
  const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
    bytes.subarray(at * size, (at + 1) * size),
  );
  const records = [];
  for await (const batch of batchesOfLines(Readable.from(chunks), options, delimiter)) {
    records.push(...batch.map(({ key, value }) => [key?.toString(), value?.toString()]));
  }
  return records;
}

describe("The delimiter of the key", () => {
  it.each([
    ["\\t", "a\t1\t2\nb\t", ["a", "1\t2", "b", ""]],
    ["\t", "a\\t\t1", ["a\\t", "1"]],
    ["é\\x1f\\0", "aé\u001F\u00001", ["a", "1"]],
    ["\\t", "C:\\temp\tD:\\tmp", ["C:\\temp", "D:\\tmp"]],
    ["\\x5ct", "a\\t1\t2", ["a", "1\t2"]],
    ["\\", "a\\t1", ["a", "t1"]],
    ["\\\\", "a\\b\\\\1", ["a\\b", "1"]],
    ["\\|", "a|b\\|1", ["a|b", "1"]],
    ["\\t", 'a\t"text"\nb\t{"c":""}', ["a", '"text"', "b", '{"c":""}']],
    [",", 'a,5" disk\nb,"Hi" she said', ["a", '5" disk', "b", '"Hi" she said']],
    [",", 'a,["5\\" disk,"]', ["a", '["5\\" disk,"]']],
    [":", 'a:"open', ["a", '"open']],
  ])("%j splits %j into %j", async (keyDelimiter, input, expected) => {
    expect((await recordsIn(input, { keyDelimiter })).flat()).toEqual(expected);
  });
});

describe("A table of keys", () => {
  const TABLE = "o-1\ttwo teas\no-2\tun café 🪵\no-1\t\n";
  const WINDOWS = TABLE.replaceAll("\n", "\r\n");
  const options = { keyDelimiter: "\\t", tombstone: true };

  it.each<[string, string | Buffer]>([
    ["a byte order mark", `\uFEFF${TABLE}`],
    ["a mark in a later line", TABLE.replace("\n", "\n\uFEFF")],
    ["CRLF", WINDOWS],
    ["CRLF without its last LF", WINDOWS.slice(0, -1)],
    ["UTF-16LE", Buffer.from(`\uFEFF${WINDOWS}`, "utf16le")],
    ["UTF-16BE", Buffer.from(`\uFEFF${TABLE}`, "utf16le").swap16()],
    ["blank rows", `\n${TABLE.replace("\n", "\n\t\r\n  \n")}\n`],
  ])("gives the records of the clean file if it has %s", async (_, input) => {
    for (const size of [1, 3, 1000]) {
      expect(await recordsIn(input, options, size)).toEqual([
        ["o-1", "two teas"],
        ["o-2", "un café 🪵"],
        ["o-1", undefined],
      ]);
    }
  });

  it.each<[string, string | Buffer]>([
    ["line 1 has no key", `Orders\n${TABLE}`],
    ["line 1 has no key", "o-1\\ttwo teas\n"],
    ["line 2 has a cell in quotes", 'a\t1\n"b"\t2\n'],
    ["line 1 has a cell in quotes", 'a\t"{""b"":1}"\n'],
    ["line 2 has an open quote; --csv", 'a\t1\nb\t"ring\ntwice\tloudly"\n'],
    ["line 1 has an open quote", 'a\t1\t"the ""big""\n'],
    ["end with \\r alone", TABLE.replaceAll("\n", "\r")],
    ["as in UTF-16", Buffer.from(TABLE, "utf16le")],
    ["becomes invalid", Buffer.from(`\uFEFF${TABLE}`, "utf16le").subarray(0, -1)],
  ])("is refused: %s", async (message, input) => {
    await expect(recordsIn(input, options)).rejects.toThrow(message);
  });
});

describe("A last line without an end", () => {
  it("is refused if the input may grow, unless it is JSON", async () => {
    const mayGrow = true;
    const json = new JsonRecords();

    await expect(recordsIn("a\nhal", { mayGrow })).rejects.toThrow("line 2 has no end");
    await expect(recordsIn("a\nhal", { mayGrow }, 64, NEWLINE)).rejects.toThrow("has no end");
    expect(await recordsIn("a\n", { mayGrow })).toEqual([[undefined, "a"]]);
    expect(await recordsIn('{"value":"a"}', { mayGrow, json })).toEqual([[undefined, "a"]]);
  });

  /** Reads a file, which gets one of `writes` during each pause of its reader. */
  async function linesOfFile(text: string, writes: string[], ageMs = 0, write = appendFileSync) {
    using folder = mkdtempDisposableSync(join(tmpdir(), "balsa-growing-"));
    const path = join(folder.path, "app.log");
    writeFileSync(path, text);
    using files = new DisposableStack();
    const fd = files.adopt(openSync(path, "r"), closeSync);

    let pauses = 0;
    const pause = async () => {
      pauses++;
      if (writes.length > 0) write(path, writes.shift());
    };
    const wallMs = () => statSync(path).mtimeMs + ageMs;
    const later = (end: number) => laterBytes(fd, end, { pause, wallMs });

    const lines = [];
    const stream = createReadStream("", { fd, autoClose: false });
    for await (const batch of batchesOfLines(stream, { later })) {
      lines.push(...batch.map(({ value }) => String(value)));
    }
    return { lines, hasWaited: pauses > 0 };
  }

  it("is completed if its file is being written, and no later line is begun", async () => {
    const { lines } = await linesOfFile("a\nha", ["", "l", "", "f\r\nnext\nha"]);
    expect(lines).toEqual(["a", "half"]);
  });

  it("is stored if its file does not grow, and at once if the file is old", async () => {
    expect(await linesOfFile("a\nb", [])).toEqual({ lines: ["a", "b"], hasWaited: true });
    expect(await linesOfFile("a\nb", [], 60_000)).toEqual({ lines: ["a", "b"], hasWaited: false });
  });

  it("is not continued with other content that has replaced it", async () => {
    expect((await linesOfFile("9", ["10"], 0, writeFileSync)).lines).toEqual(["9"]);
  });

  it("is the only reason to wait for a file", async () => {
    expect(await linesOfFile("a\n", ["b\n"])).toEqual({ lines: ["a"], hasWaited: false });
    expect(await linesOfFile("", ["b\n"])).toEqual({ lines: [], hasWaited: false });
  });
});

describe("Lines without keys", () => {
  const valuesIn = async (input: string | Buffer, delimiter?: number) =>
    (await recordsIn(input, {}, 64, delimiter)).map(([, value]) => value);

  it("lose only their ends and marks", async () => {
    expect(await valuesIn("\uFEFFa\r\n\r\n10%\r100%\n")).toEqual(["a", "", "10%\r100%"]);
    expect(await valuesIn("a\r")).toEqual(["a"]);
  });

  it("keep every byte with a delimiter, or if they are binary", async () => {
    expect(await valuesIn("\uFEFFa\r\n", NEWLINE)).toEqual(["\uFEFFa\r"]);
    expect(await valuesIn("\0\0a\r\n")).toEqual(["\0\0a\r"]);
  });

  it("are refused if they are compressed", async () => {
    await expect(valuesIn(gzipSync("a\n"))).rejects.toThrow("compressed with gzip");
  });
});

describe("A line of JSON with many headers", () => {
  const lineOf = (count: number) => {
    const headers = Object.fromEntries(Array.from({ length: count }, (_, at) => [at, ""]));
    return `${JSON.stringify({ value: "v", headers })}\n`;
  };

  it("is refused with its number only above the limit", async () => {
    const input = lineOf(MAX_RECORD_HEADERS) + lineOf(MAX_RECORD_HEADERS + 1);
    await expect(recordsIn(input, { json: new JsonRecords() }, 4096)).rejects.toThrow(
      "line 2 has more than 1024 headers",
    );
  });
});
