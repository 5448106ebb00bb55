import { describe, expect, it } from "vitest";
import { COPY_CLOSED } from "../../../src/common/event-text.ts";
import { badgeText, stateText } from "../../../src/view/page/layout.ts";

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
