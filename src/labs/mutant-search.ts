import { ClusterRun, type RunListener } from "./cluster-run.ts";
import { copyOf, judgeCall, type Mistake } from "./judge-call.ts";
import type { Lab } from "./lab.ts";
import { type Compiled, StudentCode } from "./student-code.ts";

/** A right solution with one small change. All its loops must end. */
export interface Mutant {
  readonly title: string;
  readonly compiled: Compiled;
}

export interface Verdict {
  readonly title: string;
  /** The first example or small input for which the mutant is wrong. */
  example?: Mistake | undefined;
  /** The first scenario in which the mutant is wrong. */
  run?: string;
}

/**
 * Finds the mutants that go wrong in a scenario, so that a student could watch the mistake. This
 * function must run in a program from `bundle.ts`. Runs with random seeds are not searched, because
 * they change with every change to the simulator.
 *
 * Up to its first wrong result, a mutant has the same run as the right solution. So each scenario
 * is played only once, and all mutants answer each of its calls.
 */
export async function searchMutants(
  lab: Lab,
  solution: Compiled,
  mutants: readonly Mutant[],
): Promise<Verdict[]> {
  const judged = mutants.map(({ title, compiled }) => {
    const code = loaded(compiled);
    const verdict: Verdict = { title, example: firstWrongExample(lab, code) };
    return { code, verdict };
  });
  for (const scenario of lab.scenarios) {
    const called: RunListener["called"] = (named, args, expected) => {
      for (const { code, verdict } of judged)
        if (verdict.run === undefined && judgeCall(code, named, args, expected).mistake)
          verdict.run = scenario.name;
    };
    const cluster = new ClusterRun(lab, loaded(solution), { called, wrong: () => undefined });
    const harm = await cluster.play(scenario);
    if (harm !== undefined) throw new Error(`the right solution fails: ${harm.message}`);
  }
  return judged.map(({ verdict }) => verdict);
}

function loaded(compiled: Compiled): StudentCode {
  const code = new StudentCode(compiled, false);
  const outcome = code.load();
  if (outcome.kind !== "returned") throw new Error(`${compiled.code}\n${outcome.problem}`);
  return code;
}

function firstWrongExample(lab: Lab, code: StudentCode): Mistake | undefined {
  for (const [name, task] of Object.entries(lab.tasks))
    for (const args of [...task.examples.map((example) => example.args), ...task.cases()]) {
      const expected = task.production(...copyOf(task, args));
      const { mistake } = judgeCall(code, [name, task], args, expected);
      if (mistake !== undefined) return mistake;
    }
  return undefined;
}
