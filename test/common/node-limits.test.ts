import { describe, expect, it } from "vitest";
import { MAX_UNCOMMITTED_BYTES } from "../../src/common/limits.ts";
import { limitsBelow, NODE_LIMITS } from "../../src/common/node-limits.ts";

describe("the limits on unanswered appends", () => {
  it("are those of the manual by default, and do not grow", () => {
    expect(limitsBelow(MAX_UNCOMMITTED_BYTES)).toEqual(NODE_LIMITS);
    expect(limitsBelow(4 * MAX_UNCOMMITTED_BYTES)).toEqual(NODE_LIMITS);
  });

  it("shrink with the limit at which a leader refuses appends", () => {
    const { pendingBytes, streamPendingBytes } = limitsBelow(8 << 20);
    expect([pendingBytes, streamPendingBytes]).toEqual([6 << 20, 1 << 20]);
  });
});
