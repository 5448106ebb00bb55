import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { flagsFor } from "../../src/cli/engine-flags.ts";
import { memoryLimitBytes } from "../../src/server/memory-limit.ts";
import { packagePath, PROGRAM } from "../../src/server/package-files.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

/** Starts and stops a node. Returns the options with which the spawned process ran it. */
async function optionsOfNode(
  program: string,
  inherited: readonly number[] = [],
  starter: readonly string[] = [],
): Promise<string[]> {
  const words = ["start", "--data-dir", "d", "--listen-client", "127.0.0.1:0"];
  const [command = "", ...rest] = [
    ...starter,
    process.execPath,
    "--no-warnings",
    program,
    ...words,
  ];
  const child = spawn(command, rest, {
    cwd: folder,
    env: {},
    stdio: ["ignore", "pipe", "inherit", ...inherited],
  });
  const closed = once(child, "close");
  let output = "";
  child.stdout?.on("data", (chunk: Buffer) => (output += chunk.toString()));

  try {
    await eventually("the node", () => output.includes("node.ready") || child.exitCode !== null);
    expect(child.exitCode).toBeNull();
    const line = execFileSync("ps", ["-ww", "-o", "args=", "-p", `${child.pid}`]).toString();
    return line.slice(0, line.indexOf(program)).match(/(?<= )--\S+/g) ?? [];
  } finally {
    child.kill("SIGKILL");
    await closed;
  }
}

describe("A node's process", () => {
  it("keeps its id and its options when it gets the flags for this machine", async () => {
    const flags = await flagsFor(await memoryLimitBytes());
    expect(await optionsOfNode(packagePath("bin/balsa"))).toEqual([...flags, "--no-warnings"]);
  });

  it("is not replaced if that would close an inherited file", async () => {
    const lock = openSync(join(folder, "lock"), "w");
    const options = await optionsOfNode(PROGRAM, [lock]).finally(() => closeSync(lock));
    expect(options).toEqual(["--no-warnings"]);
  });

  it("is not replaced if that would close an inherited pipe", async () => {
    const withPipe = ["/bin/bash", "-c", 'exec "$@" 3< <(true)', "bash"];
    expect(await optionsOfNode(PROGRAM, [], withPipe)).toEqual(["--no-warnings"]);
  });

  it("is not replaced if the dynamic loader has started it", async () => {
    const libraries = execFileSync("ldd", [process.execPath], { encoding: "utf8" });
    const loader = /\/\S*\/ld-\S+/.exec(libraries) ?? [];
    expect(await optionsOfNode(PROGRAM, [], loader)).toEqual(["--no-warnings"]);
  });

  it("is not replaced if another program imports the command", async () => {
    const wrapper = join(folder, "wrapper.mjs");
    writeFileSync(wrapper, `import ${JSON.stringify(PROGRAM)};`);
    expect(await optionsOfNode(wrapper)).toEqual(["--no-warnings"]);
  });
});
