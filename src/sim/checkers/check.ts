import type { NodeId } from "../../common/brand.ts";
import type { LogId } from "../../common/log-id.ts";
import type { AppendOperation, ReadOperation, RunRecord } from "../observations/history.ts";

/** A promise that must hold in every run. */
export interface Check {
  /** What people see: `dirty-read`. */
  readonly name: string;
  /** What programs find under `check` in JSON: `K9 dirty read`. It never changes. */
  readonly id: string;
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
    const found = new Findings({ check: id, name });
    check(record, found);
    return found.all;
  };
  return { id, name, sentence, skips: skipped, violations };
}

/** Where to look for the cause of a violation. */
export interface ViolationFacts {
  /** Absent: the default log, or the cluster. */
  readonly logId?: LogId;
  /** The operations that contradict each other, or the log. */
  readonly operations?: readonly (AppendOperation | ReadOperation)[];
  readonly offset?: number;
  readonly index?: number;
  readonly term?: number;
  readonly timeMs?: number;
  readonly nodes?: readonly NodeId[];
}

/** Which check a result comes from. */
export interface CheckLabel {
  /** `Check.id`, for programs. */
  readonly check: string;
  /** `Check.name`, for people. */
  readonly name: string;
}

export interface Violation extends CheckLabel, ViolationFacts {
  readonly message: string;
}

/** A log that is wrong everywhere has thousands of violations. */
const MAX_KEPT = 20;

/** The violations that one check has found. */
export class Findings {
  readonly #label: CheckLabel;
  readonly #kept: Violation[] = [];
  #others = 0;

  constructor(label: CheckLabel) {
    this.#label = label;
  }

  add(message: string, facts: ViolationFacts = {}): void {
    if (this.#kept.length < MAX_KEPT) this.#kept.push({ ...this.#label, message, ...facts });
    else this.#others++;
  }

  get all(): readonly Violation[] {
    if (this.#others === 0) return this.#kept;
    return [...this.#kept, { ...this.#label, message: `and ${this.#others} more` }];
  }
}
