import { type Bound, entriesPerMessageOf, foundersOf, idsOf } from "./bounds.ts";
import type { Move, Violation } from "./search.ts";

/** The moves that lead to a violation, as a file for `test/raft/scenarios`. */
export function scenarioOf(bound: Bound, { last, message }: Violation): string {
  const ids = idsOf(bound);
  const blocks: string[][] = [];
  for (let move: Move | undefined = last; move !== undefined; move = move.previous) {
    const { commands, hops, rest, side } = move;
    const reached = ids.filter((_, at) => (side >> at) % 2 === 1);
    blocks.unshift([...commands.split("\n"), `exchange ${hops} ${reached.join(" ")}`, rest]);
  }
  const founders = `founders=${foundersOf(bound).join()}`;
  const limit = `maxAppendEntriesEntries=${entriesPerMessageOf(bound)}`;
  blocks.unshift([`cluster ${ids.join(" ")} ${founders} ${limit}`, "start", "sync"]);
  const texts = blocks.map(
    (block) => `${block.map((line) => `quiet ${line}\n`).join("")}----\nok\n`,
  );
  return [`# ${message}\n`, ...texts].join("\n");
}
