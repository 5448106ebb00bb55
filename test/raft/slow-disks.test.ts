import { describe, expect, it } from "vitest";
import { appended, Solo } from "./support/solo.ts";

/** Lets time pass while n2 answers the heartbeats, and has stored the log up to `matchIndex`. */
function wait(solo: Solo, durationMs: number, matchIndex: number): void {
  while (solo.node.answerSent());
  for (let ms = 0; ms < durationMs; ms += 50) {
    solo.nowMs += 50;
    if (solo.node.deadlineMs <= solo.nowMs) solo.node.step({ type: "timedOut" });
    solo.receive("n2", appended(1, matchIndex));
  }
}

/** Returns a leader whose follower has stored entry 2 late, and then entry 3 quickly. */
function afterLateWrite(): Solo {
  const solo = new Solo();
  solo.lead("n2");
  solo.sync();
  solo.receive("n2", appended(1, 1));
  solo.node.apply();
  solo.node.propose(["late"]);
  wait(solo, 150, 1);
  wait(solo, 50, 2);
  solo.node.propose(["quick"]);
  wait(solo, 50, 3);
  return solo;
}

describe("a leader that waits for its disk", () => {
  it("stays for three seconds after a follower was late with the same write", () => {
    const solo = afterLateWrite();
    wait(solo, 2800, 3);
    expect(solo.status.role).toBe("leader");
    wait(solo, 400, 3);
    expect(solo.status.role).not.toBe("leader");
  });

  it("steps down after an election timeout if the follower was late only before that write", () => {
    const solo = afterLateWrite();
    solo.sync();
    solo.node.apply();
    solo.node.propose(["hangs"]);
    wait(solo, 250, 4);
    expect(solo.status.role).toBe("leader");
    wait(solo, 150, 4);
    expect(solo.status.role).not.toBe("leader");
  });
});
