import { describe, expect, it } from "vitest";
import type { RunEvent } from "../../src/common/scene/test-recording.ts";
import { batchAt } from "../../src/view/batches.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { sceneOfTest } from "../../src/view/test-scene.ts";

const nodes = ["n1", "n2", "n3"];
const facts = { offset: 0, records: 1, index: 3, term: 1 };

/** n1 commits entry 3 with n2, and n3 syncs it just afterwards. */
function replay(...more: readonly RunEvent[]): SceneHistory {
  const events: readonly RunEvent[] = [
    ...nodes.map((node) => ({ timeMs: 1, event: "node.ready", node, facts: { lastIndex: 0 } })),
    { timeMs: 2, event: "election.won", node: "n1", term: 1, facts: {} },
    ...["n2", "n3"].map((node) => ({
      timeMs: 3,
      event: "leader.followed",
      node,
      term: 1,
      facts: { leaderId: "n1" },
    })),
    { timeMs: 4, event: "leader.noopApplied", node: "n1", term: 1, facts: { noopIndex: 1 } },
    { timeMs: 50, event: "append.stamped", node: "n1", facts },
    { timeMs: 54, event: "append.followerSynced", node: "n2", facts },
    { timeMs: 55, event: "append.committed", node: "n1", facts },
    { timeMs: 55, event: "append.followerSynced", node: "n3", facts },
    ...more,
  ];
  const history = new SceneHistory();
  for (const record of sceneOfTest({ nodes, originMs: 0, endMs: 60 }, events, "default")) {
    if ("kind" in record) history.add(record);
  }
  return history;
}

const commitsOf = (history: SceneHistory) => nodes.map((node) => history.at(node, 60)?.commitIndex);

describe("the replay of real nodes", () => {
  it("lets the followers learn of a commit", () => {
    expect(commitsOf(replay())).toEqual([3, 3, 3]);
  });

  it("lets none learn of it if the leader is killed at that moment", () => {
    const killed = { text: "is killed", process: "down" };
    const history = replay({ timeMs: 55, event: "test.failpoint", node: "n1", facts: killed });
    expect(commitsOf(history)).toEqual([3, 1, 1]);
  });

  it("infers which entries have no records", () => {
    const { batches } = replay().at("n3", 60) ?? {};
    expect([1, 2, 3].map((index) => batchAt(batches, index)?.records)).toEqual([0, 0, 1]);
  });
});
