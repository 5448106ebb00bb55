import { describe, expect, it, onTestFinished, vi } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { sleep } from "../../../src/common/scope.ts";
import type { LocalLog } from "../../../src/node/local-log.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import { StoredConsumers } from "../../../src/features/holds/stored-consumers.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

async function topicLedElsewhere() {
  const cluster = await SmallCluster.started(1);
  const ids = [await cluster.create("orders"), await cluster.create("prices")];
  await cluster.simulation.runFor(15_000);
  const coordinator = (await cluster.leader()).nodeId;
  const isLedHere = (await cluster.leaderOf(ids[0])).nodeId === coordinator;
  const topic = ids[isLedHere ? 1 : 0] as (typeof ids)[number];

  const commit = async (): Promise<boolean> => {
    await cluster.simulation.runFor(100);
    const { kafkaGroups } = (await cluster.leadingLog()).replica().positions;
    const [result] = await cluster.result(
      Promise.allSettled([kafkaGroups.commit("billing", new Map([[topic, 0]]))]),
    );
    return result.status === "fulfilled";
  };
  const copyOn = (nodeId: string) => cluster.host(nodeId).node?.find(topic) as LocalLog;
  return { cluster, commit, coordinator, copyOn, topic };
}

describe("the first commit of a Kafka group", () => {
  it("waits for a node that needs three seconds to catch up with the topic", async () => {
    const cluster = await SmallCluster.started(1);
    const topic = await cluster.create("orders");
    await cluster.appendTo(topic, "first");
    const node = await cluster.leader();
    const { scheduler } = cluster.host(node.nodeId).process;
    const { gate } = (node.find(topic) as LogApi).replica().reader;
    const pass = gate.pass.bind(gate);
    const slowPass = vi.spyOn(gate, "pass");
    slowPass.mockImplementation(() => sleep(scheduler, 3000).then(() => pass()));
    const { kafkaGroups } = node.defaultLog.replica().positions;
    const refusals = await cluster.result(kafkaGroups.commit("billing", new Map([[topic, 1]])));
    expect(slowPass).toHaveBeenCalled();
    expect(refusals.size).toBe(0);
    expect(await cluster.result(kafkaGroups.positions("billing"))).toMatchObject([{ next: 1 }]);
  });

  it("moves to another coordinator if a slow link keeps this one far behind", async () => {
    const { cluster, commit, coordinator, topic } = await topicLedElsewhere();
    const { network, time } = cluster.simulation;
    network.links.between((await cluster.leaderOf(topic)).nodeId, coordinator).bytesPerMs = 10;
    for (let count = 0; count < 400; count++) await cluster.appendTo(topic, "x".repeat(1000));

    const untilMs = time.nowMs + 15_000;
    let isCommitted = false;
    while (!isCommitted && time.nowMs < untilMs) isCommitted = await commit();

    expect(isCommitted).toBe(true);
    expect((await cluster.leader()).nodeId).not.toBe(coordinator);
  });

  it("causes no election if it fails only once", async () => {
    const { cluster, commit, coordinator, copyOn } = await topicLedElsewhere();
    const { gate } = copyOn(coordinator).replica().reader;
    vi.spyOn(gate, "pass").mockRejectedValueOnce(new LogError("TIMEOUT", "no answer"));

    expect(await commit()).toBe(false);
    await cluster.simulation.runFor(10_000);
    expect((await cluster.leadingLog()).status().raft).toMatchObject({ currentTerm: 1 });
  });

  it("moves to each node only once if none can catch up", async () => {
    const { cluster, commit, copyOn } = await topicLedElsewhere();
    const { hosts, time } = cluster.simulation;
    for (const { nodeId } of hosts) {
      const { gate } = copyOn(nodeId).replica().reader;
      vi.spyOn(gate, "pass").mockReturnValue(new Promise(() => undefined));
    }
    // That holds for a topic whose partitions have different leaders.
    const isLed = vi.spyOn(StoredConsumers.prototype, "isLedElsewhere", "get");
    onTestFinished(() => isLed.mockRestore());
    isLed.mockReturnValue(true);

    const untilMs = time.nowMs + 120_000;
    while (time.nowMs < untilMs) expect(await commit()).toBe(false);
    expect((await cluster.leadingLog()).status().raft?.currentTerm).toBe(3);
  });

  it("causes no election if the topic has no leader", async () => {
    const { cluster, commit, coordinator, copyOn } = await topicLedElsewhere();
    const stopped = new LogError("CLOSED", "the log is stopped");
    for (const { nodeId } of cluster.simulation.hosts) {
      if (nodeId !== coordinator) copyOn(nodeId).stop(stopped);
    }

    const untilMs = cluster.simulation.time.nowMs + 20_000;
    while (cluster.simulation.time.nowMs < untilMs) expect(await commit()).toBe(false);
    expect((await cluster.leadingLog()).status().raft).toMatchObject({ currentTerm: 1 });
  });
});
