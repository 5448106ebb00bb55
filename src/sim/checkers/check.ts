import type { NodeId } from "../../common/brand.ts";
import type { AppendOperation, ReadOperation, RunRecord } from "../history.ts";

/** A promise that must hold in every run. */
export interface Check {
  /** `F1` to `F5` are the properties of the paper's Figure 3, `K1` to `K34` are others. */
  readonly id: string;
  readonly name: string;
  /** What must hold, as a sentence. */
  readonly sentence: string;
  /** What cannot be checked in this record, one line each. It has not passed. */
  readonly skips: (record: RunRecord) => readonly string[];
  /** A function of the record alone. */
  readonly violations: (record: RunRecord) => readonly Violation[];
}

/** A check with a function that adds its findings. */
interface CheckDefinition extends Omit<Check, "skips" | "violations"> {
  /** As `Check.skips`, with a `false` for each thing that can be checked. */
  readonly skips: (record: RunRecord) => readonly (string | false)[];
  readonly check: (record: RunRecord, found: Findings) => void;
}

export function defineCheck({ id, name, sentence, skips, check }: CheckDefinition): Check {
  const skipped = (record: RunRecord): readonly string[] =>
    skips(record).filter((skip) => skip !== false);
  const violations = (record: RunRecord): readonly Violation[] => {
    const found = new Findings(`${id} ${name}`);
    check(record, found);
    return found.all;
  };
  return { id, name, sentence, skips: skipped, violations };
}

/** Where to look for the cause of a violation. */
export interface ViolationFacts {
  /** The operations that contradict each other, or the log. */
  readonly operations?: readonly (AppendOperation | ReadOperation)[];
  readonly offset?: number;
  readonly index?: number;
  readonly term?: number;
  readonly timeMs?: number;
  readonly nodes?: readonly NodeId[];
}

export interface Violation extends ViolationFacts {
  /** Id and name of the check: `K1 lost`. */
  readonly check: string;
  readonly message: string;
}

/** A log that is wrong everywhere has thousands of violations. */
const MAX_KEPT = 20;

/** The violations that one check has found. */
export class Findings {
  readonly #check: string;
  readonly #kept: Violation[] = [];
  #others = 0;

  constructor(check: string) {
    this.#check = check;
  }

  add(message: string, facts: ViolationFacts = {}): void {
    if (this.#kept.length < MAX_KEPT) this.#kept.push({ check: this.#check, message, ...facts });
    else this.#others++;
  }

  get all(): readonly Violation[] {
    if (this.#others === 0) return this.#kept;
    return [...this.#kept, { check: this.#check, message: `and ${this.#others} more` }];
  }
}
