import { describe, expect, it } from "vitest";
import { BALSA } from "../../src/cli/command-list.ts";
import { runLines } from "../support/surface/command-lines.ts";
import { balsa } from "./run-balsa.ts";

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  "": [
    ...["append", "tail", "consume", "get", "status", "wait", "start", "dump", "verify", "repair"],
    ...["rescue", "upgrade", "trace", "view", "check", "maelstrom", "version", "completion"],
  ],
  cluster: [
    "up",
    "down",
    "status",
    "logs",
    "kill",
    "pause",
    "resume",
    "isolate",
    "heal",
    "restart",
    "wipe",
  ],
  segments: ["list", "info", "retention", "trim", "roll", "plan"],
  snapshot: ["trigger", "list", "info", "verify"],
  chaos: ["run", "list"],
  sim: ["run", "search", "replay", "shrink", "matrix"],
  config: ["print", "get", "set"],
  debug: ["bundle"],
  context: ["add", "use", "list", "remove"],
  certs: ["create", "renew", "list", "token"],
  kv: ["get", "put", "del", "ls", "watch"],
  members: ["list", "add", "promote", "remove"],
};

const COMMANDS = Object.entries(GROUPS).flatMap(([group, names]) =>
  names.map((name) => `${group} ${name}`.trim()),
);

function expectHelp(text: string, title: string, section: string): void {
  expect(text).toContain(title);
  expect(text).toContain(section);
  expect(text.split("\n").filter((line) => line.length > 100)).toEqual([]);
}

describe("--help", () => {
  it("has examples for each command, and fits in 100 columns", async () => {
    const pages = await runLines(
      process.cwd(),
      COMMANDS.map((command) => `${command} --help`),
    );
    for (const { line, stdout } of pages) {
      expectHelp(
        stdout,
        `balsa ${line.replace("consume", "tail").replace(" --help", "")}`,
        "Examples:",
      );
    }
  });

  it("lists the commands of a group, as does the word help", async () => {
    const lines = Object.keys(GROUPS).flatMap((group) => [`${group} --help`, `${group} help`]);
    for (const { line, stdout } of await runLines(
      process.cwd(),
      lines.map((one) => one.trim()),
    )) {
      expectHelp(
        stdout,
        `balsa ${line.replace(/-*help$/, "<command>")}`,
        line.includes(" ") ? "Commands:" : "The first five minutes:",
      );
    }
  });

  it("lists every command once, by task, with the first five minutes on top", async () => {
    const [list = ""] = (await balsa(["--help"])).stdout.toString().split("\nOutput:");
    const names = list.match(/(?<=^ {2}balsa )\w+/gm) ?? [];
    expect(names.slice(0, 4)).toEqual(["cluster", "append", "tail", "status"]);
    expect(names.toSorted()).toEqual(Object.keys(BALSA.commands).sort());
  });

  it("shows every setting with its key and its variable", async () => {
    const { stdout } = await balsa(["start", "--help"]);
    const text = stdout.toString().replaceAll(/\s+/g, " ");
    expect(text).toContain("[8MiB, log.segment.bytes, BALSA_SEGMENT_BYTES] (default: 64MiB)");
  });
});

describe("version", () => {
  it("is the same from the flag and from the command", async () => {
    const flag = (await balsa(["--version"])).stdout.toString().trim();
    const json = JSON.parse((await balsa(["version", "--json"])).stdout.toString());
    expect(flag).toMatch(/^\d+\.\d+\.\d+$/);
    expect(json).toMatchObject({ version: flag, frameFormat: 1 });
  });
});

describe("completion", () => {
  it("prints a script that completes commands first, and then their flags", async () => {
    const { code, stdout } = await balsa(["completion"]);
    expect(code).toBe(0);
    expect(stdout.toString()).toContain("balsa --get-yargs-completions");
    const offered = async (...line: string[]) =>
      (await balsa(["--get-yargs-completions", "balsa", ...line])).stdout.toString().split("\n");
    expect(await offered("cl")).toContain("cluster");
    expect(await offered("snapshot", "")).toEqual(["trigger", "list", "info", "verify", ""]);
    expect(await offered("snapshot", "list", "--")).toContain("--endpoints");
    expect(await offered("cluster", "kill", "")).toEqual(expect.arrayContaining(["leader", "all"]));
    expect(await offered("config", "set", "ret")).toContain("retention.bytes");
    expect(await offered("status", "-w", "")).toEqual(["table", "json", "ndjson", "simple", ""]);
  });
});
