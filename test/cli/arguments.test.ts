import { describe, expect, it, vi } from "vitest";
import { append } from "../../src/cli/commands/append.ts";
import { runCommandLine } from "../../src/cli/program.ts";

describe("the arguments of a command", () => {
  it.each<readonly [string, object]>([
    ["append 007 1e3 0x10 -5 true", { value: ["007", "1e3", "0x10", "-5", "true"] }],
    ["append - a -", { value: ["-", "a", "-"] }],
    ["append help", { value: ["help"] }],
    ["--print-acks x append y", { printAcks: true, value: ["x", "y"] }],
    ["append -w bad -w json x", { writeOut: "json", value: ["x"] }],
    ["append completion", { value: ["completion"] }],
    ["append a -- -x --json --help", { value: ["a", "-x", "--json", "--help"], writeOut: "table" }],
    ["append -k a -k 007 x", { key: "007", value: ["x"] }],
    ["append -H a=1 -H b=2 x", { header: [expect.anything(), expect.anything()], value: ["x"] }],
    ["append --key=-a x", { key: "-a", value: ["x"] }],
    ["append --print-acks x", { printAcks: true, value: ["x"] }],
    ["append --print-acks --no-print-acks x", { printAcks: false }],
    ["--json --timeout 2s append x", { writeOut: "json", timeout: 2000, value: ["x"] }],
  ])("are what was typed: %s", async (line, args) => {
    using run = vi.spyOn(append, "run").mockResolvedValue(undefined);
    expect(await runCommandLine(line.split(" "))).toBe(0);
    expect(run).toHaveBeenCalledExactlyOnceWith(expect.objectContaining(args));
  });
});
