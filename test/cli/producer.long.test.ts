import { describe, expect, it } from "vitest";
import { SingleNode } from "./single-node.ts";

describe("balsa producer", () => {
  it("lists the named producers, and deletes one", async () => {
    await using node = await SingleNode.start();
    const stdoutOf = async (...words: string[]) => (await node.balsa(words)).stdout.toString();
    await node.balsa(["append", "--producer", "import", "--sequence", "0", "a", "b"]);
    expect(await stdoutOf("producer", "list", "-w", "simple")).toMatch(/^import\t1\t/);
    expect((await node.balsa(["producer", "delete", "import"])).code).toBe(0);
    expect(JSON.parse(await stdoutOf("producer", "ls", "--json"))).toEqual([]);
    const { code, stderr } = await node.balsa(["producer", "delete", "import"]);
    expect([code, stderr]).toEqual([3, expect.stringContaining("balsa producer list")]);
  });
});
