import { describe, expect, it } from "vitest";
import { hasMajority } from "../../src/common/membership.ts";

function among(nodes: string): (voter: string) => boolean {
  return (voter) => nodes.split(" ").includes(voter);
}

describe("a majority", () => {
  it("is more than half of the voters", () => {
    const voters = ["n1", "n2", "n3", "n4"];
    expect(hasMajority({ voters }, among("n1 n2"))).toBe(false);
    expect(hasMajority({ voters }, among("n1 n2 n3"))).toBe(true);
  });

  it("needs both the old and the new voters during a change", () => {
    const joint = { outgoing: ["n1", "n2", "n3"], voters: ["n1", "n4", "n5"] };
    expect(hasMajority(joint, among("n1 n2 n3"))).toBe(false);
    expect(hasMajority(joint, among("n1 n4 n5"))).toBe(false);
    expect(hasMajority(joint, among("n1 n2 n4"))).toBe(true);
  });
});
