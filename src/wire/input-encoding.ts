import { LogError } from "../common/errors.ts";

/** Whether the bytes are the start of a gzip file. */
export function beginsLikeGzip(bytes: Buffer): boolean {
  return bytes.toString("hex", 0, 3) === "1f8b08";
}

/** The same stream, whose first chunk has at least `bytes` bytes, or all that there are. */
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
 * A stream of JSON as UTF-8. It is converted if it begins with the byte order mark of UTF-16, as
 * files do that Windows PowerShell writes.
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
      throw new LogError("INVALID_ARGUMENT", "the input begins as UTF-16, but does not stay so", {
        hint: "it may be cut off, or joined from several files: save it as UTF-8",
      });
    }
  };
}
