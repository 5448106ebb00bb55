import { describe, expect, it } from "vitest";
import { assert } from "../../src/common/assert.ts";
import type { Raft } from "../../src/raft/index.ts";
import { parseScenario } from "../support/datadriven.ts";
import { type Bound, SMALL_BOUNDS } from "./search/bounds.ts";
import { scenarioOf } from "./search/counterexample.ts";
import { loadSearch } from "./search/load.ts";
import { mutant, newDiskDenies } from "./support/planted-bugs.ts";
import { plantedCore } from "./support/planted-core.ts";
import { Scenario } from "./support/scenario.ts";

function boundOf(name: string): Bound {
  const bound = SMALL_BOUNDS.find((one) => one.name === name);
  assert(bound !== undefined, `there is a bound named ${name}`);
  return bound;
}

function play(text: string, RaftClass: typeof Raft): void {
  const { interpret } = new Scenario({ RaftClass, checked: false });
  for (const block of parseScenario(text))
    if (block.type === "commands") for (const command of block.commands) interpret(command);
}

const Search = await loadSearch();

describe("the exhaustive search", () => {
  it.each(SMALL_BOUNDS)("finds no violation within the bound $name", (bound) => {
    const { isComplete, states, violation } = new Search(bound, { checked: true }).run();
    if (violation !== undefined) throw new Error(scenarioOf(bound, violation));
    expect(isComplete).toBe(true);
    expect(states).toBeGreaterThan(5_000);
  });

  it("says that it is not complete if it gives up", () => {
    const result = new Search(boundOf("crashes"), { checked: true, maxStates: 100 }).run();
    expect(result).toMatchObject({ isComplete: false, violation: undefined });
  });

  it.each([
    { ...newDiskDenies, bound: boundOf("disks") },
    { ...mutant("vote-by-log-length"), bound: boundOf("elections") },
    { ...mutant("sent-counts-as-stored"), bound: boundOf("crashes") },
    { ...mutant("corrupt-entry-truncated-early"), bound: boundOf("snapshots") },
  ])("finds $title, and prints a scenario that shows it", async ({ bound, edits }) => {
    const Planted = await loadSearch(edits);
    const { violation } = new Planted(bound, { checked: false }).run();
    assert(violation !== undefined, "the search finds the bug");
    const [property] = violation.message.split(":");
    expect(property).toMatch(/Durability|Leader Completeness|State Machine Safety/);
    const RaftClass = await plantedCore(edits);
    expect(() => play(scenarioOf(bound, violation), RaftClass)).toThrow(`${property}:`);
  });
});
