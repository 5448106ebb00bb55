import { createInterface } from "node:readline/promises";
import { styleText } from "node:util";
import { EXIT, Failure, type FailureReport, reportOf } from "./failure.ts";
import { write } from "./output.ts";
import { printableLines } from "../common/printable.ts";

type Style = Parameters<typeof styleText>[0];

/** Whether to print colours: on a terminal, unless `NO_COLOR` or `FORCE_COLOR` is set. */
export function wantsColor(stream: { readonly isTTY?: boolean }): boolean {
  const { NO_COLOR, FORCE_COLOR } = process.env;
  if (NO_COLOR !== undefined && NO_COLOR !== "") return false;
  if (FORCE_COLOR !== undefined && FORCE_COLOR !== "") return FORCE_COLOR !== "0";
  return stream.isTTY === true;
}

/** Adds colour to `text` if it is wanted. */
export function paint(wanted: boolean, style: Style, text: string): string {
  return wanted ? styleText(style, text) : text;
}

/** Prints a message to stderr. */
export function say(line: string): void {
  process.stderr.write(`${printableLines(line)}\n`);
}

/** Ends the process when its output cannot be written. */
export function leaveWhenOutputFails(): void {
  process.stdout.on("error", leaveForOutput);
  // Messages that cannot be printed are lost.
  process.stderr.on("error", () => {});
}

/**
 * Ends the process: without an error when the reader has gone away (`| head`), else with a message,
 * for example when the disk is full.
 */
export function leaveForOutput(error: NodeJS.ErrnoException): never {
  if (error.code === "EPIPE") process.exit(0);
  say(`balsa: the output cannot be written: ${error.message}`);
  process.exit(EXIT.io);
}

/**
 * Makes writes to a terminal asynchronous, so that a stopped one (Ctrl-S) does not block the event
 * loop. Node.js has no public API for it.
 */
export function neverWaitForTerminal(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const { _handle: handle } = stream as {
      readonly _handle?: { setBlocking?(blocking: boolean): unknown };
    };
    if (stream.isTTY) handle?.setBlocking?.(false);
  }
}

/**
 * Asks a question on the terminal.
 * @throws Failure with the message `refused` when the answer is not yes, or there is no terminal
 */
export async function confirm(question: string, refused: string, flagHint: string): Promise<void> {
  const refusal = new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", refused, flagHint);
  if (process.stdin.isTTY !== true) throw refusal;
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const answer = await terminal.question(`${printableLines(question)} [y/N] `);
  terminal.close();
  if (!/^y(es)?$/i.test(answer.trim())) throw refusal;
}

/** Asks for a line on the terminal. Without a terminal the answer is empty. */
export async function ask(question: string): Promise<string> {
  if (process.stdin.isTTY !== true) return "";
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  terminal.once("SIGINT", () => process.exit(EXIT.interrupted));
  const answer = await terminal.question(question);
  terminal.close();
  return answer.trim();
}

const CLEAR_LINE_END = "\u001B[K";
const CLEAR_BELOW = "\u001B[J";
const CLEAR_ALL = "\u001B[H\u001B[2J";

/** A text that is redrawn in place on a terminal; elsewhere each version follows the last one. */
export class Screen {
  readonly #stream: NodeJS.WriteStream;
  #lines = 0;
  /** Columns and rows of the last drawing. */
  #size = "";

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
  }

  async draw(page: string): Promise<void> {
    const text = printableLines(page);
    if (this.#stream.isTTY !== true) return write(`${this.#lines++ === 0 ? "" : "\n"}${text}`);
    // The size is 0 where it is unknown.
    const columns = this.#stream.columns || 80;
    const rows = this.#stream.rows || 24;
    // A wrapped line, or a text higher than the terminal, could not be redrawn in place.
    const lines = text
      .trimEnd()
      .split("\n")
      .slice(0, Math.max(1, rows - 1))
      .map((line) => cut(line, columns));
    const size = `${columns}x${rows}`;
    // A terminal of another size may have wrapped the old lines, so their number is unknown.
    let begin = this.#lines === 0 ? "" : `\u001B[${this.#lines}A\r`;
    if (this.#lines > 0 && size !== this.#size) begin = CLEAR_ALL;
    this.#size = size;
    this.#lines = lines.length;
    // Clearing comes first: after a full line it would delete the last character.
    const drawn = lines.map((line) => `${CLEAR_LINE_END}${line}\n`).join("");
    await write(`${begin}${drawn}${CLEAR_BELOW}`);
  }
}

function cut(line: string, columns: number): string {
  return [...line].slice(0, columns).join("");
}

/** Prints an error in the format of the command's output; returns the exit code. */
export function printFailure(thrown: unknown, words: readonly string[]): number {
  const report = reportOf(thrown);
  if (wantsJson(words)) say(asJson(report));
  else for (const line of asText(report)) process.stderr.write(`${line}\n`);
  if (wantsStack(words) && thrown instanceof Error) say(stackOf(thrown));
  return report.exitCode;
}

function asJson({ code, message, hint, retryable, outcome, details }: FailureReport): string {
  return JSON.stringify({ error: { code, message, hint, retryable, outcome, ...details } });
}

function asText({ message, hint }: FailureReport): readonly string[] {
  const color = wantsColor(process.stderr);
  const linesOf = (text: string) => printableLines(text).split("\n");
  const lines = linesOf(message).map((line) => `${paint(color, "red", "balsa:")} ${line}`);
  if (hint === undefined) return lines;
  return [...lines, ...linesOf(hint).map((line) => `  ${paint(color, "dim", line)}`)];
}

/** Looks at the words themselves: a command line that cannot be parsed has no parsed flags. */
function wantsJson(words: readonly string[]): boolean {
  return words.some((word, at) => {
    if (word === "--json") return true;
    const value = /^(?:-w=?|--write-out=)(.+)$/.exec(word)?.[1];
    const format = value ?? (word === "-w" || word === "--write-out" ? words[at + 1] : undefined);
    return format === "json" || format === "ndjson";
  });
}

function wantsStack(words: readonly string[]): boolean {
  return words.includes("--verbose") || (process.env["BALSA_DEBUG"] ?? "") !== "";
}

function stackOf(error: Error): string {
  const cause = error.cause instanceof Error ? `\ncaused by ${stackOf(error.cause)}` : "";
  return `${error.stack ?? error.message}${cause}`;
}
