import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { printable, printableLines } from "../../src/common/text/printable.ts";
import { BALSA, balsaProcess } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";

const RAW = "a\u001B[2J\u009B\tb\nfake";
const SHOWN = String.raw`a\u001b[2J\u009b\tb\nfake`;

let single: SingleNode;

beforeAll(async () => {
  single = await SingleNode.start("--cleanup-policy", "compact");
  await single.balsa(["append", "-k", RAW, "-H", `${RAW}=${RAW}`, RAW]);
});

afterAll(() => single[Symbol.asyncDispose]());

async function printed(...words: readonly string[]): Promise<string> {
  const { stdout, stderr } = await single.balsa(words);
  return `${stdout.toString()}${stderr}`;
}

describe("Text with control characters", () => {
  it("has escapes for them, and for bytes that are not UTF-8", () => {
    expect(printable("ü😀\r\u007F\u2028")).toBe("ü😀\\r\\u007f\\u2028");
    expect(printable(Buffer.from("Mü\u009B\0", "latin1"))).toBe(String.raw`M\xfc\x9b\u0000`);
    expect(printableLines("a\tb\r\n")).toBe("a\tb\\r\n");
  });

  it("is escaped in tables and messages", async () => {
    expect(await printed("kv", "ls", "-v")).toBe(`${SHOWN}\t${SHOWN}\n`);
    const record = await printed("get", "0");
    expect(record.split(SHOWN)).toHaveLength(5);
    const moved = await printed("group", "seek", RAW, "--create", "--to", "0");
    expect(moved).toContain(`${SHOWN} continues`);
    expect((await printed("group", "list")).split("\n")[1]).toContain(SHOWN);
    expect(await printed("dump", "-r", single.dataDirectory)).toContain(`"value":"${SHOWN}"`);
    expect(await printed("group", "describe", "\u001B[2J")).toContain('no group "\\u001b[2J"');
  });

  it("is not changed when it is written to a pipe", async () => {
    const piped = async (...words: readonly string[]) => {
      const { stdout, stderr } = await balsaProcess([...words, "--endpoints", single.address]);
      return `${stdout.toString()}${stderr}`;
    };
    expect(await piped("kv", "ls", "-v", "-w", "simple")).toBe(`${RAW}\t${RAW}\n`);
    expect(await piped("kv", "get", RAW)).toBe(`${RAW}\n`);
    expect(await piped("tail", "-e")).toBe(`${RAW}\n`);
  });

  it.runIf(process.platform === "linux")("does not steer the terminal of a tail", async () => {
    const command = `${process.execPath} ${BALSA} tail -e --endpoints ${single.address}`;
    const { stdout } = await promisify(execFile)("script", ["-qec", command, "/dev/null"]);
    expect(stdout).toBe("a\\u001b[2J\\u009b\tb\r\nfake\r\n");
  });
});
