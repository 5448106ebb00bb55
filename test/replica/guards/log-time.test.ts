import { beforeEach, describe, expect, it } from "vitest";
import { LogTime } from "../../../src/replica/guards/log-time.ts";
import type { Handshake } from "../../../src/transport/peer-transport.ts";
import { testContext } from "../../support/node-context.ts";

const TODAY_MS = 1_700_000_000_000;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** A node of three, n1, whose clocks are this far from the right time. */
class Clocks {
  skews: Record<string, number | undefined> = { n1: 0, n2: 0, n3: 0 };
  /** Where the log ends: every second one entry. */
  lastMs = 0;
  mono = 5000;
  readonly files: { lastTimestamp: number }[] = [];
  time = this.started();

  get today(): number {
    return TODAY_MS + this.mono;
  }

  started(voters: readonly string[] = ["n1", "n2", "n3"]): LogTime {
    const wallMs = () => this.today + (this.skews["n1"] ?? 0);
    const clock = { nowMs: () => this.mono, wallMs };
    const context = testContext({ options: { voters }, clock });
    this.time = new LogTime(context, { handshake: () => ({}) as Handshake }, () => this.files);
    return this.time;
  }

  hear(): void {
    for (const [name, skew] of Object.entries(this.skews)) {
      if (skew !== undefined) this.time.heard(name, this.today + skew);
    }
  }

  /** Answers come and an entry is stamped every second; says how far from today the last one is. */
  run(seconds: number): number {
    for (let second = 0; second < seconds; second++) {
      this.mono += 1000;
      this.hear();
      this.lastMs = this.time.nowMs(this.lastMs);
    }
    return this.lastMs - this.today;
  }

  /** As a leader does every second: how many periods start. */
  lead(seconds: number): number {
    let periods = 0;
    for (let second = 0; second < seconds; second++) {
      this.run(1);
      if (!this.time.isOutdated(this.lastMs)) continue;
      this.lastMs = this.time.startPeriod();
      periods++;
    }
    return periods;
  }
}

let clocks: Clocks;
beforeEach(() => {
  clocks = new Clocks();
});

describe("the time that a leader stamps with", () => {
  it("is its own clock while a majority is within a minute of it", () => {
    clocks.skews = { n1: 20_000, n2: -20_000, n3: DAY_MS };
    expect(clocks.run(3)).toBe(20_000);
    clocks.skews = { n1: 20_000, n2: undefined, n3: 0 };
    expect(clocks.run(100)).toBe(20_000);
  });

  it("continues when only its own clock jumps, in either direction", () => {
    clocks.run(13);
    for (const jump of [10 * 365 * DAY_MS, -10 * 365 * DAY_MS, 2 * MINUTE_MS]) {
      clocks.skews["n1"] = jump;
      expect(clocks.time.nowMs(clocks.lastMs)).toBe(clocks.today);
      expect(clocks.lead(60)).toBe(0);
      expect(clocks.lastMs).toBe(clocks.today);
      expect(clocks.time.confirmedMs(clocks.lastMs)).toBe(clocks.today);
    }
    clocks.skews["n1"] = 0;
    expect(clocks.lead(60)).toBe(0);
  });

  it("ignores its own clock when it is not a voter any more", () => {
    clocks.skews = { n1: DAY_MS, n2: 0 };
    clocks.lastMs = clocks.today;
    clocks.started(["n2"]);
    expect(clocks.lead(30)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("does not change with the clock of one other node, whatever that shows", () => {
    for (const lie of [0, 1, Number.MAX_SAFE_INTEGER, TODAY_MS + DAY_MS]) {
      clocks.run(1);
      clocks.skews["n3"] = lie - clocks.today;
      expect(clocks.lead(30)).toBe(0);
      expect(clocks.lastMs).toBe(clocks.today);
    }
  });

  it("continues from the last entry until a majority of clocks is known", () => {
    clocks.lastMs = clocks.today - DAY_MS;
    expect(clocks.time.nowMs(clocks.lastMs)).toBe(clocks.today - DAY_MS);
    clocks.mono += 700;
    expect(clocks.time.nowMs(clocks.lastMs)).toBe(clocks.today - DAY_MS);
    expect(clocks.time.confirmedMs(clocks.lastMs)).toBeUndefined();
    expect(clocks.lead(30)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("is the time of the two other nodes if a new leader's own clock is wrong", () => {
    clocks.skews["n1"] = 300 * DAY_MS;
    clocks.hear();
    expect(clocks.time.nowMs(clocks.today - DAY_MS)).toBe(clocks.today);
  });

  it("never decreases although clocks are set back a little", () => {
    clocks.run(3);
    const { lastMs } = clocks;
    clocks.skews = { n1: -30_000, n2: -30_000, n3: -30_000 };
    clocks.run(1);
    expect(clocks.lastMs).toBe(lastMs);
    expect(clocks.lead(60)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today - 30_000);
  });
});

describe("records that are stamped before a majority of clocks is known", () => {
  it("do not count as being as old as the log's last entry", () => {
    clocks.lastMs = clocks.today - DAY_MS;
    clocks.skews = { n1: 0, n2: undefined, n3: undefined };
    clocks.lastMs = clocks.time.stampMs(clocks.lastMs);
    clocks.run(20);
    clocks.skews = { n1: 0, n2: 0, n3: 0 };
    expect(clocks.lead(60)).toBe(1);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("get this node's time if the log is empty", () => {
    clocks.skews = { n1: 5, n2: undefined, n3: undefined };
    expect(clocks.time.stampMs(0)).toBe(clocks.today + 5);
  });
});

describe("the age of records", () => {
  it("counts once a majority has confirmed the log time for ten seconds", () => {
    clocks.lastMs = clocks.today - DAY_MS;
    clocks.run(10);
    expect(clocks.time.confirmedMs(clocks.lastMs)).toBeUndefined();
    clocks.run(1);
    expect(clocks.time.confirmedMs(clocks.lastMs)).toBe(clocks.today);
  });
});

describe("a time period", () => {
  it.each([
    ["ahead", 30 * DAY_MS],
    ["back", -30 * DAY_MS],
    ["a little more than a minute ahead", MINUTE_MS + 1000],
  ])("starts ten seconds after all clocks go %s", (_what, jump) => {
    clocks.run(3);
    clocks.skews = { n1: jump, n2: jump, n3: jump };
    expect(clocks.lead(9)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
    expect(clocks.time.confirmedMs(clocks.lastMs)).toBeUndefined();
    expect(clocks.lead(60)).toBe(1);
    expect(clocks.lastMs).toBe(clocks.today + jump);
    expect(clocks.time.confirmedMs(clocks.lastMs)).toBe(clocks.today + jump);
  });

  it("starts when clocks were corrected while no node ran", () => {
    clocks.lastMs = clocks.today + 30 * DAY_MS;
    expect(clocks.lead(60)).toBe(1);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("also starts under a new leader that has the log time from the previous one", () => {
    clocks.time.received(clocks.today - 30 * DAY_MS);
    clocks.lastMs = clocks.today - 31 * DAY_MS;
    clocks.hear();
    expect(clocks.time.nowMs(clocks.lastMs)).toBe(clocks.today - 30 * DAY_MS);
    expect(clocks.lead(60)).toBe(1);
  });

  it("starts at once after a run in 1970, even if the previous leader failed to record it", () => {
    clocks.time.received(clocks.today);
    clocks.lastMs = 5000;
    expect(clocks.lead(1)).toBe(1);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("does not start in an empty log whose leader alone is in 1970", () => {
    clocks.skews["n1"] = 5000 - clocks.today;
    expect(clocks.lead(60)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("does not start after a long idle time, whichever node leads next", () => {
    clocks.time.received(clocks.today);
    clocks.lastMs = clocks.today - 30 * DAY_MS;
    expect(clocks.lead(60)).toBe(0);
    clocks.time.reset();
    clocks.mono += DAY_MS;
    clocks.time.received(clocks.today);
    expect(clocks.lead(60)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("does not start when a leader sent a time that no clock confirms", () => {
    clocks.time.received(Number.MAX_SAFE_INTEGER);
    clocks.lastMs = clocks.today - 5000;
    expect(clocks.lead(60)).toBe(0);
    expect(clocks.lastMs).toBe(clocks.today);
  });

  it("does not start at every jump when the clocks keep jumping", () => {
    clocks.run(3);
    let periods = 0;
    for (let at = 0; at < 300; at++) {
      const jump = at % 2 === 0 ? DAY_MS : 0;
      clocks.skews = { n1: jump, n2: jump, n3: 5 * DAY_MS };
      periods += clocks.lead(at < 100 ? 8 : 30);
    }
    expect(periods).toBe(2);
  });

  const jumpTo = (skew: number): number => {
    clocks.skews = { n1: skew, n2: skew, n3: skew };
    return clocks.lead(11);
  };

  it("starts equally soon after each sleep of a laptop", () => {
    clocks.run(3);
    expect([1, 2, 3, 4].map((days) => jumpTo(days * DAY_MS))).toEqual([1, 1, 1, 1]);
  });

  it("starts soon again once the clocks have been steady for ten minutes", () => {
    clocks.run(3);
    expect([jumpTo(DAY_MS), jumpTo(0), clocks.lead(620), jumpTo(-DAY_MS)]).toEqual([1, 0, 1, 1]);
  });

  it("starts for a lone node, whose clock is the majority", () => {
    clocks.started(["n1"]);
    clocks.run(3);
    clocks.skews["n1"] = DAY_MS;
    expect(clocks.lead(9)).toBe(0);
    clocks.skews["n1"] = 0;
    expect(clocks.lead(20)).toBe(0);
    clocks.skews["n1"] = -DAY_MS;
    expect(clocks.lead(20)).toBe(1);
    expect(clocks.lastMs).toBe(clocks.today - DAY_MS);
  });
});

describe("a gap in which a segment from before the clocks were set back ends", () => {
  beforeEach(() => {
    clocks.lastMs = clocks.today;
    clocks.files.push({ lastTimestamp: clocks.today + 5 * MINUTE_MS });
  });

  it("is idle time if the previous leader's time has run through it", () => {
    clocks.mono += DAY_MS;
    clocks.time.received(clocks.today);
    expect(clocks.lead(60)).toBe(0);
  });

  it("is idle time if the same node leads again", () => {
    clocks.run(1);
    clocks.mono += DAY_MS;
    clocks.time.reset();
    expect(clocks.lead(60)).toBe(0);
  });

  it("is a jump if the previous leader skipped it and failed to record that", () => {
    clocks.time.received(clocks.today);
    clocks.skews = { n1: DAY_MS, n2: DAY_MS, n3: DAY_MS };
    clocks.time.received(clocks.today + DAY_MS);
    expect(clocks.lead(1)).toBe(1);
  });

  it("is a jump if the clocks skip it while no node leads", () => {
    clocks.run(1);
    clocks.time.reset();
    clocks.skews = { n1: DAY_MS, n2: DAY_MS, n3: DAY_MS };
    expect(clocks.lead(1)).toBe(1);
  });
});
