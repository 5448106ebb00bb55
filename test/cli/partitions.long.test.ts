import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { asTable } from "../../src/cli/output/output.ts";
import { eventually } from "../support/until.ts";
import { SingleNode } from "./single-node.ts";

let node: SingleNode;

/** Runs a command, and returns all that it has printed. */
async function run(line: string, expected = 0): Promise<string> {
  const { code, stderr, stdout } = await node.balsa(line.split(" "));
  expect(code, `${line}: ${stderr}`).toBe(expected);
  return `${stdout.toString()}${stderr}`;
}

beforeAll(async () => {
  node = await SingleNode.start();
  await run("log create --partitions 2 -- -t");
  await run("log extend --partitions 3 -- -t");
  await run("append --log=-t@0 a");
  await run("append --log=-t@2 b c");
});

afterAll(async () => {
  await node?.[Symbol.asyncDispose]();
});

describe("a log with partitions, whose name begins with a dash", () => {
  it("is one row of a table, and three logs for a script", async () => {
    expect(await run("log list")).toMatch(/\n-t +n1 +- +0 +3 +\d+ +3\n$/);
    expect(JSON.parse(await run("log list --json"))).toMatchObject(
      ["default", "-t@0", "-t@1", "-t@2"].map((name) => ({ name })),
    );
    expect(await run("log describe -- -t")).toMatch(/\n-t@2 +n1 +\d+ +0 +2 /);
  });

  it("refuses a command for one partition that names none", async () => {
    const reads = ["tail -o 0 -e", "tail -u 1", "get 0", "segments info 0", "why segment 0"];
    const others = ["segments trim --before-offset 1 --yes", "group seek r --create --to 0"];
    for (const line of [...reads, ...others, "wait --for offset=1"]) {
      expect(await run(`${line} --log=-t`, 3)).toContain("its own name: -t@0 to -t@2");
    }
    expect(await run("tail --log=-t@2 -e")).toBe("b\nc\n");
  });

  it("is read as a whole, with the partition in JSON", async () => {
    const printed = async (line: string) =>
      (await node.balsa(`${line} --log=-t`.split(" "))).stdout.toString();
    for (const flags of ["-e", "-o start -e", "-o start -e -u @2999-01-01", "-e --from-node n1"]) {
      expect((await printed(`tail ${flags}`)).split("\n").sort().join(""), flags).toBe("abc");
    }
    expect(await run("tail --log=-t --last 2 -n 2 -f %p:%o=%v,")).toBe("2:0=b,2:1=c,");
    expect(await printed("get @2020-01-01")).toMatch(/^partition +\d\noffset +0\n.*value +a/s);

    const exported = await run("tail --log=-t -o start -e -w ndjson");
    expect(exported).toContain('{"partition":2,"offset":1,');
    expect(await run("tail --log=-t@2 -e -w ndjson")).not.toContain("partition");
    const copied = await node.balsa(["append", "--from-json"], { input: exported });
    expect(copied.code, copied.stderr).toBe(0);
  });

  it("is read as a whole by a group, whose next member continues", async () => {
    await run("log create jobs --partitions 2");
    await run("append --log jobs@0 a b");
    await run("append --log jobs@1 c d");
    const printed = [
      await run("tail --log jobs -g r -n 3"),
      await run("tail --log jobs -g r -n 1"),
    ];
    expect(printed.join("").split("\n").sort().join("")).toBe("abcd");
    await run("log delete jobs --yes");
  });

  it("moves a Kafka group in all partitions or in one, and adds up its lag", async () => {
    await run("group seek g --create --kafka --topic=-t --to start");
    expect(await run("group list --log=-t")).toMatch(/\ng +0 +3 .* -t +kafka .* 3\n/);
    expect(await run("group seek g --kafka --to 1", 3)).toContain("an offset belongs to one");
    await run("group seek g --kafka --log=-t@0 --to end");
    expect(JSON.parse(await run("group describe g --json"))).toMatchObject({
      lag: 2,
      partitions: [{ nextOffset: 1 }, { lag: 0 }, { source: "-t@2", lag: 2 }],
    });
  });

  it("gets advice about lost records that moves the group only in that partition", async () => {
    await run("segments trim --log=-t@2 --before-offset 1 --yes");
    const [, advice = ""] = /`balsa (group seek [^`]+)`/.exec(await run("group list")) ?? [];
    expect(await run(advice)).toBe("g continues at offset 1 of -t@2 instead of 0\n");
  });

  it("is shown with a row or a section for each partition", async () => {
    expect(await run("status --log=-t")).toMatch(/END OFFSET 3\n.*\n-t@0 +n1 .*\n-t@1 .*\n-t@2 /);
    expect(await run("log describe -- -t")).toMatch(/\npartitions +3\n.*\nend +3\n/s);
    for (const line of ["segments list", "segments retention", "snapshot list", "why leader n1"]) {
      expect(await run(`${line} --log=-t`), line).toMatch(/^-t@0:\n.*\n-t@1:\n.*\n-t@2:\n/s);
    }
    const all = ["-t@0", "-t@1", "-t@2"].map((log) => ({ log }));
    expect(JSON.parse(await run("leader history --json --log=-t"))).toMatchObject(all);
    expect(JSON.parse(await run("leader show --json --log=-t"))).toMatchObject({ partitions: all });
    expect(await run("tail --log=-t@0 -e")).toBe("a\n");
    expect(await run("wait --for healthy --log=-t")).toMatch(/^healthy: [^\n]*\n$/);
  });

  it("names the partitions in which a Kafka group has no position", async () => {
    const moved = await run("group seek h --create --kafka --log=-t@0 --to 0");
    expect(moved).toBe("h continues at offset 0 of -t@0, as its first position\n");
    expect(await run("group list --log=-t")).toContain("h has no position in -t@1, -t@2, so");
  });

  it("gets hints for partition 0 with commands that work", async () => {
    await run("group seek own --create --log=-t@0 --to 0");
    await run("segments trim --log=-t@0 --before-offset 1 --yes");
    const adviceIn = (text: string) => /`balsa (group seek own [^`]+)`/.exec(text)?.[1] ?? "";
    const advice = adviceIn(await run("group list"));
    expect(adviceIn(await run("check", 5))).toBe(advice);
    expect(await run(advice)).toBe("own continues at offset 1 instead of 0\n");

    const [, list = ""] =
      /`balsa ([^`]+)`/.exec(await run("producer delete x --log=-t@0", 3)) ?? [];
    expect(list).toBe("producer list --log=-t@0");
  });

  it.each([
    ["--log=-t", ""],
    ["--log default", " --source=-t"],
  ])("has one row for a group of %s, which moves and goes as a whole", async (log, source) => {
    await run(`group seek all --create --to start ${log}${source}`);
    expect(await run("group list")).toMatch(/\nall +2 +1 .* 3\n/);
    expect(await run(`group describe all ${log}`)).toMatch(/\nlag +1\n.*\n-t@2 +1 +1 /s);
    expect(await run(`group seek all --to end ${log}`)).toContain("2 of -t@2 instead of 1");
    await run(`group delete all ${log}`);
    expect(await run("group list")).not.toContain("\nall ");
  });

  it("keeps a key in one partition, and loses it there", async () => {
    await run("log create people cleanup.policy=compact --partitions 3");
    await run("kv put --log people u7 old");
    expect(await run("kv put --log people -i 0 u7 secret")).toBe("partition 2, offset 1\n");
    const entry = { key: "u7", value: "secret", partition: 2, offset: 1 };
    expect(JSON.parse(await run("kv get --log people u7 --json"))).toEqual(entry);
    expect(JSON.parse(await run("kv ls --log people --json"))).toEqual([entry]);
    expect(await run("kv watch --log people -o 0 -n 1")).toBe("put\tu7\told\n");
    expect(await run("kv del --log people u7")).toBe("partition 2, offset 2\n");
    expect(await run("snapshot trigger --log people")).toMatch(
      /^people@0: took no .*\npeople@1: took no .*\npeople@2: took a /s,
    );
    await eventually("the compaction has removed the value", async () => {
      return !(await run("tail --log people@2 -o start -e")).includes("secret");
    });
  });

  it("is extended only with key.routing=any and --yes once it has keys", async () => {
    expect(await run("log extend people --partitions 4 --yes", 3)).toContain("#move-a-topic");
    await run("config set key.routing=any --log people");
    expect(await run("log extend people --partitions 4", 3)).toContain("--partitions 4 --yes");
    await run("log extend people --partitions 4 --yes");
  });

  it("is restored to an offset only in a partition that the command names", async () => {
    await using scratch = await mkdtempDisposable(join(tmpdir(), "balsa-partitions-"));
    const folder = join(scratch.path, "backups");
    await run(`backup create ${folder}`);

    const restore = `restore ${folder} --data-dir ${scratch.path}/restored --dry-run --to 1`;
    expect(await run(`${restore} --log=-t`, 3)).toContain("its own name: -t@0 to -t@2");
    expect(await run(`${restore} --log=-t@0`)).toContain("  -t@0: up to offset 1 ");
  });

  it("is deleted only as a whole", async () => {
    expect(await run("log delete --yes -- -t@1", 3)).toContain("alone");
    expect(await run("log delete --yes -- -t")).toContain("deleted all 3 partitions of the log -t");
  });
});

it("gives a long name a line of its own in a table on a terminal", () => {
  const long = "x".repeat(249);
  const columns = [
    { header: "LOG", mayBeLong: true, value: String },
    { header: "END", value: () => 1 },
  ];
  expect(asTable(["a", long], columns, 80)).toBe(`LOG  END\na    1\n${long}\n     1\n`);
});
