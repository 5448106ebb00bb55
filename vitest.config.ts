import { appendFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import { defineConfig } from "vitest/config";
import {
  BaseSequencer,
  type ProjectConfig,
  type Reporter,
  type TestSpecification,
} from "vitest/node";
import { ENGINE_FLAGS } from "./src/labs/engine-flags.ts";
import { testsThatUseNode } from "./test/node-versions.ts";
import { builtSource } from "./test/support/built-source.ts";

const longTestsIn = (folders: string): string => `test/{${folders}}/**/*.long.test.ts`;

/** These compute, and start no real node. */
const SIMULATED = [
  longTestsIn("raft,runtime,sim,storage,view/sandbox"),
  "test/client/{election-at-every-step,lasting-faults,group-races,group-source}.long.test.ts",
  "test/client/queue-{admin,blame,faults,retention}.long.test.ts",
  "test/view/{lessons,wrong-turns}.long.test.ts",
];
/** These compute too, but they take a program that is silent for long to be hung. */
const GRADED = longTestsIn("labs,mutants");
/** These use Balsa as a whole, so `.ci/run` gives them the oldest version of Node. */
const SYSTEM = [
  longTestsIn("chaos,cluster,compatibility,containers,embedding,kafka,maelstrom,testing"),
  longTestsIn("examples,manual,package,scripts"),
];
const LONG = "test/**/*.long.test.ts";
const PYTHON = "test/**/{python,*.python}.test.ts";
const GO = "test/**/{go,*.go}.test.ts";

/** What differs on macOS: locks, processes, open files. `npm run tool -- macos` imitates it. */
const MACOS = [
  "test/cli/cluster.long.test.ts",
  "test/cli/few-files.long.test.ts",
  "test/cli/supervisor/*.test.ts",
  "test/server/*.test.ts",
  "test/storage/node-*.test.ts",
];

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
    execArgv: [...ENGINE_FLAGS],
    setupFiles: ["test/setup.ts"],
    provide: { project: name },
    ...limits(30),
    ...options,
  },
});

/** These files take minutes. Vitest orders the others by their size or their last duration. */
const LONGEST =
  /\/(run|fault-counts|lasting|crash-table|rolling-upgrade|installing|data|page)\.long\./;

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

const failOnSkip: Reporter = {
  onTestRunEnd(modules) {
    for (const test of modules.flatMap(({ children }) => [...children.allTests("skipped")])) {
      console.error(`did not run: ${test.fullName}`);
      process.exitCode = 1;
    }
  },
};

/** `.ci/run` prints this list last, because the end of its long output is what people read. */
function listFailure(
  name: string,
  errors: readonly { message: string; diff?: string }[] = [],
): void {
  const file = process.env["FAILURES_FILE"];
  const [error] = errors;
  if (file === undefined || error === undefined) return;
  // The message of a comparison leaves out the values.
  const text = stripVTControlCharacters(`${error.message} ${error.diff ?? ""}`);
  appendFileSync(file, `${name}: ${text.replaceAll(/\s+/g, " ").slice(0, 800)}\n`);
}

const listFailures: Reporter = {
  onTestModuleEnd(module) {
    const { children, relativeModuleId: path } = module;
    for (const suite of [module, ...children.allSuites()]) listFailure(path, suite.errors());
    for (const test of children.allTests("failed"))
      listFailure(`${path} > ${test.name}`, test.result().errors);
  },
  onTestRunEnd: (_modules, unhandled) => listFailure("unhandled", unhandled),
};

/** `.ci/run` prints the slowest files of this list. */
const listDurations: Reporter = {
  onTestModuleEnd(module) {
    const file = process.env["DURATIONS_FILE"];
    if (file === undefined) return;
    const seconds = Math.round(module.diagnostic().duration / 1000);
    const where = `${module.project.name}, Node ${process.versions.node}`;
    appendFileSync(file, `${seconds} s  ${module.relativeModuleId} (${where})\n`);
  },
};

export default defineConfig({
  server: { watch: { ignored: ["**/dist/**"] } },
  test: {
    maxWorkers: 2,
    sequence: { sequencer: LongestFirst },
    reporters: ["default", listFailures, listDurations, ...(mustRunAll ? [failOnSkip] : [])],
    globalSetup: "test/global-setup.ts",
    // Vitest cannot see which source files a test loads from `dist/`.
    forceRerunTriggers: [`${import.meta.dirname}/{src,proto}/**`],
    projects: [
      project("short", ["test/**/*.test.ts"], SHORT),
      // The files share processes, so that the simulator is optimized only once in each.
      project("long:simulated", SIMULATED, { isolate: false }),
      project("long:graded", [GRADED]),
      project("long:system", SYSTEM),
      project("long:other", [LONG], { exclude: [...SIMULATED, GRADED, ...SYSTEM] }),
      project("python", [PYTHON]),
      project("go", [GO]),
      // These repeat tests, so they exist only if the command line names them.
      ...(process.argv.includes("versions")
        ? [project("versions", testsThatUseNode(), SHORT)]
        : []),
      ...(process.argv.includes("macos") ? [project("macos", MACOS)] : []),
    ],
  },
});
