// This file decides for each lab whether the student's code runs or ours.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EXIT, Failure } from "../../cli/failure.ts";
import { packagePath } from "../../server/package-files.ts";
import { compileCopy, translate } from "../compile.ts";
import type { Solutions } from "../host/solutions.ts";
import { grade, type LabInParts } from "../parts.ts";
import type { Compiled } from "../student-code.ts";
import type { WorkingCopy } from "../working-copy.ts";

type Copy = WorkingCopy<LabInParts>;

/** The random runs would take minutes. */
const SCRIPTED_RUNS = { firstSeed: 1, seeds: 0 };

export const LABS = ["raft", "log"] as const;
const OUR_FOLDER = "test/labs/";

export function isOurs({ file }: Compiled): boolean {
  return file.startsWith(OUR_FOLDER);
}

/** Returns a text such as "OUR raft on YOUR log". */
export function authorsOf(solutions: Solutions): string {
  return LABS.map((lab) => `${isOurs(solutions[lab]) ? "OUR" : "YOUR"} ${lab}`).join(" on ");
}

/** Says whose code runs and why. `folder` remembers the code that has passed. */
export async function choose(copy: Copy, isUnchecked: boolean, folder: string): Promise<Compiled> {
  const { name } = copy.lab;
  const { stage, compiled } = await compileCopy(copy);
  if (compiled === undefined) {
    const error = stage.failures[0]?.message ?? "";
    if (isUnchecked) throw new Failure(EXIT.error, "INVALID_ARGUMENT", error);
    if (copy.read() === undefined) return ours(name, "you have not started this lab.");
    return ours(name, `yours does not compile:\n  ${error}`);
  }

  const part = isUnchecked ? undefined : await failingPart(copy, compiled, folder);
  if (part === undefined) {
    console.log(`${name}: YOUR solution runs${isUnchecked ? ", unchecked" : ""}: ${copy.path}`);
    return compiled;
  }

  const lines = [
    `yours does not pass the part ${part} yet.`,
    `To see why: ${copy.command("check", "--part", part)}`,
    `To run yours anyway, add: --unchecked ${name}`,
  ];
  return ours(name, lines.join("\n  "));
}

function ours(name: string, reason: string): Promise<Compiled> {
  console.log(`${name}: OUR solution runs, because ${reason}`);
  const path = `${OUR_FOLDER}${name}/solutions/plain.ts`;
  return translate(path, readFileSync(packagePath(path), "utf8"));
}

async function failingPart(
  { lab }: Copy,
  compiled: Compiled,
  folder: string,
): Promise<string | undefined> {
  const passed = join(folder, `${lab.name}.passed`);
  if (existsSync(passed) && readFileSync(passed, "utf8") === compiled.code) return undefined;
  console.log(`${lab.name}: the judge plays its scripted runs with your file …`);
  // The host never calls `compact`.
  for (const part of Object.keys(lab.scenarios).filter((name) => name !== "compaction")) {
    const { stage } = await grade(lab, { compiled, part, selection: SCRIPTED_RUNS });
    if (stage.status !== "passed") return part;
  }
  writeFileSync(passed, compiled.code);
  return undefined;
}
