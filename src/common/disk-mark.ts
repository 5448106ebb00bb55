import type { Term } from "./brand.ts";

/** Two numbers on a disk that only grow. If one is smaller than before, the disk has lost state. */
export interface DiskProgress {
  /** The currentTerm in the disk's hard state. */
  readonly term: Term;
  /** How many times a node has started on the disk. */
  readonly incarnation: number;
}

/** What a voter stores about another voter's disk before it counts that voter's messages. */
export interface DiskMark extends DiskProgress {
  readonly diskId: string;
  /** The evidence that the disk has lost state, or undefined if there is none. */
  readonly forgot?: string | undefined;
}

/** Whether a disk with the state `now` has lost state since it had `mark`. */
export function isBehind(now: DiskProgress, mark: DiskProgress): boolean {
  return now.term < mark.term || now.incarnation < mark.incarnation;
}
