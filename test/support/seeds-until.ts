import { SEED } from "./seed.ts";

interface SeedRange {
  /** The default is `SEED`, so that `npm run fuzz` tries new seeds. */
  readonly first?: number;
  /** The number of seeds that run in any case. */
  readonly least?: number;
  readonly most: number;
}

/**
 * Yields consecutive seeds until `missing` returns an empty list. Any change of timing changes what
 * a seed does, so a test that needs a certain event must not rely on one seed.
 * @throws Error that names what is still missing after the last seed
 */
export function* seedsUntil(
  missing: () => Iterable<string>,
  { first = SEED, least = 1, most }: SeedRange,
): Iterable<number> {
  for (let count = 1; count <= most; count++) {
    yield first + count - 1;
    if (count >= least && [...missing()].length === 0) return;
  }
  throw new Error(`missing after ${most} seeds from ${first} on: ${[...missing()].join(", ")}`);
}

/** Counts events over many seeds, and compares the counts with those that a test needs. */
export class EventCounts {
  readonly #counts = new Map<string, number>();

  add(what: string, times = 1): void {
    this.#counts.set(what, this.of(what) + times);
  }

  of(what: string): number {
    return this.#counts.get(what) ?? 0;
  }

  /** Lists the events that have not happened more often than their limit. */
  notAbove(limits: Readonly<Record<string, number>>): readonly string[] {
    return Object.entries(limits)
      .filter(([what, limit]) => this.of(what) <= limit)
      .map(([what, limit]) => `${what} (${this.of(what)} times, not more than ${limit})`);
  }
}
