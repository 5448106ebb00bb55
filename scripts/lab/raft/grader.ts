import { type Order, sendVerdict } from "../part-grader.ts";
import { judge } from "./judge.ts";
import type { Part } from "./plan.ts";
import { Program } from "./program.ts";

export function grade({ compiled, part, selection }: Order<Part>): void {
  sendVerdict((ran) => judge(new Program(compiled), part, selection, ran));
}
