import { describe, expect, it } from "vitest";
import { liveness } from "../../../../src/testing/sim/checkers/stability.ts";
import { goodRun } from "./support/good-run.ts";
import { TraceBuilder } from "./support/trace-builder.ts";

/** The faults end at 1000 ms, and the election timeout is 100 ms. */
function isBlamed(leaderMs: number): boolean {
  const trace = new TraceBuilder();
  trace.add(1100, "n2", 1, "vote.refused", { reason: "a member has more" });
  trace.add(1100, "n3", 1, "entry.unrepaired", {});
  trace.add(leaderMs, "n1", 2, "election.won");

  const later = { acknowledgedMs: leaderMs, equalMs: leaderMs };
  const recovery = { healedMs: 1000, limitMs: 10_000, leaderMs, ...later };
  const record = { ...goodRun(), faults: [], trace: trace.events, recovery };
  return liveness.violations(record).length > 0;
}

describe("the liveness check", () => {
  it("allows no more time for a vote that waits for a longer log with a corrupt entry", () => {
    expect(isBlamed(1300)).toBe(false);
    expect(isBlamed(1301)).toBe(true);
  });
});
