import { isAscii, isUtf8 } from "node:buffer";
import { invalid } from "../../common/errors.ts";
import type { Decoder } from "../../common/text-decoder.ts";
import { withHead } from "../../input/input-encoding.ts";
import { HttpError } from "./headers.ts";

/** Text in these character sets is stored as it comes. `file --mime` writes `binary`. */
const UNCHANGED = /^(utf-?8|(us-)?ascii|binary)$/;
const BYTE_ORDER_MARK = /^(efbbbf|fffe|feff)/;

/**
 * Returns the decoder for text whose `Content-Type` has this charset, if the text needs one.
 * @throws HttpError 415
 */
export function decoderOfCharset(charset = "utf-8"): Decoder | undefined {
  if (UNCHANGED.test(charset)) return undefined;
  try {
    return new TextDecoder(charset, { fatal: true });
  } catch {
    throw new HttpError(415, {
      code: "INVALID_ARGUMENT",
      message: `the charset ${JSON.stringify(charset)} is not known`,
      hint: "convert the body to UTF-8; Content-Type: application/octet-stream stores it as it is",
    });
  }
}

/**
 * Converts text to UTF-8. A byte order mark overrules the charset, as it does in browsers.
 * @throws LogError INVALID_ARGUMENT
 */
export async function* fromCharset(
  chunks: AsyncIterable<Buffer>,
  decoder: Decoder,
): AsyncGenerator<Buffer> {
  let hasMark: boolean | undefined;
  for await (const chunk of withHead(chunks, 3)) {
    hasMark ??= BYTE_ORDER_MARK.test(chunk.toString("hex", 0, 3));
    yield hasMark ? chunk : converted(decoder, chunk);
  }
  yield converted(decoder);
}

/** Converts the next chunk. A call without a chunk ends the text. */
function converted(decoder: Decoder, chunk?: Buffer): Buffer {
  const hint = "correct the charset in Content-Type";
  // Some clients declare Latin-1 for all text. Every byte is valid in it, so nothing would fail.
  if (decoder.encoding === "windows-1252" && chunk && !isAscii(chunk) && isUtf8(chunk)) {
    throw invalid("the body is UTF-8, but its Content-Type says Latin-1", hint);
  }

  try {
    return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }));
  } catch {
    throw invalid(`the body is not valid ${decoder.encoding}`, hint);
  }
}
