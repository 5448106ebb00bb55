import { describe, expect, it } from "vitest";
import { append, requestVote, Solo, vote } from "./support/solo.ts";

/**
 * Pauses the node for ten seconds, reports `lagMs` of them as lost time, and fires its timer.
 */
function pause(solo: Solo, lagMs = 10_000): void {
  solo.nowMs += 10_000;
  solo.node.step({ type: "eventLoopLagged", ms: lagMs });
  solo.node.step({ type: "timedOut" });
}

function following(): Solo {
  const solo = new Solo();
  solo.receive("n2", append(1, "n2"));
  solo.sync();
  return solo;
}

function leading(): Solo {
  const solo = new Solo();
  solo.lead("n2");
  solo.sync();
  return solo;
}

describe("a follower that has run late", () => {
  it("campaigns only when the rest of the silence exceeds its timeout", () => {
    const solo = following();
    pause(solo, 9900);
    expect(solo.status.role).toBe("follower");
    pause(solo, 9750);
    expect(solo.status.role).toBe("preCandidate");
  });

  it("still refuses its vote to others", () => {
    const solo = following();
    pause(solo);
    const answers = solo.receive("n3", requestVote(2, "n3", {}, true));
    expect(answers).toMatchObject([{ voteGranted: false }]);
  });

  it("campaigns at once if its leader's stream has closed", () => {
    const solo = following();
    solo.node.step({ type: "streamClosed", peer: "n2" });
    pause(solo);
    expect(solo.status.role).toBe("preCandidate");
  });

  it("keeps waiting for the index of a read", () => {
    const solo = following();
    solo.node.step({ type: "readRequested", requestId: 1 });
    pause(solo);
    expect(solo.effects.map(({ type }) => type)).not.toContain("readRejected");
  });
});

describe("a leader that has run late", () => {
  it("stays in office, sends its heartbeats at once, and reports the true last contacts", () => {
    const solo = leading();
    const { peers } = solo.status;
    solo.sent();
    pause(solo);
    expect(solo.status.role).toBe("leader");
    expect(solo.sent("n2")).toMatchObject([{ type: "AppendEntries" }]);
    expect(solo.status.peers[0]?.lastContactMs).toBe(peers[0]?.lastContactMs);
  });

  it("steps down when the rest of the silence exceeds its timeout", () => {
    const solo = leading();
    pause(solo, 9699);
    expect(solo.status.role).toBe("follower");
  });

  it("does not conclude that its disk has stalled", () => {
    const solo = new Solo();
    solo.lead("n2");
    expect(solo.status.durableIndex).toBeLessThan(solo.status.lastIndex);
    pause(solo);
    expect(solo.status.role).toBe("leader");
  });
});

it("a candidate that has run late still waits for its votes", () => {
  const solo = new Solo();
  while (solo.status.role !== "preCandidate") solo.timeOut();
  pause(solo);
  solo.receive("n2", vote(1, { preVote: true }));
  solo.sync();
  pause(solo);
  solo.receive("n2", vote(1));
  expect(solo.status).toMatchObject({ role: "leader", currentTerm: 1 });
});

it("a node without a leader campaigns in the end, even if it is late all the time", () => {
  const solo = new Solo();
  pause(solo);
  expect(solo.status.role).toBe("preCandidate");
});

it("the preferred leader campaigns at once after a restart, unless it has a leader", () => {
  const [alone, led] = [new Solo({ log: [1, 1] }), following()];
  for (const solo of [alone, led]) solo.node.step({ type: "firstElectionDue" });
  expect([alone.status.role, led.status.role]).toEqual(["preCandidate", "follower"]);
});
