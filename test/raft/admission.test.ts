import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { append, appended, refused, requestVote, Solo, vote } from "./support/solo.ts";
import { membersEntry } from "./support/test-disk.ts";

function outcast(solo: Solo, peer: string): void {
  solo.node.step({ type: "peerAdmitted", peer, admitted: false });
}

function admit(solo: Solo, peer: string): void {
  solo.node.step({ type: "peerAdmitted", peer, admitted: true });
}

describe("a peer on a disk that the cluster does not know", () => {
  it("casts a vote that does not count, even if the peer is admitted later", () => {
    const solo = new Solo({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    outcast(solo, "n2");
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    admit(solo, "n2");
    solo.receive("n3", vote(1, { preVote: true }));
    expect(solo.status.role).toBe("preCandidate");
  });

  it("loses its vote when it turns out to be on another disk", () => {
    const solo = new Solo({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    outcast(solo, "n2");
    solo.receive("n3", vote(1, { preVote: true }));
    expect(solo.status.role).toBe("preCandidate");
    solo.receive("n4", vote(1, { preVote: true }));
    expect(solo.status.role).toBe("candidate");
  });

  it("gets no vote", () => {
    const solo = new Solo();
    outcast(solo, "n2");
    expect(solo.receive("n2", requestVote(3, "n2"))).toMatchObject([{ voteGranted: false }]);
    expect(solo.status.currentTerm).toBe(0);
  });

  it("gets a vote if its configuration is newer, and so may name its disk", () => {
    const solo = new Solo();
    outcast(solo, "n2");
    const last = { index: 4, term: 2 };
    const standing = { ...requestVote(3, "n2", last), configurationIndex: LogIndex(4) };

    solo.receive("n2", standing);
    solo.sync();
    expect(solo.sent("n2")).toMatchObject([{ voteGranted: true }]);

    // Now this node has that configuration, committed, and it does not name the disk either.
    const message = append(4, "n3", { terms: [1, 1, 2, 2], commit: 4 });
    const values = ["a", "b", "c", membersEntry({ voters: ["n1", "n2", "n3"] })];
    solo.node.receive({ from: "n3", to: "n1", message, values });
    solo.sync();
    outcast(solo, "n2");
    solo.node.step({ type: "streamClosed", peer: "n3" });

    expect(solo.receive("n2", { ...standing, term: Term(5) })).toMatchObject([
      { voteGranted: false },
    ]);
  });

  it("stores entries that do not count for commits, even if another disk is admitted", () => {
    const solo = new Solo();
    solo.lead("n2");
    outcast(solo, "n3");
    solo.sync();
    solo.receive("n3", appended(1, 1));
    expect(solo.status.commitIndex).toBe(0);
    admit(solo, "n3");
    expect(solo.status).toMatchObject({ commitIndex: 0, peers: [{}, { matchIndex: 0 }] });
    solo.receive("n3", appended(1, 1));
    expect(solo.status.commitIndex).toBe(1);
  });

  // A bug found by review: the known disk comes back and is admitted before the stream of the other
  // one closes. Rounds that the other one had echoed counted for it.
  it("confirms no read for another disk that is admitted after it", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    outcast(solo, "n3");

    solo.node.step({ type: "readRequested", requestId: 1 });
    solo.receive("n3", appended(1, 1, 1));
    admit(solo, "n3");
    solo.receive("n2", appended(1, 1));
    expect(solo.effects.some(({ type }) => type === "readReady")).toBe(false);

    solo.receive("n3", appended(1, 1, 1));
    expect(solo.effects).toContainEqual({ type: "readReady", requestId: 1, index: 1 });
  });

  it("has its earlier vote discarded when the known disk is admitted again", () => {
    const solo = new Solo({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    outcast(solo, "n2");
    admit(solo, "n2");
    solo.receive("n3", vote(1, { preVote: true }));
    expect(solo.status.role).toBe("preCandidate");
  });

  it("has its acknowledgements discarded when its stream closes", () => {
    const solo = new Solo();
    solo.lead("n2");
    outcast(solo, "n3");
    solo.sync();
    solo.receive("n3", appended(1, 1));
    expect(solo.status.peers[1]).toMatchObject({ matchIndex: 1 });
    solo.node.step({ type: "streamClosed", peer: "n3" });
    expect(solo.status.peers[1]).toMatchObject({ matchIndex: 0, nextIndex: 2 });
  });

  it("does not count for CheckQuorum", () => {
    const solo = new Solo();
    solo.lead("n2");
    outcast(solo, "n3");
    for (let beat = 0; beat < 8 && solo.status.role === "leader"; beat++) {
      solo.receive("n3", appended(1, 0));
      solo.timeOut();
    }
    expect(solo.status.role).toBe("follower");
  });

  it("confirms no read", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    outcast(solo, "n3");
    solo.node.step({ type: "readRequested", requestId: 1 });
    solo.receive("n3", appended(1, 1, 1));
    expect(solo.effects.some(({ type }) => type === "readReady")).toBe(false);
  });

  it("loses its match, and is probed again", () => {
    const solo = new Solo({ log: [1, 1, 1] });
    solo.lead("n2", "n3");
    solo.sync();
    for (const peer of ["n2", "n3"]) solo.receive(peer, appended(2, 4));
    outcast(solo, "n3");
    expect(solo.status.peers[1]).toMatchObject({ state: "probe", matchIndex: 0, nextIndex: 5 });
    solo.receive("n3", appended(2, 4));
    solo.receive("n3", refused(2, 4, 1));
    expect(solo.status.peers[1]).toMatchObject({ state: "probe", matchIndex: 0, nextIndex: 1 });
  });
});

describe("a follower that denies what it had acknowledged", () => {
  /** It leads term 1 with six entries, and n2 has acknowledged five of them. */
  function leader(): Solo {
    const solo = new Solo();
    solo.lead("n2", "n3");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.apply();
    solo.node.propose(["a", "b", "c", "d", "e"]);
    solo.sync();
    solo.receive("n2", appended(1, 5));
    return solo;
  }

  function forgotten(solo: Solo): readonly unknown[] {
    return solo.effects.filter(({ type }) => type === "peerForgot");
  }

  it.each([
    ["has another entry where it matched", refused(1, 5, 4, 1), 1],
    ["has a log that ends before its match", refused(1, 6, 5), 1],
    ["has another entry after its match", refused(1, 6, 3, 1), 0],
  ])("is asked again in a new round if it %s", (_what, denial, round) => {
    const solo = leader();
    solo.receive("n2", denial);
    solo.sent();
    solo.timeOut();
    expect(solo.sent("n3")).toMatchObject([{ readRound: round }]);
  });

  it("does not count any more if it repeats the denial in that round", () => {
    const solo = leader();
    expect(solo.receive("n2", refused(1, 5, 3))).not.toEqual([]);
    expect(solo.receive("n2", refused(1, 5, 3))).toEqual([]);
    expect(forgotten(solo)).toEqual([]);
    solo.receive("n2", { ...refused(1, 5, 3), readRound: 1 });
    expect(forgotten(solo)).toEqual([{ type: "peerForgot", peer: "n2", matchIndex: 5 }]);
    expect(solo.status.peers[0]).toMatchObject({ admitted: false, matchIndex: 0 });
  });

  it("is not asked in another round after that", () => {
    const solo = leader();
    solo.receive("n2", refused(1, 5, 3));
    solo.receive("n2", { ...refused(1, 5, 3), readRound: 1 });
    solo.receive("n2", appended(1, 2, 1));
    solo.sync();
    solo.receive("n2", { ...refused(1, 2, 1), readRound: 1 });
    solo.timeOut();
    expect(solo.sent("n3")).toMatchObject([{ readRound: 1 }]);
  });
});

describe("a peer that is admitted a second time", () => {
  it("keeps its match", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    admit(solo, "n2");
    expect(solo.status.peers[0]).toMatchObject({ state: "replicate", matchIndex: 1 });
  });

  it("keeps its vote", () => {
    const solo = new Solo({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    admit(solo, "n2");
    solo.receive("n3", vote(1, { preVote: true }));
    expect(solo.status.role).toBe("candidate");
  });
});

describe("a node whose disk has lost what it had acknowledged", () => {
  it("continues to follow its leader, and neither votes nor campaigns", () => {
    const solo = new Solo({ log: [1] });
    solo.receive("n2", append(1, "n2", { prev: [1, 1] }));
    solo.node.step({ type: "votingRevoked" });
    expect(solo.status.leaderId).toBe("n2");
    solo.nowMs += 1_000;
    solo.node.step({ type: "timedOut" });
    expect(solo.status.role).toBe("follower");
    const request = requestVote(5, "n3", { index: 1, term: 1 });
    expect(solo.receive("n3", request)).toMatchObject([{ voteGranted: false }]);
  });

  it("does not lead any more", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.node.step({ type: "votingRevoked" });
    expect(solo.status).toMatchObject({ role: "follower", leaderId: undefined, currentTerm: 1 });
  });

  // A bug found by review: an old disk was put in the place of a newer one. The log that it then
  // got names the newer one, but the node led and counted itself.
  it("does not lead any more either when its log names another disk under its name", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.node.step({ type: "peerAdmitted", peer: "n1", admitted: false });
    expect(solo.status.role).toBe("follower");
    expect(solo.receive("n3", requestVote(5, "n3"))).toMatchObject([{ voteGranted: false }]);
  });
});

describe("a node on a disk that its cluster does not know", () => {
  const config = { mayVote: false };

  it("never campaigns, and sets no deadline for it", () => {
    const solo = new Solo({ config });
    expect(solo.node.deadlineMs).toBe(Number.POSITIVE_INFINITY);
    solo.timeOut();
    expect(solo.status.role).toBe("follower");
  });

  it("does not campaign as the only voter either", () => {
    expect(new Solo({ config, voters: ["n1"] }).status.role).toBe("follower");
  });

  it("gives neither vote nor pre-vote", () => {
    const solo = new Solo({ config });
    for (const preVote of [true, false]) {
      const answers = solo.receive("n2", requestVote(3, "n2", {}, preVote));
      expect(answers).toMatchObject([{ voteGranted: false }]);
    }
    expect(solo.status).toMatchObject({ currentTerm: 0, votedFor: undefined });
  });

  it("follows a leader and stores entries", () => {
    const solo = new Solo({ config });
    solo.receive("n2", append(1, "n2", { terms: [1, 1], commit: 2 }));
    solo.sync();
    expect(solo.sent().at(-1)).toMatchObject({ matchIndex: 2 });
    expect(solo.status).toMatchObject({ leaderId: "n2", commitIndex: 2 });
  });
});

describe("a node that this log does not name", () => {
  it("never campaigns", () => {
    const solo = new Solo({ voters: ["n2", "n3"] });
    solo.timeOut();
    expect(solo.status.role).toBe("follower");
  });

  it("may stand for election and lead: a newer configuration may name it", () => {
    const solo = new Solo();
    solo.receive("n9", requestVote(7, "n9"));
    solo.sync();
    expect(solo.sent("n9")).toMatchObject([{ type: "RequestVoteResult", voteGranted: true }]);
    expect(solo.receive("n9", append(7, "n9"))).toMatchObject([{ term: 7, matchIndex: 0 }]);
    expect(solo.status.leaderId).toBe("n9");
  });

  it("gives no answers that count", () => {
    const solo = new Solo();
    solo.timeOut();
    expect(solo.receive("n9", vote(1, { preVote: true }))).toEqual([]);
    expect(solo.receive("n9", appended(7, 0))).toEqual([]);
    expect(solo.status).toMatchObject({ currentTerm: 0, role: "preCandidate" });
  });

  it("cannot send messages in the name of another node", () => {
    const solo = new Solo();
    expect(() => solo.receive("n2", requestVote(7, "n3"))).toThrow("a vote for another node");
    expect(() => solo.receive("n2", append(7, "n3"))).toThrow("speaks for another leader");
    expect(solo.status.currentTerm).toBe(0);
  });
});
