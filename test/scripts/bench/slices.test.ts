import { describe, expect, it } from "vitest";
import { figureTable } from "../../../scripts/bench/figure.ts";
import type { Contestant, Slice } from "../../../scripts/bench/slices/contestant.ts";
import { CONTESTS } from "../../../scripts/bench/slices/contests.ts";
import { headlineTable } from "../../../scripts/bench/slices/headlines.ts";
import { contestFigures } from "../../../scripts/bench/slices/measure-contests.ts";
import { takeTurns } from "../../../scripts/bench/slices/turns.ts";

function slice(value: number): Slice {
  return { operations: 1, perSecond: value, p50Ms: value, p99Ms: value, cpuUs: value, peakMib: 1 };
}

/**
 * Returns a function that starts a fake system, which records its calls in `steps`. Each slice
 * reports its own length in seconds as its figures.
 */
function noting(name: string, steps: string[]): () => Promise<Contestant> {
  return async () => {
    steps.push(`+${name}`);
    return {
      run: async (seconds) => {
        steps.push(`${name}${seconds}`);
        return slice(seconds);
      },
      remove: async () => void steps.push(`-${name}`),
    };
  };
}

describe("contestants that take turns", () => {
  it("keep their clusters, alternate their order, and get unmeasured load first", async () => {
    const steps: string[] = [];
    const starts = [noting("a", steps), noting("b", steps)];
    const measured = await takeTurns(starts, { slices: 2, isCold: false });
    expect(steps.join(" ")).toBe("+a +b a5 a2 b5 b2 b0.5 b2 a0.5 a2 -a -b");
    expect(measured).toEqual([[2, 2].map(slice), [2, 2].map(slice)]);
  });

  it("get a new cluster and no load before each cold slice", async () => {
    const steps: string[] = [];
    await takeTurns([noting("a", steps), noting("b", steps)], { slices: 2, isCold: true });
    expect(steps.join(" ")).toBe("+a +b a2 b2 -a -b +a +b b2 a2 -a -b");
  });

  it("are removed if another one does not start", async () => {
    const steps: string[] = [];
    const starts = [() => Promise.reject(new Error("no port")), noting("b", steps)];
    await expect(takeTurns(starts, { slices: 1, isCold: false })).rejects.toThrow("no port");
    expect(steps).toEqual(["+b", "-b"]);
  });
});

describe("the figures of a contest", () => {
  const cold = CONTESTS.find(({ name }) => name === "cold-append")!;

  it("give the median and the range of the ratios of slices with the same number", () => {
    const etcd = { name: "etcd 3", peer: "etcd", slices: [1, 10, 2].map(slice) } as const;
    const [, latency, cpu] = figureTable(contestFigures(cold, [3, 15, 2].map(slice), [etcd]));
    expect(latency).toMatch(/p50, beside etcd +15 ms +10 etcd 3 +1\.50 +1\.00 to 3\.00 +<= 1\.2/);
    expect(cpu).toMatch(/CPU for each, beside etcd +15 us/);
  });

  it("become one row of the table of headlines for each system that was measured", () => {
    const etcd = { name: "etcd 3", peer: "etcd", slices: [1, 10, 2].map(slice) } as const;
    const table = headlineTable(contestFigures(cold, [3, 15, 2].map(slice), [etcd]));
    const ratio = "1.50 (1.00 to 3.00)";
    expect(table.split("\n").slice(2)).toEqual([
      `| the first 300 appends | 15 ms | etcd 10 ms | ${ratio} | 15 and 10 µs | ${ratio} |`,
    ]);
  });

  it("have no goal if the system of the goal is not installed", () => {
    const nats = { name: "NATS 2", peer: "NATS", slices: [slice(1)] } as const;
    for (const rivals of [[], [nats]]) {
      const figures = contestFigures(cold, [slice(1)], rivals);
      expect(figures.map(({ goal }) => goal)).toEqual([undefined, undefined]);
    }
  });
});
