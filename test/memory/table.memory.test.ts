// The manual's table of memory, tried on real nodes that the kernel kills above it. These tests
// need root on Linux, and fail without it. Run them with `npm run tool -- memory`.
import { readFileSync } from "node:fs";
import { describe, expect, it, type TestContext } from "vitest";
import { PreviousRelease } from "../support/previous-release.ts";
import { CROWDED_INPUT } from "./crowded-input.ts";
import { LimitedCluster } from "./limited-cluster.ts";
import { LimitedProcess } from "./limited-process.ts";
import { appendHeaderJobs, LOADS, QUEUE_LOADS, readAndWork, useKeys, useLogs } from "./loads.ts";

/** The last release that accepted records with any number of headers. */
const RELEASE_0_11 = "060957ad";
const MANUAL = readFileSync(new URL("../../docs/guide/deploy.md", import.meta.url), "utf8");

/** Returns the memory in MiB that the manual's row plans. */
function planned(logs: number, keys: string): number {
  const row = new RegExp(`^\\| ${logs} \\| ${keys}.*\\| (\\d+) (MiB|GiB) \\|$`, "m").exec(MANUAL);
  if (row === null) throw new Error(`the manual has no row for ${logs} logs and ${keys} keys`);
  return Number(row[1]) * (row[2] === "GiB" ? 1024 : 1);
}

const ONE_LOG_MIB = planned(1, "few");

/** Prints the peaks of the nodes, and returns how many of their processes the kernel has killed. */
function reportKills({ task }: TestContext, { usage }: LimitedCluster): number {
  console.log(`${task.name}: ${usage.map(({ peakMiB }) => peakMiB).join(", ")} MiB`);
  return usage.reduce((sum, { kills }) => sum + kills, 0);
}

it("The cgroup kills a process that exceeds it", async () => {
  await using greedy = new LimitedProcess(64, ["--eval", "Buffer.alloc(256 << 20, 1)"]);
  expect(await greedy.ended).toBe("SIGKILL");
  expect(greedy.usage.kills).toBe(1);
});

describe("One log stays within its memory under", () => {
  const loads = [...LOADS, ...CROWDED_INPUT];
  it.for(loads.map((load) => [load.name, load] as const))("%s", async ([, load], test) => {
    await using cluster = await LimitedCluster.plan(load.nodes, ONE_LOG_MIB);
    await cluster.start();
    await cluster.survives(load.run(cluster));
    expect(reportKills(test, cluster)).toBe(0);
  });

  it("eight stored records with 250 000 headers each, read and run as jobs", async (test) => {
    await using cluster = await LimitedCluster.plan(1, ONE_LOG_MIB);
    await cluster.start([new PreviousRelease(RELEASE_0_11).program]);
    await cluster.survives(appendHeaderJobs(cluster, 8, 250_000));

    await cluster.start();
    await expect(appendHeaderJobs(cluster, 1, 250_000)).rejects.toThrow("headers");
    await cluster.survives(readAndWork(cluster, 8));
    expect(reportKills(test, cluster)).toBe(0);
  });

  it("pages of 20 from a large batch, in a program that calls open()", async () => {
    const program = new URL("open-program.mjs", import.meta.url).pathname;
    await using opened = new LimitedProcess(ONE_LOG_MIB, [program]);
    expect([await opened.ended, opened.output]).toEqual([0, "30000\n"]);
  });
});

describe("The other rows hold", () => {
  it.for([100, 256])("for %i logs", async (logs, test) => {
    await using cluster = await LimitedCluster.plan(3, planned(logs, "few"));
    await cluster.start();
    // The default log is one of them.
    await useLogs(cluster, logs - 1);
    expect(reportKills(test, cluster)).toBe(0);
  });

  it.for(QUEUE_LOADS)("for $name", async (load, test) => {
    await using cluster = await LimitedCluster.plan(load.nodes, planned(100, "few"));
    await cluster.start();
    await cluster.survives(load.run(cluster));
    expect(reportKills(test, cluster)).toBe(0);
  });

  it.for([
    ["1 million", 1_000_000],
    ["4 194 304", 4_194_304],
  ] as const)("for %s keys", async ([row, keys], test) => {
    await using cluster = await LimitedCluster.plan(1, planned(1, row));
    await cluster.start();
    await useKeys(cluster, keys);
    expect(reportKills(test, cluster)).toBe(0);
  });
});
