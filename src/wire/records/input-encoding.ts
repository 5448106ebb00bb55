import { isUtf8 } from "node:buffer";
import { LogError } from "../../common/errors.ts";

/** Whether the bytes are the start of a gzip file. */
export function beginsLikeGzip(bytes: Buffer): boolean {
  return bytes.toString("hex", 0, 3) === "1f8b08";
}

/**
 * Joins the first chunks of a stream until they have at least `bytes` bytes, or the stream ends.
 */
export async function* withHead(
  chunks: AsyncIterable<Buffer>,
  bytes: number,
): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const joined: Buffer = head === undefined ? chunk : Buffer.concat([head, chunk]);
    head = head !== undefined && joined.length < bytes ? joined : undefined;
    if (head === undefined) yield joined;
  }
  if (head !== undefined) yield head;
}

const UTF16_MARKS: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" };

/**
 * Yields a stream of JSON as UTF-8. The stream is converted if it begins with the byte order mark
 * of UTF-16, as files written by Windows PowerShell do.
 * @throws LogError INVALID_ARGUMENT
 */
export async function* asUtf8(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let convert: ((chunk?: Buffer) => Buffer) | undefined;
  let isFirst = true;
  for await (const chunk of withHead(chunks, 2)) {
    const encoding = isFirst ? UTF16_MARKS[chunk.toString("hex", 0, 2)] : undefined;
    isFirst = false;
    if (encoding !== undefined) convert = converterFrom(encoding);
    yield convert === undefined ? chunk : convert(chunk);
  }
  if (convert !== undefined) yield convert();
}

/** Converts one chunk after the other; a call without a chunk ends the stream. */
function converterFrom(encoding: string): (chunk?: Buffer) => Buffer {
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (chunk) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch {
      throw new LogError("INVALID_ARGUMENT", "the input begins as UTF-16, but becomes invalid", {
        hint: "it may be cut off, or joined from several files: save it as UTF-8",
      });
    }
  };
}

const CARRIAGE_RETURN = 0x0d;
const STORED = "it is stored byte for byte; to store plain text, pipe the input through";

/**
 * Detects the bytes that editors and Windows add to a text, in input that is stored byte for byte.
 * They cause trouble: an invisible byte makes a different key, and splitting UTF-16 into lines cuts
 * characters in two.
 */
export class TextMarks {
  readonly #isSplit: boolean;
  #pieces = 0;
  /** What the first piece shows the input to be: `text`, `binary`, `gzip`, or a kind of UTF-16. */
  #kind = "text";
  #byteOrderMark: "first" | "later" | undefined;
  #hasReturns = false;
  /** The first piece has a `\r` with other text after it, and no newline. */
  #hasInnerReturn = false;

  /** @param input `whole` if all of the input is one value, and so one piece */
  constructor(input: "lines" | "whole" = "lines") {
    this.#isSplit = input === "lines";
  }

  /** Takes each line without its newline, before a key is split off. */
  note(piece: Buffer): void {
    if (this.#pieces++ === 0) this.#noteFirst(piece);
    else if (hasUtf8Mark(piece)) this.#byteOrderMark = "later";
    if (!this.#hasReturns && piece[piece.length - 1] === CARRIAGE_RETURN) {
      this.#hasReturns = isText(piece);
    }
  }

  /** Names what was found and a command that removes it; undefined for plain text and binary. */
  get warning(): string | undefined {
    const found = this.#findings();
    if (found.length === 0) return undefined;
    const what = found.map(([finding]) => finding).join(" and ");
    return `the input ${what}; ${STORED}: ${found.map(([, filter]) => filter).join(" | ")}`;
  }

  #noteFirst(piece: Buffer): void {
    const utf16 = utf16Of(piece);
    if (beginsLikeGzip(piece)) this.#kind = "gzip";
    else this.#kind = utf16 ?? (piece.includes(0) ? "binary" : "text");
    if (hasUtf8Mark(piece)) this.#byteOrderMark = "first";
    const at = piece.indexOf(CARRIAGE_RETURN);
    if (at === -1 || (utf16 === undefined && !isText(piece))) return;
    if (utf16 !== undefined || piece.includes("\r\n")) this.#hasReturns = true;
    else this.#hasInnerReturn = at < piece.length - 1;
  }

  #findings(): (readonly [finding: string, filter: string])[] {
    const kind = this.#kind;
    if (kind === "gzip" && this.#isSplit) return [["is compressed with gzip", "gunzip"]];
    if (kind === "gzip" || kind === "binary") return [];

    const found: (readonly [string, string])[] = [];
    if (kind !== "text") found.push(["is UTF-16", `iconv -f ${kind} -t UTF-8`]);
    else if (this.#byteOrderMark === "first") {
      found.push(["begins with a byte order mark", "tail -c +4"]);
    } else if (this.#byteOrderMark === "later") {
      found.push(["has byte order marks", String.raw`sed "s/^$(printf '\357\273\277')//"`]);
    }

    if (this.#hasInnerReturn && this.#pieces === 1) {
      found.push([String.raw`ends its lines with \r alone`, String.raw`tr '\r' '\n'`]);
    } else if (this.#hasReturns) {
      found.push([String.raw`has \r at the end of lines`, String.raw`tr -d '\r'`]);
    }
    return found;
  }
}

function hasUtf8Mark(bytes: Buffer): boolean {
  return bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf;
}

/** Whether the bytes are text in UTF-8, or have no control characters, as text in Latin-1. */
function isText(bytes: Buffer): boolean {
  return isUtf8(bytes) ? !bytes.includes(0) : bytes.every((byte) => byte >= 0x20 || isBlank(byte));
}

function isBlank(byte: number): boolean {
  return byte === 0x09 || byte === 0x0a || byte === CARRIAGE_RETURN;
}

/** The name that iconv has for the encoding, if the bytes begin like UTF-16. */
function utf16Of(bytes: Buffer): string | undefined {
  const head = bytes.toString("latin1", 0, 16);
  if (bytes.toString("hex", 0, 2) in UTF16_MARKS) return "UTF-16";
  const zeros = head.replaceAll(/[\t\r\n -~]/g, "a").replaceAll("\0", "0");
  if (/^(a0){3,}a?$/.test(zeros)) return "UTF-16LE";
  return /^(0a){3,}0?$/.test(zeros) ? "UTF-16BE" : undefined;
}
