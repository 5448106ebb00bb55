import { describe, expect, it, onTestFinished, vi } from "vitest";
import { FIT } from "../../../src/raft/fitness.ts";
import { LogNode } from "../../../src/node/node.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const NODES = ["n1", "n2", "n3"];

/** Starts three nodes with an idle named log. `lost` has the file that each node misses. */
async function started() {
  const lost = new Map<string, string>();
  const start = LogNode.start.bind(LogNode);
  const spy = vi.spyOn(LogNode, "start").mockImplementation((options, deps) => {
    const { dataDirectory, nodeId } = options;
    const lostFiles = () => (lost.has(nodeId) ? [`${dataDirectory}/${lost.get(nodeId)}`] : []);
    return start(options, { ...deps, lostFiles });
  });
  onTestFinished(() => spy.mockRestore());

  const cluster = await SmallCluster.started(1);
  const id = await cluster.create("orders");
  await cluster.simulation.runFor(15_000);

  const terms = () => cluster.openLogs.map((log) => log.status().raft?.currentTerm);
  const allTerms = async () => [terms(), (await cluster.leaderOf(id)).status().raft?.currentTerm];
  return { allTerms, cluster, id, lost, segment: `logs/${id}/log/0.log`, terms };
}

describe("A leader that has lost a segment", () => {
  it("hands over, and is fit again when the file is back", async () => {
    const { cluster, lost } = await started();
    const log = await cluster.leadingLog();

    lost.set(log.nodeId, "log/0.log");
    await cluster.until("it follows", () => log.status().raft?.role === "follower", 12_000);

    lost.clear();
    await cluster.until("it is fit", () => log.status().raft?.unfitness === FIT, 3000);
  });

  it("hands over only the named log that the segment belongs to", async () => {
    const { cluster, id, lost, segment, terms } = await started();
    const log = await cluster.leaderOf(id);
    const ofDefaultLog = terms();

    for (const nodeId of NODES) lost.set(nodeId, "logs/other/log/0.log");
    lost.set(log.nodeId, segment);
    await cluster.simulation.runFor(30_000);

    expect((await cluster.leaderOf(id)).nodeId).not.toBe(log.nodeId);
    expect(terms()).toEqual(ofDefaultLog);
  });

  it("stays if its quiescent followers notice the same loss four seconds later", async () => {
    const { allTerms, cluster, id, lost, segment } = await started();
    const before = await allTerms();

    lost.set((await cluster.leaderOf(id)).nodeId, segment);
    await cluster.simulation.runFor(4000);
    for (const nodeId of NODES) lost.set(nodeId, segment);
    await cluster.simulation.runFor(30_000);

    expect(await allTerms()).toEqual(before);
  });
});
