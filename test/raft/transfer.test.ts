import { describe, expect, it } from "vitest";
import { CoreCluster } from "./support/core-cluster.ts";
import type { Packet } from "./support/test-node.ts";

describe("a leadership transfer", () => {
  it("asks the successor to take over only when it has the whole log", () => {
    const sent: Packet[] = [];
    const cluster = new CoreCluster(["n1", "n2", "n3"], { onSend: (one) => void sent.push(one) });
    const isAsked = () => sent.some(({ message }) => message.type === "TimeoutNow");
    cluster.startAll();
    const leader = cluster.elect();
    const to = leader.nodeId === "n1" ? "n2" : "n1";
    sent.length = 0;
    cluster.cut(leader.nodeId, to);
    leader.propose(["a"]);
    cluster.settle();
    leader.step({ type: "transferRequested", to });
    expect(isAsked()).toBe(false);

    cluster.heal();
    cluster.packets.push(...sent.filter((packet) => packet.to === to));
    cluster.settle();
    expect([isAsked(), cluster.leader()?.nodeId]).toEqual([true, to]);
  });
});
