import { type GradingJob, sendVerdict } from "../part-grader.ts";
import { judge } from "./judge.ts";
import type { Part } from "./steps.ts";

export function grade({ compiled, part, selection }: GradingJob<Part>): void {
  sendVerdict(() => judge(compiled, part, selection));
}
