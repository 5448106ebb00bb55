import { describe, expect, it } from "vitest";
import { codecs, type View } from "../../src/index.ts";
import { createTestCluster } from "../../src/testing/index.ts";

async function keysOf(view: View, options: object = {}): Promise<string[]> {
  const keys: string[] = [];
  for await (const [key] of view.entries(options)) keys.push(key);
  return keys;
}

describe("A list of keys", () => {
  it.each(["a restart", "a change of policy"])("has no deleted key just after %s", async (step) => {
    await using cluster = await createTestCluster(1, { seed: 1 });
    const client = await cluster.connect();
    const cleanupPolicy = step === "a restart" ? "compact" : "delete";
    const log = await client.logs.create("map", { cleanupPolicy });
    const view = log.view();

    // The node needs many reads to get from the value to its tombstone.
    await view.put("deleted", Buffer.from("1"));
    for (let count = 0; count < 40; count++) await view.put("kept", Buffer.alloc(300_000));
    await view.del("deleted");

    if (step === "a restart") {
      await cluster.stop("n1");
      await cluster.restart("n1");
    } else {
      await log.admin.changeSettings({ cleanupPolicy: "compact" });
    }
    expect(await keysOf(view)).toEqual(["kept"]);
  });
});
