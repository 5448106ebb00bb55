import { once } from "node:events";
import stringWidth from "string-width";
import type { OfTopic } from "../../client/index.ts";
import { printable, printableLines } from "../../common/text/printable.ts";
import { groupByKey, type NonEmptyArray } from "../../common/topics.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { hasReaderLeft } from "./terminal.ts";

export const OUTPUT_FORMATS = ["table", "json", "ndjson", "simple"] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];

/** One column of a table. */
export interface Column<Row> {
  readonly header: string;
  readonly align?: "right";
  /**
   * If true, a cell wider than a third of the terminal does not widen the column. The cells to its
   * right move to the next line instead.
   */
  readonly mayBeLong?: boolean;
  readonly value: (row: Row) => string | number;
  /** The cell of the table, if it differs from the `value`, which scripts read by `-w simple`. */
  readonly inTable?: (row: Row) => string | number;
}

/**
 * Prints rows as a table, as a JSON array, as one JSON value a line, or as values between tabs.
 * JSON has the rows themselves, not the cells of the table.
 */
export async function printRows<Row>(
  format: OutputFormat,
  rows: readonly Row[],
  columns: readonly Column<Row>[],
): Promise<void> {
  const partition = PartitionOutput.current;
  if (partition !== undefined && format !== "table") return partition.addRows(rows, columns);
  if (format === "json") return write(`${JSON.stringify(rows, undefined, 2)}\n`);
  if (format === "ndjson") return write(rows.map((row) => `${jsonLine(row)}\n`).join(""));
  if (format === "table") return write(asTable(rows, columns));
  return write(
    rows.map((row) => `${columns.map(({ value }) => String(value(row))).join("\t")}\n`).join(""),
  );
}

/**
 * Joins what a command prints for each partition of a topic. Text gets a heading for each, and a
 * row gets the field `log`. Objects become the field `partitions` of one object.
 */
export class PartitionOutput {
  /** Takes the output while the command runs for a partition. */
  static current: PartitionOutput | undefined;
  readonly #format: OutputFormat;
  readonly #rows: object[] = [];
  readonly #objects: object[] = [];
  #log: string | undefined;
  #hasRows = false;

  constructor(format: OutputFormat) {
    this.#format = format;
  }

  async of(log: string, run: () => Promise<void>): Promise<void> {
    if (this.#format === "table") await write(`${this.#log === undefined ? "" : "\n"}${log}:\n`);
    this.#log = log;
    PartitionOutput.current = this;
    await run().finally(() => (PartitionOutput.current = undefined));
  }

  async addRows<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): Promise<void> {
    const log = this.#log;
    if (this.#format === "simple") {
      const cellsOf = (row: Row) => [...columns.map(({ value }) => value(row)), log];
      return write(rows.map((row) => `${cellsOf(row).join("\t")}\n`).join(""));
    }
    this.#hasRows = true;
    for (const row of rows) this.#rows.push({ log, ...row });
  }

  addObject(object: object): void {
    this.#objects.push({ log: this.#log, ...object });
  }

  async end(): Promise<void> {
    if (this.#hasRows) await printRows(this.#format, this.#rows, []);
    const partitions = this.#objects;
    if (partitions.length > 0) await printObject(this.#format, { partitions }, "");
  }
}

/**
 * Prints a list of items. The table format merges items with the same key into one row, and the
 * other formats print each item separately.
 */
export function printJoined<Item>(
  format: OutputFormat,
  items: readonly Item[],
  keyOf: (item: Item) => unknown,
  columnsFor: (rows: readonly NonEmptyArray<Item>[]) => readonly Column<NonEmptyArray<Item>>[],
): Promise<void> {
  if (format === "json" || format === "ndjson") return printRows(format, items, []);
  const rows = groupByKey(items, format === "table" ? keyOf : (item) => item);
  return printRows(format, rows, columnsFor(rows));
}

/** Returns the width of the terminal, or Infinity if the output does not go to one. */
function terminalWidth(): number {
  // A terminal of unknown size reports 0.
  return process.stdout.isTTY ? process.stdout.columns || 80 : Number.POSITIVE_INFINITY;
}

/** Joins the parts of a headline into as many lines as the terminal's width needs. */
export function wrapped(parts: readonly string[], maxWidth = terminalWidth()): string {
  const lines: string[] = [];
  for (const part of parts.map(printable)) {
    const longer = `${lines.at(-1)}  ${part}`;
    if (lines.length > 0 && stringWidth(longer) <= maxWidth) lines[lines.length - 1] = longer;
    else lines.push(part);
  }
  return lines.map((line) => `${line}\n`).join("");
}

/**
 * Rows as the table that {@link printRows} prints. Columns that do not fit into the terminal follow
 * in further tables, which begin with the first column again. An empty one is left out.
 */
export function asTable<Row>(
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  maxWidth = terminalWidth(),
): string {
  const cells = rows.map((row) =>
    columns.map(({ value, inTable = value }) => printable(String(inTable(row)))),
  );
  const lines = [columns.map(({ header }) => header), ...cells];
  const widths = columns.map(({ mayBeLong }, at) =>
    lines
      .map((line) => stringWidth(line[at] ?? ""))
      .filter((one, row) => row === 0 || mayBeLong !== true || one <= maxWidth / 3)
      .reduce((widest, one) => Math.max(widest, one)),
  );

  const tables: number[][] = [[]];
  let used = -2;
  for (const [at, { align }] of columns.entries()) {
    // A text in the last column may continue in the next line of the terminal.
    const isText = at === columns.length - 1 && align !== "right";
    const needed = 2 + (isText ? stringWidth(columns[at]?.header ?? "") : (widths[at] ?? 0));
    if (used + needed > maxWidth && (tables.at(-1)?.length ?? 0) > 1) {
      tables.push([0]);
      used = widths[0] ?? 0;
    }
    tables.at(-1)?.push(at);
    used += needed;
  }

  const hasContent = (at: number): boolean => at > 0 && cells.some((line) => line[at] !== "");
  return tables
    .filter((chosen, nth) => nth === 0 || chosen.some(hasContent))
    .map((chosen) => drawTable(lines, columns, widths, chosen))
    .join("\n");
}

/** Draws one table with the chosen columns. */
function drawTable(
  lines: readonly (readonly string[])[],
  columns: readonly Column<never>[],
  widths: readonly number[],
  chosen: readonly number[],
): string {
  return lines
    .map((line) => {
      let end = -2;
      const padded = chosen.map((at) => {
        const cell = line[at] ?? "";
        end += 2 + (widths[at] ?? 0);
        if (stringWidth(cell) > (widths[at] ?? 0)) return `${cell}\n${" ".repeat(end)}`;
        const room = " ".repeat((widths[at] ?? 0) - stringWidth(cell));
        return columns[at]?.align === "right" ? room + cell : cell + room;
      });
      return `${padded.join("  ").trimEnd()}\n`;
    })
    .join("");
}

/** Checks each path, and prints its verdict before the next one is checked. */
export async function printVerdicts<Verdict>(
  format: OutputFormat,
  paths: readonly string[],
  check: (path: string) => Promise<Verdict>,
  formatResult: (verdict: Verdict) => string,
): Promise<readonly Verdict[]> {
  const verdicts: Verdict[] = [];
  for (const path of paths) {
    const verdict = await check(path);
    verdicts.push(verdict);
    if (format === "ndjson") await write(`${jsonLine(verdict)}\n`);
    else if (format !== "json") await writeText(formatResult(verdict));
  }
  if (format === "json") await write(`${JSON.stringify({ paths: verdicts }, undefined, 2)}\n`);
  return verdicts;
}

/** Ends a report for people with its verdict. The formats for scripts get no such line. */
export async function printConclusion(format: OutputFormat, text: string): Promise<void> {
  if (format === "table") await writeText(`${text}\n`);
}

/** Prints one object as JSON, or prints `text` if the format is for people. */
export async function printObject(
  format: OutputFormat,
  object: object,
  text: string,
): Promise<void> {
  const isJson = format === "json" || format === "ndjson";
  if (isJson && PartitionOutput.current) return PartitionOutput.current.addObject(object);
  if (format === "json") return write(`${JSON.stringify(object, undefined, 2)}\n`);
  if (format === "ndjson") return write(`${jsonLine(object)}\n`);
  return writeText(text.endsWith("\n") ? text : `${text}\n`);
}

/**
 * Prints the result of a change. If the change applied to several partitions, the text lists each
 * partition's name followed by its result.
 * @param formatResult formats one result, and gets the name of the partition if there are several
 */
export function printOfTopic<Result extends object>(
  format: OutputFormat,
  result: OfTopic<Result>,
  formatResult: (result: Result, partition?: string) => string,
): Promise<void> {
  const texts = result.partitions?.map(
    (one) => `${one.log}: ${formatResult(one, one.log).replaceAll("\n", "\n  ")}`,
  );
  return printObject(format, result, texts?.join("\n") ?? formatResult(result));
}

/** Prints lines for people. */
export function writeText(text: string): Promise<void> {
  return write(printableLines(text));
}

/** Writes to stdout, and waits if the reader is slow. */
export async function write(data: string | Uint8Array): Promise<void> {
  if (data.length === 0 || hasReaderLeft()) return;
  // An error ends the wait, and `onOutputError` handles it.
  if (!process.stdout.write(data)) await once(process.stdout, "drain").catch(() => {});
}
