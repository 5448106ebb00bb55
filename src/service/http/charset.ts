import { isUtf8 } from "node:buffer";
import { invalid } from "../../common/errors.ts";
import type { Decoder } from "../../common/text-decoder.ts";
import { withHead } from "../../wire/input/input-encoding.ts";
import { HttpError } from "./headers.ts";

/** Text in these character sets is stored as it comes. `file --mime` writes `binary`. */
const UNCHANGED = /^(utf-?8|(us-)?ascii|binary)$/;
const BYTE_ORDER_MARK = /^(efbbbf|fffe|feff)/;
/** `TextDecoder` also accepts EUC-KR, Big5 and Shift_JIS, but changes some of their characters. */
const DECODED_RIGHTLY =
  /^(utf-|iso-8859-|windows-|koi8-|ibm866|macintosh|x-mac-|gb|euc-jp|iso-2022-jp)/;

export interface Charset {
  readonly decoder: Decoder;
  /** Whether the name leaves the order of the bytes open, as `utf-16` does. */
  readonly needsMark: boolean;
}

/**
 * Returns the charset with this name in `Content-Type`, if its text must be converted.
 * @throws HttpError 415
 */
export function charsetNamed(name = "utf-8"): Charset | undefined {
  if (UNCHANGED.test(name)) return undefined;
  try {
    const decoder = new TextDecoder(name, { fatal: true });
    const needsMark = decoder.encoding === "utf-16le" && name !== "utf-16le";
    if (DECODED_RIGHTLY.test(decoder.encoding)) return { decoder, needsMark };
  } catch {
    // The refusal follows.
  }
  throw new HttpError(415, {
    code: "INVALID_ARGUMENT",
    message: `the charset ${JSON.stringify(name)} is not supported`,
    hint: "convert the body to UTF-8; Content-Type: application/octet-stream stores it as it is",
  });
}

/** Whether the text is converted by {@link lineFromLatin1} instead of {@link fromCharset}. */
export function isLatin1({ decoder }: Charset): boolean {
  return decoder.encoding === "windows-1252";
}

/**
 * Converts a line to UTF-8, unless it is UTF-8 already. Some clients declare Latin-1 for all text,
 * and real Latin-1 is hardly ever valid UTF-8. A chunk may end within a letter, but a line cannot.
 */
export function lineFromLatin1(line: Buffer, { decoder }: Charset): Buffer {
  return isUtf8(line) ? line : Buffer.from(decoder.decode(line));
}

/**
 * Converts text to UTF-8. A byte order mark overrules the charset, as it does in browsers.
 * @throws LogError INVALID_ARGUMENT, with the status 415 if a necessary mark is missing
 */
export async function* fromCharset(
  chunks: AsyncIterable<Buffer>,
  { decoder, needsMark }: Charset,
): AsyncGenerator<Buffer> {
  let hasMark: boolean | undefined;
  for await (const chunk of withHead(chunks, 3)) {
    hasMark ??= BYTE_ORDER_MARK.test(chunk.toString("hex", 0, 3));
    if (needsMark && !hasMark && chunk.length > 0) {
      throw new HttpError(415, {
        code: "INVALID_ARGUMENT",
        message: "the body is UTF-16 without a byte order mark, and its charset names no order",
        hint: "write charset=utf-16le or charset=utf-16be",
      });
    }
    yield hasMark ? chunk : converted(decoder, chunk);
  }
  yield converted(decoder);
}

/** Converts the next chunk. A call without a chunk ends the text. */
function converted(decoder: Decoder, chunk?: Buffer): Buffer {
  try {
    return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }));
  } catch {
    throw invalid(
      `the body is not valid ${decoder.encoding}`,
      "correct the charset in Content-Type",
    );
  }
}
