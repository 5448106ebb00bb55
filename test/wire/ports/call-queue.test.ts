import { describe, expect, it } from "vitest";
import { CallQueue, type QueuedCall } from "../../../src/wire/ports/call-queue.ts";

/** An event loop in which each call that begins costs `callMs`. */
class Loop {
  readonly queue: CallQueue;
  readonly served: string[] = [];
  readonly refused: string[] = [];
  nowMs = 0;
  readonly #callMs: number;
  readonly #deferred: (() => void)[] = [];

  constructor(callMs: number) {
    this.#callMs = callMs;
    const clock = { nowMs: () => this.nowMs, wallMs: () => this.nowMs };
    this.queue = new CallQueue(clock, { defer: (run) => void this.#deferred.push(run) });
  }

  arrive(kind: string, count: number, onServed?: () => void): QueuedCall[] {
    return Array.from({ length: count }, () => {
      const begin = (): void => {
        this.nowMs += this.#callMs;
        this.served.push(kind);
        onServed?.();
      };
      const call = { kind, begin, refuse: () => void this.refused.push(kind) };
      if (this.queue.mayBegin()) begin();
      else this.queue.add(call);
      return call;
    });
  }

  /** Runs one turn, and returns how long it took. */
  turn(): number {
    const sinceMs = this.nowMs;
    for (const run of this.#deferred.splice(0)) run();
    return ++this.nowMs - sinceMs;
  }

  /** Lets calls arrive at `perMs` for `forMs`, and returns the lengths of the turns. */
  load(perMs: number, forMs: number, owed = 0): number[] {
    const turns: number[] = [];
    for (const endMs = this.nowMs + forMs; this.nowMs < endMs;) {
      const sinceMs = this.nowMs;
      owed -= this.arrive("read", Math.floor(owed)).length;
      turns.push(this.turn());
      owed += (this.nowMs - sinceMs) * perMs;
    }
    return turns;
  }
}

describe("CallQueue", () => {
  it("serves at its full rate in short turns, and refuses the rest of a threefold load", () => {
    const loop = new Loop(5);
    const turns = loop.load(3 / 5, 20_000);
    expect(loop.served.length).toBeGreaterThan(3900);
    expect(loop.refused.length).toBeGreaterThan(7400);
    expect(Math.max(...turns)).toBeLessThan(250);
    loop.load(0.5 / 5, 1000);
    loop.refused.length = 0;
    loop.load(0.5 / 5, 5000);
    expect(loop.refused).toEqual([]);
  });

  it("begins a call of another kind in the next turn", () => {
    const loop = new Loop(5);
    loop.load(3 / 5, 5000);
    loop.arrive("status", 1);
    loop.turn();
    expect(loop.served).toContain("status");
  });

  it("refuses none of the calls that waited through a pause, or arrived in it", () => {
    const loop = new Loop(5);
    loop.arrive("read", 50);
    loop.nowMs += 1200;
    loop.load(0.4 / 5, 5000, (0.4 / 5) * 1200);
    expect(loop.refused).toEqual([]);
  });

  it("refuses none of 1024 callers who wait for their answers on a whole core", () => {
    const loop = new Loop(0.25);
    let free = 1024;
    while (loop.nowMs < 5000) {
      const count = free;
      free = 0;
      loop.arrive("append", count, () => free++);
      loop.turn();
    }
    expect(loop.refused).toEqual([]);
  });

  it("never begins a call that was withdrawn", () => {
    const loop = new Loop(1);
    const calls = loop.arrive("read", 100);
    const begun = loop.served.length;
    for (const call of calls) loop.queue.withdraw(call);
    loop.turn();
    expect(begun).toBeLessThan(100);
    expect(loop.served).toHaveLength(begun);
  });
});
