import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { ReadRounds } from "../../src/raft/state.ts";
import { append, appended, Solo } from "./support/solo.ts";

/** It follows n2 in term 3, and has asked it for a read index on behalf of its client. */
function asking(seed = 1) {
  const solo = new Solo({ term: 2, seed });
  solo.receive("n2", append(3, "n2"));
  solo.sync();
  solo.sent();
  solo.node.step({ type: "readRequested", requestId: 5 });
  const [asked] = solo.sent("n2");
  const requestId = asked?.type === "ReadIndex" ? asked.requestId : -1;
  const answer = (from: string, term: number) => {
    const readIndex = LogIndex(0);
    solo.receive(from, { type: "ReadIndexResult", term: Term(term), requestId, readIndex });
    return solo.effects;
  };
  const refuse = () => {
    const refusal = { term: Term(3), requestId, readIndex: undefined };
    solo.receive("n2", { type: "ReadIndexResult", ...refusal });
    return solo.effects;
  };
  return { answer, refuse, requestId, solo };
}

describe("a follower that has asked for a read index", () => {
  it("gets the answer of its leader", () => {
    const ready = { type: "readReady", requestId: 5, index: 0 };
    expect(asking().answer("n2", 3)).toEqual([ready]);
  });

  // The ids of questions begin at random, again with each leader: by chance one may come again.
  it("ignores answers of other nodes and of earlier terms", () => {
    const { answer } = asking();
    expect(answer("n3", 3)).toEqual([]);
    expect(answer("n2", 2)).toEqual([]);
    expect(answer("n2", 3)).toHaveLength(1);
  });

  it("rejects the read if the other node does not lead any more", () => {
    expect(asking().refuse()).toEqual([
      { type: "readRejected", requestId: 5, reason: "notLeader", leaderId: "n2" },
    ]);
  });

  it("rejects the read when it follows another leader", () => {
    const { solo } = asking();
    solo.receive("n3", append(4, "n3"));
    expect(solo.effects).toContainEqual(
      expect.objectContaining({ type: "readRejected", requestId: 5, reason: "notLeader" }),
    );
  });

  it("uses request ids that are whole numbers and that no earlier boot has used", () => {
    const ids = [1, 2, 3].map((seed) => asking(seed).requestId);
    for (const id of ids) expect(Number.isSafeInteger(id)).toBe(true);
    const [first = 0, second = 0, third = 0] = ids.toSorted((a, b) => a - b);
    expect(Math.min(second - first, third - second)).toBeGreaterThanOrEqual(2 ** 32);
  });
});

describe("a node that does not lead", () => {
  it("refuses a follower's request for a read index", () => {
    const solo = new Solo({ term: 1 });
    const question = { type: "ReadIndex", term: Term(1), requestId: 9 } as const;
    expect(solo.receive("n3", question)).toEqual([
      { type: "ReadIndexResult", term: 1, requestId: 9, readIndex: undefined },
    ]);
  });

  it("rejects a read while it asks for votes", () => {
    const solo = new Solo();
    solo.timeOut();
    solo.node.step({ type: "readRequested", requestId: 5 });
    expect(solo.effects).toEqual([
      { type: "readRejected", requestId: 5, reason: "notLeader", leaderId: undefined },
    ]);
  });
});

describe("a read round", () => {
  it("is echoed at once, although the entries that came with it are not on disk", () => {
    const solo = new Solo({ term: 1 });
    solo.receive("n2", append(1, "n2", { terms: [1] }));
    const answers = solo.receive("n2", append(1, "n2", { prev: [1, 1], terms: [1], round: 1 }));
    expect(answers).toMatchObject([{ matchIndex: 0, readRound: 1 }]);
  });

  it("confirms no read that came after it had begun", () => {
    const rounds = new ReadRounds();
    rounds.advance();
    rounds.add({ from: undefined, requestId: 1 }, LogIndex(5));
    expect(rounds.confirm()).toEqual([]);
    expect(rounds.begin()).toBe(true);
    expect(rounds.confirm()).toMatchObject([{ index: 5 }]);
  });
});

describe("a leader that steps down", () => {
  it("rejects the reads that waited for its first commit", () => {
    const solo = new Solo();
    solo.lead("n2", "n3");
    solo.node.step({ type: "readRequested", requestId: 5 });
    solo.receive("n2", appended(2, 0));
    expect(solo.effects).toContainEqual(
      expect.objectContaining({ type: "readRejected", requestId: 5, reason: "steppedDown" }),
    );
  });
});
