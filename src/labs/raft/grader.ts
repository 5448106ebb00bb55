import { type GradingJob, sendVerdict } from "../part-grader.ts";
import { judge } from "./judge.ts";
import type { Part } from "./plan.ts";
import { Program } from "./program.ts";

export function grade({ compiled, part, selection }: GradingJob<Part>): void {
  sendVerdict(() => judge(new Program(compiled), part, selection));
}
