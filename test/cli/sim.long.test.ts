import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { balsa, RunningBalsa } from "./run-balsa.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-sim-"));
const trace = join(directory, "t.ndjson");

/** These tests are about the commands, so the simulations are as small as they can be. */
const SMALL = ["--nodes", "1", "--faults", "process", "--duration", "1s", "--past", "none"];

function text({ stdout }: { readonly stdout: Buffer }): string {
  return stdout.toString();
}

describe("balsa sim", () => {
  it("runs a simulation, writes its trace, and runs it again", async () => {
    const words = ["sim", "run", "--seed", "4", "--duration", "3s", "--past", "none"];
    const run = await balsa([...words, "--trace", trace]);
    expect(run.code).toBe(0);
    expect(text(run)).toContain("every checked promise was kept");
    expect(text(run).match(/^ {2}not .*/gm)).toEqual([expect.stringMatching(/judged {2}\d+ of/)]);

    const replay = await balsa(["sim", "replay", trace, "--json"]);
    expect(replay.code).toBe(0);
    expect(JSON.parse(text(replay))).toMatchObject({ equal: true, violations: [] });
  });

  it("reports the first line in which a replay differs", async () => {
    const lines = readFileSync(trace, "utf8").split("\n");
    const forged = join(directory, "forged.ndjson");
    writeFileSync(forged, lines.with(40, '{"time":1,"world":"a lie"}').join("\n"));
    const { code, stderr } = await balsa(["sim", "replay", forged]);
    expect(code).toBe(1);
    expect(stderr).toContain("the simulation differs from line 40 on");
  });

  it("searches in worker processes and ends with one line of JSON", async () => {
    // A worker takes four seeds at a time, so both get some.
    const words = ["sim", "search", "--seeds", "5", "--workers", "2", ...SMALL, "--json"];
    const search = await balsa(words);
    expect(search.code).toBe(0);
    const last = text(search).trimEnd().split("\n").at(-1) ?? "";
    const { seeds, violations, rareStates, ...rest } = JSON.parse(last) as Record<string, unknown>;
    expect({ seeds, violations }).toEqual({ seeds: 5, violations: 0 });
    expect(rareStates).toHaveProperty(["client.append.acknowledged"]);
    expect(rest).toHaveProperty("simulatedSeconds");
    expect(rest).toHaveProperty("cpuSeconds");
  });

  it.each([
    [`search --seeds 1 --workers 1 ${SMALL.join(" ")}`, "1 seeds, 0 violations"],
    ["matrix --only 0 --jobs 1", "1 cells, 0 failures"],
  ])("ends `%s` with its verdict", async (line, counts) => {
    const lines = text(await balsa(["sim", ...line.split(" ")])).split("\n");

    expect(lines.at(-2)).toBe(`${counts}: every checked promise was kept`);
  });

  it("ends a failed matrix with the command that repeats one cell", async () => {
    const env = { NODE_OPTIONS: `--require "${join(import.meta.dirname, "failing-cells.cjs")}"` };

    const matrix = await balsa(["sim", "matrix", "--only", "0,8", "--jobs", "1"], { env });

    expect(matrix.code).toBe(10);
    expect(text(matrix)).toMatch(/\n2 cells, 1 failures\n$/);
    expect(matrix.stderr).toMatch(/again: balsa sim matrix --variant active --only 8\n$/);
  });

  it("claims no kept promise after a search that has checked nothing", async () => {
    const search = await balsa(["sim", "search", "--seeds", "0", "--workers", "1"]);

    expect(text(search)).toMatch(/\n0 seeds, 0 violations\n$/);
  });

  it("ends a search with Ctrl-C, and prints what it has found until then", async () => {
    const words = ["sim", "search", "--seeds", "100000", "--workers", "1", ...SMALL, "--json"];
    const search = new RunningBalsa(words);
    await search.says("of 100000 seeds");
    search.child.kill("SIGINT");
    const { code, stdout } = await search.finished;
    expect(code).toBe(130);
    const { seeds } = JSON.parse(stdout.toString()) as { seeds: number };
    expect(seeds).toBeGreaterThan(0);
    expect(seeds).toBeLessThan(100_000);
  });

  it("refuses to shrink a simulation in which nothing fails", async () => {
    const { code, stderr } = await balsa(["sim", "shrink", trace]);
    expect(code).toBe(1);
    expect(stderr).toContain("nothing fails in this simulation");
  });

  it.each([
    ["sim search --seeds 0 --workers 1", 9, "none of 0 seeds had anything to check"],
    ["sim matrix --only 999999 --jobs 1", 3, "there is no such cell"],
    ["sim run --faults kil", 3, 'no fault or mix is called "kil"'],
    ["sim run --past old", 3, 'no past is called "old"'],
    ["sim run --skip 1-", 3, '"1-" is neither a number nor a range'],
    ["sim run --nodes 0", 3, "--nodes: 1 to 7"],
    ["sim replay package.json", 3, "not that of a trace"],
    ["sim replay nowhere.ndjson", 6, "no such file"],
    ["sim", 128, "say which: balsa sim <command>"],
  ])("%s ends with %i", async (line, code, answer) => {
    const finished = await balsa(line.split(" "));
    expect(finished.stderr).toContain(answer);
    expect(finished.code).toBe(code);
  });
});

describe("balsa trace", () => {
  it("prints the events, filtered by node, kind and time", async () => {
    const rows = async (...flags: readonly string[]) =>
      text(await balsa(["trace", trace, "-w", "ndjson", ...flags]))
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line) as { node: string; event: string; time: number });
    const all = await rows();
    const some = await rows("--node", "n2", "--event", "log,node.started", "--to", "1s");
    expect(some).toEqual(
      all.filter(
        ({ node, event, time }) =>
          node === "n2" && (event?.startsWith("log.") || event === "node.started") && time <= 1000,
      ),
    );
    expect(some.length).toBeGreaterThan(0);
  });
});
