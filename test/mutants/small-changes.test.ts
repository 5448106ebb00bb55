import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { ChangedFile, nameOf } from "../../scripts/mutate/changes.ts";
import { equivalentChanges } from "../../scripts/mutate/equivalent.ts";
import { changesOf, numbered } from "../../scripts/mutate/plan.ts";

function changesIn(text: string): readonly string[] {
  return new ChangedFile("a.ts", text).changes.map(({ from, to }) => `${from} => ${to}`);
}

describe("the small changes of a file", () => {
  it("are those to conditions, operators, calls and constants", () => {
    expect(
      changesIn("function f(a: number) { if (a < 1) g(a + 1); return [true, next(a)]; }"),
    ).toEqual([
      "a < 1 => true",
      "a < 1 => false",
      "a < 1 => a <= 1",
      "g(a + 1) => nothing",
      "a + 1 => a - 1",
      "[true, next(a)] => [next(a)]",
      "[true, next(a)] => [true]",
      "true => false",
      "next(a) => a",
    ]);
  });

  it("leave out assertions, errors, empty texts, and code that runs at the start", () => {
    expect(
      changesIn(
        `const a = 1 < 2;
         function f() { assert(a, "b"); throw new Error(a ? "b" : "c"); return ""; }`,
      ),
    ).toEqual([]);
  });

  it("leave out a condition that only guards an error, with or without braces", () => {
    expect(changesIn("function f() { if (a) throw b; if (c) { throw d; } }")).toEqual([]);
  });

  it("are all in one text, which behaves as before until one is switched on", () => {
    const text = "function f(a, b) { return a < b && b < 10 ? a + b : Math.min(a, b); }";
    const file = new ChangedFile("a.ts", text);
    const resultWith = (change: number): unknown =>
      runInNewContext(`${file.instrumented(1, "isOn")} f(1, 2)`, {
        isOn: (number: number) => number === change,
      });
    expect(resultWith(0)).toBe(3);
    expect(file.changes.map(({ to }, at) => [to, resultWith(at + 1)])).toEqual([
      ["true", 3],
      ["false", 1],
      ["true", 3],
      ["a <= b", 3],
      ["true", 3],
      ["b <= 10", 3],
      ["a - b", -1],
      ["Math.max(a, b)", 3],
    ]);
  });
});

describe("the list of equivalent changes", () => {
  it("names only changes that the source has, each once", () => {
    const listed = equivalentChanges();
    const files = new Set(listed.map((name) => name.split(" ", 1).join()));
    const possible = new Set(changesOf(numbered([...files])).map(nameOf));
    expect(listed.filter((name) => !possible.has(name))).toEqual([]);
    expect(new Set(listed).size).toBe(listed.length);
  });
});
