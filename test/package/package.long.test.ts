import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePorts } from "../../src/chaos/free-ports.ts";
import { blocksOf } from "../manual/pages.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "balsa-package-"));
const installed = join(folder, "node_modules", "balsa");
let ports: readonly number[] = [];

function withFreePorts(text: string): string {
  const known = [1, 2, 3, 5].flatMap((group) => [1, 2, 3].map((node) => `:7${group}0${node}`));
  return known.reduce((done, port, at) => done.replaceAll(port, `:${ports[at]}`), text);
}

/** Installs the packed package as npm does it, with the dependencies of this checkout. */
beforeAll(async () => {
  const pack = [
    "pack",
    "--silent",
    "--ignore-scripts",
    "--no-update-notifier",
    "--pack-destination",
    folder,
  ];
  const tarball = execFileSync("npm", pack, { cwd: ROOT, encoding: "utf8" }).trim();
  mkdirSync(installed, { recursive: true });
  execFileSync("tar", ["-xzf", join(folder, tarball), "--strip-components=1", "-C", installed]);
  for (const name of readdirSync(join(ROOT, "node_modules")))
    if (name !== "balsa")
      symlinkSync(join(ROOT, "node_modules", name), join(folder, "node_modules", name));
  ports = await freePorts(12);
  for (const name of ["n1", "n2", "n3"]) {
    const path = join(installed, "cluster", `${name}.yaml`);
    writeFileSync(path, withFreePorts(readFileSync(path, "utf8")));
  }
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Saves the program of the guide that logs with pino, and returns its path. */
function savePinoProgram(): string {
  const blocks = blocksOf(join(ROOT, "docs/guide/shipping-logs.md"));
  const program = blocks.find(({ text }) => text.includes("balsa/pino"))?.text ?? "";
  const path = join(folder, "app.mjs");
  writeFileSync(path, withFreePorts(program));
  return path;
}

describe("the installed package", () => {
  it("runs a cluster without a Procfile, keeps its data there, and takes pino's lines", () => {
    const here = join(folder, "some where");
    mkdirSync(here);
    const balsa = (...words: readonly string[]) =>
      execFileSync(join(installed, "bin", "balsa"), words, { cwd: here, encoding: "utf8" });
    const started = balsa("cluster", "up", "--detach");
    try {
      expect(started).toContain(`export PATH=${join(installed, "bin")}:$PATH`);
      expect(started).toMatch(/^kafka +(127\.0\.0\.1:\d+,?){3}$/m);
      balsa("append", "hello");
      expect(balsa("tail", "-o", "start", "-e")).toBe("hello\n");
      balsa("log", "create", "app");
      execFileSync(process.execPath, [savePinoProgram()]);
      expect(balsa("tail", "--log", "app", "-e", "-o", "start")).toContain('"msg":"order placed"');
    } finally {
      balsa("cluster", "down");
    }
    expect(readdirSync(join(here, "data")).toSorted()).toEqual([
      ...[".gitignore", "last-run.json", "n1", "n2", "n3", "supervisor.log"],
    ]);
    expect(existsSync(join(installed, "data"))).toBe(false);
  });

  it("has the manual, and no source maps", () => {
    const files = readdirSync(installed, { recursive: true, encoding: "utf8" });
    expect(files.filter((name) => name.endsWith(".map"))).toEqual([]);
    expect(files).toContain(join("docs", "guide", "start.md"));
  });
});
