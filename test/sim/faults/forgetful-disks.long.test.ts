import { describe, expect, it } from "vitest";
import { DEFAULT_RUN } from "../../../src/sim/options.ts";
import { runSimulation } from "../../../src/sim/run.ts";

/** Each of these seeds finds its bug of `scripts/mutants/bugs/past.ts`. */
describe("a restored disk in a cluster with a past", () => {
  it.each([
    ["is noticed by a voter that has replayed its log", "founders-gone,long-replay", 6],
    ["is noticed by a newer member after several starts", "grown", 30],
  ])("%s", async (_title, past, seed) => {
    const run = await runSimulation({
      ...DEFAULT_RUN,
      faults: "restores",
      faultsMs: 14_000,
      past,
      seed,
    });
    expect(run.violations).toEqual([]);
    expect(run.record.trace.map(({ event }) => event)).toContain("disk.forgot");
  });

  it("starts on a nearly full disk that had no room for the copy's journal", async () => {
    const run = await runSimulation({ ...DEFAULT_RUN, past: "always", seed: 96000817 });
    expect(run.violations).toEqual([]);
    const kinds = run.record.faults?.map(({ kind }) => kind);
    expect(kinds).toEqual(expect.arrayContaining(["full-disk", "older-start"]));
  });

  const FORKS = { ...DEFAULT_RUN, faults: "forks", faultsMs: 8000, past: "grown" };

  it("stops serving if it is from the founder's time as a single node", async () => {
    const { halts, violations } = await runSimulation({ ...FORKS, seed: 36 });
    expect(violations).toEqual([]);
    expect(halts).toMatchObject([{ nodeId: "n1", kind: "config" }]);
  });

  it("makes no node delete committed entries if nobody notices it", async () => {
    const { record, violations } = await runSimulation({ ...FORKS, seed: 117 });
    expect(violations).toEqual([]);
    expect(record.trace.map(({ event }) => event)).toContain("log.conflict");
  });
});
