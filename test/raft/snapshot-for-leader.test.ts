import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { append, appended, snapshot, Solo } from "./support/solo.ts";

/** It leads term 2, and entry 2 of its five is corrupt. */
function leader(): Solo {
  const solo = new Solo({ log: [1, 1, 1, 1, 1] });
  rot(solo, 2);
  solo.lead("n2");
  return solo;
}

function rot({ node }: Solo, index: number): void {
  const entry = node.disk.synced[index - 1];
  if (entry !== undefined) node.disk.rot(entry);
  node.tellFaulty();
}

function installs(solo: Solo): readonly unknown[] {
  return solo.effects.filter(
    ({ type }) => type === "installSnapshot" || type === "discardSnapshot",
  );
}

describe("a leader that gets a snapshot for a corrupt entry", () => {
  it("steps down, replaces the corrupt entry, and keeps the entries after the snapshot", () => {
    const solo = leader();
    expect(solo.status).toMatchObject({ role: "leader", repairing: true });
    solo.receive("n2", snapshot(2, "n1", [3, 1]));
    const last = { index: 3, term: 1 };
    expect(installs(solo)).toEqual([{ type: "installSnapshot", last, keepSuffix: true }]);
    expect(solo.status).toMatchObject({ role: "follower", currentTerm: 2, leaderId: undefined });
    solo.sync();
    expect(solo.status).toMatchObject({ prev: last, lastIndex: 5, durableIndex: 5 });
    expect(solo.status).toMatchObject({ firstFaulty: undefined, commitIndex: 3 });
  });

  it("installs the snapshot even if another leader was elected meanwhile", () => {
    const solo = leader();
    solo.receive("n3", append(3, "n3"));
    solo.receive("n2", snapshot(2, "n1", [3, 1]));
    expect(solo.status).toMatchObject({ installing: { index: 3 }, leaderId: "n3", currentTerm: 3 });
  });

  it("wins the next term with a repaired log", () => {
    const solo = leader();
    solo.receive("n2", snapshot(2, "n1", [3, 1]));
    solo.sync();
    solo.lead("n2");
    expect(solo.status).toMatchObject({ role: "leader", repairing: false, lastIndex: 6 });
    solo.sync();
    solo.receive("n2", appended(3, 6));
    expect(solo.status.commitIndex).toBe(6);
  });

  it.each([
    ["covers no corrupt entry", [1, 1]],
    ["ends with another entry than its log has there", [3, 2]],
    ["ends after its log, whose end may be committed", [7, 1]],
  ] as const)("discards a snapshot that %s, and stays leader", (_what, last) => {
    const solo = leader();
    solo.receive("n2", snapshot(2, "n1", last));
    expect(installs(solo)).toMatchObject([{ type: "discardSnapshot" }]);
    expect(solo.status).toMatchObject({ role: "leader", repairing: true, lastIndex: 5 });
  });

  it("discards a snapshot that was not staged because the log had no corruption", () => {
    const solo = leader();
    solo.receive("n2", { ...snapshot(2, "n1", [3, 1]), held: true });
    expect(installs(solo)).toMatchObject([{ type: "discardSnapshot" }]);
    expect(solo.status.role).toBe("leader");
  });

  it("discards a second one while the first is installed", () => {
    const solo = leader();
    solo.receive("n2", snapshot(2, "n1", [3, 1]));
    solo.receive("n3", snapshot(2, "n1", [4, 1]));
    expect(installs(solo)).toMatchObject([{ type: "discardSnapshot" }]);
    expect(solo.status.installing).toMatchObject({ index: 3 });
  });
});

describe("a leader that truncates its corrupt entry", () => {
  // Found by schedules once corruption and trims met freely in them: what the corruption had held
  // up was resumed before the followers' places were moved to where the log begins now.
  it("sends a snapshot to a follower that lacks entries from before its log", () => {
    const solo = new Solo({ log: [1, 1, 1, 1, 1] });
    solo.lead("n2");
    solo.sync();
    solo.receive("n2", appended(2, 6));
    solo.node.apply();

    rot(solo, 2);
    solo.receive("n3", appended(2, 1));
    solo.node.truncatePrefix(4);

    expect(solo.status).toMatchObject({
      role: "leader",
      prev: { index: LogIndex(4), term: Term(1) },
    });
    expect(solo.status.peers).toMatchObject([{ nextIndex: 7 }, { state: "snapshot" }]);
  });
});
