import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SingleNode } from "./single-node.ts";

let node: SingleNode;
let imported: string;

async function printed(line: string, input?: string): Promise<string> {
  const { code, stdout, stderr } = await node.balsa(line.split(" "), input ? { input } : {});
  expect(code, stderr).toBe(0);
  return stdout.toString() + stderr;
}

beforeAll(async () => {
  node = await SingleNode.start();
  imported = await printed("append --producer import --sequence 0", "a\n".repeat(1002));
  await printed("tail --group billing -n 1001");
});
afterAll(() => node[Symbol.asyncDispose]());

describe("an offset or a sequence above 999", () => {
  it("has no spaces after an append, although a count has", async () => {
    expect(imported).toMatch(/ 1 002 records, .* offsets 0 to 1001\n/);
    expect(await printed("append b")).toContain("1 record, offset 1002\n");
  });

  it("has no spaces in the tables of groups and producers", async () => {
    expect(await printed("group list")).toMatch(/^billing +1001 /m);
    expect(await printed("producer list")).toMatch(/^import +1001 /m);
  });

  it("keeps the form that scripts know from -w simple", async () => {
    expect(await printed("group list -w simple")).toMatch(/^billing\t1 001\t/);
    expect(await printed("producer list -w simple")).toMatch(/^import\t1 001\t/);
  });

  it("has no spaces after a backup and a restore", async () => {
    const [store, restored] = [join(node.directory, "store"), join(node.directory, "restored")];

    expect(await printed(`backup create ${store}`)).toMatch(/up to offset \d{4},/);
    expect(await printed(`restore ${store} --data-dir ${restored}`)).toMatch(/offset \d{4} from/);
  });
});
