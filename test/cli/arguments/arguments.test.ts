import { describe, expect, it, onTestFinished, vi } from "vitest";
import { readArguments } from "../../../src/cli/arguments/arguments.ts";
import { append } from "../../../src/cli/commands/append.ts";
import { dump } from "../../../src/cli/commands/dump.ts";
import { start } from "../../../src/cli/commands/start.ts";
import { runCommandLine } from "../../../src/cli/program.ts";

describe("the arguments of a command", () => {
  it.each<readonly [string, object]>([
    ["append 007 1e3 0x10 -5 true", { value: ["007", "1e3", "0x10", "-5", "true"] }],
    ["append - a -", { value: ["-", "a", "-"] }],
    ["append help", { value: ["help"] }],
    ["--print-acks x append y", { printAcks: true, value: ["x", "y"] }],
    ["append -w bad -w json x", { writeOut: "json", value: ["x"] }],
    ["append completion", { value: ["completion"] }],
    ["append a -- -x --json --help", { value: ["a", "-x", "--json", "--help"], writeOut: "table" }],
    ["append --producer a --producer 007 x", { producer: "007", value: ["x"] }],
    ["append -H a=1 -H b=2 x", { header: [expect.anything(), expect.anything()], value: ["x"] }],
    ["append --key=-a x", { key: "-a", value: ["x"] }],
    ["append --print-acks x", { printAcks: true, value: ["x"] }],
    ["append --print-acks --no-print-acks x", { printAcks: false }],
    ["append --no-producer x", { value: ["x"] }],
    ["append -H a=1 --no-header -H b=2 x", { header: [["b", "2"]] }],
    ["append --no-key -k false x", { key: "false" }],
    ["append --key= x", { key: "" }],
    ["append --print-acks=yes -q=1 x", { printAcks: true, quiet: true }],
    ["append --quiet= x", { quiet: false, value: ["x"] }],
    ["append --print-acks=off --json=ON x", { printAcks: false, writeOut: "json" }],
    ["append --print-acks=1 --no-print-acks -- -q=1", { printAcks: false, quiet: false }],
    ["--json --timeout 2s append x", { writeOut: "json", timeout: 2000, value: ["x"] }],
  ])("are what was typed: %s", async (line, args) => {
    using _ = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    using run = vi.spyOn(append, "run").mockResolvedValue(undefined);
    expect(await runCommandLine(line.split(" "))).toBe(0);
    expect(run).toHaveBeenCalledExactlyOnceWith(expect.objectContaining(args));
  });
});

/** Returns the exit code of the line, and what it prints to stderr before `append` would run. */
async function answerTo(line: string): Promise<readonly [code: number, said: string]> {
  using write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  using _ = vi.spyOn(append, "run").mockResolvedValue(undefined);
  const code = await runCommandLine(line.split(" "));
  return [code, write.mock.calls.map(([text]) => String(text)).join("")];
}

describe("A flag that a command ignores", () => {
  it("may be empty where the command does not need it", () => {
    expect(() => readArguments("dump", dump, ["n1", "--encryption-key-file", ""])).not.toThrow();
  });

  it("is absent when --no- cancels it, and false when it is a setting of a node", () => {
    const cancelled = readArguments("append", append, ["--producer", "p", "--no-producer"]);
    expect(cancelled).not.toHaveProperty("producer");
    expect(readArguments("start", start, ["--no-insecure"])).toMatchObject({ insecure: "false" });
    expect(readArguments("start", start, ["--insecure"])).toMatchObject({ insecure: "true" });
  });

  it.each([
    [["--insecure="], "false"],
    [["--insecure", ""], "false"],
    [["--insecure", "--insecure=", "--node-id", "n1"], "false"],
    [["--insecure=", "--insecure"], "true"],
    [["--insecure", "--node-id", "n1"], "true"],
  ])("take a node's switch in %j as %s", (words, insecure) => {
    expect(readArguments("start", start, words)).toMatchObject({ insecure });
  });

  it.each<readonly [line: string, code: number, said: string]>([
    ["append --no-log x", 128, "--log takes a value, and cannot be switched off"],
    ["append --no-timeout x", 128, "--timeout takes a value"],
    ["append --no-tls-ca x", 128, "--tls-ca takes a value"],
    ["append --no-write-out x", 128, "--write-out takes a value"],
    ["append --producer.name=p x", 128, "unknown flag --producer.name"],
    ["append --quiet=maybe x", 3, '--quiet: "maybe" is neither true nor false'],
    ["append --key-delimiter= x", 3, "--key-delimiter: the value is empty"],
    ["restore no-such-backups --data-dir=", 3, "--data-dir: the value is empty"],
    ["append -k a -k b x", 128, "-k is given 2 times"],
    ["append --timeout 1s --timeout 2s x", 0, "warning: --timeout is given 2 times: only the last"],
    ["queue work q -J -- cat", 128, "--from-json has no effect without --source"],
    ["append -D ; a;b", 128, "--delimiter has no effect with <value>"],
    ["append -w simple --json x", 0, "warning: --write-out has no effect with --json"],
    ["append --tls-key k x", 3, "add --tls-ca and --tls-cert"],
    ["append -q true", 128, "write -q=true for the setting"],
  ])("is reported: %s", async (line, code, said) => {
    expect(await answerTo(line)).toEqual([code, expect.stringContaining(said)]);
  });

  it.each([
    ["BALSA_ENDPOINT", "--endpoints"],
    ["BALSA_LOGS", "--log"],
  ])("is refused as the variable %s, unless %s is given", async (name, flag) => {
    vi.stubEnv(name, "a");
    onTestFinished(() => void vi.unstubAllEnvs());

    expect(await answerTo("append x")).toEqual([3, expect.stringContaining("did you mean")]);
    expect(await answerTo(`append ${flag} a x`)).toEqual([0, expect.stringContaining("ignored")]);
  });

  it("is reported if the question of `why` names its own node", async () => {
    // The wrong address ends the command before it calls a node.
    const said = async (line: string) => (await answerTo(`why ${line} --endpoints x:y:z`))[1];
    expect(await said("leader n1 --node n2")).toContain("warning: --node has no effect");
    for (const line of ["leader n1 --node n1", "read --node n2", "entry 3 --node n2"]) {
      expect(await said(line)).not.toContain("warning");
    }
  });

  it.each(["append -k a -k a x", "append -D ;", "append -w json --json x", "append -q -- true"])(
    "is not reported for the line %s",
    async (line) => expect(await answerTo(line)).toEqual([0, ""]),
  );
});
