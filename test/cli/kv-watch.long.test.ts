import { expect, it } from "vitest";
import { codecs, connect } from "../../src/index.ts";
import { eventually } from "../support/until.ts";
import { SingleNode } from "./single-node.ts";

it("kv watch asks for a new listing only if it missed a dropped deletion", async () => {
  const rules = ["--delete-retention-ms", "0", "--min-cleanable-dirty-ratio", "0"];
  await using node = await SingleNode.start("--cleanup-policy", "compact", ...rules);
  await using client = await connect(node.address);
  const view = client.view({ codec: codecs.text });
  const beforeFirst = `@${new Date(Date.now() - 60_000).toISOString()}`;

  await view.put("a", "1");
  await view.del("a");
  let ofDeletion = "";
  for await (const { timestamp } of client.tail({ from: { offset: 1 }, to: "end" })) {
    ofDeletion = `@${new Date(timestamp).toISOString()}`;
  }

  await view.put("b", "old");
  await view.put("b", "new");
  await client.admin.triggerSnapshot();
  await eventually("the log is compacted", async () => {
    for await (const { offset } of client.tail()) return offset === 3;
    return false;
  });

  const watch = (from: string) => node.balsa(["kv", "watch", "-o", from, "-n", "1"]);
  for (const from of ["1", ofDeletion]) {
    const { code, stderr } = await watch(from);
    expect([code, stderr]).toEqual([3, expect.stringContaining("list them again")]);
  }
  for (const from of ["0", "2", beforeFirst]) {
    expect(String((await watch(from)).stdout)).toBe("put\tb\tnew\n");
  }
});
