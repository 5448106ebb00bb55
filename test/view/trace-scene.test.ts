import { describe, expect, it } from "vitest";
import { Term } from "../../src/common/brand.ts";
import type { SceneHead, SceneRecord } from "../../src/common/scene/scene.ts";
import { NodePictures } from "../../src/common/scene/scene-changes.ts";
import type { TraceEvent, TraceEventName, TraceFacts } from "../../src/common/trace.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { recordsOfFaults, sceneOfTrace } from "../../src/view/trace-scene.ts";

function historyOf(scene: readonly (SceneHead | SceneRecord)[]): SceneHistory {
  const history = new SceneHistory();
  for (const record of scene) if ("kind" in record) history.add(record);
  return history;
}

describe("the scene of a trace", () => {
  let seq = 0;
  const event = (
    time: number,
    node: string,
    term: number,
    name: TraceEventName,
    facts: TraceFacts = {},
  ): TraceEvent => ({ seq: ++seq, time, node, term: Term(term), event: name, facts });
  const vote = { candidateId: "n1", standingFor: 1, preVote: false };
  const scene = sceneOfTrace(
    [
      event(0, "n1", 0, "node.started"),
      event(1, "n1", 0, "node.ready", { lastIndex: 4 }),
      event(10, "n1", 1, "election.started", { term: 1 }),
      event(12, "n2", 1, "vote.granted", vote),
      event(13, "n3", 0, "vote.refused", { ...vote, reason: "has a leader" }),
      event(14, "n1", 1, "election.won", { term: 1 }),
      event(20, "n1", 1, "leader.steppedDown"),
    ],
    1000,
  );
  const history = historyOf(scene);

  it("has the role of a node at each moment, and begins with the first leader", () => {
    expect(scene[0]).toMatchObject({ balsaScene: 1, originMs: 1000, isLive: false, startMs: 14 });
    const rolesOfN1 = [0, 5, 11, 15, 21].map((timeMs) => history.at("n1", timeMs)?.role);
    expect(rolesOfN1).toEqual([undefined, "follower", "candidate", "leader", "follower"]);
    expect(history.at("n2", 15)).toMatchObject({ process: "up", term: 1, votedFor: "n1" });
  });

  it("shows the request and the answer of each vote", () => {
    const messages = scene.flatMap((record) =>
      "kind" in record && record.kind === "message" ? record : [],
    );
    expect(messages.map(({ type, from, to, fields }) => [type, from, to, fields])).toEqual([
      ["RequestVote", "n1", "n2", { candidateId: "n1", preVote: false }],
      ["RequestVoteResult", "n2", "n1", { voteGranted: true, preVote: false }],
      ["RequestVote", "n1", "n3", { candidateId: "n1", preVote: false }],
      ["RequestVoteResult", "n3", "n1", { voteGranted: false, preVote: false }],
    ]);
  });
});

describe("the faults of a chaos run", () => {
  it("cut a link until the last of them ends", () => {
    const cut = [{ from: "n1", to: "n2" }];
    const faults = [
      { kind: "mute", atMs: 110, untilMs: 130, cut },
      { kind: "isolate", atMs: 120, untilMs: 150, cut: [...cut, { from: "n2", to: "n1" }] },
    ];
    const history = historyOf(recordsOfFaults(faults, 100));
    const cutAt = (timeMs: number) => [...history.cutLinksAt(timeMs)];
    expect([5, 15, 25, 35, 55].map(cutAt)).toEqual([
      [],
      ["n1>n2"],
      ["n1>n2", "n2>n1"],
      ["n1>n2", "n2>n1"],
      [],
    ]);
    expect(history.events.map(({ event }) => event)).toEqual([
      ...["world.fault", "world.fault", "world.fault ended", "world.fault ended"],
    ]);
  });
});

describe("the changes of a picture", () => {
  const segment = (firstIndex: number, lastIndex: number) => ({
    file: `${firstIndex}.log`,
    state: "sealed" as const,
    firstIndex,
    lastIndex,
    baseOffset: 0,
    nextOffset: 0,
    bytes: 0,
  });

  it("have only the segments that are new, and give the whole list again", () => {
    const recorded: SceneRecord[] = [];
    const pictures = new NodePictures((record) => recorded.push(record));
    const versions = [
      [segment(1, 5), segment(6, 7)],
      [segment(1, 5), segment(6, 9), segment(10, 10)],
      [segment(1, 5)],
      [segment(6, 9)],
      [],
    ];
    for (const [timeMs, segments] of versions.entries()) {
      pictures.change("n1", timeMs, { term: 1, segments });
    }
    expect(recorded[1]).toMatchObject({
      segmentsKept: 1,
      change: { segments: versions[1]?.slice(1) },
    });
    const history = historyOf(recorded);
    expect(versions.map((_, timeMs) => history.at("n1", timeMs)?.segments)).toEqual(versions);
  });
});
