// This file has the commands `check` and `watch` of the lab in which a student writes a whole Raft.
import { say } from "#dist/cli/output/terminal.js";
import type { SceneRecord } from "#dist/common/scene.js";
import { compileCopy } from "../compile.ts";
import { type Report, skipped, type Stage, stageOf, textOf } from "../report.ts";
import { runGrader } from "../start-grader.ts";
import type { PageOptions } from "../watch.ts";
import type { WorkingCopy } from "../working-copy.ts";
import type { GraderMessage, Order } from "./grader.ts";
import type { Selection, Verdict } from "./judge.ts";
import type { Part } from "./plan.ts";

export interface Choice extends Selection {
  readonly parts: readonly Part[];
}

/** Grades each chosen part of the lab separately. */
export async function checkRaft(copy: WorkingCopy, choice: Choice): Promise<Report> {
  const verdicts: Verdict[] = [];
  for await (const verdict of verdictsOf(copy, choice)) verdicts.push(verdict);
  return reportOf(
    copy,
    verdicts.map(({ stage }) => stage),
  );
}

/**
 * Serves the first run that fails, or else a run of the last part, until Ctrl-C.
 * @returns false if there is no run to show.
 */
export async function watchRaft(
  copy: WorkingCopy,
  choice: Choice,
  page: PageOptions,
): Promise<boolean> {
  let stage = skipped("compile");
  let records: readonly SceneRecord[] = [];
  for await ({ stage, records } of verdictsOf(copy, choice)) if (stage.status === "failed") break;
  if (records.length === 0) {
    say(textOf({ ...reportOf(copy, [stage]), watch: undefined }));
    return false;
  }
  const { message, broken } = stage.failures[0] ?? {};
  say(message ?? "Your code passes this run.");
  const { showRun } = await import("../watch.ts");
  const head = { title: `Your Raft, part ${stage.name}`, isForeign: true };
  await showRun(
    head,
    records,
    broken && { ...broken, rule: `${message}\n${broken.sentence}` },
    page,
  );
  return true;
}

async function* verdictsOf(
  copy: WorkingCopy,
  { parts, ...selection }: Choice,
): AsyncGenerator<Verdict> {
  const { stage, compiled } = await compileCopy(copy);
  yield { stage, records: [] };
  for (const part of parts)
    yield compiled ? grade({ compiled, part, selection }) : { stage: skipped(part), records: [] };
}

async function grade(order: Order): Promise<Verdict> {
  const grader = JSON.stringify(new URL("./grader.js", import.meta.url));
  const program = `import { grade } from ${grader}; grade(${JSON.stringify(order)});`;
  let message = "the program that runs the code has ended without a result";
  for await (const said of runGrader<GraderMessage>(program)) {
    if (said.type === "verdict") return said;
    if (said.type === "died") message = said.reason;
  }
  return { stage: stageOf(order.part, 0, 1, [{ message }]), records: [] };
}

function reportOf(copy: WorkingCopy, stages: readonly Stage[]): Report {
  const failed = stages.find(({ status }) => status === "failed");
  const { scenario, seed } = failed?.failures[0] ?? {};
  const run = scenario === undefined ? ["--part", failed?.name ?? ""] : ["--scenario", scenario];
  const watch = copy.command("watch", ...run, "--seed", String(seed), "--open");
  return {
    lab: copy.lab.name,
    file: copy.path,
    passed: failed === undefined,
    stages,
    watch: seed === undefined ? undefined : watch,
    notes: copy.notes(),
  };
}
