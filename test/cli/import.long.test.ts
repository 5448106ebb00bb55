import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { SingleNode } from "./single-node.ts";

let single: SingleNode;

beforeAll(async () => {
  single = await SingleNode.start();
});

afterAll(() => single[Symbol.asyncDispose]());

async function valuesOf(key: string): Promise<string> {
  return (await single.balsa(["tail", "-k", key, "-e"])).stdout.toString();
}

describe("balsa append", () => {
  it("stores the lines of a file from Excel without its mark and its returns", async () => {
    const input = "\uFEFFo-1,tea\r\no-2,coffee\r\n";
    const { code, stderr } = await single.balsa(["append", "-q", "-k", "excel"], { input });
    expect([code, stderr]).toEqual([0, ""]);
    expect(await valuesOf("excel")).toBe("o-1,tea\no-2,coffee\n");
  });

  it("ends at a line that lacks the delimiter of the key, and says where to go on", async () => {
    const input = "a,1\nb;2\nc,3\n";
    const { code, stderr } = await single.balsa(["append", "-K", ","], { input });
    expect([code, stderr]).toEqual([3, expect.stringMatching(/line 2 has no key.*record 2/s)]);
    expect(await valuesOf("a")).toBe("1\n");
  });

  it("writes a prefix when its node is paused, and the rest when it is repeated", async () => {
    const lines = Array.from({ length: 24_000 }, (_, at) => `${`${at}`.padEnd(1000)}\n`);
    const words = ["append", "-k", "paused", "--producer", "paused", "--sequence", "0"];
    const running = single.run([...words, "--timeout", "3s", "--print-acks"]);
    running.child.stdin?.write(lines[0]);
    // The offset depends on the tests before this one.
    await running.says("\t1\n");
    single.node.child.kill("SIGSTOP");
    running.child.stdin?.end(lines.slice(1).join(""));
    const { code, stderr } = await running.finished;
    single.node.child.kill("SIGCONT");
    expect(code).toBe(9);
    expect(stderr).toMatch(/the first 1 record of the input, .*repeat the command/);
    const input = lines.join("");
    expect(await single.balsa(words, { input })).toMatchObject({ code: 0 });
    expect((await valuesOf("paused")) === input).toBe(true);
  });

  it("says after SIGTERM which --sequence continues an import that had none", async () => {
    const words = ["append", "-k", "ended", "--producer", "ended"];
    await single.balsa([...words, "before"]);
    const running = single.run([...words, "--json"]);
    running.child.stdin?.write("a\nb\n");
    await eventually("two records", async () => (await valuesOf("ended")) === "before\na\nb\n");
    running.child.kill("SIGTERM");
    const { code, stderr } = await running.finished;
    expect(code).toBe(143);
    expect(JSON.parse(stderr)).toMatchObject({
      error: {
        hint: expect.stringContaining("--sequence 1"),
        resume: { written: 2, unknown: 0, sequence: 1 },
      },
    });
    await single.balsa([...words, "--sequence", "1"], { input: "a\nb\nc\n" });
    expect(await valuesOf("ended")).toBe("before\na\nb\nc\n");
  });

  it("names the record to continue with when the producer has no name", async () => {
    const input = '{"value":"a"}\n{"value":"b"}\nnonsense\n';
    const { code, stderr } = await single.balsa(["append", "-J"], { input });
    expect([code, stderr]).toEqual([3, expect.stringContaining("continue with record 3")]);
  });

  it("stores each row of a CSV file once, although the first run has ended early", async () => {
    const words = ["append", "--csv", "--key-field", "id", "--producer", "csv", "--sequence", "0"];
    const rows = 'id,note\nrow,"a,\nb"\nrow,c';

    const cut = await single.balsa([...words, "--wait"], { input: rows });
    expect([cut.code, cut.stderr]).toEqual([3, expect.stringContaining("line 4 has no end")]);
    for (const _ of [1, 2]) {
      expect((await single.balsa(words, { input: `${rows}d\n` })).code).toBe(0);
    }

    expect(await valuesOf("row")).toBe('{"id":"row","note":"a,\\nb"}\n{"id":"row","note":"cd"}\n');
  });

  it("refuses another input under a producer's name, and warns of a gap", async () => {
    const words = ["append", "-q", "--producer", "short", "--sequence"];
    await single.balsa([...words, "0", "a", "b", "c"]);

    const other = await single.balsa([...words, "0", "x"]);
    expect(other.code).toBe(3);
    expect(other.stderr).toMatch(/belongs to another input.*nothing was appended/s);

    const late = await single.balsa([...words, "7", "x"]);
    expect(late.stderr).toContain("the input began at 7");
  });
});
