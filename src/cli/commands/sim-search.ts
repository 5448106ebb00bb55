import { availableParallelism } from "node:os";
import { parseDurationMs } from "../../common/text/quantity.ts";
import type { Summary } from "../../testing/sim/campaign/summary.ts";
import type { RunOptions } from "../../testing/sim/options.ts";
import { defineCommand, integer } from "../command.ts";
import { EXIT, unknownVerdict } from "../failure.ts";
import { packagePath } from "../../server/package-files.ts";
import { withWorkers } from "../workers/worker-process.ts";
import {
  printResult,
  progressReporter,
  runOptions,
  simulationFlags,
  violated,
} from "./sim-verdict.ts";
import { onCtrlC } from "../stop-signals.ts";

export const search = defineCommand({
  details:
    "Prints the faults, how often they struck after each kind of past, the rare states that\n" +
    "were reached or not, and last the verdict. With --json the last line is one object. Exit\n" +
    "code 10 when a violation was found, 9 when no simulation had anything to check. Ctrl-C\n" +
    "ends the search early.",
  flags: {
    seeds: { read: integer(), default: "200", describe: "How many seeds" },
    "first-seed": { read: integer(), default: "1", describe: "The first of them" },
    budget: {
      read: parseDurationMs,
      default: "1h",
      describe: "Begin no further simulation after this long",
    },
    workers: { read: integer(), describe: "Processes; default: one for each core" },
    ...simulationFlags,
  },
  examples: [
    ["sim search --seeds 2000", "two thousand simulations"],
    ["sim search --seeds 100000 --budget 10m --json", "as many as ten minutes allow"],
  ],
  async run(args) {
    const { seeds, firstSeed, budget, workers = availableParallelism(), writeOut } = args;
    const options = await runOptions(args, firstSeed);
    const { addUp, EMPTY_SUMMARY, neverReached } = await import(
      "../../testing/sim/campaign/summary.ts"
    );
    const { faultCountTable } = await import("../../testing/sim/campaign/fault-counts.ts");

    let endMs = performance.now() + budget;
    onCtrlC(() => {
      endMs = 0;
      process.exitCode = EXIT.interrupted;
    });

    const reportProgress = progressReporter();
    const endSeed = firstSeed + seeds;
    let nextSeed = firstSeed;
    let summary = EMPTY_SUMMARY;
    const cpuSeconds = await withWorkers<RunOptions, Summary>(
      packagePath("dist/lib/seed-worker.js"),
      workers,
      async (ask) => {
        while (nextSeed < endSeed && performance.now() <= endMs) {
          const more = await ask({ ...options, seed: nextSeed++ });
          // Read the sum only now: other workers added to it during the await.
          summary = addUp(summary, more);
          reportProgress(progressText(summary, seeds));
        }
      },
    );

    const { failures, halts, ...counts } = summary;
    const never = neverReached(summary);
    const object = { ...counts, cpuSeconds, neverReached: never, failures, halts };
    await printResult(
      writeOut,
      object,
      formatSummary(summary, faultCountTable(summary.strikes), never, cpuSeconds),
    );

    const [first] = failures;
    if (first !== undefined) throw violated(first);
    if (summary.unknown === summary.seeds) {
      throw unknownVerdict([`none of ${summary.seeds} seeds had anything to check`]);
    }
  },
});

/**
 * Describes the progress. It includes the command that replays the latest violation, so that the
 * user need not wait for the end of a long search.
 */
function progressText({ failures, seeds, violations }: Summary, total: number): string {
  const replay = failures.at(-1)?.replay;
  const text = `${seeds} of ${total} seeds, ${violations} violations`;
  return replay === undefined ? text : `${text}: ${replay}`;
}

type Table = readonly (readonly string[])[];

function formatSummary(
  summary: Summary,
  hits: Table,
  never: readonly string[],
  cpuSeconds: number,
): string {
  const { simulatedSeconds, acknowledged, reads } = summary;
  const { faults, rareStates, failures, halts, unchecked } = summary;
  const injected = Object.values(faults).reduce((sum, times) => sum + times, 0);
  return [
    `  simulated   ${Math.round(simulatedSeconds)} s in ${cpuSeconds.toFixed(1)} s of CPU ` +
      `(${Math.round(simulatedSeconds / cpuSeconds)} x real time)`,
    `  operations  ${acknowledged} acknowledged appends, ${reads} answered reads`,
    `  faults      ${injected} of ${Object.keys(faults).length} kinds`,
    ...countLines("fault", faults),
    ...tableLines(hits),
    `  rare states ${Object.keys(rareStates).length} reached`,
    ...countLines("state", rareStates),
    `  never       ${never.join(", ") || "none: every named state was reached"}`,
    ...halts.map(({ seed, node, reason }) => `  halted      seed ${seed}: ${node}: ${reason}`),
    ...unchecked.map(({ seed, reason }) => `  unchecked   seed ${seed}: ${reason}`),
    ...failures.map(
      ({ name, message, replay }) => `  VIOLATION   ${name}: ${message}\n    ${replay}`,
    ),
    verdictOf(summary),
  ].join("\n");
}

function verdictOf({ seeds, unknown, violations }: Summary): string {
  const unchecked = unknown === 0 ? "" : `, ${unknown} with nothing to check`;
  const kept = violations === 0 && unknown < seeds ? ": every checked promise was kept" : "";
  return `${seeds} seeds, ${violations} violations${unchecked}${kept}`;
}

function tableLines(rows: Table): readonly string[] {
  const width = (column: number): number =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0));
  return rows.map(([name = "", ...counts]) => {
    const cells = counts.map((count, at) => count.padStart(width(at + 1)));
    return `    ${[name.padEnd(width(0)), ...cells].join("  ")}`;
  });
}

function countLines(what: string, counts: Readonly<Record<string, number>>): readonly string[] {
  return Object.entries(counts)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, times]) => `    ${what} ${name.padEnd(40)} ${times}`);
}
