import { describe, expect, it } from "vitest";
import type { Effect } from "../../src/raft/index.ts";
import { CoreCluster } from "./support/core-cluster.ts";

/** Returns a cluster of two voters, and a list that collects the effects of both. */
function twoVoters() {
  const effects: Effect[] = [];
  const cluster = new CoreCluster(["n1", "n2"], {
    onStep: (_node, _event, ofStep) => void effects.push(...ofStep),
  });
  cluster.startAll();
  const leader = cluster.elect();
  const follower = cluster.node(leader.nodeId === "n1" ? "n2" : "n1");
  /** Delivers the packets in transit and finishes all writes. The answers stay in transit. */
  const hop = (): void => {
    for (let left = cluster.packets.length; left > 0; left--) cluster.deliver(0);
    for (const node of [leader, follower]) while (node.settle());
  };
  return { cluster, effects, follower, hop, leader };
}

describe("a leader that removes the only other voter", () => {
  it("answers a read that was waiting for that voter", () => {
    const { cluster, effects, follower, hop, leader } = twoVoters();
    leader.change([leader.nodeId], []);
    hop();

    // The follower's answer to the joint configuration is the last one that the leader gets.
    cluster.cut(leader.nodeId, follower.nodeId);
    leader.step({ type: "readRequested", requestId: 7 });
    const answers = () => effects.filter(({ type }) => type === "readReady");
    expect(answers()).toEqual([]);

    cluster.settle();
    expect(leader.status.configuration.membership).toMatchObject({ voters: [leader.nodeId] });
    expect(answers()).toMatchObject([{ requestId: 7 }]);
  });
});

describe("a leader that removes itself", () => {
  it("steps down when its removal is committed, even during a leadership transfer", () => {
    const { cluster, effects, follower, hop, leader } = twoVoters();
    leader.change([follower.nodeId], []);
    hop();
    hop();
    const { index, membership } = leader.status.configuration;
    expect(membership.outgoing).toBeUndefined();
    hop();

    // The follower never hears of the transfer, so no election ends the leader's term.
    cluster.cut(leader.nodeId, follower.nodeId);
    leader.step({ type: "transferRequested", to: follower.nodeId });
    expect(effects.filter(({ type }) => type === "transferFailed")).toEqual([]);
    expect(leader.status.commitIndex).toBeLessThan(index);

    cluster.settle();
    expect(leader.status).toMatchObject({ commitIndex: index, role: "follower" });
  });
});
