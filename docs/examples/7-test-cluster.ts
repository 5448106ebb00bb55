import assert from "node:assert/strict";
import { test } from "node:test";
import { createTestCluster } from "balsa/testing";

for (const seed of [1, 2, 3]) {
  void test(`orders survive a lost leader and a partition, seed ${seed}`, async () => {
    const cluster = await createTestCluster(3, { seed });
    await cluster.append({ key: "o-1", value: "42" });

    const first = await cluster.leader();
    cluster.kill(first); // as a power failure: its disk loses what was not synced
    await cluster.append({ key: "o-2", value: "7" }); // waits for the next leader
    await cluster.restart(first);

    const second = await cluster.leader();
    cluster.partition([second]); // alone on one side
    await cluster.append({ key: "o-3", value: "19" });
    await assert.rejects(cluster.read({ node: second, timeoutMs: 2_000 }));
    cluster.heal();

    await cluster.sleep(60_000); // a minute in simulated time
    for (const node of cluster.nodes) {
      const records = await cluster.read({ node });
      assert.deepEqual(
        records.map(({ value }) => value),
        ["42", "7", "19"],
      );
    }
  });
}
