import { expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { untilCaughtUp } from "../../src/testing/caught-up.ts";

/** A node that needs `answerMs` for each answer. */
function slowCluster(answerMs: number): Parameters<typeof untilCaughtUp>[0] {
  let nowMs = 0;
  return {
    nodes: ["n1"],
    named: (node) => node,
    absence: () => undefined,
    isCut: () => false,
    whyHalted: () => undefined,
    async ask(_node, _use, { timeoutMs = 0 }) {
      nowMs += Math.min(timeoutMs, answerMs);
      if (timeoutMs < answerMs) throw new LogError("TIMEOUT", "no answer");
    },
    nowMs: () => nowMs,
    sleep: async (ms) => void (nowMs += ms),
  };
}

it("waits for a node whose answers take longer than the first attempt", async () => {
  await expect(untilCaughtUp(slowCluster(8000), { timeoutMs: 60_000 })).resolves.toBeUndefined();
});

it("names a node whose answers take longer than the whole wait", async () => {
  await expect(untilCaughtUp(slowCluster(70_000), { timeoutMs: 60_000 })).rejects.toThrow(
    "not caught up within 60000 ms: n1 (no answer)",
  );
});
