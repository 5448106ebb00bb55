import { defineConfig } from "vitest/config";
import { BaseSequencer, type ProjectConfig, type TestSpecification } from "vitest/node";
import { ENGINE_FLAGS } from "./src/labs/engine-flags.ts";
import { builtSource } from "./test/support/built-source.ts";
import { failOnSkip, reportFailures } from "./test/support/ci-reporters.ts";
import { ProgressReporter } from "./test/support/progress-reporter.ts";

const longTestsIn = (folders: string): string => `test/{${folders}}/**/*.long.test.ts`;

/** These compute, and start no real node. */
const SIMULATED = [
  longTestsIn("offline,raft,runtime,sim,storage,view/sandbox"),
  "test/client/{election-at-every-step,lasting-faults,group-races,group-source}.long.test.ts",
  "test/client/{busy-group,group-batches,key-history,new-leader,read-ranges,topics}.long.test.ts",
  "test/client/{giving-up,pipelined-conditions,queue,queue-*,quiet-*,retry-budget}.long.test.ts",
  "test/client/{lost-link,overtaken-reads,pages}.long.test.ts",
  "test/embedding/{replicated-state,state-faults}.long.test.ts",
  "test/kafka/!(port).long.test.ts",
  "test/service/{key-tail,sleeping-tails,unconfirmed}.long.test.ts",
  "test/testing/{buggy-programs,caught-up,failpoints,writing-calls}.long.test.ts",
  "test/view/{drawings,lesson-pictures,lessons,why,wrong-turns}.long.test.ts",
];
/** These compute too, but they take a program that is silent for long to be hung. */
const GRADED = longTestsIn("labs,mutants");
/** These use Balsa as a whole. */
const SYSTEM = [
  longTestsIn("chaos,cluster,compatibility,containers,embedding,kafka,maelstrom,testing"),
  longTestsIn("examples,manual,package,pino,scripts,transport,wire"),
];
/** These need root, FUSE and loop devices. */
const POWER_CUTS = "test/power-cuts/*.long.test.ts";
const LONG = "test/**/*.long.test.ts";
const PYTHON = "test/**/{python,*.python}.test.ts";
const GO = "test/**/{go,*.go}.test.ts";
const MEMORY = "test/memory/*.memory.ts";
const SAMPLE_WRITER = "test/support/samples/write-sample.ts";

/** What differs on macOS: locks, processes, open files. `npm run tool -- macos` imitates it. */
const MACOS = [
  "test/cli/cluster.long.test.ts",
  "test/cli/few-files.long.test.ts",
  "test/cli/supervisor/*.test.ts",
  "test/server/!(outside-certificates.long).test.ts",
  "test/storage/system/*.test.ts",
];

/**
 * Simulated disks allocate many buffers. By default, each 64 MB of them cause a full collection,
 * which also discards code that the next file needs.
 */
const FEW_COLLECTIONS = [
  "--external-memory-accounted-in-global-limit",
  "--initial-old-space-size=512",
  "--no-flush-bytecode",
];

/** Some tests collect garbage, to see that an object is freed. */
const FLAGS = [...ENGINE_FLAGS, "--expose-gc"];

const MINUTE_MS = 60_000;

/** Tests wait for conditions. The limits only end a hang, also on a machine ten times slower. */
const limits = (minutes: number) => ({
  testTimeout: minutes * MINUTE_MS,
  hookTimeout: minutes * MINUTE_MS,
});

/** Loading the source again for each file would take more time than the short tests. */
const SHORT: ProjectConfig = { exclude: [LONG, PYTHON, GO], isolate: false, ...limits(5) };

const project = (name: string, include: readonly string[], options: ProjectConfig = {}) => ({
  plugins: [builtSource],
  test: {
    name,
    include: [...include],
    execArgv: [...FLAGS],
    setupFiles: ["test/setup.ts"],
    provide: { project: name },
    // Some tests judge the calls that `beforeAll` has caused.
    clearMocks: false,
    // That cache would keep whether an import leads to `src/` or to `dist/`.
    fsModuleCache: false,
    ...limits(30),
    ...options,
  },
});

/** These files take minutes. Vitest orders the others by their size or their last duration. */
const LONGEST = /\/(fault-counts|everything|rolling-upgrade|installing|data|commands|page)\.long\./;

/** A long file that began last would leave the other cores idle. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLongest = ({ moduleId }: TestSpecification): boolean => LONGEST.test(moduleId);
    const sorted = await super.sort(files);
    return [...sorted.filter(isLongest), ...sorted.filter((file) => !isLongest(file))];
  }
}

/** Under the stand-in for macOS, the tests that need Linux are skipped on purpose. */
const mustRunAll = process.env["CI"] === "true" && process.env["LIKE_MACOS"] !== "1";

export default defineConfig({
  server: { watch: { ignored: ["**/dist/**"] } },
  test: {
    maxWorkers: 2,
    sequence: { sequencer: LongestFirst },
    reporters: [new ProgressReporter(), reportFailures, ...(mustRunAll ? [failOnSkip] : [])],
    globalSetup: "test/global-setup.ts",
    // Vitest cannot see which source files a test loads from `dist/`.
    forceRerunTriggers: [`${import.meta.dirname}/{src,proto}/**`],
    projects: [
      project("short", ["test/**/*.test.ts"], SHORT),
      // The files share processes, so that the simulator is optimized only once in each.
      project("long:simulated", SIMULATED, {
        isolate: false,
        execArgv: [...FLAGS, ...FEW_COLLECTIONS],
      }),
      project("long:graded", [GRADED]),
      project("long:system", SYSTEM, { exclude: SIMULATED }),
      project("long:power-cuts", [POWER_CUTS]),
      // These share processes too, because loading the source costs over a second for each file.
      project("long:other", [LONG], {
        exclude: [...SIMULATED, GRADED, ...SYSTEM, POWER_CUTS],
        isolate: false,
      }),
      project("python", [PYTHON]),
      project("go", [GO]),
      // This repeats tests, so it exists only if the command line names it.
      ...(process.argv.includes("macos") ? [project("macos", MACOS)] : []),
      // These need root, and only the second tier runs them.
      ...(process.argv.includes("memory") ? [project("memory", [MEMORY])] : []),
      // This is a tool, which needs the helpers of the tests.
      ...(process.argv.includes("sample") ? [project("sample", [SAMPLE_WRITER])] : []),
    ],
  },
});
