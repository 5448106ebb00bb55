import { beforeAll, describe, expect, it } from "vitest";
import { SINCE_VERSION } from "../../../src/common/cluster-version.ts";
import { MAX_OPEN_JOBS } from "../../../src/common/limits.ts";
import { ClientProcess } from "../../../src/sim/calls/client-process.ts";
import { LogsCluster, withOldPeers } from "../features/named-logs/logs-cluster.ts";
import { RawWorker } from "./features/queues/raw-worker.ts";

const KEEP = { retentionKeepUnprocessed: true, retentionBytes: 4096 };
const NEEDS_UPGRADE = { code: "INVALID_ARGUMENT", hint: expect.stringContaining("balsa upgrade") };

function connectTo(cluster: LogsCluster, nodeId: string) {
  const { simulation } = cluster;
  const program = new ClientProcess(simulation, simulation.fork());
  return cluster.result(program.connect({ endpoints: [nodeId] }));
}

async function restartAndUpgrade(cluster: LogsCluster): Promise<void> {
  for (const host of cluster.simulation.hosts) {
    cluster.simulation.kill(host);
    await cluster.restarted(host);
  }
  await cluster.simulation.runFor(3000);
  await cluster.result((await cluster.leader()).catalogue.upgrade());
}

describe("A cluster that was founded at version 8", () => {
  let cluster: LogsCluster;
  let isOld = true;
  const connect = (nodeId: string) => connectTo(cluster, nodeId);

  beforeAll(async () => {
    cluster = await LogsCluster.withLogs(1, {
      settings: KEEP,
      ports: (_, ports) => withOldPeers(ports, 8, () => isOld),
    });
  });

  it("refuses a delay through every node, and takes the appends behind it", async () => {
    for (const [offset, { nodeId }] of cluster.nodes.entries()) {
      const producer = (await connect(nodeId)).producer();
      const appends = [producer.append("later", { delayMs: 60_000 }), producer.append("now")];
      expect(await cluster.result(Promise.allSettled(appends))).toMatchObject([
        { reason: { ...NEEDS_UPGRADE, outcome: "failed" } },
        { value: { offset } },
      ]);
    }
  });

  it("refuses a queue whose window does not fit", async () => {
    const refusalOf = async (queue: string, window: number) =>
      (await RawWorker.join(cluster, { queue, window })).ended;
    expect(await refusalOf("a", MAX_OPEN_JOBS + 1)).toMatchObject(NEEDS_UPGRADE);
    expect(await refusalOf("a", MAX_OPEN_JOBS - 10)).toBeUndefined();
    expect(await refusalOf("b", 11)).toMatchObject({ message: expect.stringMatching(/leave 10 /) });
    expect(await refusalOf("b", 10)).toBeUndefined();
  });

  it("reports that its log lacks the configured retention, until an operator sets it", async () => {
    const problems = async () => (await cluster.leadingLog()).problems();
    const { admin } = await connect("n1");
    const what = expect.stringContaining("retention.keep.unprocessed=true retention.bytes=4096");
    expect(await problems()).toMatchObject([{ kind: "settingIgnored", what }]);
    await expect(cluster.result(admin.changeSettings(KEEP))).rejects.toMatchObject(NEEDS_UPGRADE);
    isOld = false;
    await restartAndUpgrade(cluster);
    expect(await problems()).toMatchObject([{ kind: "settingIgnored", what }]);
    await cluster.result(admin.changeSettings(KEEP));
    expect(await problems()).toEqual([]);
  });
});

describe("The timestamp type of the nodes' configuration", () => {
  it("reaches only the logs that are created after the upgrade", async () => {
    let isOld = true;
    const cluster = await LogsCluster.withLogs(1, {
      settings: { messageTimestampType: "CreateTime" },
      ports: (_, ports) => withOldPeers(ports, 8, () => isOld),
    });
    await cluster.create("early");
    isOld = false;
    await restartAndUpgrade(cluster);
    const client = await connectTo(cluster, "n1");
    await cluster.result(client.logs.create("late"));
    const asked = ["default", "early", "late"].map((name) => client.log(name).admin.settings());
    const types = (await cluster.result(Promise.all(asked))).map((one) => one.messageTimestampType);
    expect(types).toEqual(["LogAppendTime", "LogAppendTime", "CreateTime"]);
  });
});

describe("max.compaction.lag.ms in a cluster that was founded at version 8", () => {
  const LAG = { cleanupPolicy: "compact", maxCompactionLagMs: 60_000 } as const;

  it("is refused for the default log and for a new log", async () => {
    const cluster = await LogsCluster.withLogs(1, {
      ports: (_, ports) => withOldPeers(ports, 8, () => true),
    });
    const { admin, logs } = await connectTo(cluster, "n1");
    await expect(cluster.result(admin.changeSettings(LAG))).rejects.toMatchObject(NEEDS_UPGRADE);
    await expect(cluster.result(logs.create("keys", LAG))).rejects.toMatchObject(NEEDS_UPGRADE);
    expect(await cluster.result(admin.settings())).toMatchObject({ cleanupPolicy: "delete" });
  });

  it("is reported as ignored if it is configured, until an operator sets it", async () => {
    let isOld = true;
    const cluster = await LogsCluster.withLogs(1, {
      settings: LAG,
      ports: (_, ports) => withOldPeers(ports, 8, () => isOld),
    });
    const problems = async () => (await cluster.leadingLog()).problems();
    const ignored = { kind: "lagIgnored", what: expect.stringContaining("lag.ms=60000") };
    const { admin } = await connectTo(cluster, "n1");
    await cluster.fill(1);
    expect(await cluster.result(admin.settings())).toMatchObject({ maxCompactionLagMs: null });
    expect(await problems()).toMatchObject([ignored]);
    isOld = false;
    await restartAndUpgrade(cluster);
    expect(await problems()).toMatchObject([ignored]);
    await cluster.result(admin.changeSettings(LAG));
    expect(await problems()).toEqual([]);
  });
});

describe("A cluster that was founded before named logs", () => {
  it("refuses to create a log", async () => {
    const cluster = await LogsCluster.withLogs(1, {
      ports: (_, ports) => withOldPeers(ports, SINCE_VERSION.logs - 1, () => true),
    });
    const { logs } = await connectTo(cluster, "n1");
    await expect(cluster.result(logs.create("orders"))).rejects.toMatchObject(NEEDS_UPGRADE);
  });
});
