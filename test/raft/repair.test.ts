import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import type { Effect } from "../../src/raft/index.ts";
import { appended, Solo } from "./support/solo.ts";

const at = LogIndex;

/** It leads term 2. It has three entries of term 1, and the second one is corrupt. */
function repairing(committed = 0): Solo {
  const solo = new Solo({ log: [1, 1, 1] });
  if (committed > 0) {
    solo.node.disk.checkpoint = at(committed);
    solo.node = solo.node.restarted();
    solo.node.start();
  }
  solo.node.step({ type: "faultyChanged", first: at(2) });
  solo.lead("n2", "n3");
  expect(solo.status).toMatchObject({ role: "leader", repairing: true, lastIndex: 3 });
  return solo;
}

function missing(
  solo: Solo,
  peer: string,
  { index = 2, ofTerm = 1, term = 2 } = {},
): readonly Effect["type"][] {
  const entry = { index: at(index), term: Term(ofTerm) };
  solo.node.step({ type: "entryMissing", peer, term: Term(term), entry });
  return solo.effects.map(({ type }) => type);
}

describe("a corrupt entry", () => {
  it("is truncated when one voter of every majority lacks it", () => {
    const solo = repairing();
    expect(missing(solo, "n2")).toEqual([]);
    expect(missing(solo, "n2")).toEqual([]);
    expect(missing(solo, "n3")).toContain("truncateSuffix");
    expect(solo.status).toMatchObject({ repairing: false, firstFaulty: undefined, lastIndex: 2 });
  });

  it("is not truncated because of a voter that does not count", () => {
    const solo = repairing();
    solo.node.step({ type: "peerAdmitted", peer: "n2", admitted: false });
    missing(solo, "n2");
    expect(missing(solo, "n3")).toEqual([]);
  });

  it.each([
    ["another index", { index: 3 }],
    ["an entry of another term", { ofTerm: 2 }],
    ["an earlier term of the voter", { term: 1 }],
  ])("is not truncated because of a report about %s", (_what, report) => {
    const solo = repairing();
    missing(solo, "n2", report);
    expect(missing(solo, "n3", report)).toEqual([]);
    expect(missing(solo, "n3")).toEqual([]);
  });

  it("is not truncated because voters lack an earlier one, which was repaired", () => {
    const solo = repairing();
    missing(solo, "n2");
    solo.node.step({ type: "faultyChanged", first: at(3) });
    expect(solo.status).toMatchObject({ repairing: true, lastIndex: 3 });
    expect(missing(solo, "n3", { index: 3 })).toEqual([]);
    expect(missing(solo, "n2", { index: 3 })).toContain("truncateSuffix");
  });

  it("is not truncated if it is committed: the voters may have it in a snapshot", () => {
    const solo = new Solo({ log: [1, 1, 1], prev: 2 });
    solo.node.disk.checkpoint = at(3);
    solo.node = solo.node.restarted();
    solo.node.start();
    solo.node.step({ type: "faultyChanged", first: at(3) });
    solo.lead("n2", "n3");
    expect(solo.status).toMatchObject({ repairing: true, commitIndex: 3 });
    for (const peer of ["n2", "n3"]) expect(missing(solo, peer, { index: 3 })).toEqual([]);
  });

  it("is not truncated by a follower, nor by a leader that has begun its term", () => {
    const follower = new Solo({ log: [1, 1, 1], term: 2 });
    follower.node.step({ type: "faultyChanged", first: at(2) });
    const leader = new Solo({ log: [1, 1, 1] });
    leader.lead("n2", "n3");
    leader.node.step({ type: "faultyChanged", first: at(2) });
    for (const solo of [follower, leader]) {
      for (const peer of ["n2", "n3"]) expect(missing(solo, peer)).toEqual([]);
    }
  });
});

describe("a leader with a corrupt entry", () => {
  /** The followers answer, and have corrupt entries as well. */
  function beat(solo: Solo, term: number, beats: number): void {
    for (let count = 0; count < beats; count++) {
      for (const peer of ["n2", "n3"]) {
        solo.receive(peer, { ...appended(term, 0), firstFaulty: at(1) });
      }
      solo.timeOut();
    }
  }

  it("steps down if it cannot begin its term", () => {
    const solo = repairing();
    beat(solo, 2, 3);
    expect(solo.status.role).toBe("leader");
    beat(solo, 2, 6);
    expect(solo.status.role).not.toBe("leader");
  });

  it("steps down if it cannot begin its term, also because of a committed entry", () => {
    const solo = repairing(3);
    expect(solo.status.commitIndex).toBe(3);
    beat(solo, 2, 10);
    expect(solo.status.role).not.toBe("leader");
  });

  it("steps down if the entry is not committed, also when it is reported again and again", () => {
    const solo = new Solo();
    solo.lead("n2", "n3");
    solo.sync();
    beat(solo, 1, 10);

    solo.node.step({ type: "faultyChanged", first: at(1) });
    beat(solo, 1, 3);
    expect(solo.status.role).toBe("leader");

    for (let count = 0; count < 6; count++) {
      solo.node.step({ type: "faultyChanged", first: at(1) });
      beat(solo, 1, 1);
    }

    expect(solo.status.role).not.toBe("leader");
  });

  it("keeps leading if the only intact log is on a node that does not count", () => {
    const solo = new Solo({ voters: ["n1", "n2", "n3", "n4"] });
    solo.lead("n2", "n3", "n4");
    solo.sync();
    for (const peer of ["n2", "n3", "n4"]) solo.receive(peer, appended(1, 1));

    solo.node.step({ type: "peerAdmitted", peer: "n4", admitted: false });
    solo.node.step({ type: "faultyChanged", first: at(1) });
    for (let count = 0; count < 10; count++) {
      solo.receive("n4", appended(1, 1));
      beat(solo, 1, 1);
    }

    expect(solo.status.role).toBe("leader");
  });

  it("counts its own copy as soon as it is repaired", () => {
    const solo = new Solo();
    solo.lead("n2", "n3");
    solo.sync();
    solo.node.step({ type: "faultyChanged", first: at(1) });
    solo.receive("n2", appended(1, 1));
    expect(solo.status.commitIndex).toBe(0);
    solo.node.step({ type: "faultyChanged", first: undefined });
    expect(solo.status.commitIndex).toBe(1);
  });

  it("asks its followers only about the last committed entry", () => {
    const solo = new Solo({ log: [1, 1, 1], prev: 1 });
    solo.node.disk.checkpoint = at(2);
    solo.node = solo.node.restarted();
    solo.node.start();
    solo.node.step({ type: "faultyChanged", first: at(3) });
    solo.lead("n2", "n3");
    solo.timeOut();
    expect(solo.sent()).toMatchObject([{ prevLogIndex: 2 }, { prevLogIndex: 2 }]);
  });
});
