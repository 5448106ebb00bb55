import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

const RELEASES = ["205b0aab", "1333caec", "965dfad4"];
const FILES = ["deploy/values.yaml", "test/deploy/all-values.yaml"];

/** The chart has changed these on purpose. All other fields must stay, or an upgrade may fail. */
const CHANGED = new Set(["topologySpreadConstraints", "concurrencyPolicy", "groups"]);

describe.each(RELEASES)("a values file of the chart of release %s", (commit) => {
  const released = mkdtempSync(join(tmpdir(), "balsa-chart-"));
  afterAll(() => rmSync(released, { recursive: true }));

  beforeAll(() => {
    const input = execFileSync("git", ["archive", commit, "deploy", ...FILES]);
    execFileSync("tar", ["-x", "-C", released], { input });
  });

  function render(chart: string, file: string): string {
    const defaults = `--values=${join(released, "deploy/values.yaml")}`;
    const words = ["template", "shop", chart, defaults, `--values=${join(released, file)}`];
    return execFileSync("helm", words, { encoding: "utf8" });
  }

  it.each(FILES)("gives the same resources, and no warning: %s", (file) => {
    const before = render(join(released, "deploy"), file);

    const now = render("deploy", file);

    // The backups' script now gets its folder as an argument.
    const kept = (key: unknown, value: unknown) =>
      CHANGED.has(String(key)) || JSON.stringify(value).startsWith('["sh","-ec"')
        ? undefined
        : value;
    const resources = (text: string) =>
      parseAllDocuments(text).map((one) => one.toJS({ reviver: kept }) as object);
    expect(resources(now)).toMatchObject(resources(before));
    expect(now).not.toContain("WARNING");
  });
});
