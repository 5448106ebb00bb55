import { write } from "./output.ts";
import { printableLines } from "../../common/text/printable.ts";

const CLEAR_LINE_END = "\u001B[K";
const CLEAR_BELOW = "\u001B[J";
const CLEAR_ALL = "\u001B[H\u001B[2J";

/**
 * Shows a changing text. A terminal redraws it in place, and other outputs get each version in
 * turn.
 */
export class Screen {
  readonly #stream: NodeJS.WriteStream;
  #lines = 0;
  /** The terminal's columns and rows at the last drawing. */
  #size = "";

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
  }

  async draw(page: string): Promise<void> {
    const text = printableLines(page);
    if (this.#stream.isTTY !== true) return write(`${this.#lines++ === 0 ? "" : "\n"}${text}`);

    // A terminal of unknown size reports 0.
    const columns = this.#stream.columns || 80;
    const rows = this.#stream.rows || 24;
    // A wrapped line, or a text higher than the terminal, could not be redrawn in place.
    const lines = text
      .trimEnd()
      .split("\n")
      .slice(0, Math.max(1, rows - 1))
      .map((line) => cut(line, columns));

    const size = `${columns}x${rows}`;
    // A terminal of another size may have wrapped the old lines, so their number is unknown.
    let begin = this.#lines === 0 ? "" : `\u001B[${this.#lines}A\r`;
    if (this.#lines > 0 && size !== this.#size) begin = CLEAR_ALL;
    this.#size = size;
    this.#lines = lines.length;

    // Each line is cleared before it is drawn. After a full line, clearing would delete the last
    // character.
    const drawn = lines.map((line) => `${CLEAR_LINE_END}${line}\n`).join("");
    await write(`${begin}${drawn}${CLEAR_BELOW}`);
  }
}

function cut(line: string, columns: number): string {
  return [...line].slice(0, columns).join("");
}
