import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeDurable } from "../../common/system-durable-file.ts";
import { formatDuration, parseDurationMs, parsePath } from "../../common/text/quantity.ts";
import type { ChaosCluster } from "../../testing/chaos/cluster.ts";
import type { ChaosReport, CommandReport } from "../../testing/chaos/report.ts";
import type { ChaosOptions, ChaosResult } from "../../testing/chaos/run.ts";
import type { Scenario } from "../../testing/chaos/scenario.ts";
import { badUsage, defineCommand, integer } from "../command.ts";
import { EXIT, Failure, invalidValue, unknownVerdict } from "../failure.ts";
import { clockTime } from "../../server/log-line.ts";
import { printObject, printRows } from "../output/output.ts";
import { shellWord } from "../../common/shell-word.ts";
import { procfileFlag } from "../supervisor/local-cluster.ts";
import { say } from "../output/terminal.ts";
import { requireProgram } from "../queues/find-program.ts";
import { type ProgramOptions, programPath, TestedProgram } from "../tested-program.ts";
import { onHangup } from "../hangup.ts";
import { onStopSignal } from "../stop-signals.ts";

/** Segments are small, so that a run seals many of them. */
const SEGMENT_BYTES = "256KiB";
const DURATION_MS = 30_000;
const MAX_SEED = 0x7fff_ffff;

export const run = defineCommand({
  details:
    "Acts on the running local cluster (`balsa cluster up`), or with --own on three nodes of\n" +
    "its own in a temporary directory: only there can it cut links, make disks fail, and use\n" +
    "named logs, conditions, groups and queues. Clients append, read and tail meanwhile. Then\n" +
    "every fault ends, the logs are read back, and the whole history is checked. Exit code 10\n" +
    "when a promise was broken; the history is kept then, and its path printed. 9 when it\n" +
    "could not be checked.\n\n" +
    "A command after -- starts at the first fault, without a shell, and has the default log to\n" +
    "itself. BALSA_ENDPOINTS, BALSA_HTTP_ENDPOINTS and BALSA_KAFKA_ENDPOINTS give it the nodes\n" +
    "as host:port,host:port,… The run ends with the command, and exits with 1 if that fails.\n\n" +
    "The command finds balsa on its PATH, and gets no variables with credentials or a\n" +
    "context. It must leave the logs chaos-* alone. With --json, its stdout goes to stderr,\n" +
    "and the key command of the report says how it ended. When the run ends, its process\n" +
    "group gets SIGTERM, and SIGKILL two seconds later.\n\n" +
    "The first exit code that applies counts: 10, 124, 1, 9. The nodes' data is kept except\n" +
    "with 9, which also means that there was no fault.",
  positionals: {
    scenario: {
      required: true,
      read: parsePath,
      describe: "A name (`balsa chaos list`), or a .yaml file of your own",
    },
    command: {
      many: true,
      afterDashes: true,
      describe: "With --own: your program and its arguments, after --",
    },
  },
  flags: {
    duration: {
      read: parseDurationMs,
      describe: "How long there are clients and faults (default: 30s, or until the command ends)",
    },
    timeout: {
      read: parseDurationMs,
      describe: "End the command after this time, and exit with 124 (default: no limit)",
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
  ignores: [
    ["procfile", "with", "own"],
    ["timeout", "without", "command"],
  ],
  examples: [
    ["chaos run leader-kills", "on the running cluster, half a minute"],
    ["chaos run everything --own --duration 10m", "ten minutes of everything"],
    ["chaos run partitions --own --seed 7 --json", "in a script"],
    ["chaos run leader-kills --own -- python3 test.py", "test your program"],
  ],
  async run(args) {
    const { own, keep, procfile, timeout: timeoutMs, writeOut } = args;
    const { seed = Math.floor(Math.random() * MAX_SEED) } = args;
    const { findScenario } = await import("../../testing/chaos/scenario.ts");
    const { reportOf, reportText } = await import("../../testing/chaos/report.ts");

    const scenario = findScenario(args.scenario);
    const words = commandIn(args.command, own);
    const durationMs = args.duration ?? (words === undefined ? DURATION_MS : undefined);

    const interrupted = new AbortController();
    const stop = (exitCode: number) => {
      interrupted.abort(new Failure(exitCode, "ABORTED", "the run was interrupted: not judged"));
    };
    using _signals = onStopSignal(stop, stop);
    using _hangup = onHangup(() => stop(EXIT.terminated));

    const log = (line: string) => say(`${clockTime(Date.now())} ${line}`);
    const options = { scenario, seed, durationMs, signal: interrupted.signal, log };
    const redirectsStdout = writeOut === "json" || writeOut === "ndjson";
    const command = words && { words, timeoutMs, redirectsStdout, signal: interrupted.signal, log };

    log(`${scenario.name}, seed ${seed}: ${scenario.summary}`);
    const result = own
      ? await runOnOwnCluster(options, keep, command)
      : await runOnLocalCluster(options, procfile, keep);

    const report = reportOf({ ...result, scenario: scenario.name, seed });
    if (report.kept !== null) {
      const json = JSON.stringify(report, undefined, 2);
      const path = join(report.kept, "report.json");
      writeFileSync(path, `${json}\n`);
      await makeDurable(path);
    }

    await printObject(writeOut, report, reportText(report));

    const flags = [
      ...(own ? ["--own"] : []),
      ...(own || procfile === procfileFlag.procfile.default ? [] : ["--procfile", procfile]),
      ...(args.duration === undefined ? [] : ["--duration", formatDuration(args.duration)]),
      ...(timeoutMs === undefined ? [] : ["--timeout", formatDuration(timeoutMs)]),
      ...(words === undefined ? [] : ["--", ...words]),
    ];
    const line = [args.scenario, "--seed", String(seed), ...flags].map(shellWord).join(" ");
    requirePassed(report, `a similar run: balsa chaos run ${line}`);
  },
});

/**
 * Returns the command line of the program to test, and checks it before any node is started.
 * @throws Failure if the program cannot be run
 */
function commandIn(
  [program, ...args]: readonly string[],
  own: boolean,
): ProgramOptions["words"] | undefined {
  if (program === undefined) return undefined;
  if (!own) {
    throw badUsage("a command runs only against nodes of the run's own", "add --own before the --");
  }
  requireProgram(program, programPath());
  return [program, ...args];
}

type Options = Omit<ChaosOptions, "cluster" | "dataDirectories">;

interface KeptResult extends ChaosResult {
  /** The directory with the history, if it was kept. */
  readonly kept: string | undefined;
  readonly command?: CommandReport | undefined;
}

async function runOnOwnCluster(
  options: Options,
  keep: string | undefined,
  toRun: ProgramOptions | undefined,
): Promise<KeptResult> {
  const { keepHistory } = await import("../../testing/chaos/history.ts");
  const { ProcessCluster } = await import("../../testing/chaos/process-cluster.ts");
  const { corruptionIn } = await import("../../testing/chaos/report.ts");
  const { runChaos } = await import("../../testing/chaos/run.ts");

  const directory = keptDirectory(keep);
  refuseOtherNodes(directory);
  let keeping = keep !== undefined;
  const removeUnlessKept = (): void => {
    if (!keeping) rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  };

  const cluster = await ProcessCluster.start({
    directory,
    segmentBytes: SEGMENT_BYTES,
    faults: true,
    http: true,
    kafka: true,
  }).catch((thrown: unknown) => {
    removeUnlessKept();
    throw thrown;
  });

  try {
    const { dataDirectories } = cluster;
    await using program = toRun && new TestedProgram(toRun, cluster.nodes);
    const result = await recorded(directory, cluster, options, () =>
      runChaos({ ...options, cluster, dataDirectories, ownsCluster: true, program }),
    );
    await cluster.stop();

    const corruption = await corruptionIn(dataDirectories);
    const violations = [...result.verdict.violations, ...corruption];
    const command = await program?.ended;

    keeping ||= violations.length > 0 || command?.passed === false;
    if (keeping) await keepHistory(directory, result.record, dataDirectories);
    const verdict = { ...result.verdict, violations };
    return { ...result, verdict, command, kept: keeping ? directory : undefined };
  } finally {
    await cluster.close();
    removeUnlessKept();
  }
}

async function runOnLocalCluster(
  options: Options,
  procfile: string,
  keep: string | undefined,
): Promise<KeptResult> {
  const { keepHistory } = await import("../../testing/chaos/history.ts");
  const { possibleFaults } = await import("../../testing/chaos/nemesis.ts");
  const { runChaos } = await import("../../testing/chaos/run.ts");
  const { SupervisedCluster } = await import("../supervisor/supervised-cluster.ts");

  const { scenario, log } = options;
  const cluster = await SupervisedCluster.find(procfile);
  const possible = possibleFaults(cluster, scenario);
  if (possible.length === 0) {
    throw new Failure(
      EXIT.invalidValue,
      "INVALID_ARGUMENT",
      `${scenario.name} breaks links, disks or CPUs: that is possible only on nodes of its own`,
      `balsa chaos run ${scenario.name} --own`,
    );
  }

  const left: string[] = scenario.faults.flatMap((plan) =>
    possible.includes(plan) ? [] : plan.do,
  );
  left.push("named logs", "conditions", "groups", "queues");
  log(`left out without --own: ${[...new Set(left)].join(", ")}`);

  const { dataDirectories } = cluster;
  const directory = keptDirectory(keep);
  let keeping = keep !== undefined;
  try {
    const result = await recorded(directory, cluster, options, () =>
      runChaos({ ...options, cluster, dataDirectories }),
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
      log(`there is no recording for the web UI: ${(thrown as Error).message}`);
    });
  }
}

/** The run overwrites the config files of its nodes, and its faults corrupt their data. */
function refuseOtherNodes(directory: string): void {
  const names = readdirSync(directory);
  const taken = names.find((name) => /^n\d+(\.yaml|\.ndjson)?$/.test(name));
  const isOfEarlierRun = names.includes("proxies.json") && names.includes("n1.yaml");
  if (taken === undefined || isOfEarlierRun) return;

  const why = `${join(directory, taken)} is not from an earlier run, and would be overwritten`;
  throw invalidValue("--keep", why, "name a new directory");
}

function keptDirectory(keep: string | undefined): string {
  if (keep === undefined) return mkdtempSync(join(tmpdir(), "balsa-chaos-"));
  mkdirSync(keep, { recursive: true });
  return keep;
}

/**
 * @param repeat the last line of the hint
 * @throws Failure if a guarantee was violated, the tested program failed, or a check could not run
 */
function requirePassed(report: ChaosReport, repeat: string): void {
  const [first] = report.violations;
  // If a guarantee was violated, that is reported instead of the tested program's failure, because
  // the violation may have caused the failure.
  if (first === undefined && report.command?.passed === false) {
    const { how, timedOut } = report.command;
    throw new Failure(
      timedOut ? EXIT.timeout : EXIT.error,
      timedOut ? "TIMEOUT" : "COMMAND_FAILED",
      `the command ${how}`,
      `the data and the output of the nodes are in ${report.kept}\n${repeat}`,
    );
  }

  if (report.verdict === "unknown") throw unknownVerdict(report.unchecked);
  if (first === undefined) return;

  const more = report.violations.length === 1 ? "" : `, and ${report.violations.length - 1} more`;
  throw new Failure(
    EXIT.invariant,
    "INVARIANT",
    `a promise was broken: ${first.name}: ${first.message}${more}`,
    `everything is in ${report.kept}\n${repeat}`,
  );
}

export const list = defineCommand({
  examples: [["chaos list", "name, faults, summary"]],
  async run({ writeOut }) {
    const { FAULTS, listScenarios } = await import("../../testing/chaos/scenario.ts");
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
