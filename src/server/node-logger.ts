import { createRequire } from "node:module";
import type * as pinoLibrary from "pino";
import { printableLines } from "../common/text/printable.ts";
import { guardStderr } from "../common/system-stderr.ts";
import type { TraceEvent } from "../common/trace.ts";
import { LineOutput, missingLines } from "./line-output.ts";
import { clockTime, describeLine, INFO_EVENTS, type LogLine, messageOf } from "./log-line.ts";

/** Writes the messages of a node as JSON lines, or as words on a terminal. */
export interface NodeLogger {
  trace(event: TraceEvent): void;
  /** `facts` are for the JSON log; the message has them in words. */
  say(message: string, facts?: object): void;
  warn(message: string): void;
  /** Changes the name of the node in later lines. */
  rename(nodeId: string): void;
  /** Logs an unexpected error that ends the process, with its stack. */
  fatal(error: unknown): void;
}

export const LOG_FORMATS = ["auto", "json", "human"] as const;

export type LogFormat = (typeof LOG_FORMATS)[number];

export function openNodeLogger(
  nodeId: string,
  format: LogFormat,
  stream: NodeJS.WriteStream & { readonly fd: 1 | 2 } = process.stdout,
): NodeLogger {
  const human = format === "human" || (format === "auto" && stream.isTTY === true);
  return human ? wordsLogger(stream) : jsonLogger(nodeId, stream);
}

/** Writes only warnings and unexpected errors, to stderr. */
export function quietLogger(nodeId: string): NodeLogger {
  const warn = (message: string): void => {
    guardStderr();
    process.stderr.write(`balsa: ${nodeId}: ${printableLines(message)}\n`);
  };
  return {
    trace: (event) => {
      if (event.event === "error.unexpected") warn(messageOf(fieldsOf(event)));
    },
    say: () => {},
    warn,
    rename: () => {},
    fatal: () => {},
  };
}

function jsonLogger(nodeId: string, stream: { readonly fd: number }): NodeLogger {
  let node = nodeId;
  const output = LineOutput.of(stream, (dropped) => {
    const line = { level: "warn", time: Date.now(), node, dropped, msg: missingLines(dropped) };
    return `${JSON.stringify(line)}\n`;
  });

  // Only this format needs pino, which is slow to load.
  const { pino } = createRequire(import.meta.url)("pino") as typeof pinoLibrary;
  const open = () =>
    pino({ base: { node }, formatters: { level: (level) => ({ level }) } }, output);
  let logger = open();

  return {
    trace: (event) => {
      if (!INFO_EVENTS.has(event.event)) return;
      const line = fieldsOf(event);
      if (event.event === "node.halted") logger.fatal(line, messageOf(line));
      else if (event.event === "error.unexpected") logger.error(line, messageOf(line));
      else logger.info(line, messageOf(line));
    },
    say: (message, facts = {}) => logger.info(facts, message),
    warn: (message) => logger.warn(message),
    rename: (newId) => {
      node = newId;
      logger = open();
    },
    fatal: (error) => logger.fatal({ err: error }, "unexpected error"),
  };
}

function wordsLogger(stream: { readonly fd: number }): NodeLogger {
  const now = () => clockTime(Date.now());
  const output = LineOutput.of(stream, (dropped) => `${now()} ${missingLines(dropped)}\n`);
  const print = (line: LogLine) => {
    const text = describeLine(line);
    if (text !== undefined) output.write(`${now()} ${text}\n`);
  };
  return {
    trace: (event) => print(fieldsOf(event)),
    say: (message, facts) => print({ ...facts, msg: message }),
    warn: (message) => print({ msg: message }),
    rename: () => {},
    fatal: () => {},
  };
}

function fieldsOf({ seq, time, log, logId, term, event, facts }: TraceEvent) {
  return {
    seq,
    atMs: Math.round(time),
    ...(log !== undefined && { log, logId }),
    term,
    event,
    ...facts,
  };
}
