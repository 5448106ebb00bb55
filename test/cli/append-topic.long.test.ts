import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { partitionForKey } from "../../src/common/partitioner.ts";
import { SingleNode } from "./single-node.ts";

let node: SingleNode;

/** Runs a command, and returns all that it has printed. */
async function run(line: string, expected = 0): Promise<string> {
  const { code, stderr, stdout } = await node.balsa(line.split(" "));
  expect(code, stderr).toBe(expected);
  return `${stdout.toString()}${stderr}`;
}

beforeAll(async () => {
  node = await SingleNode.start();
});

afterAll(async () => {
  await node?.[Symbol.asyncDispose]();
});

const KEYS = ["a", "b", "c", "d", "e", "f", "g", "h"];
const LINES = KEYS.map((key) => `${key}:1`).join(" ");

describe("balsa append on a topic", () => {
  it("sends each record and each tombstone to the partition of its key, and says so", async () => {
    await run("log create keyed --partitions 3");
    const partitions = KEYS.map((key) => `${partitionForKey(key, 3)}`);
    for (const input of [LINES, `-Z ${LINES.replaceAll("1", "")}`]) {
      const output = await run(`append --log keyed --print-acks -K : ${input}`);
      expect(output.match(/(?<=^\d+\t\d+\t)\d$/gm)).toEqual(partitions);
      expect(output).toMatch(/acknowledged: 8 records, .*, in 3 partitions\n$/);
    }

    expect(await run("append --log keyed -k a 1")).toContain(`partition ${partitions[0]}, offset `);
    expect(JSON.parse(await run("append --log keyed --json x y z"))).toMatchObject({
      lastOffset: null,
      partitions: [0, 1, 2].map((partition) => ({ partition, records: 1 })),
    });
    expect(await run("append --log keyed --expect-next-offset 0 x", 3)).toContain("keyed@2");
  });

  it("repeats an import after an extension, and stores only the new records", async () => {
    await run("log create imported --partitions 2");
    const command = `append --log imported --producer file --sequence 0 --json -K : ${LINES}`;
    await run(command);
    await run("log extend imported --partitions 3 --yes");

    expect(JSON.parse(await run(`${command} i:1 j:1`))).toMatchObject({ records: 2, skipped: 8 });
    await run("producer delete file --log imported");
    expect(JSON.parse(await run(command))).toMatchObject({ records: 8 });
  });
});
