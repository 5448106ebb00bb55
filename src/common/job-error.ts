// This file shortens the error of a failed job to the single line that a queue stores.
import { MAX_JOB_ERROR_BYTES } from "./limits.ts";

const GAP = " ... ";
/** Such a text has one byte for each character. That spares the encoder, whose calls are slow. */
const ASCII = /^[ -~]*$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function utf8Length(text: string): number {
  return ASCII.test(text) ? text.length : encoder.encode(text).length;
}

/** Whether this is a line of a stack trace of JavaScript, Java, .NET, Python or Ruby. */
export function isStackFrame(line: string): boolean {
  return /^\s+(?:at \S|from \S+:\d|File "|\.\.\. \d+ )/.test(line);
}

/** Joins the lines of a text into one line, and leaves out the lines of any stack trace. */
export function oneLine(text: string): string {
  if (!/[\r\n]/.test(text)) return text.trim();
  return text
    .split(/[\r\n]+/)
    .filter((line, at) => at === 0 || !isStackFrame(line))
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .join(" ");
}

/**
 * Shortens a long text by cutting out its middle. The end is kept, because an error message often
 * has its cause there.
 */
export function shortened(text: string, maxBytes: number = MAX_JOB_ERROR_BYTES): string {
  if (text.length <= maxBytes && ASCII.test(text)) return text;

  // Encoding to UTF-8 and decoding again also replaces lone surrogates, which Protobuf strings must
  // not have.
  const bytes = encoder.encode(text);
  if (bytes.length <= maxBytes) return decoder.decode(bytes);
  const isInCharacter = (at: number): boolean => ((bytes[at] ?? 0) & 0xc0) === 0x80;
  const kept = Math.max(0, maxBytes - GAP.length);
  let headEnd = Math.ceil(kept / 2);
  let tailStart = bytes.length - Math.floor(kept / 2);
  while (isInCharacter(headEnd)) headEnd--;
  while (isInCharacter(tailStart)) tailStart++;
  const parts = [bytes.subarray(0, headEnd), bytes.subarray(tailStart)];
  return parts.map((part) => decoder.decode(part)).join(GAP);
}

/**
 * Joins messages into a text of at most `maxBytes`. The longest messages are shortened first, so
 * that every message appears.
 */
export function joinedWithin(
  messages: readonly string[],
  separator: string,
  maxBytes: number = MAX_JOB_ERROR_BYTES,
): string {
  if (messages.length === 1) return shortened(messages[0] as string, maxBytes);

  const sizes = messages.map(utf8Length).toSorted((a, b) => a - b);
  let room = maxBytes - separator.length * (messages.length - 1);
  let share = room;
  for (const [at, size] of sizes.entries()) {
    share = Math.floor(room / (sizes.length - at));
    if (size > share) break;
    room -= size;
  }
  return messages.map((text) => shortened(text, share)).join(separator);
}
