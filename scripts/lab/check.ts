import type { SceneRecord } from "#dist/common/scene.js";
import type { BrokenRule, WrongCall } from "./cluster-run.ts";
import { compile } from "./compile.ts";
import { range } from "./labs/inputs.ts";
import { type Failure, type Report, type Stage, whereOf } from "./report.ts";
import { isOutdated } from "./skeleton.ts";
import { startGrader } from "./start-grader.ts";
import type { Compiled } from "./student-code.ts";
import type { WorkingCopy } from "./working-copy.ts";

const SEEDS = range(1, 6);
/** If examples fail and those seeds do not, these are searched for something to watch. */
const SPARE_SEEDS = range(7, 40);
/** So many runs with a wrong result are searched for a broken rule. */
const MAX_WRONG_RUNS = 3;

/** A run with a wrong result. */
export interface Finding {
  readonly seed: number;
  readonly wrong: WrongCall;
  readonly broken?: BrokenRule | undefined;
}

interface CheckOptions {
  /** Only this seed runs. */
  readonly seed?: number;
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
  copy: WorkingCopy,
  options: CheckOptions = {},
): Promise<{ readonly report: Report; readonly finding: Finding | undefined }> {
  const { lab, path } = copy;
  const text = copy.read();
  const absent = `there is no file ${path}; begin with: ${copy.command("start")}`;
  const compiled = text === undefined ? [absent] : await compile(path, text);
  const errors = Array.isArray(compiled) ? compiled.map((message) => ({ message })) : [];
  const { stages, notes, finding }: Graded = Array.isArray(compiled)
    ? { stages: [skipped("examples"), skipped("clusters")], notes: [] }
    : await grade(copy, compiled, options);
  const all = [stageOf("compile", errors.length === 0 ? 1 : 0, 1, errors), ...stages];
  const outdated =
    "The text of this lab has changed since you started it. To read the new one: " +
    `npm run lab -- start ${lab.name} --dir labs/new`;
  const report = {
    lab: lab.name,
    file: path,
    passed: all.every(({ status }) => status === "passed"),
    stages: all,
    watch: finding && copy.command("watch", "--seed", `${finding.seed}`, "--open"),
    notes: isOutdated(lab, text ?? "") ? [outdated, ...notes] : notes,
  };
  return { report, finding };
}

async function grade(
  { lab }: WorkingCopy,
  compiled: Compiled,
  { seed, record }: CheckOptions,
): Promise<Graded> {
  const [seeds, spareSeeds] = seed === undefined ? [SEEDS, SPARE_SEEDS] : [[seed], []];
  const order = { compiled, seeds, spareSeeds, withScene: record !== undefined };
  const clusters = new ClusterResults(seeds.length);
  let examples: Stage | undefined;
  for await (const message of startGrader(lab, order)) {
    if (message.type === "record") record?.(message.record);
    else if (message.type === "wrong") clusters.wrong(message.seed, message.wrong);
    else if (message.type === "ran") clusters.ran(message.seed, message.broken);
    else if (message.type === "examples") examples = message.stage;
    else if (examples !== undefined) clusters.died(message.reason);
    else examples = stageOf("examples", 0, 1, [{ message: message.reason }]);
    if (clusters.isDecided) break;
  }
  const { stage, notes, finding } = clusters;
  if (examples?.status === "failed" && stage.status === "passed")
    notes.push("These clusters never met the inputs that fail, so there is no run to watch.");
  return { stages: [examples ?? skipped("examples"), stage], notes, finding };
}

/**
 * A run fails by a wrong result, and only by that. The first wrong result often does no harm, so
 * the runs go on until one also breaks a rule of the cluster.
 */
class ClusterResults {
  readonly notes: string[] = [];
  readonly #total: number;
  readonly #findings: Finding[] = [];
  #passed = 0;
  /** Those that have ended. */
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

  wrong(seed: number, wrong: WrongCall): void {
    this.#findings.push({ seed, wrong });
  }

  ran(seed: number, broken: BrokenRule | undefined): void {
    const last = this.#findings.at(-1);
    if (last?.seed === seed) {
      this.#findings.splice(-1, 1, { ...last, broken });
      this.#wrongRuns++;
      return;
    }
    this.#passed++;
    if (broken !== undefined)
      this.notes.push(
        `Seed ${seed} breaks the rule ${broken.rule} although all your results were right. ` +
          `Please report this bug of Balsa: ${broken.message}`,
      );
  }

  died(reason: string): void {
    this.#death = reason;
  }
}

function isWorthWatching({ wrong, broken }: Finding): boolean {
  return wrong.isFatal || broken !== undefined;
}

function failureOf({ seed, wrong, broken }: Finding): Failure {
  const { call, problem, printed } = wrong;
  const message = `seed ${seed}: the first wrong result is ${whereOf(wrong)}`;
  return { message, call, problem, printed, seed, broken };
}

function stageOf(
  name: Stage["name"],
  passed: number,
  total: number,
  failures: readonly Failure[],
): Stage {
  return { name, status: failures.length === 0 ? "passed" : "failed", passed, total, failures };
}

function skipped(name: Stage["name"]): Stage {
  return { name, status: "skipped", passed: 0, total: 0, failures: [] };
}
