import { describe, expect, it } from "vitest";
import { LogIndex, type NodeId, Term } from "../../src/common/brand.ts";
import type { Effect } from "../../src/raft/index.ts";
import { ClusterProperties } from "./support/cluster-properties.ts";
import { TestDisk } from "./support/test-disk.ts";
import type { TestNode } from "./support/test-node.ts";

/** Three disks. Those of n1 and n2 have one entry of term 1; that of n3 is empty. */
function cluster() {
  const disks = new Map(["n1", "n2", "n3"].map((id) => [id, new TestDisk()]));
  for (const disk of [...disks.values()].slice(0, 2)) {
    disk.entries = [{ term: Term(1), value: "a" }];
    disk.synced = [...disk.entries];
  }
  const properties = new ClusterProperties(disks, { voters: [...disks.keys()] });
  const step = (nodeId: NodeId, currentTerm: number, effect: Effect): void => {
    const node = { nodeId, disk: disks.get(nodeId), applied: 0, status: { currentTerm } };
    properties.stepped(node as unknown as TestNode, { type: "timedOut" }, [effect]);
  };
  return {
    elect: (nodeId: NodeId, term: number): void =>
      step(nodeId, term, { type: "stateChanged", role: "leader" } as Effect),
    commit: (nodeId: NodeId, term: number): void =>
      step(nodeId, term, { type: "commit", index: LogIndex(1), term: Term(1) }),
  };
}

describe("the check of Leader Completeness", () => {
  const FINDING = "Leader Completeness: n3 leads term 3 without entry 1";

  it("finds a leader that wins a later term without a committed entry", () => {
    const { commit, elect } = cluster();
    commit("n1", 2);
    elect("n2", 4);
    expect(() => elect("n3", 3)).toThrow(FINDING);
  });

  it("also finds such a leader if the earlier leader commits after that election", () => {
    const { commit, elect } = cluster();
    elect("n3", 3);
    expect(() => commit("n1", 2)).toThrow(FINDING);
  });

  it("uses the earliest term in which the entry was committed, not the entry's term", () => {
    const { commit, elect } = cluster();
    commit("n1", 4);
    expect(() => elect("n3", 3)).not.toThrow();
    expect(() => commit("n2", 2)).toThrow(FINDING);
  });
});
