import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { membersOf, stopHealthy, verifyData } from "../support/cluster-state.ts";
import { PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { Reminders } from "../support/reminders.ts";
import { byTier } from "../support/seed.ts";

const RELEASE = { commit: "1a9a60fe", clusterVersion: 9 };

describe(`partitions and jobs for later of release ${RELEASE.commit}`, () => {
  it("continue after kills, after an upgrade and from a backup", async () => {
    const folder = mkdtempSync(join(tmpdir(), "balsa-released-partitions-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const nodesIn = (name: string) =>
      ProcessCluster.create({ directory: join(folder, name), size: 1, kafka: true });
    await using cluster = await nodesIn("nodes");
    await using restored = await nodesIn("restored");

    const release = new PreviousRelease(RELEASE.commit);
    const old = await release.library();
    await cluster.startAll(release.program);
    const reminders = new Reminders(cluster);
    await reminders.round(old);
    const backups = join(folder, "backups");
    const backUp = ["backup", "create", backups, "--endpoints", cluster.endpoints.join()];
    await promisify(execFile)(process.execPath, [release.program, ...backUp, "--timeout", "4m"]);
    const backedUp = reminders.forRestored(restored);
    await reminders.round(old);

    for (const clusterVersion of [RELEASE.clusterVersion, CLUSTER_VERSION]) {
      await cluster.kill("n1");
      await verifyData(cluster);
      await cluster.startAll();
      await reminders.round(present);
      expect(await membersOf(cluster)).toMatchObject([{ clusterVersion }]);
      if (clusterVersion === CLUSTER_VERSION) break;
      await balsaAt(cluster, "upgrade");
      await reminders.round(old);
    }
    await reminders.finish();
    await stopHealthy(cluster);

    await runBalsa("restore", backups, "--data-dir", restored.directory, "--nodes", "n1");
    await restored.startAll();
    await backedUp.round(present);
    await backedUp.finish();
    await stopHealthy(restored);
    await verifyData(restored);
  });
});

/** Tier one has this data of the release above, and of the last one in the rolling upgrade. */
const LATER = RELEASES.slice(0, -1).filter((one) => one.clusterVersion > RELEASE.clusterVersion);
const TRIED = byTier([], LATER);

describe.each(TRIED)("partitions, queues and Kafka groups of release $commit", ({ commit }) => {
  it("continue after a kill, with the client of that release", async () => {
    const release = new PreviousRelease(commit);
    const old = await release.library();
    await using cluster = await ProcessCluster.create({ size: 1, kafka: true });
    const [orders, reminders] = [new BilledOrders(cluster), new Reminders(cluster)];
    const round = () => Promise.all([orders.round(old), reminders.round(old)]);
    await cluster.startAll(release.program);
    await round();
    await cluster.kill("n1");
    await cluster.startAll();
    await round();
    await reminders.finish();
    await stopHealthy(cluster);
    await verifyData(cluster);
  });
});
