import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import { membersOf, stopHealthy, verifyData } from "../support/cluster-state.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { OpenJobs } from "../support/open-jobs.ts";
import { PreviousRelease } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";
import { eventually } from "../support/until.ts";

const COMMIT = "727ea1a4";
const RELEASED_VERSION = 8;
/** `partitions-data.long.test.ts` has plain queues, key indexes and Kafka groups. */
const STORED = byTier(["encrypted"], ["plain", "encrypted"]);

describe(`a queue, a key index and a Kafka group of release ${COMMIT}`, () => {
  it.each(STORED)("continue after kills and from a backup, %s", async (stored) => {
    const folder = mkdtempSync(join(tmpdir(), "balsa-released-queues-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const keys = join(folder, "keys");
    writeFileSync(keys, "5a".repeat(32));
    const settings = stored === "plain" ? {} : { "encryption.key.file": keys };
    const nodesIn = (name: string) =>
      ProcessCluster.create({ directory: join(folder, name), size: 1, kafka: true, settings });

    const release = new PreviousRelease(COMMIT);
    const old = await release.library();
    await using cluster = await nodesIn("nodes");
    await cluster.startAll(release.program);
    const orders = new BilledOrders(cluster);
    await orders.round(old);
    const backups = join(folder, "backups");
    const backUp = [
      "backup",
      "create",
      backups,
      "--timeout",
      "4m",
      "--endpoints",
      cluster.endpoints.join(),
    ];
    await promisify(execFile)(process.execPath, [release.program, ...backUp]);
    await eventually("the release has written a key file", () =>
      readdirSync(cluster.node("n1").dataDirectory, { recursive: true, encoding: "utf8" }).some(
        (path) => path.endsWith(".keys"),
      ),
    );
    await orders.round(old);
    const openJobs = await OpenJobs.open(old, cluster.endpoints);

    const continuesAfterKill = async (clusterVersion: number): Promise<void> => {
      await cluster.kill("n1");
      await verifyData(cluster);
      await cluster.startAll();
      await orders.round(present);
      expect(await membersOf(cluster)).toMatchObject([{ clusterVersion }]);
    };
    await continuesAfterKill(RELEASED_VERSION);
    await balsaAt(cluster, "upgrade");
    await orders.round(old);
    await openJobs.enlargeWindow();
    await continuesAfterKill(CLUSTER_VERSION);
    await openJobs.finish();
    await stopHealthy(cluster);

    await runBalsa("restore", backups, "--data-dir", join(folder, "restored"), "--nodes", "n1");
    await using restored = await nodesIn("restored");
    await restored.startAll();
    await new BilledOrders(restored, 1).round(present);
    await stopHealthy(restored);
    await verifyData(restored);
  });
});
