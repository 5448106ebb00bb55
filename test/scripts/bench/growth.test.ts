import { describe, expect, it } from "vitest";
import { growthCharts, growthLines, type GrowthSeries } from "../../../scripts/bench/growth.ts";

function point(count: number, recordsPerSecond: number, nodesCpuUs: number) {
  const latency = { p50Ms: 1, p99Ms: 2, p999Ms: 3 };
  return { count, recordsPerSecond, nodesCpuUs, clientCpuUs: 5, allAppends: 1, ...latency };
}

const tails: GrowthSeries = {
  what: "tails",
  each: "tail",
  work: "records read",
  points: [point(1, 500, 2000), point(1000, 20, 70_000)],
};
const log: GrowthSeries = { what: "MB in the log", points: [point(40, 130_000, 8)] };

describe("the growth of cost", () => {
  it("is shown for each append, and for each tail where it is in proportion", () => {
    expect(growthLines([tails, log])).toEqual([
      "",
      "growth  tails",
      "       appends/s  p50 ms  CPU us: client  all nodes  for each tail",
      "1      500        1       5               2,000      2,000",
      "1,000  20         1       5               70,000     70",
      "",
      "growth  MB in the log",
      "    appends/s  p50 ms  CPU us: client  all nodes",
      "40  130,000    1       5               8",
    ]);
  });

  it("is drawn where a curve has enough points, as work per second", () => {
    const text = growthCharts([tails, log]);
    expect(text.match(/```mermaid/g)).toHaveLength(1);
    expect(text).toContain('x-axis "tails" ["1", "1,000"]');
    expect(text).toContain("line [500, 20000]");
  });
});
