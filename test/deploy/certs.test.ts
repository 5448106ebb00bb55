import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";

const FOLDER = "certs/shop/balsa";
const KUBECTL = `case "$*" in *--dry-run=server*) echo shop ;; esac`;
/** This stand-in for `balsa certs create` keeps an authority that exists, as the command does. */
const BALSA = `for dir; do :; done; mkdir -p "$dir"
[ -e "$dir/ca.key" ] || echo $$ >"$dir/ca.key"`;

function write(path: string, text: string): void {
  fs.mkdirSync(dirname(path), { recursive: true });
  fs.writeFileSync(path, text, { mode: 0o755 });
}

/** Puts the script into `place` of a new project, and returns what runs it there. */
function installAt(place: string) {
  const project = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "balsa certs-")));
  onTestFinished(() => fs.rmSync(project, { recursive: true }));
  const root = join(project, place);
  const script = "deploy/kubernetes/certs.sh";

  function install(): void {
    fs.rmSync(root, { recursive: true, force: true });
    write(join(root, script), fs.readFileSync(script, "utf8"));
    write(join(root, "bin/balsa"), `#!/bin/sh\n${BALSA}`);
    write(join(root, "bin/kubectl"), `#!/bin/sh\n${KUBECTL}`);
  }
  function run(name = "balsa", pods = 3) {
    const env = { PATH: `${root}/bin:${process.env["PATH"]}`, STATEFULSET: name };
    return spawnSync(script, [`${pods}`], { cwd: root, env, encoding: "utf8" });
  }

  install();
  const key = () => fs.readFileSync(join(root, FOLDER, "ca.key"), "utf8");
  return { project, root, install, run, key };
}

describe("certs.sh", () => {
  it.each([
    ["a", 1],
    ["shop-2-log", 3],
    ["a".repeat(30), 10],
    ["a".repeat(29), 11],
  ])("accepts the name %s for %i pods", (name, pods) => {
    expect(installAt("checkout").run(name, pods)).toMatchObject({ status: 0, stderr: "" });
  });

  it.each([
    ["a".repeat(31), 3, "at most 30 characters"],
    ["a".repeat(30), 11, "at most 29 characters"],
    ...["my.log", "Log", "1log", "log-", "my log"].map((name) => [name, 3, "lower-case"] as const),
  ])("refuses the name %s for %i pods, and names the rule", (name, pods, rule) => {
    const { status, stderr } = installAt("checkout").run(name, pods);

    expect(status).toBe(1);
    expect(stderr).toContain(rule);
  });

  it.each(["node_modules/balsa", "node_modules/.pnpm/balsa@1/node_modules/balsa"])(
    "keeps the authority when %s is installed again",
    (place) => {
      const { project, install, run, key } = installAt(place);
      expect(run().stdout).toContain(join(project, FOLDER));
      const first = key();

      install();

      expect(run()).toMatchObject({ status: 0, stderr: "" });
      expect(key()).toBe(first);
    },
  );

  it("uses certificates that are in node_modules already, and warns", () => {
    const { project, root, run, key } = installAt("node_modules/balsa");
    write(join(root, FOLDER, "ca.key"), "old");

    const { status, stderr } = run();

    expect(status).toBe(0);
    expect(stderr).toContain(`move it to ${join(project, FOLDER)}`);
    expect(key()).toBe("old");
  });
});
