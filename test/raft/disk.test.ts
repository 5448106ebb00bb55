import { describe, expect, it } from "vitest";
import { LogIndex } from "../../src/common/brand.ts";
import { append, appended, requestVote, Solo, vote } from "./support/solo.ts";

function passTime(solo: Solo, durationMs: number): void {
  const untilMs = solo.nowMs + durationMs;
  while (solo.node.deadlineMs <= untilMs) {
    solo.nowMs = Math.max(solo.nowMs, solo.node.deadlineMs);
    solo.node.step({ type: "timedOut" });
  }
  solo.nowMs = untilMs;
}

describe("a disk that hangs", () => {
  it("prevents its node from campaigning until it has answered", () => {
    const solo = new Solo();
    solo.receive("n2", append(1, "n2", { terms: [1] }));
    solo.node.syncHardState();
    passTime(solo, 5_000);
    expect(solo.status).toMatchObject({ role: "follower", currentTerm: 1, leaderId: undefined });
    solo.sync();
    passTime(solo, 300);
    expect(solo.status.role).toBe("preCandidate");
  });

  it("keeps a candidate silent and in its term while its own vote is not on disk", () => {
    const solo = new Solo();
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    expect(solo.status).toMatchObject({ role: "candidate", currentTerm: 1 });
    passTime(solo, 5_000);
    expect(solo.status).toMatchObject({ role: "candidate", currentTerm: 1 });
    expect(solo.sent()).toEqual([]);
  });

  it("deposes the only voter after half a minute", () => {
    const solo = new Solo({ voters: ["n1"] });
    solo.node.syncHardState();
    passTime(solo, 29_000);
    expect(solo.status.role).toBe("leader");
    passTime(solo, 2_000);
    expect(solo.status).toMatchObject({ role: "follower", currentTerm: 1 });
  });

  it("holds back a limited number of messages", () => {
    const solo = new Solo();
    for (let count = 0; count < 1_000; count++) solo.receive("n2", append(3, "n2"));
    solo.node.syncHardState();
    expect(solo.sent().length).toBeLessThanOrEqual(64);
  });

  it("differs from a slow one, whose finished writes each restart the timeout", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.apply();

    solo.node.propose(["a"]);
    for (let count = 0; count < 10; count++) {
      solo.node.propose(["b"]);
      passTime(solo, 200);
      solo.receive("n2", appended(1, 1));
      solo.node.syncLog();
    }

    expect(solo.status.role).toBe("leader");
  });
});

describe("a leader whose follower takes 200 ms for a write", () => {
  /** Lets time pass while the follower answers heartbeats. */
  function wait(solo: Solo, durationMs: number, matchIndex: number): void {
    while (solo.node.answerSent());
    for (let ms = 0; ms < durationMs; ms += 100) {
      passTime(solo, 100);
      solo.receive("n2", appended(1, matchIndex));
    }
  }

  function afterSlowWrite(): Solo {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.apply();
    solo.node.propose(["a"]);
    wait(solo, 200, 1);
    solo.sync();
    solo.receive("n2", appended(1, 2));
    solo.node.apply();
    return solo;
  }

  it("waits for its own disk for ten such writes", () => {
    const solo = afterSlowWrite();
    solo.node.propose(["b"]);
    wait(solo, 100, 2);
    wait(solo, 1800, 3);
    expect(solo.status.role).toBe("leader");
    wait(solo, 300, 3);
    expect(solo.status.role).not.toBe("leader");
  });

  it("lets a transfer hold up appends for ten such writes", () => {
    const solo = afterSlowWrite();
    solo.node.step({ type: "transferRequested", to: "n2" });
    expect(solo.status.transferAllowanceMs).toBe(2000);
  });
});

describe("a disk that stores terms and votes slowly", () => {
  it("gives each election three times as long as the last, the write included", () => {
    const solo = new Solo();
    solo.timeOut();

    for (const [at, waitMs] of [0, 6000, 66_000].entries()) {
      solo.receive("n2", vote(at + 1, { preVote: true }));
      passTime(solo, 24_000);
      solo.sync();
      solo.receive("n2", vote(at + 1, { voteGranted: false }));

      passTime(solo, Math.max(0, waitMs - 1));
      expect(solo.status.role).toBe("candidate");

      passTime(solo, 301);
      expect(solo.status.role).toBe("preCandidate");
    }
  });

  it("elects a fast candidate, however late its vote comes", () => {
    const solo = new Solo();
    solo.timeOut();
    solo.receive("n2", vote(1, { preVote: true }));
    solo.sync();
    passTime(solo, 200_000);
    solo.receive("n2", vote(1));
    expect(solo.status).toMatchObject({ role: "leader", currentTerm: 1 });
  });

  it("campaigns although its candidate keeps asking", () => {
    const solo = new Solo();
    solo.receive("n2", requestVote(1, "n2"));
    solo.sync();
    const { electionDeadlineMs } = solo.status;
    passTime(solo, 140);
    solo.receive("n2", requestVote(1, "n2"));
    passTime(solo, electionDeadlineMs - solo.nowMs);
    expect(solo.status.role).toBe("preCandidate");
  });

  it("does not hang as long as it makes progress", () => {
    const solo = new Solo({ log: [1] });
    for (let term = 2; term < 12; term++) {
      solo.receive("n2", append(term, "n2", { prev: [1, 1] }));
      solo.receive("n2", append(term, "n2", { prev: [1, 1] }));
      passTime(solo, 100);
      if (term > 2) solo.node.syncHardState();
    }
    passTime(solo, 250);
    expect(solo.status.role).toBe("preCandidate");
  });
});

describe("a full disk", () => {
  it("is not assumed when a leader has heard nothing for a while", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.apply();
    solo.nowMs += 1_000;
    solo.node.propose(["a"]);
    expect(solo.status.lastIndex).toBe(2);
  });

  it("rejects appends, except those that free space", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.apply();
    solo.node.step({ type: "diskSpaceChanged", low: true });
    solo.node.propose(["a"]);
    expect(solo.status.lastIndex).toBe(1);
    solo.node.propose(["trim"], { makesRoom: true });
    expect(solo.status.lastIndex).toBe(2);
  });
});

describe("corruption", () => {
  it("neither revokes nor adds acknowledgements", () => {
    const solo = new Solo({ log: [1, 1, 1] });
    solo.receive("n2", append(1, "n2", { prev: [3, 1] }));
    solo.node.step({ type: "faultyChanged", first: LogIndex(2) });
    const [answer] = solo.receive("n2", append(1, "n2", { prev: [3, 1] }));
    expect(answer).toMatchObject({ matchIndex: 1, conflict: undefined });
  });

  it("ends with an acknowledgement when it is repaired", () => {
    const solo = new Solo({ log: [1, 1, 1] });
    solo.node.step({ type: "faultyChanged", first: LogIndex(2) });
    solo.receive("n2", append(1, "n2", { prev: [3, 1] }));
    solo.node.step({ type: "faultyChanged", first: undefined });
    expect(solo.sent("n2").at(-1)).toMatchObject({ matchIndex: 3 });
  });

  it("ends when a leader's entries replace the corrupt ones", () => {
    const solo = new Solo({ log: [1, 1, 1] });
    solo.node.step({ type: "faultyChanged", first: LogIndex(2) });
    solo.receive("n2", append(2, "n2", { prev: [1, 1], terms: [2] }));
    expect(solo.status).toMatchObject({ lastIndex: 2, firstFaulty: undefined });
  });

  it("makes a leader step down if the entry is uncommitted and not repaired", () => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.node.step({ type: "faultyChanged", first: LogIndex(1) });
    for (let count = 0; count < 8; count++) {
      solo.receive("n2", appended(1, 0));
      passTime(solo, 50);
    }
    expect(solo.status.role).toBe("follower");
  });

  it.each([
    ["deposes a leader if the entry is committed and another log is intact", undefined, "follower"],
    ["deposes no leader if the entry is committed and no log is intact", LogIndex(1), "leader"],
  ] as const)("%s", (_name, firstFaulty, role) => {
    const solo = new Solo();
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(1, 1));
    solo.node.step({ type: "faultyChanged", first: LogIndex(1) });
    for (let count = 0; count < 8; count++) {
      solo.receive("n2", { ...appended(1, 1), firstFaulty });
      passTime(solo, 50);
    }
    expect(solo.status.role).toBe(role);
  });
});
