import { afterEach, describe, expect, it, vi } from "vitest";
import {
  BENCH_CASES,
  type BenchCase,
  caseFigures,
  measureCase,
  type Subject,
} from "../../../scripts/bench/cases.ts";
import {
  compareFigures,
  type Figure,
  figureTable,
  isReached,
} from "../../../scripts/bench/figure.ts";
import { BENCHMARK_NAMES, withId } from "../../../scripts/bench/benchmarks.ts";
import { LoadMeter, type Run } from "../../../scripts/bench/load.ts";
import { parseBenchOptions } from "../../../scripts/bench/options.ts";

function caseOf(name: string): BenchCase {
  const found = BENCH_CASES.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no case ${name}`);
  return found;
}

function run(value: number): Run {
  return {
    recordsPerSecond: value,
    p50Ms: value,
    p99Ms: value,
    p999Ms: value,
    clientCpuUs: 1,
    nodesCpuUs: value,
    allAppends: 1,
  };
}

describe("a case of the bench", () => {
  it("runs forwards and backwards in turn", async () => {
    const order: Subject[] = [];
    await measureCase(caseOf("batches"), 2, (subject) => {
      order.push(subject);
      return Promise.resolve(run(1));
    });
    expect(order).toEqual(["ceiling", "balsa", "balsa", "ceiling"]);
  });

  it("takes each ratio within one round, so that a slower machine favours nobody", async () => {
    // The second round runs at half speed and the third at a fifth. The ratio is one half in each.
    const speeds = [1, 0.5, 0.2];
    let calls = 0;
    const measured = await measureCase(caseOf("batches"), 3, (subject) => {
      const speed = speeds[Math.floor(calls++ / 2)] ?? Number.NaN;
      return Promise.resolve(run((subject === "balsa" ? 500 : 1000) * speed));
    });
    expect(figureTable(caseFigures(measured))).toEqual([
      "         WHAT                           BALSA   AGAINST      RATIO  RANGE         GOAL",
      "batches  batches of 1000, 16 in flight  250 /s  500 ceiling  0.50   0.50 to 0.50  " +
        ">= 0.6  not yet",
    ]);
  });

  it.each([
    ["single-append", 1.3, [true, true]],
    ["single-append", 1.4, [false, true]],
    ["single-append", 1.6, [false, false]],
    ["batches", 0.6, [true]],
    ["batches", 0.5, [false]],
    ["own-entries", 0.1, [undefined]],
  ])("knows for %s at %s whether the goals are reached: %j", async (id, ratio, reached) => {
    const measured = await measureCase(caseOf(id), 1, (subject) =>
      Promise.resolve(run(subject === "balsa" ? ratio : 1)),
    );
    expect(caseFigures(measured).map(isReached)).toEqual(reached);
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
  function figure(ratios: readonly number[], what = "batches"): Figure {
    const rounds = ratios.map((ratio) => ({ value: ratio * 1000, against: 1000 }));
    return { name: "batches", what, unit: "/s", better: "higher", against: "ceiling", rounds };
  }

  it.each([
    ["worse", [0.5, 0.6, 0.55], [0.4, 0.45, 0.42], 1],
    ["better", [0.4, 0.45, 0.42], [0.5, 0.6, 0.55], 0],
    ["", [0.5, 0.6, 0.55], [0.4, 0.51, 0.42], 0],
    ["", [0.5, 0.5, 0.5], [0.46, 0.46, 0.46], 0],
    ["", [0.5], [0.4, 0.4, 0.4], 0],
    ["worse", [0.5], [0.35], 1],
  ])("calls it %j when %j became %j", (change, old, now, regressions) => {
    const compared = compareFigures([withId(figure(old))], [figure(now)]);
    expect(compared.regressions).toBe(regressions);
    expect(compared.lines[1]).toMatch(new RegExp(`${change}$`));
    expect(/worse|better/.test(compared.lines[1] ?? "")).toBe(change !== "");
  });

  it("understands a report that has only ids", () => {
    const { name: _, ...old } = { ...figure([1], "beside P12"), id: "P3" };
    expect(compareFigures([old], [figure([0.5], "beside default-producer")]).regressions).toBe(1);
  });

  it("treats more milliseconds, CPU or memory as worse", () => {
    const memory = (mib: number): Figure => ({
      name: "idle",
      what: "memory",
      unit: "MiB",
      better: "lower",
      rounds: [{ value: mib }],
    });
    expect(compareFigures([withId(memory(80))], [memory(110)]).regressions).toBe(1);
    expect(compareFigures([withId(memory(110))], [memory(80)]).regressions).toBe(0);
  });

  it("leaves out absolute times, and what only one of the runs measured", () => {
    const kill: Figure = {
      name: "failover",
      what: "kill",
      unit: "ms",
      better: "lower",
      rounds: [{ value: 1 }],
    };
    const { lines } = compareFigures([kill, figure([1])].map(withId), [
      kill,
      figure([1]),
      figure([1], "new"),
    ]);
    expect(lines).toHaveLength(2);
  });
});

describe("the options of the bench", () => {
  it("measure everything but failover, growth and Kafka, unless --only gives names or ids", () => {
    const all = BENCHMARK_NAMES.filter(
      (name) =>
        !/^failover$|^recovery$|^crowds$|growth$|-sizes$|^waiting-|^kafka-|^open-/.test(name),
    );
    expect([...parseBenchOptions([]).names]).toEqual(all);
    expect([...parseBenchOptions(["--only", "p1,Failover"]).names]).toEqual([
      "own-entries",
      "failover",
    ]);
  });

  it("measure the highest throughput with the latency at half of it", () => {
    expect([...parseBenchOptions(["--only", "half-load"]).names]).toEqual([
      "half-load",
      "default-producer",
    ]);
  });

  it("add a log of 1 GB to longer ones", () => {
    expect(parseBenchOptions(["--gigabytes", "10"]).gigabytes).toEqual([1, 10]);
    expect(parseBenchOptions([]).gigabytes).toEqual([1]);
  });

  it.each([
    [["--only", "P0"], "--only P0: there is own-entries, single-append,"],
    [["--gigabytes", "0"], "--gigabytes 0: not a number"],
    [["--seconds", "soon"], "--seconds soon: not a number"],
    [["--rounds", "0"], "--rounds 0: not a number"],
  ])("refuse %j", (argv, message) => {
    expect(() => parseBenchOptions(argv)).toThrow(message);
  });
});
