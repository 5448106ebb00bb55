import { describe, expect, it } from "vitest";
import {
  ALL_CHECKS,
  runChecks,
  outcomeOf,
  uncheckedIn,
} from "../../../../src/testing/sim/checkers/index.ts";
import type { RunRecord } from "../../../../src/testing/sim/observations/history.ts";
import { goodRun } from "./support/good-run.ts";
import { PLANTED } from "./support/planted.ts";

describe("the checks", () => {
  it("find nothing in a correct run and skip nothing", () => {
    expect(runChecks(goodRun())).toEqual({ violations: [], skipped: [] });
  });

  it("have different ids, names and sentences", () => {
    const distinct = (of: (check: (typeof ALL_CHECKS)[number]) => string) =>
      new Set(ALL_CHECKS.map(of)).size;
    expect(ALL_CHECKS.length).toBe(60);
    expect(distinct(({ id }) => id)).toBe(60);
    expect(distinct(({ name }) => name)).toBe(60);
    expect(distinct(({ sentence }) => sentence)).toBe(60);
  });

  it("each have a planted violation", () => {
    const planted = new Set(PLANTED.map(({ check }) => check));
    expect([...planted].sort()).toEqual(ALL_CHECKS.map(({ name }) => name).sort());
  });

  it.each(PLANTED)("include $check, which alone finds that $title", ({ check, plant, message }) => {
    const { violations } = runChecks(plant());
    expect([...new Set(violations.map((violation) => violation.name))]).toEqual([check]);
    expect(violations.map((violation) => violation.message).join("\n")).toContain(message);
  });

  it("report what they skip when nothing was recorded", () => {
    const nothing = { nodes: ["n1"], appends: [], reads: [], logs: [], sealed: [], trace: [] };
    const { violations, skipped } = runChecks(nothing);
    expect(violations).toMatchObject([{ check: "K17 not empty", name: "not-empty" }]);
    const silent = ALL_CHECKS.filter(({ id }) => !skipped.some(({ check }) => check === id));
    expect(silent.map(({ name }) => name)).toEqual(["not-empty"]);
  });

  it("call a run unknown when its logs were not read or nothing was acknowledged", () => {
    const outcome = (record: RunRecord) =>
      outcomeOf({ violations: [], unchecked: uncheckedIn(record) });
    expect(outcome(goodRun())).toBe("kept");
    expect(outcome({ ...goodRun(), logs: [] })).toBe("unknown");
    expect(outcome({ ...goodRun(), appends: [] })).toBe("unknown");
  });

  it("report at most 21 violations of a log that is wrong everywhere", () => {
    const run = goodRun();
    const many = Array.from({ length: 1000 }, (_, i) => `ghost-${i}`);
    const entry = { index: 7, term: 2, chain: 702, baseOffset: 5, values: many };
    for (const log of run.logs) log.entries.push(entry);
    const { violations } = runChecks(run);
    expect(violations.length).toBe(21);
    expect(violations.at(-1)?.message).toBe("and 980 more");
  });
});
