import { appendFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type Reporter, type TestSpecification } from "vitest/node";
import { ENGINE_FLAGS } from "./src/labs/engine-flags.ts";
import { testsThatUseNode } from "./test/node-versions.ts";
import { builtSource } from "./test/support/built-source.ts";

/** They install packages from PyPI: `npm run tool -- python`. */
const PYTHON = ["test/examples/python.test.ts", "test/examples/s3.python.test.ts"];

/** It needs Go and protoc: `npm run tool -- go`. */
const GO = ["test/examples/go.test.ts"];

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

const long = ["test/**/*.long.test.ts"];

const onBuiltSource = (name: string, include: string[]) => ({
  extends: true as const,
  plugins: [builtSource],
  test: { name, include, ...limits(30) },
});

const shortTests = (name: string, include: readonly string[]) => ({
  extends: true as const,
  plugins: [builtSource],
  test: {
    name,
    include: [...include],
    exclude: [...long, ...PYTHON, ...GO],
    // Loading the source again for each file would take more time than the tests.
    isolate: false,
    ...limits(5),
  },
});

/** A long file that began last would leave the other cores idle. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLongest = ({ moduleId }: TestSpecification): boolean =>
      moduleId.endsWith("sim/run.long.test.ts");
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
  const file = process.env["FAILED_TESTS_FILE"];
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
  test: {
    pool: "forks",
    maxWorkers: 2,
    execArgv: [...ENGINE_FLAGS],
    sequence: { sequencer: LongestFirst },
    reporters: ["default", listFailures, listDurations, ...(mustRunAll ? [failOnSkip] : [])],
    setupFiles: ["test/setup.ts"],
    projects: [
      shortTests("short", ["test/**/*.test.ts"]),
      // This repeats short tests, so it exists only if the command line names it.
      ...(process.argv.includes("versions") ? [shortTests("versions", testsThatUseNode())] : []),
      onBuiltSource("long", long),
      onBuiltSource("macos", MACOS),
      onBuiltSource("python", PYTHON),
      onBuiltSource("go", GO),
    ],
  },
});
