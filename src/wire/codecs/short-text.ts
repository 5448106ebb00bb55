// UTF-8 for the names and values of headers. Most are so short that a call into native code costs
// more than a loop over their characters.

/** Up to this length, a loop measures or writes a text faster than native code. */
const MAX_LOOP_LENGTH = 16;
/** Up to this length, finding a recent text is faster than decoding it again. */
const MAX_RECENT_BYTES = 24;
const HASH_MASK = 0x3ff;

/** Texts that were decoded lately, by the hash of their bytes. The records of a log repeat many. */
const recent = Array.from({ length: HASH_MASK + 1 }, () => "");

/** Returns the same memory as a Buffer. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Decodes like `Buffer.toString`: a byte order mark stays, and invalid bytes become U+FFFD. */
export function readText(bytes: Buffer, from: number, to: number): string {
  if (to === from) return "";
  if (to - from > MAX_RECENT_BYTES) return bytes.toString(undefined, from, to);

  let hash = 0;
  for (let at = from; at < to; at++) hash = (31 * hash + (bytes[at] as number)) & HASH_MASK;
  const text = recent[hash] as string;
  if (isAsciiOf(text, bytes, from, to)) return text;
  return (recent[hash] = bytes.toString(undefined, from, to));
}

function isAsciiOf(text: string, bytes: Buffer, from: number, to: number): boolean {
  if (text.length !== to - from) return false;
  for (let at = from; at < to; at++) {
    const byte = bytes[at] as number;
    if (byte >= 0x80 || byte !== text.charCodeAt(at - from)) return false;
  }
  return true;
}

/** Returns the number of bytes that the text has in UTF-8. */
export function textSize(text: string): number {
  const { length } = text;
  if (length > MAX_LOOP_LENGTH) return Buffer.byteLength(text);
  for (let i = 0; i < length; i++) if (text.charCodeAt(i) >= 0x80) return Buffer.byteLength(text);
  return length;
}

/**
 * Writes the text at `at`, and returns the position after it.
 * @param size the result of {@link textSize}
 */
export function writeText(bytes: Buffer, at: number, text: string, size: number): number {
  if (size > MAX_LOOP_LENGTH || size !== text.length) bytes.write(text, at);
  else for (let i = 0; i < size; i++) bytes[at + i] = text.charCodeAt(i);
  return at + size;
}
