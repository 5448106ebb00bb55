import { runInThisContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { blocksOf } from "./pages.ts";

describe("the guide's snapshot in chunks", () => {
  it("restores any key, wherever the bytes are cut", async () => {
    const { text } = blocksOf("docs/guide/state-machine.md").find((block) =>
      block.text.includes("async restoreChunks"),
    );
    const machineOf = runInThisContext(`(balances) => ({ state: () => balances, ${text} })`);
    const keys = Array.from({ length: 2500 }, (_, at) => `a\u2028b\u2029\r\n€😀${at}`);
    const balances = new Map(keys.map((key, at) => [key, at]));
    const bytes = Buffer.concat([...machineOf(balances).snapshot()]);
    const chunks = [];
    for (let at = 0; at < bytes.length; at += 101) chunks.push(bytes.subarray(at, at + 101));

    const restored = machineOf(new Map());
    await restored.restoreChunks(chunks);
    expect(restored.state()).toEqual(balances);
  });
});
