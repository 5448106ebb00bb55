import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";

interface Package {
  readonly engines?: { readonly node?: string };
  readonly optional?: boolean;
  readonly hasInstallScript?: boolean;
  readonly allowScripts?: Readonly<Record<string, boolean>>;
}

const pathOf = (name: string) => fileURLToPath(new URL(`../${name}`, import.meta.url));
const read = (name: string) => readFileSync(pathOf(name), "utf8");

const manifest = JSON.parse(read("package.json")) as Package;
const OURS = manifest.engines?.node ?? "";
const { "": root, ...dependencies } = (
  JSON.parse(read("package-lock.json")) as { packages: Record<string, Package> }
).packages;

/** Tells whether a range includes version `major.minor.0`. It throws on an unknown syntax. */
function admits(range: string, major: number, minor: number): boolean {
  const holds = (comparator: string) => {
    const found = /^(>=|\^|)(\d+)(?:\.(\d+|[x*]))?(?:\.(\d+|[x*]))?$/.exec(comparator);
    if (found === null) throw new Error(`this test cannot read the range "${range}"`);
    const [first = 0, second = 0, patch = 0] = found.slice(2).map((part) => Number(part) || 0);
    if (major !== first) return found[1] === ">=" && major > first;
    return minor > second || (minor === second && patch === 0);
  };
  const alternatives = range.replaceAll(/>=\s+/g, ">=").split("||");
  return alternatives.some((all) => all.trim().split(/\s+/).every(holds));
}

describe("the versions of Node in package.json", () => {
  // The tools for development count too, because an install from git builds with them.
  it("are admitted by every required package of the lock file", () => {
    const required = Object.values(dependencies).filter(({ optional }) => optional !== true);
    const ranges = required.flatMap(({ engines }) => engines?.node ?? []);
    expect(ranges.filter((range) => !admits(range, 26, 15))).toEqual([]);
    expect([root?.engines?.node, OURS]).toEqual([">=26.15.0", ">=26.15.0"]);
  });

  it("are those of the README and the manual", () => {
    expect(read("README.md")).toContain("Node 26.15 or later");
    expect(read("docs/reference/versions.md")).toContain("| Node.js | 26.15 or later |");
  });

  it.each([
    [24, 11],
    [26, 9],
    [26, 15],
    [27, 1],
  ])("decide whether the command warns on Node %i.%i", (major, minor) => {
    const pretend = `Object.defineProperty(process.versions,"node",{value:"${major}.${minor}.0"})`;
    const words = ["--import", `data:text/javascript,${pretend}`, pathOf("bin/balsa"), "version"];
    const { status, stderr } = spawnSync(process.execPath, words, { encoding: "utf8" });
    expect([status, stderr.includes(OURS)]).toEqual([0, !admits(OURS, major, minor)]);
  });
});

describe("allowScripts in package.json", () => {
  it("denies every install script of the lock file", () => {
    const denied = Object.entries(dependencies)
      .filter(([, { hasInstallScript }]) => hasInstallScript)
      .map(([path]) => [path.replace(/.*node_modules\//, ""), false]);

    expect(manifest.allowScripts).toEqual(Object.fromEntries(denied));
  });
});
