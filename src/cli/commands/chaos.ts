import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseDurationMs, parsePath } from "../../runtime/config/quantity.ts";
import type { ChaosCluster } from "../../chaos/cluster.ts";
import type { ChaosReport } from "../../chaos/report.ts";
import type { ChaosOptions, ChaosResult } from "../../chaos/run.ts";
import type { Scenario } from "../../chaos/scenario.ts";
import { defineCommand, integer } from "../command.ts";
import { EXIT, Failure, unknownVerdict } from "../failure.ts";
import { clockTime } from "../../server/log-line.ts";
import { printObject, printRows } from "../output/output.ts";
import { procfileFlag } from "../supervisor/local-cluster.ts";
import { say } from "../output/terminal.ts";

/** Segments are small, so that a run seals many of them. */
const SEGMENT_BYTES = "256KiB";
const MAX_SEED = 0x7fff_ffff;

export const run = defineCommand({
  details:
    "Acts on the running local cluster (`balsa cluster up`), or with --own on three nodes of\n" +
    "its own in a temporary directory: only there can it cut links, make disks fail, and create\n" +
    "and delete logs. Clients append, read and tail meanwhile. Then every fault ends, the logs\n" +
    "are read back, and the checkers of the simulator check the whole history. Exit code 10\n" +
    "when a promise was broken; the history is kept then, and its path printed. 9 when it\n" +
    "could not be checked.",
  positionals: {
    scenario: {
      required: true,
      read: parsePath,
      describe: "A name (`balsa chaos list`), or a .yaml file of your own",
    },
  },
  flags: {
    duration: {
      read: parseDurationMs,
      default: "30s",
      describe: "How long there are clients and faults: 30s, 10m",
    },
    seed: {
      read: integer(),
      describe: "Start of the random numbers: a similar run, not the same one; default: a new seed",
    },
    own: {
      type: "boolean",
      describe: "Start three nodes for this run, on free ports, and break links and disks too",
    },
    keep: {
      read: parsePath,
      describe: "Keep history, data and logs in this directory whatever the verdict",
    },
    ...procfileFlag,
  },
  ignores: [["procfile", "with", "own"]],
  examples: [
    ["chaos run leader-kills", "on the running cluster, half a minute"],
    ["chaos run everything --own --duration 10m", "ten minutes of everything"],
    ["chaos run partitions --own --seed 7 --json", "in a script"],
  ],
  async run(args) {
    const { own, keep, procfile, duration: durationMs, writeOut } = args;
    const { seed = Math.floor(Math.random() * MAX_SEED) } = args;
    const { findScenario } = await import("../../chaos/scenario.ts");
    const { reportOf, reportText } = await import("../../chaos/report.ts");
    const scenario = findScenario(args.scenario);
    const interrupted = new AbortController();
    const stop = (exitCode: number) => {
      interrupted.abort(new Failure(exitCode, "ABORTED", "the run was interrupted: not judged"));
    };
    const [onInt, onTerm] = [() => stop(EXIT.interrupted), () => stop(EXIT.terminated)];
    process.on("SIGINT", onInt).on("SIGTERM", onTerm).on("SIGHUP", onTerm);
    const log = (line: string) => say(`${clockTime(Date.now())} ${line}`);
    const options = { scenario, seed, durationMs, signal: interrupted.signal, log };
    try {
      log(`${scenario.name}, seed ${seed}: ${scenario.summary}`);
      const result = own
        ? await runOnOwnCluster(options, keep)
        : await runOnLocalCluster(options, procfile, keep);
      const report = reportOf({ ...result, scenario: scenario.name, seed });
      if (report.kept !== null) {
        const json = JSON.stringify(report, undefined, 2);
        writeFileSync(join(report.kept, "report.json"), `${json}\n`);
      }
      await printObject(writeOut, report, reportText(report));
      requireKept(report);
    } finally {
      process.off("SIGINT", onInt).off("SIGTERM", onTerm).off("SIGHUP", onTerm);
    }
  },
});

type Options = Omit<ChaosOptions, "cluster" | "dataDirectories">;

interface KeptResult extends ChaosResult {
  /** The directory with the history, if it was kept. */
  readonly kept: string | undefined;
}

async function runOnOwnCluster(options: Options, keep: string | undefined): Promise<KeptResult> {
  const { keepHistory } = await import("../../chaos/history.ts");
  const { OwnCluster } = await import("../../chaos/own-cluster.ts");
  const { corruptionIn } = await import("../../chaos/report.ts");
  const { runChaos } = await import("../../chaos/run.ts");
  const directory = keptDirectory(keep);
  let keeping = keep !== undefined;
  const cluster = await OwnCluster.start(directory, SEGMENT_BYTES);
  const killNow = () => cluster.killNow();
  process.on("exit", killNow);
  try {
    const { dataDirectories } = cluster;
    const result = await recorded(directory, cluster, options, () =>
      runChaos({ ...options, cluster, dataDirectories }),
    );
    await cluster.stop();
    const corruption = await corruptionIn(dataDirectories);
    const violations = [...result.verdict.violations, ...corruption];
    keeping ||= violations.length > 0;
    if (keeping) await keepHistory(directory, result.record, dataDirectories);
    const verdict = { ...result.verdict, violations };
    return { ...result, verdict, kept: keeping ? directory : undefined };
  } finally {
    cluster.killNow();
    process.off("exit", killNow);
    if (!keeping) rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function runOnLocalCluster(
  options: Options,
  procfile: string,
  keep: string | undefined,
): Promise<KeptResult> {
  const { keepHistory } = await import("../../chaos/history.ts");
  const { possibleFaults } = await import("../../chaos/nemesis.ts");
  const { runChaos } = await import("../../chaos/run.ts");
  const { SupervisedCluster } = await import("../supervisor/supervised-cluster.ts");
  const { scenario, log } = options;
  const cluster = await SupervisedCluster.find(procfile);
  const possible = possibleFaults(cluster, scenario);
  if (possible.length === 0)
    throw new Failure(
      EXIT.invalidValue,
      "INVALID_ARGUMENT",
      `${scenario.name} breaks links or disks: that is possible only on nodes of its own`,
      `balsa chaos run ${scenario.name} --own`,
    );
  const left: string[] = scenario.faults.flatMap((plan) =>
    possible.includes(plan) ? [] : plan.do,
  );
  // The run creates and deletes logs only in a cluster that it has started itself.
  if (scenario.logs > 0) left.push("named logs");
  if (left.length > 0) log(`left out without --own: ${[...new Set(left)].join(", ")}`);
  const { dataDirectories } = cluster;
  const directory = keptDirectory(keep);
  let keeping = keep !== undefined;
  try {
    const result = await recorded(directory, cluster, options, () =>
      runChaos({ ...options, scenario: { ...scenario, logs: 0 }, cluster, dataDirectories }),
    );
    keeping ||= result.verdict.violations.length > 0;
    if (keeping) await keepHistory(directory, result.record, dataDirectories);
    return { ...result, kept: keeping ? directory : undefined };
  } finally {
    if (!keeping) rmSync(directory, { recursive: true, force: true });
    // Leave the cluster as it was found, with every node running.
    for (const { nodeId } of cluster.nodes) {
      await cluster.resume(nodeId);
      await cluster.start(nodeId);
    }
  }
}

/**
 * Runs the scenario and writes a recording for `balsa view` next to its history. The verdict does
 * not depend on the recording.
 */
async function recorded(
  directory: string,
  { nodes }: ChaosCluster,
  { scenario, seed, log }: Options,
  run: () => Promise<ChaosResult>,
): Promise<ChaosResult> {
  const { SceneRecorder } = await import("../page/recording.ts");
  const recorder = new SceneRecorder(
    join(directory, "scene.ndjson"),
    nodes.map(({ nodeId, client: address }) => ({ nodeId, address })),
    {
      originMs: Date.now(),
      verbs: [],
      isLive: false,
      title: `chaos run ${scenario.name}, seed ${seed}`,
    },
  );
  let result: ChaosResult | undefined;
  try {
    result = await run();
    return result;
  } finally {
    await recorder.end(result?.record.faults).catch((thrown: unknown) => {
      log(`there is no recording for the page: ${(thrown as Error).message}`);
    });
  }
}

function keptDirectory(keep: string | undefined): string {
  if (keep === undefined) return mkdtempSync(join(tmpdir(), "balsa-chaos-"));
  mkdirSync(keep, { recursive: true });
  return keep;
}

/** @throws Failure if the run violated a guarantee, or could not be checked */
function requireKept(report: ChaosReport): void {
  const [first] = report.violations;
  if (report.verdict === "unknown") throw unknownVerdict(report.unchecked);
  if (first === undefined) return;
  const more = report.violations.length === 1 ? "" : `, and ${report.violations.length - 1} more`;
  throw new Failure(
    EXIT.invariant,
    "INVARIANT",
    `a promise was broken: ${first.name}: ${first.message}${more}`,
    `everything is in ${report.kept}`,
  );
}

export const list = defineCommand({
  examples: [["chaos list", "name, faults, summary"]],
  async run({ writeOut }) {
    const { FAULTS, listScenarios } = await import("../../chaos/scenario.ts");
    const needsOwn = ({ faults }: Scenario): string => {
      const others = faults.filter((plan) => FAULTS[plan.do].need !== "processes").length;
      if (others === 0) return "no";
      return others === faults.length ? "yes" : "for some";
    };
    await printRows(writeOut, listScenarios(), [
      { header: "SCENARIO", value: ({ name }) => name },
      { header: "FAULTS", align: "right", value: ({ faults }) => faults.length },
      { header: "NEEDS --own", value: needsOwn },
      { header: "SUMMARY", value: ({ summary }) => summary },
    ]);
  },
});
