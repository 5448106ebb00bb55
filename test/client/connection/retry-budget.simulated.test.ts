import { setMaxListeners } from "node:events";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Endpoints } from "../../../src/client/connection/endpoints.ts";
import { askIfLeader } from "../../../src/client/connection/find-leader.ts";
import { Retries, retryPolicy } from "../../../src/client/connection/retries.ts";
import { RetryBudget } from "../../../src/client/connection/retry-budget.ts";
import { LogError } from "../../../src/common/errors.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import {
  systemClock as clock,
  systemScheduler as scheduler,
} from "../../../src/common/system-platform.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

const NO_LEADER = new LogError("NO_QUORUM", "no leader is known");

/** The retry loops of one client, whose attempts take no time. */
class Loops {
  attempts = 0;
  readonly closing = new AbortController();
  readonly #endpoints = new Endpoints(["a:1", "b:1", "c:1"], 0);
  readonly #shared = {
    clock,
    scheduler,
    random: seededRandom(1),
    policy: retryPolicy({}),
    retryBudget: new RetryBudget(clock, scheduler),
  };

  constructor() {
    setMaxListeners(0, this.closing.signal);
  }

  context(name: string) {
    const channel = async () => {
      this.attempts++;
      throw NO_LEADER;
    };
    const binding = { key: name, channel, failed: (_address, error) => error };
    return { ...this.#shared, binding, endpoints: this.#endpoints.forLog() };
  }

  /** Runs a retry loop that fails for `failsForMs`. Resolves with how much later the loop ended. */
  async run(log: string, failsForMs: number, limits = {}, nextError = () => NO_LEADER) {
    const retries = new Retries(this.context(log), "leader", limits);
    const untilMs = clock.nowMs() + failsForMs;
    try {
      for (this.attempts++; clock.nowMs() < untilMs; this.attempts++) {
        const { address } = retries;
        await retries.after(address, nextError(), this.closing.signal);
      }
      retries.accepted();
    } catch {
      // The loop has reached its time limit, or the client has closed.
    }
    return clock.nowMs() - untilMs;
  }
}

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

async function after<T>(ms: number, result: Promise<T>): Promise<T> {
  await vi.advanceTimersByTimeAsync(ms);
  return result;
}

describe("The budget of retries", () => {
  it.each([
    [60, 30],
    [256, 75],
  ])("lets %i logs without a leader ask at most %i times a second", async (logs, perSecond) => {
    const loops = new Loops();
    const late = Promise.all(times(logs, (at) => loops.run(`log-${at}`, 20_000)));
    await vi.advanceTimersByTimeAsync(10_000);
    loops.attempts = 0;
    await vi.advanceTimersByTimeAsync(9900);
    expect(loops.attempts).toBeLessThan(10 * perSecond);
    // Once one loop succeeds, the other loops retry without their long pauses.
    expect(Math.max(...(await after(2000, late)))).toBeLessThan(700);
  });

  it("finds the last of 85 leaders soon after its election", async () => {
    const loops = new Loops();
    const late = Promise.all(times(85, (at) => loops.run(`log-${at}`, 130 + 18 * at)));
    const ends = (await after(5000, late)).map((lateMs, at) => lateMs + 18 * at);
    expect(Math.max(...ends) - 18 * 84).toBeLessThan(200);
  });

  it("does not delay a failover beside logs that stay broken", async () => {
    const loops = new Loops();
    times(60, (at) => void loops.run(`log-${at}`, Infinity));
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await after(1000, loops.run("orders", 130))).toBeLessThan(50);
  });

  it("gives a log its turn beside a log with many failing calls", async () => {
    const loops = new Loops();
    times(200, () => void loops.run("broken", Infinity));
    await vi.advanceTimersByTimeAsync(500);
    expect(await after(1000, loops.run("orders", 130))).toBeLessThan(150);
  });

  it("keeps no loop beyond its timeout, nor a worker beyond its longest pause", async () => {
    const loops = new Loops();
    times(120, (at) => void loops.run(`log-${at}`, Infinity));
    const patient = loops.run("orders", 9000, { timeLimitMs: 8000 });
    const worker = loops.run("jobs", 9000, { maxPauseMs: 250 });
    expect((await after(15_000, patient)) + 9000).toBeLessThanOrEqual(8500);
    expect(await worker).toBeLessThanOrEqual(250);
  });

  it("covers the questions about silent leaders", async () => {
    const loops = new Loops();
    times(256, (at) => void askIfLeader(loops.context(`log-${at}`), "b:1", loops.closing.signal));
    await vi.advanceTimersByTimeAsync(1000);
    expect(loops.attempts).toBe(120);
  });

  it("leaves no timer when the client closes", async () => {
    const loops = new Loops();
    times(120, (at) => void loops.run(`log-${at}`, Infinity));
    await vi.advanceTimersByTimeAsync(1000);
    loops.closing.abort();
    await vi.advanceTimersByTimeAsync(0);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("A node that names the leader", () => {
  const naming = (retryAfterMs?: number) =>
    new LogError("NOT_LEADER", "elsewhere", { leader: "c:1", retryAfterMs });

  it.each([
    [undefined, 2],
    [700, 1],
  ])("gets the pause of %s ms that it asks for", async (retryAfterMs, attempts) => {
    const loops = new Loops();
    const pausesMs = [retryAfterMs, 5000];
    void loops.run("orders", Infinity, {}, () => naming(pausesMs.shift()));
    await vi.advanceTimersByTimeAsync(699);
    expect(loops.attempts).toBe(attempts);
    await vi.advanceTimersByTimeAsync(1);
    expect(loops.attempts).toBe(2);
  });
});
