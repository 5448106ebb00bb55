import { countHolding } from "../common/binary-search.ts";

/** More than a full buffer holds. A program that ignores its errors must not fill the memory. */
const MAX_SEQUENCES = 1 << 20;

/** The sequences of numbered appends that failed, and that the program has not repeated yet. */
export class FailedSequences {
  /** In rising order. */
  #sequences: number[] = [];
  /** Position of the lowest one: shifting the array would cost by its length. */
  #head = 0;

  get lowest(): number | undefined {
    return this.#sequences[this.#head];
  }

  add(sequence: number): void {
    if (this.#head > 0) this.#sequences = this.#sequences.slice(this.#head);
    this.#head = 0;
    const all = this.#sequences;
    const at = countHolding(all.length, (i) => (all[i] as number) < sequence);
    if (all[at] !== sequence) all.splice(at, 0, sequence);
    if (all.length > MAX_SEQUENCES) all.pop();
  }

  /** The program has repeated all that are below `end`. */
  repeated(end: number): void {
    while ((this.lowest ?? end) < end) this.#head++;
  }
}
