import { unescaped } from "./record-text.ts";

const QUOTE = 0x22;

/** Finds the end of a line's key. An escape in the delimiter, such as `\t`, means its byte. */
export class KeyDelimiter {
  readonly #bytes: Buffer;

  constructor(text: string) {
    this.#bytes = unescaped(text);
  }

  /** Returns undefined for a line without the delimiter. */
  split(line: Buffer): { readonly key: Buffer; readonly value: Buffer } | undefined {
    const at = line.indexOf(this.#bytes);
    if (at === -1) return undefined;
    return { key: line.subarray(0, at), value: line.subarray(at + this.#bytes.length) };
  }

  /** Whether a line has only blanks and delimiters, as the empty row of a spreadsheet does. */
  isBlankRow(line: Buffer): boolean {
    const [first = 0] = line;
    if (first > 0x20 && first !== this.#bytes[0]) return false;
    const rest = line.toString("latin1").replaceAll(this.#bytes.toString("latin1"), "");
    return /^[ \t]*$/.test(rest);
  }

  /** Says why a row of text cannot be stored as it was meant, if there is a reason. */
  faultOf(key: Buffer, value: Buffer): string | undefined {
    if (key.includes(0)) return "has zero bytes in its key, as UTF-16 has";
    if (key[0] !== QUOTE && value[0] !== QUOTE) return undefined;
    // The quotes of a table's cell are no data, but those of JSON are. JSON never doubles a quote.
    const isTable = /^[\t,;]$/.test(this.#bytes.toString());
    const isQuoted = key[0] === QUOTE || /[^\\]""./s.test(value.toString("latin1"));
    return isTable && isQuoted ? "has a cell in quotes: save the table without them" : undefined;
  }
}
