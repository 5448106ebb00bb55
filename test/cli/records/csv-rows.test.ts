import { Readable } from "node:stream";
import { describe, expect, it } from "vitest";
import { batchesOfLines } from "../../../src/cli/records/append-input.ts";
import { type CsvOptions, CsvRows } from "../../../src/cli/records/csv-rows.ts";

const CLEAN = 'id,note\no-1,"a, ""b"""\no-2,"ring\n\ntwice"\no-3,café\n';
const ROWS = [
  ["o-1", '{"id":"o-1","note":"a, \\"b\\""}'],
  ["o-2", '{"id":"o-2","note":"ring\\n\\ntwice"}'],
  ["o-3", '{"id":"o-3","note":"café"}'],
];

async function* rowsOf(chunks: Iterable<Buffer> | AsyncIterable<Buffer>, options: CsvOptions) {
  const csv = await CsvRows.open(options);
  for await (const batch of batchesOfLines(Readable.from(chunks), { csv })) {
    yield* batch.map(({ key, value }) => [key?.toString(), value?.toString()]);
  }
}

/** Reads an input that arrives in chunks of `size` bytes. */
function rowsIn(input: string | Buffer, size = 1000, options: CsvOptions = { keyField: "id" }) {
  const bytes = Buffer.from(input);
  const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
    bytes.subarray(at * size, (at + 1) * size),
  );
  return Array.fromAsync(rowsOf(chunks, options));
}

const separatedBy = (text: string): string => CLEAN.replaceAll(/^(id|o-\d),/gm, `$1${text}`);

describe("A CSV file", () => {
  it.each<[string, string | Buffer]>([
    ["nothing unusual", CLEAN],
    ["no last line end", CLEAN.slice(0, -1)],
    ["a byte order mark and CRLF", `\uFEFF${CLEAN.replaceAll("\n", "\r\n")}`],
    ["UTF-16 and tabs", Buffer.from(`\uFEFF${separatedBy("\t")}`, "utf16le")],
    ["semicolons", separatedBy(";")],
    ["blanks around its commas", separatedBy(" , ")],
    ["blank rows", `\n${CLEAN.replace("o-2", ",\n \no-2")}\n`],
    ["a second header", CLEAN.replace("o-2", "id,note\no-2")],
    ["an empty last column", CLEAN.replace("note", "note,").replace("café", "café,")],
  ])("gives an object for each row if it has %s", async (_, input) => {
    for (const size of [1, 7, 1000]) expect(await rowsIn(input, size)).toEqual(ROWS);
  });

  it.each<[string, string | Buffer]>([
    ['line 1 has no column "id", only "Orders"', `Orders\n${CLEAN}`],
    ['line 1 has the column "id" twice', "id,id\n"],
    ["line 2, the header, has several separators", "\nid;price, net\n"],
    ["line 1 ends with \\r alone", CLEAN.replace("\n", "\r")],
    ["line 7 has a cell in column 3, which has no name in line 1", `${CLEAN}o-4,a,b\n`],
    ['line 9 has no end and no cell for "note"', `${separatedBy(", ")}\n \no-4`],
    ['line 7 has no key: its "id" is empty', `${CLEAN},a\n`],
    ["line 7 has text after the closing quote", `${CLEAN}o-4,"a\no-5,5" disk\n`],
    ["line 2 has text after the closing quote", 'id,a,b\n1,"5\\" or, 6"\n'],
    ["line 2 has a blank before the opening quote", 'id,a,b\n1, "5, or 6"\n'],
    ["line 2 has quotes that join lines 2 to 4", 'id\ta\n1\t"x\n2\ty\n3\t27"\n'],
    ["line 2 has quotes that join cells", 'id|a|b\n1|"x|27"\n'],
    ["line 7 names other columns than line 1", `${CLEAN}note,id\nb,o-4\n`],
    ["line 3 names other columns than line 1", "id,a,b\n1,2,3\nID,B\n4,5\n"],
    ["line 3 is a ruler or a count of rows", "id|a\n1|x\n(1 row)\n"],
    ["line 2 is a ruler or a count of rows", " id | a\n----+---\n"],
    ["line 7 has a quote that is never closed", `${CLEAN}o-4,"a\no-5,b\n`],
    ["line 6 is not UTF-8", Buffer.from(CLEAN, "latin1")],
  ])("is refused: %s", async (message, input) => {
    for (const size of [1, 1000]) await expect(rowsIn(input, size)).rejects.toThrow(message);
  });

  it.each([",", ";", "\t", "|"])("is refused with a title above its %j", async (separator) => {
    const tables = [separatedBy(separator), `"id"${separator}"note"\n`];
    const titles = ["Orders", '"Orders"', separator === "," ? "Orders; May" : "Orders, May"];
    titles.push(["Orders", "May", "2027"].join(separator));

    for (const input of titles.flatMap((title) => tables.map((rows) => `${title}\n\n${rows}`))) {
      await expect(rowsOf([Buffer.from(input)], {}).next()).rejects.toThrow(/^line 3 .* line 1/);
    }
  });

  it.each(["Orders, May 3, 2027\n", "Orders, May\n\n"])("is refused below %j", async (title) => {
    const rows = rowsOf([Buffer.from(title + CLEAN)], {});
    await expect(rows.next()).rejects.toThrow("does not fit line 1");
  });

  it.each<[string, string, string, CsvOptions?]>([
    ["blanks only in its header", "a, b\n1,2\n3\n", '{"a":"1","b":"2"}{"a":"3","b":""}'],
    ["blanks and a short row", "a, b, c\n1, 2\n", '{"a":"1","b":"2","c":""}'],
    ["a blank line below its header", "a, b\n\n1, 2\n", '{"a":"1","b":"2"}'],
    ["rows without their last cells", "a,b\n1\n\n2\n", '{"a":"1","b":""}{"a":"2","b":""}'],
    ["quotes in bare cells", '5";b\n27" screen;6"\n', '{"5\\"":"27\\" screen","b":"6\\""}'],
    ["a quote at the start of a cell", 'a,b\n"""x"" y",z\n', '{"a":"\\"x\\" y","b":"z"}'],
    ["the index of a data frame", ",a\n0,x\n", '{"":"0","a":"x"}'],
    ["an empty first column", ",a\n,x\n", '{"a":"x"}'],
    ["names among its cells", "a,b\na,a\nb,x\n", '{"a":"a","b":"a"}{"a":"b","b":"x"}'],
    ["other separators in its cells", "a,b,c\n1,x;y\n", '{"a":"1","b":"x;y","c":""}'],
    ["one column", 'a\n"x;y"\nz\n', '{"a":"x;y"}{"a":"z"}'],
    ["one column and --separator", "a\nx;y\n", '{"a":"x;y"}', { separator: "," }],
    ["a tab in quotes", 'a\tb\n"x\ty"\tz\n', '{"a":"x\\ty","b":"z"}'],
    ["--quotes csv", 'a|b\n1|"x\n2|y"\n', '{"a":"1","b":"x\\n2|y"}', { quotes: "csv" }],
    ["--quotes text", 'a\n"x\ny"\n', '{"a":"\\"x"}{"a":"y\\""}', { quotes: "text" }],
  ])("is stored if it has %s", async (_, input, objects, options = {}) => {
    for (const size of [1, 1000]) {
      const rows = await rowsIn(input, size, options);
      expect(rows.map(([, value]) => value).join("")).toBe(objects);
    }
  });

  it("keeps the order of its columns and the blanks of its cells, and needs no key", async () => {
    expect(await rowsIn("b;a, c;1;__proto__\n 007;;x;y\n", 1000, { separator: ";" })).toEqual([
      [undefined, '{"b":" 007","a, c":"","1":"x","__proto__":"y"}'],
    ]);
  });

  it("gives the rows before a bad line", async () => {
    const rows = rowsOf([Buffer.from("id\na\né\n", "latin1")], {});

    expect((await rows.next()).value).toEqual([undefined, '{"id":"a"}']);
    await expect(rows.next()).rejects.toThrow("line 3 is not UTF-8");
  });

  it("gives a row of a pipe before the next one arrives", async () => {
    const received = Promise.withResolvers<void>();
    async function* pipe(): AsyncGenerator<Buffer> {
      yield Buffer.from('id\n"a"\n');
      await received.promise;
    }

    const rows = rowsOf(pipe(), {});
    expect((await rows.next()).value).toEqual([undefined, '{"id":"a"}']);
    received.resolve();
    expect((await rows.next()).done).toBe(true);
  });

  it("is not read to its end after a quote that stays open", async () => {
    function* endless(): Generator<Buffer> {
      yield Buffer.from('id\n"');
      for (;;) yield Buffer.from(`${"x".repeat(99)}\n`.repeat(2000));
    }

    const reading = Array.fromAsync(rowsOf(endless(), {}));
    await expect(reading).rejects.toThrow("line 2 has a quote that is still open");
  });
});
