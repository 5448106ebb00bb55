/** `npm run tool -- search [--small] [--planted] [--only TEXT] [--states N]` */
import { parseArgs } from "node:util";
import { CORE_BUGS, type PlantedBug } from "../support/planted-bugs.ts";
import { type Bound, BOUNDS, SMALL_BOUNDS } from "./bounds.ts";
import { scenarioOf } from "./counterexample.ts";
import { boundFor, keyOf, OUT_OF_REACH } from "./coverage.ts";
import { loadSearch } from "./load.ts";

const { values: flags } = parseArgs({
  options: {
    small: { type: "boolean", default: false },
    planted: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    states: { type: "string", default: "Infinity" },
  },
});
const maxStates = Number(flags.states);
if (!(maxStates > 0)) throw new Error(`--states needs a positive number, not ${flags.states}`);

function chosen<One>(all: readonly One[], nameOf: (one: One) => string): readonly One[] {
  const some = all.filter((one) => nameOf(one).includes(flags.only));
  if (some.length > 0) return some;
  throw new Error(`--only ${flags.only} matches none of these:\n${all.map(nameOf).join("\n")}`);
}

/** Only a counterexample goes to stdout, so that it can be saved as a scenario. */
async function searchCore(bounds: readonly Bound[]): Promise<void> {
  const Search = await loadSearch();
  for (const bound of bounds) {
    const result = new Search(bound, { checked: true, maxStates }).run();
    const { depth, isComplete, nodeStates, states, violation } = result;
    const verdict = violation?.message ?? (isComplete ? "safe" : "not finished");
    console.error(
      `${bound.name}: ${verdict} (${states} states, ${nodeStates} of nodes, depth ${depth})`,
    );
    if (violation === undefined) continue;
    process.stdout.write(scenarioOf(bound, violation));
    process.exitCode = 10;
    return;
  }
}

/** A bug that is not listed yet is tried in each small bound. */
async function findingOf(bug: PlantedBug): Promise<string | undefined> {
  const Search = await loadSearch(bug.edits);
  const named = boundFor(bug);
  for (const bound of named === undefined ? SMALL_BOUNDS : [named]) {
    const { states, violation } = new Search(bound, { checked: true, maxStates }).run();
    if (violation !== undefined) return `${violation.message} (${bound.name}, ${states} states)`;
  }
  return undefined;
}

async function searchPlanted(bugs: readonly PlantedBug[]): Promise<void> {
  let found = 0;
  for (const bug of bugs) {
    const reason = OUT_OF_REACH[keyOf(bug)];
    const finding = reason === undefined ? await findingOf(bug) : undefined;
    if (finding !== undefined) found++;
    else if (reason === undefined) process.exitCode = 1;
    console.log(`${bug.title}\n    ${finding ?? reason ?? "not found"}`);
  }
  console.log(`The search found ${found} of ${bugs.length} bugs.`);
}

if (flags.planted) await searchPlanted(chosen(CORE_BUGS, ({ title }) => title));
else await searchCore(chosen(flags.small ? SMALL_BOUNDS : BOUNDS, ({ name }) => name));
