import { type Bound, type Kind, KINDS } from "./bounds.ts";

/** How often each kind may still happen. States with equal budgets share one object. */
export class Budget {
  readonly #left: readonly number[];
  readonly #allowed: ReadonlySet<Kind>;
  readonly #all: Map<string, Budget>;
  readonly #after = new Map<Kind, Budget>();

  static of({ budget }: Bound): Budget {
    return new Budget(
      KINDS.map((kind) => budget[kind] ?? 0),
      new Map(),
    );
  }

  private constructor(left: readonly number[], all: Map<string, Budget>) {
    this.#left = left;
    this.#allowed = new Set(KINDS.filter((_, at) => (left[at] ?? 0) > 0));
    this.#all = all.set(left.join(), this);
  }

  allows(kind: Kind): boolean {
    return this.#allowed.has(kind);
  }

  spend(kind: Kind): Budget {
    const known = this.#after.get(kind);
    if (known !== undefined) return known;
    const left = this.#left.map((count, at) => (KINDS[at] === kind ? count - 1 : count));
    const after = this.#all.get(left.join()) ?? new Budget(left, this.#all);
    this.#after.set(kind, after);
    return after;
  }

  covers(other: Budget): boolean {
    return this === other || this.#left.every((count, at) => count >= (other.#left[at] ?? 0));
  }
}
