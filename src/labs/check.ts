import type { SceneRecord } from "../common/scene/scene.ts";
import type { WrongCall } from "./cluster-run.ts";
import { compileCopy } from "./compile.ts";
import type { Harm } from "./grader.ts";
import type { Lab, Run } from "./lab.ts";
import { range } from "./small/inputs.ts";
import {
  type Failure,
  nameOf,
  type Report,
  skipped,
  type Stage,
  stageOf,
  whereOf,
} from "./report.ts";
import { startGrader } from "./start-grader.ts";
import type { Compiled } from "./student-code.ts";
import type { WorkingCopy } from "./working-copy.ts";

const SEEDS = range(1, 6);
/** So many seeds with a wrong result are searched for a broken rule. */
const MAX_WRONG_RUNS = 3;

/** A run with a wrong result. */
export interface Finding extends Harm {
  readonly run: Run;
  readonly wrong: WrongCall;
}

interface CheckOptions {
  /** Default: all scenarios, and then all seeds. */
  readonly run?: Run;
  /** A run that is played besides the default ones. */
  readonly also?: Run | undefined;
  /** Receives the scenes of the runs. */
  readonly record?: (record: SceneRecord) => void;
}

interface Graded {
  readonly stages: readonly Stage[];
  readonly notes: readonly string[];
  readonly finding?: Finding | undefined;
}

/** Grades a working copy. Clusters run also when examples fail, to show what follows. */
export async function check(
  copy: WorkingCopy<Lab>,
  options: CheckOptions = {},
): Promise<{ readonly report: Report; readonly finding: Finding | undefined }> {
  const { lab, path } = copy;
  const { stage, compiled } = await compileCopy(copy);
  const { stages, notes, finding }: Graded =
    compiled === undefined
      ? { stages: [skipped("examples"), skipped("clusters")], notes: [] }
      : await grade(copy, compiled, options);

  const all = [stage, ...stages];
  const report = {
    lab: lab.name,
    file: path,
    passed: all.every(({ status }) => status === "passed"),
    stages: all,
    watch: finding && copy.command("watch", ...`--${nameOf(finding.run)}`.split(" "), "--open"),
    notes: [...copy.notes(), ...notes],
  };
  return { report, finding };
}

async function grade(
  { lab }: WorkingCopy<Lab>,
  compiled: Compiled,
  { run, also, record }: CheckOptions,
): Promise<Graded> {
  const all = [...lab.scenarios.map(({ name }) => name), ...SEEDS];
  if (also !== undefined && !all.includes(also)) all.push(also);
  const runs = run === undefined ? all : [run];
  const order = { compiled, runs, withScene: record !== undefined };

  const clusters = new ClusterResults(runs.length);
  let examples: Stage | undefined;
  for await (const message of startGrader(lab, order)) {
    if (message.type === "record") record?.(message.record);
    else if (message.type === "wrong") clusters.wrong(message.run, message.wrong);
    else if (message.type === "ran") clusters.ran(message.run, message.harm);
    else if (message.type === "examples") examples = message.stage;
    else if (examples !== undefined) clusters.died(message.reason);
    else examples = stageOf("examples", 0, 1, [{ message: message.reason }]);
    if (clusters.isDecided) break;
  }

  const { stage, notes, finding } = clusters;
  if (examples?.status === "failed" && stage.status === "passed") {
    notes.push("These clusters never met the inputs that fail, so there is no run to watch.");
  }
  return { stages: [examples ?? skipped("examples"), stage], notes, finding };
}

/**
 * A run fails by a wrong result, and only by that. The first wrong result often does no harm, so
 * the runs go on until one also harms a record or breaks a rule of the cluster.
 */
class ClusterResults {
  readonly notes: string[] = [];
  readonly #total: number;
  readonly #findings: Finding[] = [];
  #passed = 0;
  /** The seeds with a wrong result that have ended. */
  #wrongRuns = 0;
  #death: string | undefined;

  constructor(total: number) {
    this.#total = total;
  }

  get finding(): Finding | undefined {
    const findings = this.#findings;
    return findings.find(isWorthWatching) ?? findings[0];
  }

  get isDecided(): boolean {
    return this.#findings.some(isWorthWatching) || this.#wrongRuns >= MAX_WRONG_RUNS;
  }

  get stage(): Stage {
    const { finding } = this;
    const failures: Failure[] = finding === undefined ? [] : [failureOf(finding)];
    if (this.#death !== undefined) failures.push({ message: this.#death });
    if (failures.length === 0 && this.#passed < this.#total) return skipped("clusters");
    return stageOf(
      "clusters",
      Math.min(this.#passed, this.#total - failures.length),
      this.#total,
      failures,
    );
  }

  wrong(run: Run, wrong: WrongCall): void {
    this.#findings.push({ run, wrong });
  }

  ran(run: Run, harm: Harm): void {
    const last = this.#findings.at(-1);
    if (last?.run === run) {
      this.#findings.splice(-1, 1, { ...last, ...harm });
      if (typeof run === "number") this.#wrongRuns++;
      return;
    }
    this.#passed++;
    const { message } = harm.damage ?? harm.broken ?? {};
    if (message !== undefined) {
      this.notes.push(
        `With ${nameOf(run)} the cluster fails although all your results were right. ` +
          `Please report this bug of Balsa: ${message}`,
      );
    }
  }

  died(reason: string): void {
    this.#death = reason;
  }
}

function isWorthWatching({ wrong, broken, damage }: Finding): boolean {
  return wrong.isFatal || broken !== undefined || damage !== undefined;
}

function failureOf({ run, wrong, broken, damage }: Finding): Failure {
  const { call, problem, printed } = wrong;
  const message = `${nameOf(run)}: the first wrong result is ${whereOf(wrong)}`;
  const which = typeof run === "number" ? { seed: run } : { scenario: run };
  return { message, call, problem, printed, ...which, broken, damage };
}
