import { createInterface } from "node:readline/promises";
import { styleText } from "node:util";
import { EXIT, Failure } from "../failure.ts";
import { printableLines } from "../../common/text/printable.ts";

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

const WAITING_EVERY_MS = 5000;

/** Says on a terminal every few seconds why a command still waits, until it is disposed. */
export function sayWhileWaiting(why: () => string): Disposable {
  const tell = (): void => {
    if (process.stderr.isTTY) say(`still waiting: ${why()}`);
  };
  const timer = setInterval(tell, WAITING_EVERY_MS).unref();
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

let isOutputClosed = false;
let onOutputClosed: (() => void) | undefined;

/** Ends the process when its output cannot be written, unless the reader has only gone away. */
export function exitWhenOutputFails(): void {
  process.stdout.on("error", onOutputError);
  // Messages that cannot be printed are lost.
  process.stderr.on("error", () => {});
}

/**
 * When the reader has gone away (`| head`), a command goes on without output, so that its exit code
 * is still its verdict. Any other error, such as a full disk, ends the process with a message.
 */
export function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code !== "EPIPE") {
    say(`balsa: the output cannot be written: ${error.message}`);
    process.exit(EXIT.io);
  }
  isOutputClosed = true;
  onOutputClosed?.();
}

/** Whether the reader of stdout has gone away. */
export function hasReaderLeft(): boolean {
  return isOutputClosed;
}

/**
 * Ends the process when the reader of stdout goes away. That is a success if printing is the
 * command's only work.
 * @param unfinished says what other work is left undone, which makes it a failure
 */
export function exitWhenReaderLeaves(unfinished?: string): void {
  onOutputClosed = () => {
    if (unfinished === undefined) process.exit(EXIT.ok);
    say(`balsa: the reader of the output has gone: ${unfinished}`);
    process.exit(EXIT.io);
  };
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

/**
 * Returns the data unchanged for a pipe or a file, and with control characters escaped for a
 * terminal.
 */
export function forStdout(data: string | Uint8Array): string | Uint8Array {
  return process.stdout.isTTY === true ? printableLines(data) : data;
}
