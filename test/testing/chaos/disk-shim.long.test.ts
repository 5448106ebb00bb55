import { spawn } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { repositoryPath } from "../../../scripts/support/repository-path.ts";
import type { DiskFault } from "../../../src/testing/chaos/disk-switch.ts";
import { DiskSwitches, SWITCH_VARIABLE } from "../../../src/testing/chaos/disk-switch.ts";
import { until } from "../../support/until.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const FILE_SYSTEM = pathToFileURL(repositoryPath("src/storage/system/file-system.ts")).href;
/**
 * For each line of input, runs one operation on the production file system and prints the result.
 */
const SCRIPT = `
  import { createInterface } from "node:readline";
  import { nodeFileSystem } from "${FILE_SYSTEM}";
  const [directory] = process.argv.slice(1);
  const file = await nodeFileSystem.open(directory + "/file", "create", "synced");
  const doings = {
    write: () => file.write([Buffer.from("hello "), Buffer.from("world")], 0),
    writeOne: () => file.write([Buffer.from("hello world")], 0),
    sync: () => file.sync(),
    free: async () => (await nodeFileSystem.freeSpace(directory)).freeBytes > 0,
    read: async () => {
      const into = Buffer.alloc(64);
      return into.toString("utf8", 0, await file.read(into, 0));
    },
  };
  console.log("ready");
  createInterface({ input: process.stdin }).on("line", (what) => {
    doings[what]().then(
      (done) => console.log(what, done ?? "done"),
      (error) => console.log(what, error.message),
    );
  });
`;

describe("the disk fault shim", () => {
  let directory: string;
  let switches: DiskSwitches;
  let child: ReturnType<typeof spawn>;
  let lines: string[];

  beforeEach(async () => {
    directory = temporaryFolder();
    switches = new DiskSwitches(directory);
    const shim = pathToFileURL(repositoryPath("dist/lib/disk-shim.js")).href;
    const words = ["--import", shim, "--input-type=module", "--eval", SCRIPT, directory];
    const env = { ...process.env, [SWITCH_VARIABLE]: switches.pathOf("n1") };
    child = spawn(process.execPath, words, { env, stdio: ["pipe", "pipe", "inherit"] });
    lines = [];
    if (child.stdout !== null) {
      createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
    }
    await until(() => lines.includes("ready"));
  });

  afterEach(() => {
    child.kill("SIGKILL");
  });

  /** Repeats the request until it gets the expected answer. */
  async function askUntil(what: string, answer: string | RegExp): Promise<void> {
    for (;;) {
      const line = await ask(what);
      if (typeof answer === "string" ? line === `${what} ${answer}` : answer.test(line)) return;
    }
  }

  async function ask(what: string): Promise<string> {
    const before = lines.length;
    child.stdin?.write(`${what}\n`);
    await until(() => lines.length > before);
    return lines.at(-1) ?? "";
  }

  it("does nothing while its switch is off", async () => {
    expect(await ask("write")).toBe("write done");
    expect(await ask("sync")).toBe("sync done");
    expect(await ask("read")).toBe("read hello world");
    expect(await ask("free")).toBe("free true");
  });

  it.each([
    ["sync-error", "sync", /EIO|input.output/],
    ["no-space", "write", /ENOSPC|full|space/],
  ] as const)("injects a one-time fault only once: %s", async (kind, what, error) => {
    switches.set("n1", { kind });
    await askUntil(what, error);
    expect(await ask(what)).toBe(`${what} done`);
  });

  it.each(["write", "sync"])("delays every %s until the fault ends", async (what) => {
    switches.set("n1", { kind: "hang" });
    // Once the fault is active, a request stays unanswered, however much output is read.
    for (let answered = true; answered;) {
      const before = lines.length;
      child.stdin?.write(`${what}\n`);
      for (let i = 0; i < 20 && lines.length === before; i++) await ask("read");
      answered = lines.slice(before).includes(`${what} done`);
    }
    switches.set("n1", undefined);
    await until(() => lines.at(-1) === `${what} done`);
  });

  it("writes half of the bytes, and the node writes the rest", async () => {
    switches.set("n1", { kind: "short-write" });
    await askUntil("write", "done");
    expect(await ask("read")).toBe("read hello world");
  });

  it("reports no free space until the fault ends", async () => {
    switches.set("n1", { kind: "low-space" });
    await askUntil("free", "false");
    switches.set("n1", undefined);
    await askUntil("free", "true");
  });

  it("fails the very next write of a single buffer, as the journal makes them", async () => {
    switches.set("n1", { kind: "sync-error" });
    expect(await ask("writeOne")).toContain("EIO");
  });

  it("ignores an incomplete switch file", async () => {
    writeFileSync(switches.pathOf("n1"), "{");
    expect(await ask("sync")).toBe("sync done");
    expect(existsSync(switches.pathOf("n1"))).toBe(true);
  });

  it("delays every sync", async () => {
    const slow: DiskFault = { kind: "slow-sync", byMs: 20 };
    switches.set("n1", slow);
    expect(await ask("sync")).toBe("sync done");
  });
});
