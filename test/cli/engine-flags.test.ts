import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { areOwnDescriptors, flagsFor, mayRestart, NODE_FLAGS } from "../../src/cli/engine-flags.ts";
import { WITHOUT_DEBUGGER } from "../../src/server/debugger.ts";

const plain = {
  argv: ["node", "balsa", "start"],
  env: {},
  execArgv: [],
  platform: "linux" as const,
  versions: process.versions,
};
const GIB = 2 ** 30;

describe("The flags of a node", () => {
  const help = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });

  it("are all known to this Node, and listed in the manual", async () => {
    expect(await flagsFor(2 * GIB, "another V8", async () => help)).toEqual(NODE_FLAGS);
    const manual = readFileSync("docs/reference/deployment.md", "utf8");
    for (const flag of NODE_FLAGS) expect(manual).toContain(flag);
  });

  it("leave out what another Node does not know", async () => {
    const other = help.replace("--initial-old-space-size ", "--initial-old-space-size-mb ");
    expect(await flagsFor(2 * GIB, "another V8", async () => other)).toEqual(NODE_FLAGS.slice(1));
  });

  it("are given to no row of the manual's table of memory", async () => {
    const rows = readFileSync("docs/guide/deploy.md", "utf8").matchAll(/\| (\d+) (MiB|GiB) \|$/gm);
    const sizes = [...rows].map(
      ([, count, unit]) => Number(count) * (unit === "GiB" ? GIB : 2 ** 20),
    );
    expect(Math.max(...sizes)).toBe(GIB);
    expect(await flagsFor(GIB)).toEqual([]);
  });
});

describe("A node's process is replaced", () => {
  it.each([
    {},
    { env: { NODE_OPTIONS: "--import=file:///b/dist/lib/failpoint-shim.js" } },
    { env: { NODE_OPTIONS: "--enable-source-maps --dns-result-order=ipv4first" } },
    { execArgv: [...WITHOUT_DEBUGGER, "--no-warnings"] },
  ])("with %j", (given) => expect(mayRestart({ ...plain, ...given })).toBe(true));

  it.each([
    { execArgv: ["--inspect"] },
    { execArgv: ["--cpu-prof"] },
    { execArgv: ["--experimental-config-file=node.config.json"] },
    { env: { NODE_OPTIONS: "--max-old-space-size=100" } },
    { env: { NODE_OPTIONS: '--no-warnings "--require" "/a b.cjs"' } },
    { execArgv: ["--import", "tracer.mjs"] },
    { execArgv: NODE_FLAGS.slice(-1) },
    { send: () => true },
    { platform: "darwin" as const },
    { argv: ["node", "balsa", "start", "--config", "/dev/fd/3"] },
    { env: { BALSA_CONFIG: "/proc/self/fd/3" } },
  ])("not with %j", (given) => expect(mayRestart({ ...plain, ...given })).toBe(false));
});

describe("The descriptors that a restart would close", () => {
  const PIPE = ["pipe:[1]", "pipe:[1]"];
  const OWN = ["anon_inode:[eventpoll]", "anon_inode:[eventfd]", "/dev/null", ...PIPE, ...PIPE];

  it("are Node's own if there are no others", () => expect(areOwnDescriptors(OWN)).toBe(true));

  it.each([[["pipe:[2]"]], [PIPE], [["anon_inode:[eventfd]"]], [["/dev/pts/0"]], [["socket:[3]"]]])(
    "are not with %j",
    (inherited) => expect(areOwnDescriptors([...OWN, ...inherited])).toBe(false),
  );
});
