// This program runs a student's Raft in a process of its own, which may run out of memory.
import { writeFileSync } from "node:fs";
import type { Compiled } from "../student-code.ts";
import { judge, type Selection, type Verdict } from "./judge.ts";
import type { Part } from "./plan.ts";
import { Program } from "./program.ts";

export interface Order {
  readonly compiled: Compiled;
  readonly part: Part;
  readonly selection: Selection;
}

/** A message to the parent process. The type `ran` only shows that the grader does not hang. */
export type GraderMessage = { readonly type: "ran" } | ({ readonly type: "verdict" } & Verdict);

export function grade({ compiled, part, selection }: Order): void {
  const send = (message: GraderMessage): void => writeFileSync(1, `${JSON.stringify(message)}\n`);
  const verdict = judge(new Program(compiled), part, selection, () => send({ type: "ran" }));
  send({ type: "verdict", ...verdict });
}
