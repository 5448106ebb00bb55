import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { describe, expect, it } from "vitest";
import { failuresOf, formatCounts } from "../../scripts/release/counts.ts";
import type { Job } from "../../scripts/release/job.ts";
import { planFor } from "../../scripts/release/plan.ts";
import { type Plan, runPlan } from "../../scripts/release/schedule.ts";
import { filesWithTag, takesSeed, testFiles } from "../support/test-files.ts";
import { eventually } from "../support/until.ts";

const ROOT = join(import.meta.dirname, "../..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

/** An orphan stays a zombie if the first process of a container does not wait for it. */
function hasEnded(pid: string): boolean {
  const { stdout } = spawnSync("ps", ["-o", "stat=", "-p", pid], { encoding: "utf8" });
  return /^(Z|$)/.test(stdout.trim());
}

describe("the first tier", () => {
  it("runs each test file in exactly one project, except those of the second tier", () => {
    // The README's `npm test` runs the short tests.
    const commands = `${JSON.parse(read("package.json")).scripts.test}\n${read(".ci/run")}`;
    const projects = [...commands.matchAll(/--project (\S+)/g)].map(([, name]) => name);
    const words = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
    const env = { ...process.env, FIRST_TIER: "1" };
    const listed = execFileSync(process.execPath, words, { cwd: ROOT, encoding: "utf8", env });
    const run: string[] = JSON.parse(listed)
      .filter(({ projectName }) => projects.includes(projectName))
      .map(({ file }) => relative(ROOT, file));
    expect([...run, ...filesWithTag("release-only")].toSorted()).toEqual(
      testFiles().filter((path) => !path.includes(".memory.")),
    );
  });
});

describe("the plan of the second tier", () => {
  const plan = planFor(7);
  const namesOf = (jobs: readonly Job[]) => jobs.map(({ name }) => name);

  it("has each test file that takes a seed once, except those that a tool runs", () => {
    const planned = namesOf([...plan.checkFiles, ...plan.seededFiles]);
    expect(planned.toSorted()).toEqual(
      testFiles()
        .filter(takesSeed)
        .filter((path) => !path.includes(".memory.")),
    );
    expect(planned).toContain("test/raft/properties.simulated.test.ts");
  });

  it("counts every file with the tag `release` among its checks", () => {
    const tagged = filesWithTag("release");
    expect(namesOf(plan.checkFiles).toSorted()).toEqual(tagged);
    expect(tagged).toContain("test/compatibility/data.system.test.ts");
  });

  it("always runs what the first tier leaves out", () => {
    const words = plan.tools.flatMap(({ command }) => command.split(" "));
    const leftOut = filesWithTag("release-only");

    expect(leftOut).toContain("test/labs/labs.graded.test.ts");
    expect(words).toEqual(expect.arrayContaining([...leftOut, "LIKE_MACOS=1", "macos"]));
  });

  it("orders the files by its seed", () => {
    expect(planFor(7).seededFiles).toEqual(plan.seededFiles);
    expect(namesOf(planFor(8).seededFiles)).not.toEqual(namesOf(plan.seededFiles));
  });
});

describe("a run of the second tier", () => {
  const HOUR_MS = 3_600_000;
  const NOTHING: Plan = { tools: [], checkFiles: [], seededFiles: [], searches: [] };
  const job = (name: string, command = "true"): Job => ({ name, command });
  /** It prints the id of a grandchild that ignores SIGTERM. */
  const hung = (name: string) => job(name, "trap '' TERM; sleep 600 & echo $!; wait");

  async function run(plan: Partial<Plan>, limitMs = HOUR_MS, stopsAt?: RegExp) {
    const lines: string[] = [];
    const stop = new AbortController();
    const print = (line: string): void => {
      lines.push(line);
      if (stopsAt?.test(line) === true) stop.abort();
    };
    const results = await runPlan({ ...NOTHING, ...plan }, { limitMs, print, signal: stop.signal });
    const failed = failuresOf(results).map(({ name }) => name);
    return { counts: formatCounts(results), failed, lines };
  }

  it("runs the checks first, and counts the seeds of the searches", async () => {
    const { counts, failed, lines } = await run({
      tools: [job("tool", "echo 1")],
      checkFiles: [job("check", "echo 2")],
      seededFiles: [job("file", "echo 3")],
      searches: [30, 12].map((seeds) => () => job("sim", `echo ${seeds} seeds, 0 violations`)),
    });

    const printed = lines.filter((line) => line.startsWith("["));
    expect(printed.slice(0, 3)).toEqual(["[tool] 1", "[check] 2", "[file] 3"]);
    expect(counts).toContain("checks that only this tier has: 2 passed, 0 failed");
    expect(counts).toContain("simulated seeds: 42");
    expect(failed).toEqual([]);
  });

  it("gives the last search all the time but two minutes", async () => {
    const minutes: number[] = [];
    const search = (budgetMs: number): Job => {
      minutes.push(Math.ceil(budgetMs / 60_000));
      return job("sim");
    };

    await run({ searches: [search, search] });

    expect(minutes).toEqual([29, 58]);
  });

  it("goes on after a failure, and prints how to replay it", async () => {
    const { counts, failed } = await run({
      tools: [job("broken", "SEED=7 false"), job("next")],
      searches: [() => job("sim", "echo failed: balsa sim run --seed $((8 + 1)) >&2; exit 10")],
    });

    expect(failed).toEqual(["broken", "sim"]);
    expect(counts).toMatch(/FAILED: broken .*\n {2}replay: SEED=7 false/);
    expect(counts).toContain("replay: balsa sim run --seed 9");
    expect(counts).toContain("passed: next");
  });

  it("cuts off a check that hangs, and fails if a check does not fit", async () => {
    const tools = ["a", "b", "c", "d", "e"].map((name) => job(name, "sleep 600"));

    const { counts, failed } = await run({ tools, checkFiles: [job("late")] }, 2000);

    expect(failed).toEqual(["a", "b", "c", "d", "e", "late"]);
    expect(counts).toContain("CUT OFF: a");
    expect(counts).toMatch(/NOT BEGUN: late .*\n {2}replay: true/);
  });

  it("names each test file that did not fit, and does not fail for it", async () => {
    const seededFiles = [job("a", "sleep 600"), job("b", "sleep 600"), job("c"), job("d")];

    const { counts, failed } = await run({ seededFiles }, 1000);

    expect(counts).toContain("DID NOT FIT: c\nDID NOT FIT: d");
    expect(counts).toMatch(/with a new seed: 0 passed, 0 failed, \d CUT OFF, \d NOT BEGUN/);
    expect(failed).toContain("a");
    expect(failed).not.toContain("c");
  });

  it("ends every process of a job when it is interrupted", async () => {
    const { counts, lines } = await run({ tools: [hung("a"), job("b")] }, HOUR_MS, /^\[a\] \d+/);

    expect(counts).toContain("1 CUT OFF, 1 NOT BEGUN");
    await eventually("the grandchild has ended", () => hasEnded(lines.at(-1)?.split(" ")[1] ?? ""));
  });
});
