import { unescaped } from "./record-text.ts";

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

  #isLiteralFirst(line: Buffer): boolean | undefined {
    const [literalAt, otherAt] = [line.indexOf(this.#literal), line.indexOf(this.#unescaped)];
    if (literalAt === -1) return otherAt === -1 ? undefined : false;
    if (otherAt === -1) return true;

    this.#onDoubt(literalAt <= otherAt);
    return literalAt <= otherAt;
  }
}
