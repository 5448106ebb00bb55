import type { SimulationEvent } from "../../src/sim/cluster/simulation.ts";

/** What a missing value leaves in a text. */
export const HOLE = /\bundefined\b|\bNaN\b|\[object |Invalid Date|[ =]\?(?!\w)/;

/** Finds holes inside the facts of events, such as their reasons, which no type can rule out. */
export function holesIn(events: readonly SimulationEvent[]): readonly string[] {
  const hasHole = (fact: unknown): boolean =>
    typeof fact === "string" ? HOLE.test(fact) : Number.isNaN(fact);
  return events
    .filter(({ facts = {} }) => Object.values(facts).some(hasHole))
    .map((event) => JSON.stringify(event));
}
