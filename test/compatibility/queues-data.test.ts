import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { LocalCluster, runBalsa } from "../../scripts/local-cluster/local-cluster.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { ProcessCluster } from "../support/cluster.ts";
import { PreviousRelease } from "../support/previous-release.ts";
import { eventually } from "../support/until.ts";

const COMMIT = "727ea1a4";
const RELEASED_VERSION = 8;

describe(`a queue, a key index and a Kafka group of release ${COMMIT}`, () => {
  it.each(["plain", "encrypted"])("continue after kills and from a backup, %s", async (stored) => {
    const folder = mkdtempSync(join(tmpdir(), "balsa-released-queues-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const keys = join(folder, "keys");
    writeFileSync(keys, "5a".repeat(32));
    const settings = stored === "plain" ? {} : { "encryption.key.file": JSON.stringify(keys) };
    const nodesIn = (name: string) =>
      LocalCluster.create({ directory: join(folder, name), size: 1, kafka: true, settings });

    const release = new PreviousRelease(COMMIT);
    const old = await release.library();
    const nodes = await nodesIn("nodes");
    await using cluster = await ProcessCluster.run(nodes, release.program);
    const orders = new BilledOrders(nodes);
    await orders.round(old);
    const backups = join(folder, "backups");
    const backUp = ["backup", "create", backups, "--timeout", "4m", "--endpoints", nodes.endpoints];
    await promisify(execFile)(process.execPath, [release.program, ...backUp]);
    await eventually("the release has written a key file", () =>
      readdirSync(nodes.node("n1").dataDirectory, { recursive: true, encoding: "utf8" }).some(
        (path) => path.endsWith(".keys"),
      ),
    );
    await orders.round(old);

    const continuesAfterKill = async (clusterVersion: number): Promise<void> => {
      await cluster.killHard("n1");
      await cluster.verify();
      nodes.startAll();
      await nodes.waitForLeader();
      await orders.round(present);
      expect(await cluster.members()).toMatchObject([{ clusterVersion }]);
    };
    await continuesAfterKill(RELEASED_VERSION);
    await cluster.balsa("upgrade");
    await orders.round(old);
    await continuesAfterKill(CLUSTER_VERSION);
    await cluster.stop();

    await runBalsa("restore", backups, "--data-dir", join(folder, "restored"), "--nodes", "n1");
    const restoredNodes = await nodesIn("restored");
    await using restored = await ProcessCluster.run(restoredNodes);
    await new BilledOrders(restoredNodes, 1).round(present);
    await restored.stop();
    await restored.verify();
  });
});
