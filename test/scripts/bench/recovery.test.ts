import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { cgroupPlace } from "../../../scripts/bench/recovery/cpu-limits.ts";
import { type Append, recoveredAtMs } from "../../../scripts/bench/recovery/recovered.ts";

/** Returns one append a second. `tookMs` says how long each took, or undefined for no answer. */
function appends(length: number, tookMs: (at: number) => number | undefined): readonly Append[] {
  return Array.from({ length }, (_, at) => {
    const [sentMs, ms] = [1000 * at, tookMs(at)];
    return { sentMs, ...(ms !== undefined && { ackedMs: sentMs + ms }) };
  });
}

describe("the moment of a recovery", () => {
  it.each<[string, number, (at: number) => number | undefined, number | undefined]>([
    ["is the first answer that is in time", 200, (at) => (at < 30 ? 2001 : 2000), 32_000],
    ["allows a tenth of failures", 120, (at) => (at % 10 === 9 ? undefined : 5), 5],
    ["never comes with more failures", 400, (at) => (at % 8 === 7 ? undefined : 5), undefined],
    ["is not a short relief", 300, (at) => (at >= 70 && at < 100 ? undefined : 5), 100_005],
    ["is not known before two passes have ended", 119, () => 5, undefined],
  ])("%s", (_, length, tookMs, atMs) => {
    expect(recoveredAtMs(appends(length, tookMs))).toBe(atMs);
  });
});

describe("the place of a CPU limit", () => {
  let root: string;

  beforeEach(() => void (root = mkdtempSync(join(tmpdir(), "balsa-cgroups-"))));

  afterEach(() => rmSync(root, { recursive: true }));

  it("is below the own cgroup in version 1", () => {
    const home = join(root, "cpu/job");
    mkdirSync(home, { recursive: true });
    const place = cgroupPlace("3:cpuset:/other\n2:cpu,cpuacct:/job\n0::/\n", root);
    expect(place).toMatchObject({ home, parent: home });
    expect(place.filesOf(8000)).toMatchObject({ "cpu.cfs_quota_us": "8000" });
  });

  it("is beside the own cgroup in version 2, if that has the controller", () => {
    const parent = join(root, "app.slice");
    mkdirSync(parent);
    const find = (controllers: string) => {
      writeFileSync(join(parent, "cgroup.subtree_control"), controllers);
      return cgroupPlace("0::/app.slice/run.scope\n", root);
    };
    expect(() => find("cpuset memory\n")).toThrow("the controller cpu");
    const place = find("memory cpu\n");
    expect(place).toMatchObject({ home: join(parent, "run.scope"), parent });
    expect(place.filesOf(8000)).toEqual({ "cpu.max": "8000 100000" });
  });
});
