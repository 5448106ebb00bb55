// @module-tag macos
import { execFileSync } from "node:child_process";
import { constants, openSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { LineOutput } from "../../src/server/line-output.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

let directory: string;
let descriptor: number;

// The descriptors stay open after a test, so that a waiting output cannot write to a file that
// reuses the number.
beforeEach(() => {
  directory = temporaryFolder();
});

/** A pipe that refuses writes when it is full. The test is its reader. */
function openPipe(): void {
  const path = join(directory, "pipe");
  execFileSync("mkfifo", [path]);
  descriptor = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
}

/** Reads everything that the pipe holds, which may be nothing. */
function readPipe(): string {
  const bytes = Buffer.alloc(1 << 20);
  try {
    return bytes.toString("utf8", 0, readSync(descriptor, bytes));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return "";
    throw error;
  }
}

const gap = (count: number) => `${count} missing\n`;
const lines = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => `${from + at} ${"x".repeat(990)}\n`);

describe("an output that never blocks", () => {
  it("keeps lines for a stopped reader and writes each once, in order", async () => {
    openPipe();
    const output = new LineOutput(descriptor, gap);
    for (const line of lines(0, 300)) output.write(line);
    let text = "";
    await eventually("every line has come", () => (text += readPipe()).split("\n").length > 300);
    expect(text).toBe(lines(0, 300).join(""));
  });

  it("drops lines beyond its limit, and reports their number in their place", async () => {
    openPipe();
    const output = new LineOutput(descriptor, gap, 100_000);
    for (const line of lines(0, 1000)) output.write(line);
    let text = "";
    await eventually("the gap is reported", () => (text += readPipe()).includes("missing"));
    output.write("after\n");
    text += readPipe();
    const kept = text.split("\n").length - 3;
    expect(kept).toBeGreaterThan(100);
    expect(kept).toBeLessThan(300);
    expect(text).toBe([...lines(0, kept), gap(1000 - kept), "after\n"].join(""));
  });

  it("lets the process end while nothing reads the pipe", () => {
    openPipe();
    const output = new LineOutput(descriptor, gap);
    for (const line of lines(0, 300)) output.write(line);
    output.flush();
    expect(readPipe().length).toBeGreaterThan(0);
  });

  it.runIf(process.platform === "linux")("survives a full disk", () => {
    descriptor = openSync("/dev/full", "w");
    const output = new LineOutput(descriptor, gap);
    output.write("a\n");
    output.flush();
  });

  it("writes to a file on a thread, and the rest at exit", async () => {
    const path = join(directory, "file");
    descriptor = openSync(path, "w");
    const output = new LineOutput(descriptor, gap);
    output.write("first\n");
    await eventually("a thread wrote it", () => readFileSync(path, "utf8") === "first\n");
    await new Promise((resolve) => setImmediate(resolve));
    for (const line of lines(0, 5)) output.write(line);
    output.flush();
    await eventually("all is there", () => readFileSync(path, "utf8").split("\n").length === 7);
    expect(readFileSync(path, "utf8").split("\n").sort()).toEqual(
      ["first", ...lines(0, 5).map((line) => line.trimEnd()), ""].sort(),
    );
  });
});
