import { readFileSync } from "node:fs";

/** Each key is a piece of a solution, and its value takes its place. Line breaks are spaces. */
export type Edits = Readonly<Record<string, string>>;

/** Returns a solution as a student's file, which has the types in it and imports nothing. */
export function solutionOf(lab: string, entryComment: string, name: string, edits: Edits): string {
  const starter = readFileSync(`src/labs/${lab}/starter.ts`, "utf8");
  const types = starter.slice(0, starter.indexOf(entryComment));
  let text = readFileSync(`test/labs/${lab}/solutions/${name}.ts`, "utf8");
  for (const [right, wrong] of Object.entries(edits)) {
    const pattern = right.replaceAll(/[^\w ]/g, "\\$&").replaceAll(" ", "\\s+");
    const pieces = text.split(new RegExp(pattern));
    if (pieces.length !== 2) throw new Error(`${name} has "${right}" ${pieces.length - 1} times`);
    text = pieces.join(wrong);
  }
  text = text.replace(/^declare module .*([^]*?)^}/m, (_, fields: string) =>
    fields.replaceAll("interface", "export interface"),
  );
  return text.replace(/^import type [^;]*;/m, () => types);
}
