// @module-tag release-only
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import type { ChaosCluster } from "../../../src/testing/chaos/cluster.ts";
import type { RunHistory } from "../../../src/testing/chaos/history.ts";
import { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import { type ChaosReport, reportText } from "../../../src/testing/chaos/report.ts";
import { checkUnderLoad } from "../../../src/testing/chaos/run.ts";
import { copyDataDirectory } from "../../support/copy-data-directory.ts";
import { balsa, RunningBalsa } from "../../cli/run-balsa.ts";
import { byTier, IS_SECOND_TIER } from "../../support/seed.ts";
import { eventually } from "../../support/until.ts";
import { TemporaryCluster } from "../../cli/temporary-cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** A shell command that runs for long, and that `processesOfScratch` finds. */
const CHILD = `sh -c 'sleep 600; :' "$TMPDIR"`;

let scratch: string;

beforeEach(() => {
  scratch = temporaryFolder();
});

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

async function keptRun(seconds: number): Promise<ChaosReport> {
  const words = `chaos run everything --own --duration ${seconds}s --seed 1 --json`.split(" ");
  const { code, stdout, stderr } = await balsa(words, { env: { TMPDIR: scratch } });
  expect({ code, stderr: code === 0 ? "" : stderr }).toEqual({ code: 0, stderr: "" });
  const report = reportIn(stdout);
  expect(report).toMatchObject({ verdict: "kept", violations: [], kept: null });
  return report;
}

function casesMissingIn({ acknowledged, faults, load }: ChaosReport): readonly string[] {
  const { conditions, group, queue } = load!;
  const met = {
    "an acknowledged append": acknowledged > 0,
    "two kinds of fault": Object.keys(faults).length > 1,
    "a condition that held": conditions.held > 0,
    "a group's result of a plain append": group.results > conditions.held,
    "a job's second attempt": queue.attempts > queue.results,
  };
  return Object.entries(met).flatMap(([name, isMet]) => (isMet ? [] : name));
}

describe("balsa chaos run", () => {
  it("injects all kinds of faults into its own nodes and finds no violation", async () => {
    // A slow machine may do too little in a short run to meet every case. Every run must be kept.
    let report = await keptRun(8);
    for (let seconds = 16; seconds <= 64 && casesMissingIn(report).length > 0; seconds *= 2) {
      report = await keptRun(seconds);
    }
    expect(casesMissingIn(report)).toEqual([]);
    expect(report.logs).toContainEqual(
      expect.objectContaining({ name: "chaos-1", verdict: "kept" }),
    );
    expect(readdirSync(scratch)).toEqual([]);
    expect(processesOfScratch()).toEqual([]);
  });

  // `member-faults.system.test.ts` injects the faults of this scenario into real nodes.
  if (IS_SECOND_TIER) {
    it("changes members and wipes disks of its own nodes and finds no violation", async () => {
      const words = "chaos run members --own --duration 10s --seed 1 --json".split(" ");
      const { code, stdout, stderr } = await balsa(words, { env: { TMPDIR: scratch } });
      expect({ code, stderr: code === 0 ? "" : stderr }).toEqual({ code: 0, stderr: "" });
      expect(reportIn(stdout)).toMatchObject({ verdict: "kept", violations: [] });
      expect(reportIn(stdout).faults).toHaveProperty("remove");
    });
  }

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
    expect(JSON.parse(report)).toMatchObject({ load: null, logs: [] });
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

  it("gives a command the nodes and the default log, and fails if the command does", async () => {
    const script = [
      `${CHILD} &`,
      "balsa log create orders",
      'balsa append -- "$@"',
      'echo "got $(balsa tail -o start -e | tr "\\n" "|")"',
      'echo "at $BALSA_HTTP_ENDPOINTS $BALSA_KAFKA_ENDPOINTS"',
      "exit 10",
    ];
    const command = ["sh", "-c", script.join("\n"), "sh", "007", "1e3", "a $b", "--help"];
    const words = "chaos run leader-kills --own --duration 3s --seed 1 --json --".split(" ");
    const env = { TMPDIR: scratch, BALSA_TLS_CA: "of-another-cluster.pem" };

    const { code, stdout, stderr } = await balsa([...words, ...command], { env });

    expect(stderr).toContain("got 007|1e3|a $b|--help|\n");
    expect(stderr).toMatch(/^at (127\.0\.0\.1:\d+[, \n]){6}/m);
    expect(code).toBe(1);
    expect(reportIn(stdout)).toMatchObject({
      verdict: "kept",
      command: { words: command, passed: false, exitCode: 10 },
      kept: expect.stringContaining(scratch),
    });
    expect(processesOfScratch()).toEqual([]);
    expect(stderr).toContain(" judging the history\n");
    expect(reportText(reportIn(stdout))).toMatch(/^appends .* records in the log chaos-main$/m);

    const { error } = JSON.parse(stderr.trimEnd().split("\n").at(-1) ?? "");
    expect(error.hint).toContain("run leader-kills --seed 1 --own --duration 3s -- sh -c 'sh -c");
    expect(error.hint).toMatch(/ sh 007 1e3 'a \$b' --help$/);
  });

  it.each([
    ["pauses -- true", 128, "add --own"],
    ["pauses --own -- no-such-program", 3, "is not a program on this machine"],
  ])("refuses `%s`", async (line, code, message) => {
    const finished = await balsa(`chaos run ${line}`.split(" "), { cwd: scratch });
    expect(finished).toMatchObject({ code, stderr: expect.stringContaining(message) });
  });

  it("leaves nothing behind when it is interrupted", async () => {
    const command = ["sh", "-c", `trap "" TERM; ${CHILD} & echo has a child >&2; wait`];
    const words = ["chaos", "run", "pauses", "--own", "--", ...command];
    const running = new RunningBalsa(words, { env: { TMPDIR: scratch } });
    await running.says("has a child");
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
    await Promise.all(cluster.nodes.map(async ({ nodeId }) => cluster[what](nodeId)));
  }

  async function acknowledged(history: RunHistory, more: number): Promise<void> {
    const before = history.acknowledged;
    await eventually(`${more} more acknowledgements`, () => history.acknowledged >= before + more);
  }

  /** The planted fault resets all disks to an older state, which no crash can do. */
  it("reports lost records when every disk is replaced by an older copy", async () => {
    const cluster = await ProcessCluster.start({
      segmentBytes: "64KiB",
      faults: true,
      size: byTier(1, 3),
    });

    try {
      const { signal } = new AbortController();
      const options = { cluster, seed: 1, signal, log: () => {} };

      const { verdict } = await checkUnderLoad(options, async (history) => {
        await acknowledged(history, 50);
        await all(cluster, "kill");
        for (const [nodeId, data] of cluster.dataDirectories) {
          copyDataDirectory(data, join(scratch, nodeId));
        }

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
      await cluster.close();
    }
  });
});
