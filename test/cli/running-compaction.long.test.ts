import { expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { SingleNode } from "./single-node.ts";

it("ends the list of segments with the running compaction, also after an earlier one", async () => {
  const slow = ["--cleaner-io-max-bytes-per-second", "16KiB"];
  await using node = await SingleNode.start("--cleanup-policy", "compact", ...slow);
  const list = () => node.balsa(["segments", "list"]);
  await node.balsa(["append", "-k", "k", "a"]);
  await node.balsa(["snapshot", "trigger"]);

  await node.balsa(["append"], { input: `${"b".repeat(1000)}\n`.repeat(8000) });
  const trigger = node.run(["snapshot", "trigger"]);
  await eventually("the compaction", async () =>
    /compaction is running/.test((await list()).stderr),
  );
  trigger.child.kill();

  const { stdout, stderr } = await list();
  expect(stdout.toString()).toContain(" compacted ");
  expect(stdout.toString()).toContain("compaction runs");
  expect(stdout.toString()).not.toContain("waits for compaction");
  expect(stderr).toMatch(/\nsegment 1 is kept: a compaction is running now\n$/);
});
