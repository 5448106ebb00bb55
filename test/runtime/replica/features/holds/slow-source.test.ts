import { describe, expect, it, vi } from "vitest";
import { sleep } from "../../../../../src/common/scope.ts";
import type { LogApi } from "../../../../../src/runtime/node-api.ts";
import { LogsCluster } from "../../../features/named-logs/logs-cluster.ts";

describe("the first commit of a Kafka group", () => {
  it("waits for a node that needs three seconds to catch up with the topic", async () => {
    const cluster = await LogsCluster.withLogs(1);
    const topic = await cluster.create("orders");
    await cluster.appendTo(topic, "first");
    const node = await cluster.leader();
    const { scheduler } = cluster.host(node.nodeId).process;
    const { gate } = (node.find(topic) as LogApi).replica().reader;
    const pass = gate.pass.bind(gate);
    const slowPass = vi.spyOn(gate, "pass");
    slowPass.mockImplementation(() => sleep(scheduler, 3000).then(() => pass()));
    const { kafkaGroups } = node.defaultLog.replica().cursors;
    const refusals = await cluster.result(kafkaGroups.commit("billing", new Map([[topic, 1]])));
    expect(slowPass).toHaveBeenCalled();
    expect(refusals.size).toBe(0);
    expect(await cluster.result(kafkaGroups.positions("billing"))).toMatchObject([{ next: 1 }]);
  });
});
