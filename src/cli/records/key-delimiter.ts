import { unescaped } from "./record-text.ts";

const QUOTE = 0x22;

/**
 * Finds the end of a line's key. A delimiter such as `\t` means a tab, but earlier releases took it
 * literally, and their input must still be split. The form that comes first in the input counts.
 */
export class KeyDelimiter {
  readonly #literal: Buffer;
  readonly #unescaped: Buffer;
  readonly #onDoubt: (isLiteral: boolean) => void;
  #isLiteral: boolean | undefined;

  /** @param onDoubt is called if the line that decides has both forms */
  constructor(text: string, onDoubt: (isLiteral: boolean) => void) {
    this.#literal = Buffer.from(text);
    this.#unescaped = unescaped(text);
    this.#onDoubt = onDoubt;
    if (this.#literal.equals(this.#unescaped)) this.#isLiteral = true;
  }

  /** Returns undefined for a line without the delimiter. */
  split(line: Buffer): { readonly key: Buffer; readonly value: Buffer } | undefined {
    this.#isLiteral ??= this.#isLiteralFirst(line);
    const form =
      this.#isLiteral === false && line.includes(this.#unescaped) ? this.#unescaped : this.#literal;

    const at = line.indexOf(form);
    if (at === -1) return undefined;
    return { key: line.subarray(0, at), value: line.subarray(at + form.length) };
  }

  /** Whether a line has only blanks and delimiters, as the empty row of a spreadsheet does. */
  isBlankRow(line: Buffer): boolean {
    const [first = 0] = line;
    if (first > 0x20 && first !== this.#unescaped[0]) return false;
    const rest = line.toString("latin1").replaceAll(this.#unescaped.toString("latin1"), "");
    return /^[ \t]*$/.test(rest);
  }

  /** Says why a row of text cannot be stored as it was meant, if there is a reason. */
  faultOf(key: Buffer, value: Buffer): string | undefined {
    if (key.includes(0)) return "has zero bytes in its key, as UTF-16 has";
    if (key[0] !== QUOTE && value[0] !== QUOTE) return undefined;
    // The quotes of a table's cell are no data, but those of JSON are. JSON never doubles a quote.
    const isTable = /^[\t,;]$/.test(this.#unescaped.toString());
    const isQuoted = key[0] === QUOTE || /[^\\]""./s.test(value.toString("latin1"));
    return isTable && isQuoted ? "has a cell in quotes: save the table without them" : undefined;
  }

  #isLiteralFirst(line: Buffer): boolean | undefined {
    const [literalAt, otherAt] = [line.indexOf(this.#literal), line.indexOf(this.#unescaped)];
    if (literalAt === -1) return otherAt === -1 ? undefined : false;
    if (otherAt === -1) return true;

    this.#onDoubt(literalAt <= otherAt);
    return literalAt <= otherAt;
  }
}
