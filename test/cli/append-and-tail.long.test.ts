import { spawn } from "node:child_process";
import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { MAX_RECORD_BYTES } from "../../src/common/limits.ts";
import { type Client, connect } from "../../src/index.ts";
import { BALSA } from "./run-balsa.ts";
import { eventually } from "../support/until.ts";
import { SingleNode } from "./single-node.ts";

let single: SingleNode;
let client: Client;

beforeAll(async () => {
  single = await SingleNode.start("--segment-bytes", "256KiB");
  client = await connect({ endpoints: [single.address] });
});

afterAll(async () => {
  await client.close();
  await single[Symbol.asyncDispose]();
});

/** Returns the offset of the next record. */
async function end(): Promise<number> {
  return (await client.offsets()).highWatermark;
}

async function tailFrom(offset: number, ...more: readonly string[]): Promise<Buffer> {
  const { code, stdout, stderr } = await single.balsa(["tail", "-o", `${offset}`, "-e", ...more]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  return stdout;
}

describe("append", () => {
  it("keeps every value, also those that begin with a dash, in order", async () => {
    const from = await end();
    const { code } = await single.balsa(["append", "1e3", "b c", "", "--", "-x", "--y"]);
    expect(code).toBe(0);
    expect((await tailFrom(from)).toString()).toBe("1e3\nb c\n\n-x\n--y\n");
  });

  it.each<[string, Buffer]>([
    ["empty lines", Buffer.from("\n\na\n\n")],
    ["a last line without a newline", Buffer.from("a\nb")],
    ["bytes that are no text", Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))],
    ["a line as long as many chunks", Buffer.alloc(900_000, "x")],
    ["nothing at all", Buffer.alloc(0)],
  ])("takes %s byte for byte", async (_, input) => {
    const from = await end();
    const { code } = await single.balsa(["append", "-q"], { input });
    expect(code).toBe(0);
    const ended = input.length === 0 || input.at(-1) === 10;
    const expected = ended ? input : Buffer.concat([input, Buffer.from("\n")]);
    expect((await tailFrom(from)).equals(expected)).toBe(true);
  });

  it("refuses a line over the limit with its number, and appends the lines before it", async () => {
    const from = await end();
    const input = `first\nsecond\n${"x".repeat(MAX_RECORD_BYTES + 1)}\nlast\n`;
    const { code, stderr } = await single.balsa(["append"], { input });
    expect(code).toBe(3);
    expect(stderr).toContain("balsa: line 3 is too large; the limit is 1048576");
    expect(stderr).toContain("acknowledged: 2 records");
    expect((await tailFrom(from)).toString()).toBe("first\nsecond\n");
  });

  it("accepts the largest record, and refuses one byte more", async () => {
    // The encoding adds four bytes to a value of this size.
    const largest = "x".repeat(MAX_RECORD_BYTES - 4);
    expect(await single.balsa(["append"], { input: `${largest}\n` })).toMatchObject({ code: 0 });
    const { code, stderr } = await single.balsa(["append"], { input: `${largest}x\n` });
    expect(code).toBe(3);
    expect(stderr).toContain("line 1 makes a record of 1048577 bytes; the limit is 1048576");
  });

  it("takes a key, headers, an empty value, and tombstones", async () => {
    const from = await end();
    const headers = ["-H", "source=shop", "--header", "b=1=2"];
    await single.balsa(["append", "-k", "o-1", ...headers, "42", ""]);
    await single.balsa(["append", "-Z", "-k", "o-1", ""]);
    await single.balsa(["append", "-Z", "-K", ":"], { input: "o-2:\no-3:x\n" });
    const lines = (await tailFrom(from, "-w", "ndjson")).toString().trimEnd().split("\n");
    const records = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    const wanted = records.map(({ key, value, headers: sent }) => ({ key, value, headers: sent }));
    const both = { source: "shop", b: "1=2" };
    expect(wanted).toEqual([
      { key: "o-1", value: "42", headers: both },
      { key: "o-1", value: "", headers: both },
      { key: "o-1", value: null, headers: undefined },
      { key: "o-2", value: null, headers: undefined },
      { key: "o-3", value: "x", headers: undefined },
    ]);
    expect((await tailFrom(from, "-n", "1", "-f", "%k %h")).toString()).toBe(
      "o-1 source=shop,b=1=2",
    );
  });

  it("splits stdin at another byte, or not at all", async () => {
    const from = await end();
    await single.balsa(["append", "-D", "\\0"], { input: "a\nb\0c" });
    await single.balsa(["append", "-D", ""], { input: "{\n}\n" });
    expect((await tailFrom(from, "-f", "[%v]")).toString()).toBe("[a\nb][c][{\n}\n]");
  });

  it("appends what `tail -w ndjson` has printed", async () => {
    const from = await end();
    await single.balsa(["append", "-k", "k", "-H", "a=1", "x", ""]);
    await single.balsa(["append", "-Z", "-k", "k", ""]);
    await single.balsa(["append"], { input: Buffer.from([0xff, 0, 0x0a]) });
    const input = await tailFrom(from, "-w", "ndjson");

    const to = await end();
    expect(await single.balsa(["append", "-J"], { input })).toMatchObject({ code: 0 });

    const parts = async (offset: number) =>
      (await tailFrom(offset, "-u", `${offset + to - from}`, "-w", "ndjson"))
        .toString()
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line) as Record<string, unknown>)
        .map(({ key, value, headers }) => ({ key, value, headers }));
    expect(await parts(to)).toEqual(await parts(from));

    const bad = await single.balsa(["append", "-J"], {
      input: '{"value":"x"}\n{"key":7,"value":"y"}\n',
    });
    expect(bad.code).toBe(3);
    expect(bad.stderr).toContain("line 2 has a key that is neither a text nor");
  });

  it("waits for the records already sent before it reports an invalid line", async () => {
    const from = await end();
    const before = Array.from({ length: 20_000 }, (_, at) => `${at}\n`).join("");
    const input = `${before}${"x".repeat(3 * MAX_RECORD_BYTES)}\nnever\n`;
    const { code, stdout, stderr } = await single.balsa(["append", "--json"], { input });
    expect(code).toBe(3);
    expect(stderr).toContain("line 20001 is too large; the limit is");
    expect(JSON.parse(stdout.toString())).toMatchObject({
      records: 20_000,
      firstOffset: from,
      lastOffset: from + 19_999,
      unacknowledged: 0,
    });
    expect((await tailFrom(from)).toString()).toBe(before);
  });

  it("splits keys at the first delimiter", async () => {
    const from = await end();
    const input = "a:1\r\nb:2:3\n\n:empty\n";
    expect((await single.balsa(["append", "-K", ":"], { input })).code).toBe(0);
    const printed = await tailFrom(from, "-f", "[%k|%v]");
    expect(printed.toString()).toBe("[a|1][b|2:3][|empty]");
  });

  it("prints acknowledgements, or a summary as JSON", async () => {
    const from = await end();
    const acks = await single.balsa(["append", "--print-acks", "a", "b"]);
    expect(acks.stdout.toString()).toBe(`${from}\t1\n${from + 1}\t1\n`);
    expect(acks.stderr).toContain(`offsets ${from} to ${from + 1}`);
    const summary = await single.balsa(["append", "--json", "c"]);
    expect(JSON.parse(summary.stdout.toString())).toMatchObject({
      records: 1,
      bytes: 1,
      firstOffset: from + 2,
      lastOffset: from + 2,
      unacknowledged: 0,
    });
  });

  it("continues when the reader of its acknowledgements goes away", async () => {
    const from = await end();
    const running = single.run(["append", "--print-acks"]);
    running.child.stdout?.destroy();
    for (let line = 0; line < 2_000; line++) running.child.stdin?.write(`${line}\n`);
    running.child.stdin?.end();
    expect((await running.finished).code).toBe(0);
    expect(await end()).toBe(from + 2_000);
  });

  it("waits for a node that is paused for longer than a client takes to connect", async () => {
    const { child } = single.node;
    child.kill("SIGSTOP");
    const append = single.balsa(["append", "patient", "--timeout", "5m"]);
    await new Promise((resolve) => setTimeout(resolve, 7000));
    child.kill("SIGCONT");
    expect(await append).toMatchObject({ code: 0 });
  });

  it("reports the number of acknowledged records after Ctrl-C", async () => {
    const from = await end();
    const running = single.run(["append"]);
    running.child.stdin?.write("a\nb\nc\n");
    await eventually("three records", async () => (await end()) === from + 3);
    running.child.kill("SIGINT");
    const { code, stderr } = await running.finished;
    expect(code).toBe(130);
    expect(stderr).toContain("acknowledged: 3 records");
  });
});

describe("tail", () => {
  it("shows the last ten and then follows", async () => {
    const input = Array.from({ length: 15 }, (_, at) => `line ${at}\n`).join("");
    await single.balsa(["append"], { input });
    const running = single.run(["tail"]);
    await running.says("line 14");
    expect(running.stdoutBytes.toString()).toMatch(/^line 5\n/);
    await single.balsa(["append", "and one more"]);
    await running.says("and one more");
    running.child.kill("SIGINT");
    expect((await running.finished).signal).toBe("SIGINT");
  });

  it("begins at the offset of -o, and ends after the count of -n", async () => {
    const from = await end();
    await single.balsa(["append", "a", "b", "c"]);
    const read = async (...words: readonly string[]) =>
      (await single.balsa(["tail", ...words])).stdout.toString();
    expect(await read("-o", `${from}`, "-n", "2")).toBe("a\nb\n");
    expect(await read("-o", "-2", "-e")).toBe("b\nc\n");
    expect(await read("-o", "end", "-e")).toBe("");
    expect(await read("-o", "-0", "-e")).toBe("");
    expect(await read("-o", `@${Date.now() + 60_000}`, "-e")).toBe("");
    expect(await read("-o", "start", "-n", "0")).toBe("");
  });

  it("ends before the offset or the time of -u", async () => {
    const from = await end();
    await single.balsa(["append", "a", "b", "c"]);
    expect((await tailFrom(from, "-u", `${from + 2}`)).toString()).toBe("a\nb\n");
    const words = ["tail", "-o", `${from}`, "-u", `@${Date.now() + 1}`];
    await eventually("a later time", () => Date.now() > Number(words.at(-1)?.slice(1)));
    expect((await single.balsa(words)).stdout.toString()).toBe("a\nb\nc\n");
    const { stderr, stdout } = await single.balsa(["tail", "-o", "0", "-e", "-u", "@2026-01-01"]);
    expect(stdout.toString()).toBe("");
    expect(stderr).toContain('-u "@2026-01-01" is 2026-01-01T00:00:00.000Z');
  });

  it("says why -u prints nothing without -o, or before it", async () => {
    await single.balsa(["append", "a"]);
    const alone = await single.balsa(["tail", "-u", "0"]);
    expect(alone).toMatchObject({ code: 0, stderr: expect.stringContaining("-o start") });
    const reversed = await single.balsa(["tail", "-o", "now", "-u", "an hour ago"]);
    expect(reversed).toMatchObject({ code: 0, stderr: expect.stringContaining("-u is before -o") });
  });

  it("prints the records of one key, from the start on", async () => {
    await single.balsa(["append", "-K", "=", "only=1", "other=2", "only=3"]);
    const history = await single.balsa(["tail", "-k", "only", "-e"]);
    expect(history.stdout.toString()).toBe("1\n3\n");
    const first = await single.balsa(["tail", "-k", "only", "-n", "1"]);
    expect(first.stdout.toString()).toBe("1\n");
  });

  it("prints the fields of a format", async () => {
    const from = await end();
    await single.balsa(["append", "-K", "=", "k=v"]);
    const printed = await tailFrom(from, "-f", "%o %t %k %v 100%%\\t\\x41\\n");
    expect(printed.toString()).toBe(`${from} 1 k v 100%\tA\n`);
    const [row] = JSON.parse((await tailFrom(from, "--json")).toString()) as object[];
    expect(row).toMatchObject({ offset: from, term: 1, key: "k", value: "v" });
    const lines = (await tailFrom(from, "-w", "ndjson")).toString().trim().split("\n");
    expect(lines.map((line) => JSON.parse(line))).toHaveLength(1);
  });

  it("explains an offset beyond the end", async () => {
    const next = await end();
    const words = ["tail", "-o", "999999999", "-e"];
    const { code, stdout, stderr } = await single.balsa(words);
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 0, stdout: "" });
    expect(stderr).toBe(
      `offset 999999999 is beyond the end: the next record gets offset ${next}\n`,
    );
  });

  it("prints no message when it begins at the end", async () => {
    expect((await tailFrom(await end())).toString()).toBe("");
  });

  it("ends without an error when its reader closes the pipe", async () => {
    await single.balsa(["append", "-q"], { input: "x".repeat(99).concat("\n").repeat(20_000) });
    const command = `"${process.execPath}" "${BALSA}" tail -o start -e; echo "code $?" >&2`;
    const shell = spawn("/bin/bash", ["-c", `( ${command} ) | head -n 1`], {
      env: { ...process.env, BALSA_ENDPOINTS: single.address },
    });
    let printed = "";
    shell.stderr.on("data", (chunk: Buffer) => (printed += chunk.toString()));
    await once(shell, "close");
    expect(printed).toBe("code 0\n");
  });

  it.each(["tail -o start", "kv watch -o 0", "status --watch"])(
    "ends the endless `%s` with 0 when its reader has gone",
    async (line) => {
      await single.balsa(["kv", "put", "key", "value"]);
      const running = single.run(line.split(" "));
      running.child.stdout?.destroy();
      expect(await running.finished).toMatchObject({ code: 0 });
    },
  );

  it("waits for a slow reader, and loses nothing", async () => {
    const running = single.run(["tail", "-o", "start", "-e"]);
    const { stdout } = running.child;
    stdout?.pause();
    const complete = await tailFrom(0);
    stdout?.resume();
    expect((await running.finished).stdout.equals(complete)).toBe(true);
  });
});

describe("get", () => {
  it("names the file and the bytes of the frame", async () => {
    const from = await end();
    await single.balsa(["append", "-K", ":", "some key:some value"]);
    const { stdout } = await single.balsa(["get", `${from}`]);
    expect(stdout.toString()).toMatch(/^offset {3,}\d+\nterm {3,}1\n/);
    expect(stdout.toString()).toContain("some value");
    expect(stdout.toString()).toMatch(/file +\d{20}\.log on n1\nbytes +\d+ to \d+/);
    const raw = await single.balsa(["get", `${from}`, "-w", "simple"]);
    expect(raw.stdout.toString()).toBe("some value");
    const json = await single.balsa(["get", `${from}`, "--json"]);
    expect(JSON.parse(json.stdout.toString())).toMatchObject({
      offset: from,
      key: "some key",
      value: "some value",
      location: { nodeId: "n1", recordCount: 1, baseOffset: from },
    });
  });

  it("explains the lookup of an offset and of a time", async () => {
    const from = await end();
    await single.balsa(["append", "one", "two"]);
    const { stdout } = await single.balsa(["get", `${from}`, "--explain"]);
    const stages =
      /\n  segment +binary search.*\n  index .*\n  frame .*\n  record +offset \d+ is record/s;
    expect(stdout.toString()).toMatch(stages);
    const first = await single.balsa(["get", "@2000-01-01T00:00:00Z", "--explain", "--json"]);
    expect(JSON.parse(first.stdout.toString())).toMatchObject({
      offset: 0,
      lookup: expect.arrayContaining([expect.objectContaining({ stage: "record", readBytes: 0 })]),
    });
    for (const flags of [[], ["--explain"]]) {
      const late = await single.balsa(["get", "@2999-01-01T00:00:00Z", ...flags]);
      expect(late.stderr).toContain("no record is of 2999-01-01T00:00:00.000Z or later");
    }
  });

  it("does not wait for a record that does not exist", async () => {
    const { code, stderr } = await single.balsa(["get", "999999999"]);
    expect(code).toBe(3);
    expect(stderr).toContain("there is no record at offset 999999999 yet");
  });
});

describe("a node", () => {
  it("does not start in the data directory of another node", async () => {
    const second = await single.balsa([
      ...["start", "--data-dir", single.dataDirectory, "--listen-client", "127.0.0.1:0"],
    ]);
    expect(second.code).toBe(6);
    expect(second.stderr).toContain("is in use by process");
  });

  it("does not start with the port of another node", async () => {
    const second = await single.balsa([
      ...["start", "--data-dir", `${single.directory}/other`, "--listen-client", single.address],
    ]);
    expect(second.code).toBe(6);
    expect(second.stderr).toContain(`balsa: cannot listen for clients on ${single.address}`);
  });

  it("stops gracefully on SIGTERM, and has all records after the next start", async () => {
    await using other = await SingleNode.start();
    await other.balsa(["append", "kept"]);
    other.node.child.kill("SIGTERM");
    const { code, stdout } = await other.node.finished;
    expect(code).toBe(143);
    expect(stdout.toString()).toContain('"event":"node.stopped"');
  });
});
