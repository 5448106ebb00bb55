import { describe, expect, it } from "vitest";
import type { SceneRecord } from "../../src/common/scene/scene.ts";
import { SceneHistory } from "../../src/view/history.ts";

function historyOf(...records: readonly SceneRecord[]): SceneHistory {
  const history = new SceneHistory();
  for (const record of records) history.add(record);
  return history;
}

function node(timeMs: number, change: (SceneRecord & { kind: "node" })["change"]): SceneRecord {
  return { kind: "node", timeMs, node: "n1", change };
}

function message(sentMs: number, timeMs: number): SceneRecord {
  const [from, to, type] = ["n1", "n2", "AppendEntries"];
  return { kind: "message", sentMs, timeMs, from, to, type, term: 1, fields: {} };
}

describe("the history of a scene", () => {
  it("has each node as it was at any moment", () => {
    const history = historyOf(
      node(10, { role: "follower", term: 1, leaderId: "n2" }),
      node(20, { role: "candidate", term: 2, leaderId: null }),
    );
    expect(history.at("n1", 9)).toBeUndefined();
    expect(history.at("n1", 19)).toEqual({ role: "follower", term: 1, leaderId: "n2" });
    expect(history.at("n1", 20)).toEqual({ role: "candidate", term: 2 });
    expect(history.at("n2", 20)).toBeUndefined();
  });

  it("has the messages that are under way, and not those that arrived", () => {
    const history = historyOf(message(10, 20), message(12, 25), message(30, 40));
    const sent = (timeMs: number) => history.underWayAt(timeMs).map(({ sentMs }) => sentMs);
    expect(sent(9)).toEqual([]);
    expect(sent(15)).toEqual([10, 12]);
    expect(sent(22)).toEqual([12]);
    expect(sent(41)).toEqual([]);
  });

  it("sorts records that arrive late", () => {
    const event = (timeMs: number): SceneRecord => {
      return { kind: "event", timeMs, event: "election.won", facts: {} };
    };
    const history = historyOf(event(30), event(10), event(20));
    expect(history.events.map(({ timeMs }) => timeMs)).toEqual([10, 20, 30]);
  });

  it("forgets what came after a fork, and nothing before it", () => {
    const history = historyOf(node(10, { term: 1 }), node(20, { term: 2 }), message(18, 28));
    history.forkAt(15);
    expect(history.at("n1", 100)).toEqual({ term: 1 });
    expect(history.underWayAt(20)).toEqual([]);
    expect(history.endMs).toBe(15);
  });

  it("keeps the state of the nodes when it drops older records", () => {
    const history = historyOf(node(10, { term: 1 }), node(20, { term: 2 }), message(5, 9));
    history.forgetBefore(15);
    expect(history.at("n1", 16)).toEqual({ term: 1 });
    expect(history.at("n1", 21)).toEqual({ term: 2 });
    expect(history.underWayAt(7)).toEqual([]);
  });
});
