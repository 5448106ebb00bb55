import { describe, expect, it } from "vitest";
import { Backoff, Retries, retryPolicy } from "../../../src/client/connection/retries.ts";
import { Endpoints } from "../../../src/client/connection/endpoints.ts";
import { LogError } from "../../../src/common/errors.ts";
import { seededRandom } from "../../../src/common/platform.ts";

describe("Endpoints", () => {
  const error = (leader?: string) => new LogError("NOT_LEADER", "elsewhere", { leader });

  it("follows a named leader at once and remembers its address", () => {
    const endpoints = new Endpoints(["a:1"], 0);
    expect(endpoints.leaderFailed("a:1", error("b:1"))).toBe(true);
    expect(endpoints.leaderOrNext()).toBe("b:1");
    expect(endpoints.addresses).toEqual(["a:1", "b:1"]);
  });

  it("learns the members from one of them, and keeps reading from the same one", () => {
    const endpoints = new Endpoints(["a:1", "b:1"], 1);
    endpoints.learned(["b:1", "c:1", "d:1"]);
    expect([endpoints.anyMember(), endpoints.addresses]).toEqual([
      "b:1",
      ["a:1", "b:1", "c:1", "d:1"],
    ]);
    endpoints.avoid("b:1");
    // `c` has been removed from the cluster.
    endpoints.learned(["b:1", "d:1"]);
    expect(endpoints.addresses).toEqual(["a:1", "b:1", "d:1"]);
    expect(endpoints.addresses).toContain(endpoints.anyMember());
  });

  it("asks the members in turn when no leader is named", () => {
    const endpoints = new Endpoints(["a:1", "b:1", "c:1"], 1);
    const asked = [1, 2, 3, 4].map(() => {
      const address = endpoints.leaderOrNext();
      endpoints.leaderFailed(address, error());
      return address;
    });
    expect(asked).toEqual(["b:1", "c:1", "a:1", "b:1"]);
  });

  it("ignores the hint of a node that refuses but names itself as the leader", () => {
    const endpoints = new Endpoints(["a:1", "b:1"], 0);
    expect(endpoints.leaderFailed("a:1", error("a:1"))).toBe(false);
  });

  it("stays with a leader that answers BACKPRESSURE", () => {
    const endpoints = new Endpoints(["a:1", "b:1"], 0);
    endpoints.leaderFound("b:1", { id: "n2", term: 4 });
    endpoints.leaderFailed("b:1", new LogError("BACKPRESSURE", "busy"));
    expect(endpoints.leaderOrNext()).toBe("b:1");
  });

  it("does not announce a leader of an older term", async () => {
    const endpoints = new Endpoints(["a:1"], 0);
    const seen: number[] = [];
    endpoints.onLeader(
      ({ term }) => seen.push(term),
      () => {},
    );
    endpoints.leaderFound("a:1", { id: "n1", term: 5 });
    endpoints.leaderFound("b:1", { id: "n2", term: 4 });
    endpoints.leaderFound("a:1", { id: "n1", term: 5 });
    // Each listener runs in a microtask of its own.
    await Promise.resolve();
    expect(seen).toEqual([5]);
  });
});

describe("Backoff", () => {
  it("draws from 0 to a ceiling that doubles up to a limit, and can be reset", () => {
    const highest = new Backoff(retryPolicy({ initialMs: 20, maxMs: 500 }), { next: () => 0.9999 });
    expect([1, 2, 3, 4, 5, 6, 7].map(() => highest.next())).toEqual([
      19, 39, 79, 159, 319, 499, 499,
    ]);
    highest.reset();
    expect(highest.next()).toBe(19);
  });

  it("stays below a lower limit, and goes on doubling meanwhile", () => {
    const highest = new Backoff(retryPolicy({ initialMs: 20, maxMs: 500 }), { next: () => 0.9999 });
    expect([1, 2, 3, 4].map(() => highest.next(50))).toEqual([19, 39, 49, 49]);
    expect(highest.next()).toBe(319);
  });

  it("spreads clients that failed together", () => {
    const random = seededRandom(7);
    const delays = Array.from({ length: 100 }, () => new Backoff(retryPolicy({}), random).next());
    expect(new Set(delays).size).toBeGreaterThan(10);
  });
});

describe("Retries", () => {
  /** Returns the longest pause of a search for the leader that has taken this long. */
  async function pauseAfter(elapsedMs, options = {}, limits = {}) {
    let [nowMs, pauseMs] = [0, 0];
    const after = (delayMs, run) => {
      pauseMs = delayMs;
      queueMicrotask(run);
      return () => undefined;
    };
    const context = {
      clock: { nowMs: () => nowMs },
      binding: { key: "orders@0" },
      retryBudget: { turn: () => undefined },
      scheduler: { after },
      random: { next: () => 0.9999 },
      policy: retryPolicy(options),
    };
    const retries = new Retries(context, "leader", limits);
    nowMs = elapsedMs;
    const error = new LogError("NO_QUORUM", "no leader is known");
    for (let tried = 0; tried < 10; tried++) {
      await retries.pause(error, new AbortController().signal);
    }
    return pauseMs;
  }

  it("finds a leader at most a tenth late while many logs take turns for elections", async () => {
    const pauses = await Promise.all([0, 500, 1100, 3000, 60_000].map((ms) => pauseAfter(ms)));
    expect(pauses).toEqual([49, 49, 109, 299, 499]);
  });

  it("draws its pause below a worker's limit, so that workers do not retry in step", async () => {
    expect(await pauseAfter(3000, {}, { maxPauseMs: 100 })).toBe(99);
  });

  it("pauses as long as the program allows once the elections should be over", async () => {
    expect(await pauseAfter(5000, { maxMs: 4000 })).toBe(3999);
  });
});
