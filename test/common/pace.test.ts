import { describe, expect, it } from "vitest";
import { Pace, STEPS_PER_TURN } from "../../src/common/pace.ts";

/** Returns how many steps fit into a turn after other work has taken `otherWorkMs`. */
async function stepsAfter(otherWorkMs: number): Promise<number> {
  let nowMs = 0;
  const defer = (task: () => void) =>
    setImmediate(() => {
      nowMs += otherWorkMs;
      task();
    });
  const pace = new Pace({ defer } as never, { nowMs: () => nowMs });

  await pace.nextTurn();

  let steps = 0;
  while (!pace.isDue()) steps++;
  return steps;
}

describe("paced work", () => {
  it("takes short turns on an idle node", async () => {
    expect(await stepsAfter(0)).toBe(STEPS_PER_TURN);
  });

  it("takes longer turns on a busy node, so that a scrape still ends in time", async () => {
    expect(await stepsAfter(50)).toBe(10 * STEPS_PER_TURN);
  });

  it("does not stall a node that has been paused", async () => {
    expect(await stepsAfter(60_000)).toBe(20 * STEPS_PER_TURN);
  });
});
