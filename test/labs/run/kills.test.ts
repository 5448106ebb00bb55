import { expect, it } from "vitest";
import { problemsOf } from "../../../src/labs/run/kills.ts";

const DIFFERENT = "The nodes have not applied the same commands in the same order.";

it.each([
  ["axb", "axb", []],
  ["ab", "a", ['n2 has LOST 1 of 2 acknowledged commands, first "b".', DIFFERENT]],
  ["aba", "ab", ["n1 has applied a command twice.", DIFFERENT]],
  ["ab", "ba", [DIFFERENT]],
])("compares the acknowledged commands a and b with %s and %s", (n1, n2, problems) => {
  const lists = new Map(Object.entries({ n1: [...n1], n2: [...n2] }));
  expect(problemsOf(["a", "b"], lists)).toEqual(problems);
});
