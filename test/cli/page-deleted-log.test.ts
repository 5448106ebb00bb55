import { expect, it, onTestFinished } from "vitest";
import { ClusterConnection } from "../../src/cli/connection/cluster-connection.ts";
import { LiveLogs } from "../../src/cli/page/live-logs.ts";
import { systemClock } from "../../src/common/system-ports.ts";
import { parseAccess } from "../../src/runtime/config/access-file.ts";
import { AccessControl } from "../../src/service/access.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";

it("forgets a deleted log also if the viewer has no right to another log", async () => {
  const rules = parseAccess("access.yaml", "anonymous: [read, read:bills]");
  const access = new AccessControl(rules, { clock: systemClock, log: () => undefined });
  await using cluster = await startFakeCluster(1, access);
  const logs = [
    { id: "1-0123456789abcdef", name: "salaries" },
    { id: "2-0123456789abcdef", name: "bills" },
  ];
  cluster.node("n1").catalogue.list = async () => logs;
  const page = new LiveLogs(new ClusterConnection(), async () => [
    { nodeId: "n1", address: cluster.addressOf("n1") },
  ]);
  onTestFinished(() => page.close());
  await page.logs();
  await page.ofLog("bills");
  logs.pop();
  await page.logs();
  await expect(page.ofLog("bills")).rejects.toMatchObject({ status: 404 });
});
