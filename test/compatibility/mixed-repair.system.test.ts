import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { connect } from "../../src/index.ts";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { copyOf, stopHealthy, verifyData } from "../support/cluster-state.ts";
import { PreviousRelease } from "../support/previous-release.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const VALUES = Array.from({ length: 600 }, (_, at) => `order ${at} `.repeat(60));

async function fill(cluster: ProcessCluster): Promise<void> {
  await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
  await using producer = client.producer();
  for (let at = 0; at < VALUES.length; at += 20) {
    await producer.appendBatch(VALUES.slice(at, at + 20).map((value) => ({ value })));
  }

  for (const member of cluster.nodeIds) {
    await eventually(`${member} has compressed two segments`, async () => {
      const { segments } = await client.admin.segments({ member });
      return [0, 1].every((at) => segments[at]?.storedBytes !== undefined);
    });
  }
}

function corrupt(cluster: ProcessCluster, nodeId: string, segment: number): void {
  const path = globSync(join(cluster.node(nodeId).dataDirectory, "log/*.log")).toSorted()[segment];
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill(0xff, bytes.length >> 1, (bytes.length >> 1) + 16));
}

describe("nodes of this release and the last one", () => {
  it("repair each other's segments, which each has compressed with its own lz4", async () => {
    const settings = { "log.compression.type": "lz4" };
    await using cluster = await ProcessCluster.create({ size: 2, segmentBytes: "64KiB", settings });
    const start = (old: string, present: string) => {
      cluster.start(old, new PreviousRelease().program);
      cluster.start(present);
      return cluster.waitForLeader();
    };
    await start("n1", "n2");
    await fill(cluster);
    await stopHealthy(cluster);

    corrupt(cluster, "n1", 0);
    corrupt(cluster, "n2", 1);
    await expect(verifyData(cluster)).rejects.toThrow(/corrupt/);
    // The nodes swap their releases, so that each also reads the blocks of the other's encoder.
    await start("n2", "n1");

    for (const nodeId of cluster.nodeIds) {
      const { records } = await copyOf(cluster, nodeId);
      expect(records.map(({ value }) => value)).toEqual(VALUES);
    }
    await eventually("both nodes have repaired a segment", () =>
      cluster.nodeIds.every((nodeId) => cluster.output(nodeId).includes("repaired")),
    );
    await stopHealthy(cluster);
    await verifyData(cluster);
  });
});
