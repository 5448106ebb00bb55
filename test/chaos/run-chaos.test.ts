import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { ChaosCluster } from "../../src/chaos/cluster.ts";
import type { RunHistory } from "../../src/chaos/history.ts";
import { OwnCluster } from "../../src/chaos/own-cluster.ts";
import type { ChaosReport } from "../../src/chaos/report.ts";
import { judgeUnderLoad } from "../../src/chaos/run.ts";
import { copyDataDirectory } from "../support/copy-data-directory.ts";
import { balsa, RunningBalsa } from "../cli/run-balsa.ts";
import { eventually } from "../support/until.ts";
import { TemporaryCluster } from "../cli/temporary-cluster.ts";

let scratch: string;

beforeEach(() => {
  scratch = mkdtempSync(join(tmpdir(), "balsa-chaos-test-"));
});

afterEach(() => rmSync(scratch, { recursive: true, force: true }));

/** Processes whose command line names the scratch directory. */
function processesOfScratch(): readonly string[] {
  return readdirSync("/proc").filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(scratch);
    } catch {
      // It ended while the list was read.
      return false;
    }
  });
}

function reportIn(stdout: Buffer): ChaosReport {
  return JSON.parse(stdout.toString()) as ChaosReport;
}

describe("balsa chaos run", () => {
  it("injects all kinds of faults into its own nodes and finds no violation", async () => {
    const words = "chaos run everything --own --duration 8s --seed 1 --json".split(" ");
    const { code, stdout, stderr } = await balsa(words, { env: { TMPDIR: scratch } });
    expect({ code, stderr: code === 0 ? "" : stderr }).toEqual({ code: 0, stderr: "" });
    const report = reportIn(stdout);
    expect(report).toMatchObject({ verdict: "kept", violations: [], kept: null });
    expect(report.acknowledged).toBeGreaterThan(0);
    expect(Object.keys(report.faults).length).toBeGreaterThan(1);
    expect(report.logs).toContainEqual(
      expect.objectContaining({ name: "chaos-1", verdict: "kept" }),
    );
    expect(readdirSync(scratch)).toEqual([]);
    expect(processesOfScratch()).toEqual([]);
  });

  it("changes members and wipes disks of its own nodes and finds no violation", async () => {
    const words = "chaos run members --own --duration 10s --seed 1 --json".split(" ");
    const { code, stdout, stderr } = await balsa(words, { env: { TMPDIR: scratch } });
    expect({ code, stderr: code === 0 ? "" : stderr }).toEqual({ code: 0, stderr: "" });
    expect(reportIn(stdout)).toMatchObject({ verdict: "kept", violations: [] });
    expect(reportIn(stdout).faults).toHaveProperty("remove");
  });

  it("injects faults into a running compacted cluster, and leaves it healthy", async () => {
    await using cluster = await TemporaryCluster.create();
    await cluster.up();
    const run = async (line: string, input = "") => {
      const finished = await cluster.balsa(line.split(" "), { input });
      expect({ line, ...finished }).toMatchObject({ code: 0 });
      return finished.stdout.toString();
    };
    const compacting = ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0"];
    await run(`config set ${compacting.join(" ")}`);
    const lines = Array.from({ length: 4000 }, (_, at) => `key ${at % 10}:${at}\n`);
    await run("append -K :", lines.join(""));
    await run("segments roll");
    await run("snapshot trigger");
    await eventually("a compacted log", async () => {
      const left = await run("tail -o start -e -f %o\\n");
      return left.split("\n").length < 1000;
    });
    await run("segments trim --before-offset 3995 --yes");
    const report = await run("chaos run pauses --duration 5s --seed 1 --json");
    const { verdict, unchecked, records, acknowledged, faults } = JSON.parse(report) as ChaosReport;
    expect(faults).toHaveProperty("pause");
    expect({ verdict, unchecked }).toEqual({ verdict: "kept", unchecked: [] });
    expect(records).toBeGreaterThanOrEqual(acknowledged);
    const nodes = JSON.parse(await run("cluster status --json")) as { readonly state: string }[];
    expect(nodes.map(({ state }) => state)).toEqual(["running", "running", "running"]);

    // The driver cannot control the links and disks of this cluster.
    const { code, stderr } = await cluster.balsa(["chaos", "run", "partitions"]);
    expect(code).toBe(3);
    expect(stderr).toContain("balsa chaos run partitions --own");
  });

  it("leaves nothing behind when it is interrupted", async () => {
    const words = ["chaos", "run", "pauses", "--own", "--duration", "10m"];
    const running = new RunningBalsa(words, { env: { TMPDIR: scratch } });
    await running.says("pause n");
    running.child.kill("SIGINT");
    const { code, stderr } = await running.finished;
    expect(code).toBe(130);
    expect(stderr).toContain("interrupted: not judged");
    expect(readdirSync(scratch)).toEqual([]);
    expect(processesOfScratch()).toEqual([]);
  });
});

describe("the verdict", () => {
  async function all(cluster: ChaosCluster, what: "kill" | "start"): Promise<void> {
    await Promise.all(cluster.nodes.map(({ nodeId }) => cluster[what](nodeId)));
  }

  async function acknowledged(history: RunHistory, more: number): Promise<void> {
    const before = history.acknowledged;
    await eventually(`${more} more acknowledgements`, () => history.acknowledged >= before + more);
  }

  /** The planted fault resets all three disks to an older state, which no crash can do. */
  it("reports lost records when every disk is replaced by an older copy", async () => {
    const cluster = await OwnCluster.start(join(scratch, "run"), "64KiB");
    try {
      const { signal } = new AbortController();
      const options = { cluster, seed: 1, signal, log: () => {} };
      const { verdict } = await judgeUnderLoad(options, async (history) => {
        await acknowledged(history, 50);
        await all(cluster, "kill");
        for (const [nodeId, data] of cluster.dataDirectories)
          copyDataDirectory(data, join(scratch, nodeId));
        await all(cluster, "start");
        await acknowledged(history, 50);
        await all(cluster, "kill");
        for (const [nodeId, data] of cluster.dataDirectories) {
          rmSync(data, { recursive: true });
          copyDataDirectory(join(scratch, nodeId), data);
        }
        await all(cluster, "start");
        return [];
      });
      const found = new Set(verdict.violations.map(({ name }) => name));
      expect([...found]).toContain("lost");
    } finally {
      cluster.killNow();
    }
  });
});
