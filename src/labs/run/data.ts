// This file decides with which data the nodes start. Only --fresh deletes any.
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Solutions } from "../host/solutions.ts";
import { authorsOf, LABS } from "./choose.ts";

/** Hands the code to the nodes, and returns what the student should know about their data. */
export function install(folder: string, solutions: Solutions, isFresh: boolean): string[] {
  const [file, data] = [join(folder, "solutions.json"), join(folder, "data")];
  const old = existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Solutions) : undefined;
  const asideOf = (code: Solutions): string =>
    `${data}-of-${authorsOf(code).toLowerCase().replaceAll(" ", "-")}`;
  const notes: string[] = [];

  // A solution need not read the files of another author, so each pair has data of its own.
  if (old !== undefined && authorsOf(old) !== authorsOf(solutions) && existsSync(data)) {
    renameSync(data, asideOf(old));
    notes.push(`The data of ${authorsOf(old)} waits for that code in ${asideOf(old)}`);
  }
  writeFileSync(file, JSON.stringify(solutions));
  if (!existsSync(data) && existsSync(asideOf(solutions))) renameSync(asideOf(solutions), data);

  if (isFresh) rmSync(data, { recursive: true, force: true });
  if (!existsSync(data)) return notes;

  notes.push("The nodes start with the data of the last run.");
  if (LABS.every((lab) => old?.[lab].code === solutions[lab].code)) return notes;

  // Code with another format might take the files for torn, and cut them.
  let number = 1;
  while (existsSync(`${data}-copy-${number}`)) number++;
  cpSync(data, `${data}-copy-${number}`, { recursive: true });
  return [
    ...notes,
    `The code has changed, so a copy of that data is in ${data}-copy-${number}`,
    "If your code now stores another format, add --fresh, which starts without data.",
  ];
}
