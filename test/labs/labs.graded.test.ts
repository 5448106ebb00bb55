// @module-tag release-only
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { transformSync } from "esbuild";
import { afterAll, describe, expect, it } from "vitest";
import { SMALL_LABS } from "../../src/labs/small-labs.ts";
import { bundle } from "../../src/labs/bundle.ts";
import type { Damage } from "../../src/labs/cluster-run.ts";
import { compileCopy } from "../../src/labs/compile.ts";
import { gradeExamples } from "../../src/labs/examples.ts";
import type { Lab } from "../../src/labs/lab.ts";
import type { Verdict } from "../../src/labs/mutant-search.ts";
import type { Report } from "../../src/labs/report.ts";
import { ENGINE_FLAGS } from "../../src/labs/engine-flags.ts";
import { WorkingCopy } from "../../src/labs/working-copy.ts";
import { parseAddress } from "../../src/view/page/address.ts";
import { type Mistake, MISTAKES } from "./mistakes.ts";
import { mutantsOf } from "./mutants.ts";
import { type Bodies, filledIn, SOLUTIONS } from "./solutions.ts";
import { UNREACHABLE } from "./unreachable.ts";
import { byTier } from "../support/seed.ts";

const LAB = "src/labs/main.ts";
const root = mkdtempSync(join(tmpdir(), "balsa labs "));
let folders = 0;

afterAll(() => rmSync(root, { recursive: true }));

function lab(...words: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [LAB, ...words], (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

function newFolder(): string {
  return join(root, `student ${++folders}`);
}

function folderWith(name: string, text: string): string {
  const folder = newFolder();
  mkdirSync(folder);
  writeFileSync(join(folder, `${name}.ts`), text);
  return folder;
}

async function check(name: string, folder: string): Promise<Report> {
  const { code, stdout, stderr } = await lab("check", name, "--json", "--dir", folder);
  expect(stderr).toBe("");
  const report = JSON.parse(stdout) as Report;
  expect(code).toBe(report.passed ? 0 : 1);
  return report;
}

function solvedBut(name: string, bodies: Bodies): string {
  return folderWith(name, filledIn(name, { ...SOLUTIONS[name], ...bodies }));
}

const statusesOf = ({ stages }: Report) => stages.map(({ status }) => status);

/** Skips the type check, which costs more than a scenario. */
function compiledWith(name: string, { bodies }: Pick<Mistake, "bodies">) {
  const text = filledIn(name, { ...SOLUTIONS[name], ...bodies });
  const { code, map } = transformSync(text, { loader: "ts", format: "cjs", sourcemap: true });
  return { file: `${name}.ts`, code, map };
}

interface Played {
  /** The damage of each mistake in its scenario. */
  readonly damages: readonly (Damage | null)[];
  /** The verdicts on the unchanged solution and then on each mutant. */
  readonly verdicts: readonly Verdict[];
}

/** Plays the mistakes and the mutants in one process, because a start costs more than a run. */
function playedOf(definition: Lab): Promise<Played> {
  const { name } = definition;
  const runs = MISTAKES[name]!.map((mistake) => [mistake.scenario, compiledWith(name, mistake)]);
  const compiled = compiledWith(name, { bodies: {} });
  const unchanged = { title: "unchanged", compiled };
  const args = JSON.stringify([compiled, [unchanged, ...mutantsOf(definition)]]);
  const program = `import { findLab } from "./small-labs.ts";
    import { ClusterRun } from "./cluster-run.ts";
    import { searchMutants } from "./mutant-search.ts";
    import { StudentCode } from "./student-code.ts";
    const [lab, damages] = [findLab("${name}"), []];
    const verdicts = await searchMutants(lab, ...${args});
    for (const [name, compiled] of ${JSON.stringify(runs)}) {
      const code = new StudentCode(compiled, false);
      code.load();
      const scenario = lab.scenarios.find((each) => each.name === name);
      damages.push(await new ClusterRun(lab, code, { wrong() {} }).play(scenario));
    }
    console.log(JSON.stringify({ damages, verdicts }));`;
  return resultOf(definition, program);
}

/** Runs a program with the lab's nodes, and returns the JSON that it prints. */
async function resultOf<Result>(definition: Lab, program: string): Promise<Result> {
  const input = await bundle(definition, program);
  const printed = execFileSync(process.execPath, [...ENGINE_FLAGS, "--input-type=module"], {
    input,
  });
  return JSON.parse(String(printed));
}

describe.each(SMALL_LABS)("lab $name", (definition) => {
  const { name, tasks } = definition;

  const mistakes = MISTAKES[name]!;
  let playing: Promise<Played> | undefined;
  const played = () => (playing ??= playedOf(definition));

  describe("with a typical mistake", () => {
    it.each(mistakes)("fails an example and harms a record if $title", async (mistake) => {
      const { stage } = gradeExamples(definition, compiledWith(name, mistake));
      expect(stage.failures[0]?.call).toContain(Object.keys(mistake.bodies)[0]);
      const damage = (await played()).damages[mistakes.indexOf(mistake)];
      expect(damage?.message).toMatch(mistake.damage);
      if (mistake.entry !== undefined) expect(damage?.index).toBe(mistake.entry);
    });
  });

  it("has an example and a scenario for each wrong mutant that a node can meet", async () => {
    const [unchanged, ...verdicts] = (await played()).verdicts;
    expect(unchanged).toEqual({ title: "unchanged" });
    const rejected = verdicts.filter(({ example }) => example !== undefined);
    const unwatched = rejected.filter(({ run }) => run === undefined).map(({ title }) => title);
    expect(rejected.length).toBeGreaterThan(verdicts.length / 2);
    expect(new Set(unwatched)).toEqual(new Set(UNREACHABLE[name]));
    expect(verdicts.filter(({ example, run }) => run !== undefined && !example)).toEqual([]);
  });

  it("compiles a solution that is written differently", async () => {
    const { stage } = await compileCopy(new WorkingCopy(definition, solvedBut(name, {})));
    expect(stage).toMatchObject({ status: "passed", failures: [] });
  });

  // The remaining tests run the same code for all labs, so tier one has them for one lab.
  // `played` has run each lab's solution in its examples and scenarios.
  if (byTier(name !== "vote", false)) return;

  it("passes all scenarios and seeds with a solution that is written differently", async () => {
    const report = await check(name, solvedBut(name, {}));
    expect(statusesOf(report)).toEqual(["passed", "passed", "passed"]);
    expect(report).toMatchObject({ passed: true, notes: [] });
  });

  it("fails with the unchanged skeleton", async () => {
    const folder = newFolder();
    expect((await lab("start", name, "--dir", folder)).code).toBe(0);
    const report = await check(name, folder);
    expect(statusesOf(report)).toEqual(["passed", "failed", "skipped"]);
    expect(report.stages[1]?.failures).toEqual(
      Object.keys(tasks).map((task) => ({ message: `${task} is not written yet` })),
    );
  });

  it("names the damage of a mistake, and the command that shows it", async () => {
    const { bodies, scenario, damage } = mistakes[0]!;
    const report = await check(name, solvedBut(name, bodies));
    expect(statusesOf(report)).toEqual(["passed", "failed", "failed"]);
    expect(report.stages[2]?.failures[0]?.damage?.message).toMatch(damage);
    expect(report.watch).toMatch(`npm run lab -- watch ${name} --scenario ${scenario} --open`);
  });
});

describe("a careless student", () => {
  it("keeps the work after a second start, and is told that the lab has changed", async () => {
    const text = filledIn("vote", {}).replace(/lab: \w+/, "lab: 00000000");
    const folder = folderWith("vote", text);
    expect((await lab("start", "vote", "--dir", folder)).stdout).toContain("stays as it is");
    expect(readFileSync(join(folder, "vote.ts"), "utf8")).toBe(text);
    expect((await check("vote", folder)).notes.join()).toContain("has changed since you started");
  });

  it("gets a hint to start first, and the name that was meant", async () => {
    const folder = newFolder();
    const { stages } = await check("vote", folder);
    expect(stages[0]?.failures[0]?.message).toContain(`-- start vote --dir '${folder}'`);
    const misspelt = await lab("check", "comit");
    expect(misspelt).toMatchObject({ code: 128, stdout: "" });
    expect(misspelt.stderr).toContain("did you mean commit?");
    const scenario = await lab("watch", "commit", "--scenario", "figure8");
    expect(scenario.stderr).toContain("did you mean figure-8?");
  });

  it.each([
    ["syntax", "return (;", /^vote\.ts:\d+: Unexpected ";"/],
    ["type", "return 1;", /^vote\.ts:\d+: Type 'number' is not assignable to type 'boolean'/],
    [
      "missing module",
      '}\nimport { log } from "console";\n{',
      /^vote\.ts:\d+: a lab imports nothing/,
    ],
  ])("gets the line of a %s error", async (_, isUpToDate, message) => {
    const report = await check("vote", solvedBut("vote", { isUpToDate }));
    expect(statusesOf(report)).toEqual(["failed", "skipped", "skipped"]);
    expect(report.stages[0]?.failures[0]?.message).toMatch(message);
  });

  it("gets the call that never ends, what it printed, and a run that stops there", async () => {
    const storedOnMajority = "for (let n = 0; ; n++) if (n < 99) console.log('round', n);";
    const report = await check("commit", solvedBut("commit", { storedOnMajority }));
    for (const { failures } of report.stages.slice(1)) {
      expect(failures[0]?.problem).toContain("does a loop never end?");
      expect(failures[0]?.printed).toHaveLength(11);
      expect(failures[0]?.printed?.[0]).toBe("round 0");
    }
    expect(report.watch).toContain("--scenario lone-leader");
  });

  it("gets the line that throws, also where only a cluster reaches it", async () => {
    const storedOnMajority = `if (matchIndexes.some((n) => n > 11 && n < 99))
      throw new RangeError("too far");
      ${SOLUTIONS["commit"]?.["storedOnMajority"]}`;
    const folder = solvedBut("commit", { storedOnMajority });
    const lines = readFileSync(join(folder, "commit.ts"), "utf8").split("\n");
    const line = lines.findIndex((text) => text.includes("too far")) + 1;
    const report = await check("commit", folder);
    expect(statusesOf(report)).toEqual(["passed", "passed", "failed"]);
    const problem = `threw RangeError: too far (commit.ts:${line})`;
    expect(report.stages[2]?.failures).toMatchObject([{ problem }]);
  });
});

it("serves the student's run at the moment of the damage, until Ctrl-C", async () => {
  const folder = solvedBut("commit", { storedOnMajority: "return Math.max(...matchIndexes);" });
  const words = ["watch", "commit", "--port", "0", "--dir", folder];
  const child = spawn(process.execPath, [LAB, ...words], { stdio: ["ignore", "pipe", "ignore"] });
  const exited = once(child, "exit");

  try {
    const [line] = await Promise.race([once(createInterface(child.stdout), "line"), exited]);
    const { hash, origin } = new URL(line);
    const { source, rule, entry, atMs = 0 } = parseAddress(hash);

    expect(source).toBe("recording");
    expect(rule).toMatch(/^Order \d+ is lost: n1 acknowledged it/);
    expect(rule).toMatch(/your storedOnMajority\(\[ .* \]\) returned \d+; expected \d+/);
    expect(entry?.index).toBeGreaterThan(0);

    const authorization = `Bearer ${new URLSearchParams(hash.slice(1)).get("token")}`;
    const scene = await (await fetch(`${origin}/scene`, { headers: { authorization } })).text();
    const [head, ...records] = scene
      .trim()
      .split("\n")
      .map((text) => JSON.parse(text));
    expect(head.title).toBe("Lab commit with your code, scenario lone-leader");
    const own = records.filter(({ node, timeMs }) => node === entry?.node && timeMs <= atMs);
    expect(own.some(({ change }) => change?.lastIndex >= (entry?.index ?? 0))).toBe(true);
  } finally {
    child.kill("SIGINT");
  }
  expect(await exited).toEqual([130, null]);
});
