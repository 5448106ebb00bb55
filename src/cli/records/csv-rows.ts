import { isUtf8 } from "node:buffer";
import type * as csvLibrary from "csv-parse/sync";
import { invalid, type LogError } from "../../common/errors.ts";
import { MAX_RECORD_BYTES } from "../../common/limits.ts";
import { fieldsText } from "../../wire/input/place-fields.ts";

export interface CsvOptions {
  /** The column whose cells become the keys. */
  readonly keyField?: string | undefined;
  /** By default, the header shows the separator. */
  readonly separator?: string | undefined;
  /** Whether quotes enclose cells, or are text. By default, doubtful ones are refused. */
  readonly quotes?: "csv" | "text" | undefined;
}

export interface CsvRow {
  readonly key: Buffer | undefined;
  /** A JSON object with a string for each column. */
  readonly value: Buffer;
  /** The line in which the row begins, such as `line 3`. */
  readonly place: string;
}

interface Dialect {
  readonly delimiter: string;
  readonly trim: boolean;
}

interface Header {
  /** The name of each column, which is empty if it has none. */
  readonly names: readonly string[];
  readonly plainNames: ReadonlySet<string>;
  readonly keyColumn: number | undefined;
  readonly line: number;
}

/** What tells a title from a header. */
interface HeaderLook {
  readonly lineBelow: number;
  /** Whether a blank follows a separator, as in a sentence. */
  readonly isSpaced: boolean;
}

const SEPARATORS = [",", ";", "\t", "|"];
/** Databases write these separators without quoting, so a quote beside them may be text. */
const UNQUOTED_SEPARATORS = new Set(["\t", "|"]);
const QUOTED_CELL = /((?:^|[,;\t|]) *)"[^"]*(?:""[^"]*)*(?:"|$)/g;
/** What the shell of a database prints between and below its rows. */
const DECORATION = /^(?:-+(?:\+-+)+|\(\d+ rows?(?: affected)?\))$/;

const HEADER_HINT = "the first row must name the columns: delete any title above it";
const QUOTE_HINT =
  'put the whole cell into quotes, and write each quote in it twice: "5"" disk"; ' +
  "if all quotes of the file are part of the text, add --quotes text";
const AFTER_QUOTE = "has text after the closing quote of a cell";

/** Turns the lines of a CSV file into records. The first row that is not blank is the header. */
export class CsvRows {
  readonly #library: typeof csvLibrary;
  readonly #options: CsvOptions;
  /** The lines after the last complete row, and the number of the first of them. */
  #lines: string[] = [];
  #line = 1;
  #dialect: Dialect | undefined;
  #header: Header | undefined;
  /** It is kept until the first row is read. */
  #headerLook: HeaderLook | undefined;

  static async open(options: CsvOptions): Promise<CsvRows> {
    return new CsvRows(await import("csv-parse/sync"), options);
  }

  private constructor(library: typeof csvLibrary, options: CsvOptions) {
    this.#library = library;
    this.#options = options;
  }

  /**
   * Yields the rows that these lines complete. After a bad line, it still yields those before it.
   * @param hasEnd false for a last line without a line end
   * @throws LogError INVALID_ARGUMENT
   */
  *read(lines: Iterable<Buffer>, hasEnd = true): Generator<CsvRow> {
    try {
      for (const line of lines) this.#lines.push(this.#decodeLine(line));
    } finally {
      yield* this.#completeRows(hasEnd);
    }

    const waiting = this.#lines.reduce((length, line) => length + line.length + 1, 0);
    if (waiting > MAX_RECORD_BYTES) {
      throw this.#refusal(`has a quote that is still open after ${MAX_RECORD_BYTES} bytes`);
    }
  }

  /** @throws LogError INVALID_ARGUMENT if the input ends within a row */
  end(): void {
    if (this.#lines.length > 0) throw this.#refusal("has a quote that is never closed");
  }

  #decodeLine(line: Buffer): string {
    if (isUtf8(line) && !line.includes(0)) return line.toString();
    throw invalid(
      `line ${this.#line + this.#lines.length} is not UTF-8 text`,
      'save the file as "CSV UTF-8", or convert it: iconv -f WINDOWS-1252 -t UTF-8 FILE',
    );
  }

  /** The library's stream would hold back a row until the next one begins, so this parses texts. */
  *#completeRows(hasEnd: boolean): Generator<CsvRow> {
    const lines = this.#lines;
    const firstLine = this.#line;
    const filled = lines.findIndex((line) => line.trim() !== "");
    if (filled !== -1) this.#dialect ??= this.#dialectOf(lines[filled] ?? "", firstLine + filled);

    const rows: string[][] = [];
    let fault: string | undefined;
    try {
      this.#library.parse(lines.map((line) => `${line}\n`).join(""), {
        ...this.#dialect,
        record_delimiter: "\n",
        quote: this.#options.quotes === "text" ? false : '"',
        relax_quotes: true,
        relax_column_count: true,
        on_record: (cells: string[]) => void rows.push(cells),
      });
    } catch (thrown) {
      if (!(thrown instanceof this.#library.CsvError)) throw thrown;
      fault = thrown.code;
    }

    for (const cells of rows) {
      const start = this.#line - firstLine;
      const count = cells.join("").split("\n").length;
      const row = this.#rowOf(cells, lines.slice(start, start + count), hasEnd);
      if (row !== undefined) yield row;
      this.#line += count;
    }

    // Later lines may close an open quote. The library's other errors are about misplaced quotes.
    this.#lines = lines.slice(this.#line - firstLine);
    if (fault === undefined || fault === "CSV_QUOTE_NOT_CLOSED") return;
    this.#checkLoneCell(this.#lines[0] ?? "");
    throw this.#refusal(AFTER_QUOTE);
  }

  /** Spreadsheets choose the separator by the user's country, and people type blanks around it. */
  #dialectOf(header: string, line: number): Dialect {
    const bare = this.#withoutQuotedCells(header);
    const found = SEPARATORS.filter((separator) => bare.includes(separator));
    const { separator } = this.#options;
    if (separator === undefined && found.length > 1) {
      throw invalid(
        `line ${line}, the header, has several separators: ${fieldsText(found)}`,
        `choose one with --separator; ${HEADER_HINT}`,
      );
    }

    const delimiter = separator ?? found[0] ?? ",";
    return { delimiter, trim: bare.split(delimiter).some((name) => name !== name.trim()) };
  }

  #withoutQuotedCells(text: string): string {
    return this.#options.quotes === "text" ? text : text.replaceAll(QUOTED_CELL, "$1_");
  }

  #rowOf(cells: readonly string[], lines: readonly string[], hasEnd: boolean): CsvRow | undefined {
    if (cells.every((cell) => cell.trim() === "")) return undefined;
    if (cells.length === 1) this.#checkLoneCell(lines.join("\n"));
    if (this.#options.quotes !== "text") this.#checkQuotes(cells, lines);

    if (this.#header === undefined) {
      this.#header = this.#headerOf(cells);
      this.#headerLook = { lineBelow: this.#line + lines.length, isSpaced: this.#isSpaced(lines) };
      return undefined;
    }
    if (this.#repeatsHeader(cells, this.#header)) return undefined;

    // A data frame's index is a first column without a name.
    const { keyColumn, line, names } = this.#header;
    const unnamed = cells.findIndex((cell, at) => at > 0 && cell !== "" && !names[at]);
    if (unnamed !== -1) {
      throw this.#refusal(
        `has a cell in column ${unnamed + 1}, which has no name in line ${line}`,
        `put a cell with a separator into quotes; ${HEADER_HINT}`,
      );
    }

    // Some programs leave out the empty cells at the end of a row.
    const missing = names.slice(cells.length).filter((name) => name !== "");
    if (missing.length > 0 && !hasEnd) {
      throw this.#refusal(
        `has no end and no cell for ${fieldsText(missing)}, so the input may be cut off`,
        "if the row is whole, add a line end",
      );
    }
    if (this.#followsTitle(lines, missing.length > 0)) {
      throw this.#refusal(
        `does not fit line ${line}, which looks like a title`,
        `${HEADER_HINT}; if it is the header, delete the blank lines below it, ` +
          "and the blanks after its separators",
      );
    }
    this.#headerLook = undefined;

    const key = keyColumn === undefined ? undefined : (cells[keyColumn] ?? "");
    if (key === "") {
      const cause = `has no key: its ${JSON.stringify(this.#options.keyField)} is empty`;
      throw this.#refusal(cause, "fill in the cell, or delete the row");
    }

    // An object would change the order of names that are numbers.
    const members = names.flatMap((name, at) =>
      name === "" && !cells[at] ? [] : `${JSON.stringify(name)}:${JSON.stringify(cells[at] ?? "")}`,
    );
    return {
      key: key === undefined ? undefined : Buffer.from(key),
      value: Buffer.from(`{${members.join(",")}}`),
      place: `line ${this.#line}`,
    };
  }

  /** A true header may show one sign of a title, but hardly two. */
  #followsTitle(lines: readonly string[], isShort: boolean): boolean {
    if (this.#headerLook === undefined) return false;
    const { isSpaced, lineBelow } = this.#headerLook;
    const signs = [isShort, this.#line > lineBelow, isSpaced && !this.#isSpaced(lines)];
    return signs.filter(Boolean).length >= 2;
  }

  #isSpaced(lines: readonly string[]): boolean {
    const bare = this.#withoutQuotedCells(lines.join("\n"));
    return bare.includes(`${this.#dialect?.delimiter ?? ","} `);
  }

  /** Refuses a row that the separator has not cut, if it is no row of this table. */
  #checkLoneCell(text: string): void {
    if (this.#header === undefined) return;
    const { line, names } = this.#header;
    if (names.length > 1 && DECORATION.test(text)) {
      throw this.#refusal("is a ruler or a count of rows", "export the table as CSV: psql --csv");
    }

    const bare = this.#withoutQuotedCells(text);
    if (bare.includes(this.#dialect?.delimiter ?? ",")) return;
    const other = SEPARATORS.find((separator) => bare.includes(separator));
    if (other !== undefined && this.#options.separator === undefined) {
      throw this.#refusal(
        `has the separator ${fieldsText([other])}, but the header in line ${line} does not`,
        `${HEADER_HINT}; if that separator is part of the text, name the true one with --separator`,
      );
    }
  }

  #checkQuotes(cells: readonly string[], lines: readonly string[]): void {
    // The library keeps a quote within a bare cell as text, but also those of a badly quoted cell.
    for (const cell of cells.filter((one) => /^ *"/.test(one))) {
      if (lines.join("\n").includes(`"${cell.replaceAll('"', '""')}"`)) continue;
      const isLate = cell.startsWith(" ");
      throw this.#refusal(isLate ? "has a blank before the opening quote of a cell" : AFTER_QUOTE);
    }

    const delimiter = this.#dialect?.delimiter ?? ",";
    if (this.#options.quotes === "csv" || !UNQUOTED_SEPARATORS.has(delimiter)) return;
    const joining = cells.filter((cell) => cell.includes(delimiter));
    const joinsLines = joining.some((cell) => cell.includes("\n"));
    const joinsCells = joining.length > 0 && cells.length < (this.#header?.names.length ?? 0);
    if (!joinsLines && !joinsCells) return;

    const what = joinsLines ? `lines ${this.#line} to ${this.#line + lines.length - 1}` : "cells";
    throw this.#refusal(
      `has quotes that join ${what}`,
      "add --quotes text if they are part of the text, or --quotes csv if they enclose one cell",
    );
  }

  /** Joined files have a header each. @throws LogError INVALID_ARGUMENT if it differs */
  #repeatsHeader(cells: readonly string[], { line, names, plainNames }: Header): boolean {
    if (names.length > 1 && names.every((name, at) => name === (cells[at] ?? ""))) return true;

    const filled = cells.map(plainName).filter((cell) => cell !== "");
    const known = new Set(filled.filter((cell) => plainNames.has(cell))).size;
    if (known < 2 || known <= filled.length / 2) return false;
    throw this.#refusal(
      `names other columns than line ${line}, or has them in another order`,
      "append each of the joined files by itself",
    );
  }

  #headerOf(names: readonly string[]): Header {
    if (names.some((name) => name.includes("\r"))) {
      throw this.#refusal(String.raw`ends with \r alone`, String.raw`end the lines with \n`);
    }

    const seen = new Set<string>();
    for (const name of names.filter((one) => one !== "")) {
      if (seen.has(name)) {
        const cause = `has the column ${fieldsText([name])} twice`;
        throw this.#refusal(cause, `rename one; ${HEADER_HINT}`);
      }
      seen.add(name);
    }

    const { keyField } = this.#options;
    const keyColumn = keyField === undefined ? undefined : names.indexOf(keyField);
    if (keyColumn === -1) {
      throw this.#refusal(
        `has no column ${JSON.stringify(keyField)}, only ${fieldsText([...seen])}`,
        `give --key-field the exact name; ${HEADER_HINT}`,
      );
    }
    return { names, plainNames: new Set(names.map(plainName)), keyColumn, line: this.#line };
  }

  #refusal(cause: string, hint = QUOTE_HINT): LogError {
    return invalid(`line ${this.#line} ${cause}`, hint);
  }
}

function plainName(name: string): string {
  return name.trim().toLowerCase();
}
