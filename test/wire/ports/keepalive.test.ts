import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Congestion, keepAlive } from "../../../src/wire/ports/keepalive.ts";
import { ReceiveWindow } from "../../../src/wire/ports/receive-window.ts";

const TICK_MS = 250;
const MAX_WINDOW_BYTES = 2 << 20;
/** Bytes in a tick. */
const ONE_MBIT = 31_250;

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

/** The receiving end of a connection. */
class Link {
  destroyed = false;
  bytesRead = 0;
  readonly _handle = { bytesWritten: 0, writeQueueSize: 0, hasRef: () => true };
  readonly congestion = new Congestion();
  contacts = 0;
  windowBytes = 65_535;
  #answer: ((error: null, tookMs: number) => void) | undefined;

  constructor({ hasSessionEnded = false } = {}) {
    const session = {
      destroyed: hasSessionEnded,
      state: {},
      ping: (answer: () => void) => (this.#answer = answer),
      setLocalWindowSize: (bytes: number) => (this.windowBytes = bytes),
    } as unknown as Http2Session;
    const times = { everyMs: 2000, timeoutMs: 4000, withoutCalls: true };
    keepAlive(this as unknown as Socket, () => session, times, {
      congestion: this.congestion,
      onData: () => this.contacts++,
      window: new ReceiveWindow(session, MAX_WINDOW_BYTES),
    });
  }

  destroy(): void {
    this.destroyed = true;
  }

  /** On a slow link the answer to a ping waits behind the data. */
  receive(link: "slow" | "fast", ticks: number, bytesPerTick: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      this.bytesRead += bytesPerTick;
      if (link === "fast") this.#answer?.(null, 1);
      vi.advanceTimersByTime(TICK_MS);
    }
  }

  /** Writes some bytes. The next ping is answered late, and a few bytes arrive before that. */
  answerLate(bytes: number, lateTicks: number): void {
    this._handle.bytesWritten += bytes;
    vi.advanceTimersByTime(TICK_MS);
    this.receive("slow", lateTicks, 100);
    this.#answer?.(null, 150 + lateTicks * TICK_MS);
  }

  /** Nothing arrives any more: for how long does it count as contact, and when does it end? */
  fallSilent(): { contactMs: number; endMs: number } {
    this.contacts = 0;
    let endMs = 0;
    for (; !this.destroyed && endMs < 60_000; endMs += TICK_MS) vi.advanceTimersByTime(TICK_MS);
    return { contactMs: this.contacts * TICK_MS, endMs };
  }
}

describe("silence", () => {
  it("ends a connection whose peer does not close it after the session", () => {
    expect(new Link({ hasSessionEnded: true }).fallSilent().endMs).toBe(6000);
  });

  it("stops counting as contact at once on a fast link", () => {
    const link = new Link();
    link.receive("fast", 8, 1 << 20);
    expect(link.fallSilent()).toEqual({ contactMs: 0, endMs: 4000 });
  });

  it("is tolerated briefly on a slow link, where TCP may stall", () => {
    const link = new Link();
    link.receive("slow", 8, ONE_MBIT);
    expect(link.fallSilent()).toEqual({ contactMs: 2000, endMs: 6000 });
  });
});

describe.each([0, 2])("a ping whose answer is %i ticks late", (lateTicks) => {
  it("shows a slow link if it was sent behind many bytes", () => {
    const link = new Link();
    link.answerLate(ONE_MBIT, lateTicks);
    expect(link.congestion.sinceMs()).toBe(0);
  });

  it("shows only a slow process if it was sent behind a few calls", () => {
    const link = new Link();
    for (let pings = 0; pings < 20; pings++) link.answerLate(3000, lateTicks);
    expect(link.congestion.sinceMs()).toBe(Infinity);
    expect(link.fallSilent().contactMs).toBe(0);
  });
});

describe("a link of 40 kbit/s", () => {
  it("is known to be slow before a read gives up", () => {
    const link = new Link();
    link.receive("slow", 5, 1250);
    expect(link.congestion.sinceMs()).toBe(0);
  });
});

describe("the window of a connection", () => {
  it("holds the bytes that a slow link carries in one second", () => {
    const link = new Link();
    link.receive("slow", 8, ONE_MBIT);
    expect(link.windowBytes).toBe(4 * ONE_MBIT);
  });

  it("opens for a fast link, stays while little is sent, and narrows when the link slows", () => {
    const link = new Link();
    link.receive("fast", 1, 1 << 20);
    link.receive("fast", 20, 1000);
    expect(link.windowBytes).toBe(MAX_WINDOW_BYTES);
    link.receive("slow", 8, ONE_MBIT);
    expect(link.windowBytes).toBe(4 * ONE_MBIT);
  });
});
