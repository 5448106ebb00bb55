import { afterEach, describe, expect, it, vi } from "vitest";
import {
  compareFigures,
  type Figure,
  figureTable,
  isReached,
} from "../../../scripts/bench/figure.ts";
import { BENCHMARK_NAMES } from "../../../scripts/bench/benchmarks.ts";
import { LoadMeter } from "../../../scripts/bench/load.ts";
import { parseBenchOptions } from "../../../scripts/bench/options.ts";

describe("a figure", () => {
  const RATE = { name: "append-rate", what: "appends", unit: "/s", against: "NATS" } as const;

  it("takes each ratio within one round, so that a slower machine favours nobody", () => {
    // The second round runs at half speed and the third at a fifth. The ratio is one half in each.
    const rounds = [1, 0.5, 0.2].map((speed) => ({ value: 500 * speed, against: 1000 * speed }));

    const table = figureTable([{ ...RATE, better: "higher", goal: 0.6, rounds }]);

    expect(table).toEqual([
      "             WHAT     BALSA   AGAINST   RATIO  RANGE         GOAL",
      "append-rate  appends  250 /s  500 NATS  0.50   0.50 to 0.50  >= 0.6  not yet",
    ]);
  });

  it.each([
    ["lower", 1.35, 1.3, true],
    ["lower", 1.35, 1.4, false],
    ["higher", 0.6, 0.6, true],
    ["higher", 0.6, 0.5, false],
    ["higher", undefined, 0.1, undefined],
  ] as const)("is better if %s, and reaches the goal %s at %s: %s", (better, goal, value, is) => {
    const rounds = [{ value, against: 1 }];

    expect(isReached({ ...RATE, better, ...(goal && { goal }), rounds })).toBe(is);
  });
});

describe("an open loop", () => {
  afterEach(() => void vi.useRealTimers());

  it("counts latency from the planned time when the client was stalled", async () => {
    vi.useFakeTimers({ toFake: ["performance", "setTimeout"] });
    const load = { inFlight: 0, perSecond: 1000, recordsPerAppend: 1, recordBytes: 1, seconds: 1 };
    const meter = new LoadMeter(load);
    let stood = false;
    const sent = meter.sendOnTime(load.perSecond, (due) => {
      // Nobody sends or answers for 100 ms; 100 appends were due in this time.
      if (!stood && performance.now() >= 1500) {
        stood = true;
        vi.advanceTimersByTime(100);
      }
      for (const dueMs of due) meter.acknowledged(dueMs);
    });
    await vi.advanceTimersByTimeAsync(2100);
    await sent;
    const { recordsPerSecond, allAppends, p50Ms, p99Ms } = meter.result();
    expect({ recordsPerSecond, allAppends }).toEqual({ recordsPerSecond: 1000, allAppends: 2000 });
    expect(p50Ms).toBeLessThan(2);
    expect(p99Ms).toBeGreaterThan(80);
  });
});

describe("a comparison with an earlier run", () => {
  function figure(ratios: readonly number[], what = "appends"): Figure {
    const rounds = ratios.map((ratio) => ({ value: ratio * 1000, against: 1000 }));
    return { name: "append-rate", what, unit: "/s", better: "higher", against: "NATS", rounds };
  }

  it.each([
    ["worse", [0.5, 0.6, 0.55], [0.4, 0.45, 0.42], 1],
    ["better", [0.4, 0.45, 0.42], [0.5, 0.6, 0.55], 0],
    ["", [0.5, 0.6, 0.55], [0.4, 0.51, 0.42], 0],
    ["", [0.5, 0.5, 0.5], [0.46, 0.46, 0.46], 0],
    ["", [0.5], [0.4, 0.4, 0.4], 0],
    ["worse", [0.5], [0.35], 1],
  ])("calls it %j when %j became %j", (change, old, now, regressions) => {
    const compared = compareFigures([figure(old)], [figure(now)]);
    expect(compared.regressions).toBe(regressions);
    expect(compared.lines[1]).toMatch(new RegExp(`${change}$`));
    expect(/worse|better/.test(compared.lines[1] ?? "")).toBe(change !== "");
  });

  it("treats more milliseconds, CPU or memory as worse", () => {
    const memory = (mib: number): Figure => ({
      name: "idle",
      what: "memory",
      unit: "MiB",
      better: "lower",
      rounds: [{ value: mib }],
    });
    expect(compareFigures([memory(80)], [memory(110)]).regressions).toBe(1);
    expect(compareFigures([memory(110)], [memory(80)]).regressions).toBe(0);
  });

  it("leaves out absolute times, and what only one of the runs measured", () => {
    const kill: Figure = {
      name: "failover",
      what: "kill",
      unit: "ms",
      better: "lower",
      rounds: [{ value: 1 }],
    };
    const { lines } = compareFigures([kill, figure([1])], [kill, figure([1]), figure([1], "new")]);
    expect(lines).toHaveLength(2);
  });
});

describe("the options of the bench", () => {
  it("measure everything but failover, growth, sizes and open(), unless --only gives names", () => {
    const all = BENCHMARK_NAMES.filter((name) => !/^failover$|growth$|-sizes$|^open-/.test(name));
    expect([...parseBenchOptions([]).names]).toEqual(all);
    expect([...parseBenchOptions(["--only", "idle,Failover"]).names]).toEqual(["idle", "failover"]);
  });

  it.each([
    [["--only", "all"], "--only all: there is append-rate, warm-append,"],
    [["--slices", "soon"], "--slices soon: not a number"],
    [["--rounds", "0"], "--rounds 0: not a number"],
  ])("refuse %j", (argv, message) => {
    expect(() => parseBenchOptions(argv)).toThrow(message);
  });
});
