import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { balsa } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";

const KEY = "5a".repeat(32);
const COMMAND = `echo ${KEY}`;

let single: SingleNode;
let keyFile: string;

beforeAll(async () => {
  const keyed = ["--cleanup-policy", "compact", "--segment-bytes", "4KiB"];
  single = await SingleNode.start("--encryption-key-command", COMMAND, ...keyed);
  keyFile = join(single.directory, "keys");
  writeFileSync(keyFile, `${KEY}\n`);
  const input = Array.from({ length: 300 }, (_, at) => `secret${at % 7}:secret ${at}\n`).join("");
  await single.balsa(["append", "-q", "-K", ":"], { input });
});

afterAll(() => single[Symbol.asyncDispose]());

function filesWith(text: string): readonly string[] {
  const names = readdirSync(single.dataDirectory, { recursive: true, withFileTypes: true });
  const files = names.filter((entry) => entry.isFile()).map((e) => join(e.parentPath, e.name));
  try {
    return files.filter((file) => readFileSync(file).includes(text));
  } catch (thrown) {
    // The node may rename or delete a file after it was listed.
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return filesWith(text);
    throw thrown;
  }
}

describe("a node with a key", () => {
  it("serves the records, and has none of them as plain text in its files", async () => {
    const { stdout } = await single.balsa(["get", "299", "-w", "simple"]);
    expect(stdout.toString()).toBe("secret 299");
    expect(filesWith("secret")).toEqual([]);
  });

  it("compacts by the keys of the records, on a thread of its own", async () => {
    await single.balsa(["snapshot", "trigger"]);
    await eventually("a compacted file", () =>
      Promise.resolve(
        readdirSync(join(single.dataDirectory, "snapshots")).find((name) =>
          name.endsWith(".compacted"),
        ),
      ),
    );
    const { stdout } = await single.balsa(["tail", "-o", "start", "-e", "-w", "ndjson"]);
    const rows = stdout.toString().trim().split("\n");
    const records = rows.map((row) => JSON.parse(row) as { key: string; value: string });
    expect(new Map(records.map(({ key, value }) => [key, value])).get("secret5")).toBe(
      "secret 299",
    );
    expect(filesWith("secret")).toEqual([]);
  });

  it("says which key each segment needs, and so do its files", async () => {
    const { stdout } = await single.balsa(["segments", "list"]);
    expect(stdout.toString()).toMatch(/ KEYS .*\n.* [0-9a-f]{16} /);
    const keysIn = async (where: string) => {
      const { stdout: json } = await single.balsa(["segments", "list", where, "-w", "json"]);
      const segments = JSON.parse(json.toString()) as readonly { keyIds: readonly string[] }[];
      return new Set(segments.flatMap(({ keyIds }) => keyIds));
    };
    expect(await keysIn(single.dataDirectory)).toEqual(await keysIn("n1"));
  });
});

describe("dump", () => {
  it("prints encrypted records only with their key", async () => {
    const words = ["dump", single.dataDirectory, "--records"];
    const without = await balsa(words);
    expect(without.stdout.toString()).toMatch(/encrypted with the key [0-9a-f]{16}: give --encry/);
    expect(without.stdout.includes("secret")).toBe(false);
    const { stdout } = await balsa([...words, "--encryption-key-file", keyFile]);
    expect(stdout.toString()).toContain('{"key":"secret5","value":"secret 299"}');
  });
});

describe("a start on encrypted records", () => {
  it("ends with exit code 3 without the key, and names it", async () => {
    single.node.child.kill("SIGTERM");
    await single.node.finished;
    const words = ["start", "--data-dir", single.dataDirectory, "--listen-client", "127.0.0.1:0"];
    const { code, stderr, stdout } = await balsa(words);
    expect(code).toBe(3);
    expect(`${stdout.toString()}${stderr}`).toMatch(
      /encrypted with the key [0-9a-f]{16}, and this node has/,
    );
    const wrong = await balsa([...words, "--encryption-key-file", `${keyFile}.absent`]);
    expect(wrong).toMatchObject({ code: 3 });
    expect(wrong.stderr).toContain("there is no such file");
  });
});
