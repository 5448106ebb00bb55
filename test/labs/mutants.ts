import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { transformSync } from "esbuild";
import { parseAst, type Vite } from "vitest/node";
import type { Lab } from "../../src/labs/lab.ts";
import type { Mutant } from "../../src/labs/mutant-search.ts";
import { ChangedFile } from "../../scripts/mutate/changes.ts";
import { filledIn, SOLUTIONS } from "./solutions.ts";

type Node = Vite.ESTree.Node;

/** Each operator or name may take the place of another in its group. */
const CONFUSED = [
  "< <= > >= === !==",
  "&& ||",
  "find findLast",
  "findIndex findLastIndex",
  "floor ceil",
  "index term",
  "candidate voter",
  "prevLogIndex prevLogTerm",
  "leaderCommit lastNewIndex",
  "commitIndex lastIndex",
  "baseOffset nextOffset",
  "footerLastIndex nextFirstIndex lastIndexed knownCommit",
  "firstIndex lastIndex",
  "snapshotIndex appliedIndex",
].map((group) => group.split(" "));

/** No loop of a correct solution has this many iterations. */
const MAX_ROUNDS = 10_000;

/** Returns every small change to the two right solutions of a lab: Balsa's own and the tests'. */
export function mutantsOf({ name, file }: Lab): Mutant[] {
  return [withImports(join("src", file)), filledIn(name, SOLUTIONS[name]!)].flatMap((source) => {
    const text = transformSync(source, { loader: "ts" }).code.replaceAll("void 0", "undefined");
    return [...simplified(text), ...confused(text)].map(([title, changed]) => ({
      title: title.replaceAll(/\s+/g, " "),
      compiled: { file: "mutant.js", code: asCommonJs(withBoundedLoops(changed)), map: NO_MAP },
    }));
  });
}

const NO_MAP = JSON.stringify({ version: 3, sources: [], names: [], mappings: "" });

/** A student's file imports nothing, so the text of an imported file becomes a part of it. */
function withImports(path: string): string {
  return readFileSync(path, "utf8").replaceAll(/^import .* "(.*)";/gm, (_, other: string) =>
    withImports(join(dirname(path), other)),
  );
}

function asCommonJs(text: string): string {
  return text.replaceAll(/^export function (\w+)/gm, "module.exports.$1 = $1; function $1");
}

/** Drops conditions and statements, and moves boundaries, as the tool `mutate` does in the core. */
function simplified(text: string): [title: string, text: string][] {
  const file = new ChangedFile("mutant.ts", text);
  const instrumented = file.instrumented(0, "isOn");
  return file.changes.map(({ within, from, to }, number) => [
    `${within}: ${from} => ${to}`,
    `const isOn = (number) => number === ${number};\n${instrumented}`,
  ]);
}

/** Swaps operators and names, and makes numbers wrong by one. */
function confused(text: string): [title: string, text: string][] {
  return nodesOf(parseAst(text)).flatMap((declared) => {
    if (declared.type !== "FunctionDeclaration") return [];
    const nodes = nodesOf(declared.body);
    const bound = nodes.flatMap((node) => (node.type === "ObjectPattern" ? nodesOf(node) : []));
    return nodes.flatMap((node) => {
      if (node.type === "Identifier" && bound.includes(node)) return [];
      const around = nodes.findLast((one) => "operator" in one && contains(one, node)) ?? node;
      return replacementsOf(node, text).map((other): [string, string] => {
        const from = text.slice(around.start, around.end);
        const to = text.slice(around.start, node.start) + other + text.slice(node.end, around.end);
        const changed = text.slice(0, around.start) + to + text.slice(around.end);
        return [`${declared.id?.name}: ${from} => ${to}`, changed];
      });
    });
  });
}

function replacementsOf(node: Node, text: string): string[] {
  if (node.type === "Identifier") return othersOf(node.name);
  if (node.type === "Property" && node.shorthand && node.key.type === "Identifier") {
    const { name } = node.key;
    return othersOf(name).map((other) => `${other}: ${name}`);
  }
  if (node.type === "Literal" && typeof node.value === "number") {
    return [`(${node.value - 1})`, `(${node.value + 1})`];
  }
  if (node.type !== "BinaryExpression" && node.type !== "LogicalExpression") return [];
  const { start, left, operator, end } = node;
  return othersOf(operator).map(
    (other) => text.slice(start, left.end) + text.slice(left.end, end).replace(operator, other),
  );
}

function othersOf(word: string): string[] {
  const groups = CONFUSED.filter((group) => group.includes(word));
  return groups.flat().filter((other) => other !== word);
}

/** Makes an endless loop throw. A time limit would be slow, and would depend on the machine. */
function withBoundedLoops(text: string): string {
  const insertions = nodesOf(parseAst(text)).flatMap((node): [number, string][] => {
    if (node.type !== "ForStatement" && node.type !== "WhileStatement") return [];
    return [
      [node.start, "{ let rounds = 0; "],
      [node.body.start, `{ if (++rounds > ${MAX_ROUNDS}) throw "endless"; `],
      [node.end, "}}"],
    ];
  });
  return insertions
    .sort(([a], [b]) => b - a)
    .reduce((result, [at, added]) => result.slice(0, at) + added + result.slice(at), text);
}

function contains(outer: Node, inner: Node): boolean {
  return outer.start <= inner.start && inner.end <= outer.end;
}

/** Returns all nodes of a syntax tree, each before its children. */
function nodesOf(tree: unknown): Node[] {
  if (typeof tree !== "object" || tree === null) return [];
  const below = Object.values(tree).flatMap(nodesOf);
  return "type" in tree ? [tree as Node, ...below] : below;
}
