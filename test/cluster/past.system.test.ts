// @module-tag release-only
import { describe, expect, it } from "vitest";
import { FailpointCounter } from "../../src/common/failpoints.ts";
import { OperatedCluster, valuesOf } from "../support/operated-cluster.ts";
import { IS_SECOND_TIER } from "../support/seed.ts";
import { eventually } from "../support/until.ts";

const ACKNOWLEDGED = valuesOf("acknowledged", 20);

/** Makes a node leave the elections to the others. */
const neverCampaigns = (config: string): string => `${config}raft.election-timeout: 50s-60s\n`;

/** Waits until a restored node is noticed or has helped to elect a leader, and returns its role. */
function roleOfRestored(cluster: OperatedCluster, nodeId: string): Promise<string> {
  return eventually(`${nodeId} is noticed or has a leader`, async () => {
    const status = await cluster.status(nodeId);
    return status && (status.role === "nonVoter" || status.leaderId !== "") && status.role;
  });
}

describe("a corrupt entry in a cluster whose members have changed", () => {
  it("is repaired although the new disk of one of its voters lacks it", async () => {
    const settings = { "raft.max.append-entries.bytes": "4KiB", "raft.max.inflight.messages": 1 };
    await using cluster = await OperatedCluster.start({ size: 2, failpoints: true, settings });
    const { own } = cluster;
    const values = valuesOf("record", 2000);
    await cluster.append(values);
    await cluster.add("n3");
    await cluster.kill("n2");
    own.wipe("n2");
    await using client = await cluster.connect();
    await client.admin.removeMember("n2");
    await client.admin.addMember(
      { nodeId: "n2", peerAddress: own.node("n2").peer },
      { autoPromote: true },
    );
    const copying = new FailpointCounter({
      moment: "append.followerSynced",
      node: "n2",
      action: "kill",
      skip: 400,
    });
    own.failpoints?.arm(copying, () => undefined);
    own.start("n2");
    await own.process("n2").exitCode();
    await cluster.agreed();
    await own.stop(["n1", "n3"]);

    // So many entries are corrupt that n1 is elected before it has repaired them all.
    cluster.corrupt("n1", "<record 1000>", 64 << 10);
    cluster.configure("n3", neverCampaigns);
    await cluster.start("n2", "n3");
    await cluster.start("n1");
    await eventually("n1 has repaired or cut its log", async () => {
      const { highWatermark } = (await cluster.status("n1")) ?? {};
      return highWatermark === values.length || own.output("n1").includes("entry.discarded");
    });
    await own.stop();
    expect(cluster.missingOn("n1", values)).toBe(0);
  });

  it("is kept by a node that joined later, until a node with the entry returns", async () => {
    await using cluster = await OperatedCluster.start({ size: 3 });
    const { own } = cluster;
    await cluster.kill("n3");
    await cluster.append(ACKNOWLEDGED);
    await using client = await cluster.connect();
    await client.admin.replaceMember("n2", { nodeId: "n4", peerAddress: await own.startNew("n4") });
    await own.removed("n2");
    await cluster.votes("n4");
    await own.stop(["n1", "n4"]);

    const before = own.output("n4").length;
    cluster.corrupt("n4", "<acknowledged 0>", 1);
    cluster.joinOthers("n3");
    await cluster.start("n3", "n4");
    await eventually("n4 waits for the entry or has cut it", async () => {
      const { corruption } = (await cluster.status("n4")) ?? {};
      const output = own.output("n4").slice(before);
      return (
        (Boolean(corruption) && output.includes("election.won")) ||
        output.includes("entry.discarded")
      );
    });
    expect(cluster.missingOn("n4", ACKNOWLEDGED)).toBe(1);
    await cluster.start("n1");
    expect(await cluster.read()).toEqual(ACKNOWLEDGED);
  });
});

describe("a restored disk", () => {
  // test/testing/sim/faults/forgetful-disks.simulated.test.ts has these two histories.
  if (IS_SECOND_TIER) {
    it("does not vote after a peer has replayed an older configuration", async () => {
      await using cluster = await OperatedCluster.start({ size: 1 });
      await cluster.add("n2");
      const earlier = valuesOf("earlier", 1000, 400);
      await cluster.append(earlier, "importer");
      await cluster.add("n3");
      await cluster.copy("n3");
      await cluster.kill("n3");
      await cluster.start("n3");
      // n2 has a mark of this start once it has counted an acknowledgement of n3.
      await using client = await cluster.connect();
      await cluster.agreed();
      await client.admin.transferLeadership("n2");
      await cluster.agreed();
      await cluster.kill("n2", "n3");
      await cluster.start("n2");
      await cluster.agreed();
      await cluster.own.stop(["n2"]);
      await cluster.start("n3");
      await cluster.append(ACKNOWLEDGED);
      await cluster.kill("n1", "n3");

      cluster.restore("n3");
      await cluster.start("n2", "n3");
      expect.soft(await roleOfRestored(cluster, "n3")).toBe("nonVoter");
      await cluster.start("n1");
      expect((await cluster.read()).slice(earlier.length)).toEqual(ACKNOWLEDGED);
    });

    it("does not vote although it starts twice before it meets a later member", async () => {
      await using cluster = await OperatedCluster.start({ size: 2 });
      await using client = await cluster.connect();
      await client.admin.transferLeadership("n1");
      await cluster.agreed();
      await cluster.copy("n2");
      await cluster.add("n3");
      await cluster.kill("n2");
      await cluster.start("n2");
      await cluster.agreed();
      await cluster.own.stop(["n3"]);
      await cluster.append(ACKNOWLEDGED);
      await cluster.kill("n1", "n2");

      cluster.restore("n2");
      cluster.joinOthers("n2");
      await cluster.start("n2");
      await cluster.kill("n2");
      await cluster.start("n2", "n3");
      expect.soft(await roleOfRestored(cluster, "n2")).toBe("nonVoter");
      await cluster.start("n1");
      expect(await cluster.read()).toEqual(ACKNOWLEDGED);
    });
  }

  it("that votes unnoticed does not make the last copy of committed records vanish", async () => {
    await using cluster = await OperatedCluster.start({ size: 3 });
    const { own } = cluster;
    await cluster.agreed();
    await cluster.kill("n3");
    await cluster.agreed();
    await cluster.copy("n2");
    await cluster.append(ACKNOWLEDGED);
    // If n2 leads, n1 learns of the commit only after the client.
    await cluster.agreed();
    await cluster.kill("n2");
    await own.stop(["n1"]);

    cluster.restore("n2");
    await cluster.start("n2", "n3");
    await cluster.append(valuesOf("other", 5));
    own.start("n1");
    await eventually("n1 has met the other history", async () => {
      if (!own.process("n1").isRunning) return true;
      const status = await cluster.status("n1").catch(() => undefined);
      return (
        status?.highWatermark === 5 ||
        status?.problems?.some(({ severity }) => severity === "critical")
      );
    });
    expect.soft((await cluster.check()).code).toBe(5);
    await own.stop();
    expect(cluster.missingOn("n1", ACKNOWLEDGED)).toBe(0);
  });
});
