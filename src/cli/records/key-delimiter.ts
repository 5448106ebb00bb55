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

  /** Names a quote with which a table encloses a cell, if the row seems to have one. */
  quoteIn(key: Buffer, value: Buffer): string | undefined {
    if (key[0] !== QUOTE && !value.includes(QUOTE)) return undefined;
    const delimiter = this.#bytes.toString();
    if (!/^[\t,;]$/.test(delimiter)) return undefined;

    // The quotes of a table's cell are no data, but those of JSON are. JSON never doubles a quote.
    const cells = value.toString("latin1");
    const isQuoted = key[0] === QUOTE || (value[0] === QUOTE && /[^\\]""./s.test(cells));
    if (isQuoted) return "a cell in quotes";
    return endsInQuotes(cells, delimiter) && !isJson(cells) ? "an open quote" : undefined;
  }
}

/** Whether a cell begins with a quote that the line does not close. */
function endsInQuotes(cells: string, delimiter: string): boolean {
  const parts = `${delimiter}${cells}`.replaceAll('""', "").split('"');
  return parts.length % 2 === 0 && parts.at(-2)?.endsWith(delimiter) === true;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
