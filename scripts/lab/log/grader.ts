import { type Order, sendVerdict } from "../part-grader.ts";
import { judge } from "./judge.ts";
import type { Part } from "./steps.ts";

export function grade({ compiled, part, selection }: Order<Part>): void {
  sendVerdict((ran) => judge(compiled, part, selection, ran));
}
