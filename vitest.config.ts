import { defineConfig } from "vitest/config";
import { BaseSequencer, type ProjectConfig, type TestSpecification } from "vitest/node";
import { ENGINE_FLAGS } from "./src/labs/engine-flags.ts";
import { failOnSkip, reportFailures } from "./test/support/ci-reporters.ts";
import { ProgressReporter } from "./test/support/progress-reporter.ts";
import { filesWithTag, hasTag, TAGS } from "./test/support/test-files.ts";

/** The suffix of a file decides its project: `a.system.test.ts` belongs to `long:system`. */
const withSuffix = (suffix: string): string => `test/**/*.${suffix}.test.ts`;
const ANY_SUFFIX = withSuffix("*");
const SAMPLE_WRITER = "test/support/samples/write-sample.ts";

/**
 * Simulated disks allocate many buffers. By default, each 64 MB of them cause a full collection,
 * which also discards code that the next file needs.
 */
const FEW_COLLECTIONS = [
  "--external-memory-accounted-in-global-limit",
  "--initial-old-space-size=512",
  "--no-flush-bytecode",
];

const FLAGS = [
  ...ENGINE_FLAGS,
  // Some tests collect garbage, to see that an object is freed.
  "--expose-gc",
  // With the compile cache, Node strips the types of a file only once.
  `--require=${import.meta.dirname}/test/support/quick-start.cjs`,
];

/** Node loads these files itself. Vitest would transform them again, and into slower code. */
const SOURCE = new RegExp(`^${RegExp.escape(import.meta.dirname)}/src/`);
/** Vitest counts wrong lines in a file that it has not transformed. */
const MEASURES_COVERAGE = process.argv.some((word) => word.startsWith("--coverage"));

const MINUTE_MS = 60_000;

/** Tests wait for conditions. The limits only end a hang, also on a machine ten times slower. */
const limits = (minutes: number) => ({
  testTimeout: minutes * MINUTE_MS,
  hookTimeout: minutes * MINUTE_MS,
});

/** Loading the source again for each file would take more time than the short tests. */
const SHORT: ProjectConfig = { exclude: [ANY_SUFFIX], isolate: false, ...limits(5) };

/** `.ci/run` leaves these files to `.ci/release`. */
const LEFT_OUT = process.env["FIRST_TIER"] === "1" ? filesWithTag("release-only") : [];

const project = (name: string, include: readonly string[], options: ProjectConfig = {}) => ({
  test: {
    name,
    include: [...include],
    exclude: LEFT_OUT,
    execArgv: [...FLAGS],
    tags: [...TAGS],
    setupFiles: ["test/setup.ts"],
    provide: { project: name },
    // Some tests check the calls that `beforeAll` has caused.
    clearMocks: false,
    server: { deps: { external: MEASURES_COVERAGE ? [] : [SOURCE] } },
    ...limits(30),
    ...options,
  },
});

/**
 * A long file that began last would leave the other cores idle. Vitest orders the others by their
 * size or their last duration.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLongest = ({ moduleId }: TestSpecification): boolean => hasTag(moduleId, "longest");
    const sorted = await super.sort(files);
    return [...sorted.filter(isLongest), ...sorted.filter((file) => !isLongest(file))];
  }
}

/** Under the stand-in for macOS, the tests that need Linux are skipped on purpose. */
const mustRunAll = process.env["CI"] === "true" && process.env["LIKE_MACOS"] !== "1";

export default defineConfig({
  server: { watch: { ignored: ["**/dist/**", `${import.meta.dirname}/build/**`] } },
  test: {
    maxWorkers: 2,
    sequence: { sequencer: LongestFirst },
    reporters: [new ProgressReporter(), reportFailures, ...(mustRunAll ? [failOnSkip] : [])],
    coverage: { exclude: ["build/**", "dist/**", "test/**"] },
    globalSetup: "test/global-setup.ts",
    // Vitest cannot see which source files a test loads through Node.
    forceRerunTriggers: [`${import.meta.dirname}/{src,proto}/**`],
    projects: [
      project("short", ["test/**/*.test.ts"], SHORT),
      // These start no real node. They share processes, so the simulator is optimized once in each.
      project("long:simulated", [withSuffix("simulated")], {
        isolate: false,
        execArgv: [...FLAGS, ...FEW_COLLECTIONS],
      }),
      // These compute too, but they take a program that is silent for long to be hung.
      project("long:graded", [withSuffix("graded")]),
      // These use Balsa as a whole.
      project("long:system", [withSuffix("system")]),
      // These need root, FUSE and loop devices.
      project("long:power-cuts", [withSuffix("power-cuts")]),
      // These share processes too, because loading the source costs over a second for each file.
      project("long:other", [withSuffix("long")], { isolate: false }),
      project("python", [withSuffix("python")]),
      project("go", [withSuffix("go")]),
      // This repeats tests, so it exists only if the command line names it.
      ...(process.argv.includes("macos") ? [project("macos", filesWithTag("macos"))] : []),
      // These need root, and only the second tier runs them.
      ...(process.argv.includes("memory") ? [project("memory", [withSuffix("memory")])] : []),
      // This is a tool, which needs the helpers of the tests.
      ...(process.argv.includes("sample") ? [project("sample", [SAMPLE_WRITER])] : []),
    ],
  },
});
