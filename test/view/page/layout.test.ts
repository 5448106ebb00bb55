import { describe, expect, it } from "vitest";
import { COPY_CLOSED } from "../../../src/common/text/event-text.ts";
import { badgeText, electionText, layoutOf, stateText } from "../../../src/view/page/layout.ts";

describe("the stage of an election", () => {
  it.each([3, 5])("spreads %i nodes out, and keeps room for nine entries", (nodes) => {
    const layout = layoutOf({ width: 947, height: 460 }, nodes, "election");
    const { badgeXs, badgeRadius, logLeft, logRight, cellWidth } = layout;
    expect(Math.max(...badgeXs) - Math.min(...badgeXs)).toBeGreaterThan(350);
    expect(Math.max(...badgeXs) + badgeRadius).toBeLessThan(logLeft);
    expect(logRight - logLeft).toBeGreaterThan(9 * cellWidth);
  });

  it("is the usual one on a phone", () => {
    const phone = { width: 390, height: 378 };
    expect(layoutOf(phone, 3, "election")).toEqual(layoutOf(phone, 3));
  });

  it("shows how long a node waits, then its vote, and then its role", () => {
    const view = { process: "up", role: "follower", electionDeadline: [0, 800] } as const;
    expect(electionText(view, 300)).toBe("500 ms");
    expect(electionText({ ...view, votedFor: "n2" }, 300)).toBe("voted n2");
    expect(electionText({ ...view, votedFor: "n2", leaderId: "n2" }, 300)).toBe("follower");
  });
});

describe("a waiting node", () => {
  it.each([
    ["waiting to meet n1", "new", "looks for the others"],
    [COPY_CLOSED, "closed", "has closed its corrupt copy of this log"],
  ])("has the reason '%s', and is shown as %s", (reason, badge, state) => {
    const view = { process: "up", role: "waiting", reason } as const;
    expect(badgeText(view)).toBe(badge);
    expect(stateText({ view, isCutOff: false, membership: "voter" })).toBe(state);
  });
});
