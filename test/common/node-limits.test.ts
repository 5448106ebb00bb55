import { describe, expect, it } from "vitest";
import { MAX_UNCOMMITTED_BYTES } from "../../src/common/limits.ts";
import { fitToMemory, limitsBelow, NODE_LIMITS } from "../../src/common/node-limits.ts";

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

describe("the budgets for records in transit", () => {
  it.each([undefined, 1 << 30, 2 ** 64])("are those of the manual in %s bytes", (memoryBytes) => {
    expect(fitToMemory(NODE_LIMITS, memoryBytes)).toEqual(NODE_LIMITS);
  });

  it("shrink with the memory of the process, down to a quarter", () => {
    const readerMiB = (memoryMiB: number): number =>
      fitToMemory(NODE_LIMITS, memoryMiB << 20).readerBytes >> 20;
    expect([512, 256, 64].map(readerMiB)).toEqual([32, 16, 16]);
  });

  it("do not shrink twice for appends", () => {
    expect(fitToMemory(limitsBelow(8 << 20), 256 << 20).pendingBytes).toBe(6 << 20);
  });
});
