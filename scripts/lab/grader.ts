/*
 * The program that runs a student's code. `start-grader.ts` bundles it with the production code,
 * and reads its messages from standard output.
 */
import { writeFileSync } from "node:fs";
import type { SceneRecord } from "#dist/common/scene.js";
import { findLab } from "./all-labs.ts";
import { type BrokenRule, ClusterRun, type WrongCall } from "./cluster-run.ts";
import { judgeExamples, type JudgedExamples } from "./examples.ts";
import type { Lab } from "./lab.ts";
import { type Compiled, StudentCode } from "./student-code.ts";

export interface Order {
  readonly lab: string;
  readonly compiled: Compiled;
  readonly seeds: readonly number[];
  /** They follow if examples fail. */
  readonly spareSeeds: readonly number[];
  readonly withScene: boolean;
}

export type GraderMessage =
  | ({ readonly type: "examples" } & JudgedExamples)
  | { readonly type: "record"; readonly record: SceneRecord }
  | { readonly type: "wrong"; readonly seed: number; readonly wrong: WrongCall }
  | { readonly type: "ran"; readonly seed: number; readonly broken: BrokenRule | undefined };

/** Not `process.stdout`, which waits for the event loop: a simulation never lets that run. */
function send(message: GraderMessage): void {
  writeFileSync(1, `${JSON.stringify(message)}\n`);
}

export async function grade(order: Order): Promise<void> {
  const { lab: name, compiled, seeds, spareSeeds, withScene } = order;
  const lab = findLab(name) as Lab;
  const examples = judgeExamples(lab, compiled);
  send({ type: "examples", ...examples });
  if (!examples.isComplete) return;
  for (const seed of examples.stage.status === "passed" ? seeds : [...seeds, ...spareSeeds]) {
    // Loaded again, so that a seed runs the same alone. A time limit would double the time.
    const code = new StudentCode(compiled, examples.hasHung);
    code.load();
    const run = new ClusterRun(lab, code, {
      wrong: (wrong) => send({ type: "wrong", seed, wrong }),
      record: withScene ? (record) => send({ type: "record", record }) : undefined,
    });
    send({ type: "ran", seed, broken: await run.run(seed) });
  }
}
