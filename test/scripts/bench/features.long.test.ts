import { describe, expect, it, vi } from "vitest";
import { expectRecords, inputRecords } from "../../../scripts/bench/features/input.ts";
import { JOBS, READ } from "../../../scripts/bench/features/loads.ts";
import { measureFeatures, worstFirst } from "../../../scripts/bench/features/measure-features.ts";
import { rowsIn } from "../../../scripts/bench/features/rows.ts";
import { parseBenchOptions } from "../../../scripts/bench/options.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

describe("The benchmark of features", () => {
  it("measures a row at two sizes, and names the rows that lack a peer or do no work", async () => {
    const row = { size: 20, unit: "records", against: "xargs", baseline: JOBS.xargs, goal: 2 };
    const idle = { ...JOBS.xargs, check: READ.cli.check };
    const rows = [
      { ...row, name: "tail", load: READ.cli },
      { ...row, name: "idle", load: idle },
      ...rowsIn("jobs-retried"),
    ];
    const { features } = parseBenchOptions(["--features"]);
    const options = { ...features!, rows, directory: temporaryFolder(), rounds: 1 };
    vi.stubEnv("NATS_SERVER", "/nowhere");
    using _ = vi.spyOn(console, "error").mockReturnValue();

    const { figures, gaps } = await measureFeatures({ ...options, nodeFlags: () => [] });
    vi.unstubAllEnvs();

    expect(figures).toMatchObject([{ what: "20 records", goal: 2 }, { what: "2 records" }]);
    expect(figures[0]?.rounds[0]?.value).toBeGreaterThan(0);
    expect(gaps).toEqual([
      "idle was not measured: there are 0 records instead of 2",
      expect.stringMatching(/^jobs-retried was not measured: NATS is not installed/),
    ]);
  }, 120_000);

  it("prints the row with the worst ratio first", () => {
    const figure = (name: string, value: number) =>
      ({ name, what: "", unit: "ms", better: "lower", rounds: [{ value, against: 1 }] }) as const;

    const sorted = worstFirst([[figure("a", 2)], [figure("b", 1), figure("b", 3)]]);

    expect(sorted.map(({ name }) => name)).toEqual(["b", "b", "a"]);
  });

  it("has a new input in each run, unless it gets a seed", () => {
    const input = (...words: string[]) =>
      inputRecords({ ...parseBenchOptions(["--features", ...words]).features!, records: 3 });

    expect(input()).not.toEqual(input());
    expect(input("--seed", "7")).toEqual(input("--seed", "7"));
  });

  it("notices a record that has lost its headers", () => {
    const records = inputRecords({ seed: 1, records: 1, headers: "varied" });

    expect(() => expectRecords([JSON.stringify(records[0])], records)).not.toThrow();
    expect(() => expectRecords([records[0].value], records)).toThrow("and its headers");
  });

  it("refuses an unknown row, and flags that would have no effect", () => {
    expect(() => parseBenchOptions(["--features", "--only", "idle"])).toThrow("jobs-first");
    expect(() => parseBenchOptions(["--features", "--against", "old"])).toThrow("with --features");
    expect(() => parseBenchOptions(["--seed", "1"])).toThrow("without --features");
  });
});
