import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";

/** The page of each target in one minute. A target that does not answer has none. */
export type Scrape = ReadonlyMap<string, string | undefined>;

export type Labels = Readonly<Record<string, string>>;

export function labelsText(labels: Labels): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${value}"`)
    .join();
}

/** Returns the series that Prometheus would store, of the metrics that `queries` mention. */
export function seriesOf(scrapes: readonly Scrape[], labels: Labels, queries: string): object[] {
  const wanted = new Set(queries.match(/\w+/g));
  const all = new Map<string, string[]>();

  for (const [minute, scrape] of scrapes.entries()) {
    for (const [instance, page] of scrape) {
      const text = page === undefined ? "up 0" : `up 1\n${page}`;
      for (const [, name = "", own = "", value = ""] of text.matchAll(
        /^(\w+)(?:\{(.*)\})? (.+)$/gm,
      )) {
        if (!wanted.has(name)) continue;
        const series = `${name}{${labelsText({ ...labels, instance })},${own}}`;
        const values = all.get(series) ?? Array<string>(scrapes.length + 1).fill("stale");
        values[minute] = value;
        all.set(series, values);
      }
    }
  }

  return [...all].map(([series, values]) => ({ series, values: values.join(" ") }));
}

export function expectPromtoolPasses(rules: string, test: object): void {
  const has = spawnSync("promtool", ["--version"]).error === undefined;
  if (!has) console.log("left out: there is no promtool, which comes with Prometheus");
  expect(has || process.env["CI"] !== "true").toBe(true);
  if (!has) return;

  const cwd = mkdtempSync(join(tmpdir(), "balsa-rules-"));
  const tests = { rule_files: ["rules.yaml"], tests: [{ interval: "1m", ...test }] };
  writeFileSync(join(cwd, "rules.yaml"), rules);
  writeFileSync(join(cwd, "tests.yaml"), JSON.stringify(tests));
  // Fewer garbage collections save CPU time.
  const env = { ...process.env, GOGC: "400" };
  const tested = spawnSync("promtool", ["test", "rules", "tests.yaml"], {
    cwd,
    env,
    encoding: "utf8",
  });
  rmSync(cwd, { recursive: true });

  expect(tested.status, tested.stdout + tested.stderr).toBe(0);
}
