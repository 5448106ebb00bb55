import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { systemClock, systemScheduler } from "../../../src/common/system-ports.ts";
import { Handshakes } from "../../../src/runtime/peers/handshakes.ts";
import { testContext } from "../../support/node-context.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

/** Starts the handshakes of `n1` with `n2`, which answers only when the test says so. */
function start() {
  const calls = [];
  const answered = [];
  const context = testContext({
    options: { voters: ["n1", "n2"] },
    clock: systemClock,
    scheduler: systemScheduler,
    transport: { meet: () => new Promise((answer) => calls.push(answer)) },
  });
  const validation = {
    handshake: () => ({ identity: { nodeId: "n1" } }),
    handshakeAnswered: async ({ identity }) => void answered.push(identity.bootId),
  };
  const handshakes = new Handshakes(context, validation, { isSettled: () => false });
  handshakes.start();
  const restartedPeerCalls = (bootId: string) => {
    handshakes.restarted("n2", bootId);
    return vi.advanceTimersByTimeAsync(20);
  };
  const answer = (call: number, bootId: string) => {
    calls[call]({ identity: { nodeId: "n2", bootId } });
    return vi.advanceTimersByTimeAsync(0);
  };
  return { answer, answered, calls, restartedPeerCalls };
}

describe("a handshake that is under way when the peer restarts", () => {
  it("is replaced at once, and its late answer is ignored", async () => {
    const { answer, answered, calls, restartedPeerCalls } = start();
    await restartedPeerCalls("new");
    expect(calls).toHaveLength(2);
    await answer(1, "new");
    await answer(0, "old");
    expect(answered).toEqual(["new"]);
  });

  it("is replaced only once, however often a caller claims to have restarted", async () => {
    const { answer, answered, calls, restartedPeerCalls } = start();
    for (let claim = 0; claim < 5; claim++) await restartedPeerCalls(`forged ${claim}`);
    expect(calls).toHaveLength(2);
    await answer(1, "same");
    expect(answered).toEqual(["same"]);
  });

  it("is kept if it began after the new process had called", async () => {
    const { answer, calls, restartedPeerCalls } = start();
    await restartedPeerCalls("new");
    await answer(1, "new");
    await vi.advanceTimersByTimeAsync(100);
    expect(calls).toHaveLength(3);
    await restartedPeerCalls("new");
    expect(calls).toHaveLength(3);
  });
});
