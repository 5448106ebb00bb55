import { defineConfig } from "vitest/config";
import type { Reporter } from "vitest/node";
import { LONG_TESTS } from "./test/long-tests.ts";

/** They install packages from PyPI: `npm run test:python`. */
const PYTHON = ["test/examples/python.test.ts", "test/examples/s3.test.ts"];

/** It needs Go and protoc: `npm run test:go`. */
const GO = ["test/examples/go.test.ts"];

/** What differs on macOS: locks, processes, open files. `npm run test:macos` imitates it. */
const MACOS = [
  "test/cli/cluster.test.ts",
  "test/cli/few-files.test.ts",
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

const long = [...LONG_TESTS];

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

export default defineConfig({
  test: {
    pool: "forks",
    maxWorkers: 2,
    reporters: ["default", ...(mustRunAll ? [failOnSkip] : [])],
    setupFiles: ["test/setup.ts"],
    projects: [
      {
        extends: true,
        test: {
          name: "short",
          include: ["test/**/*.test.ts"],
          exclude: [...long, ...PYTHON, ...GO],
          // Loading the source again for each file would take more time than the tests.
          isolate: false,
          ...limits(5),
        },
      },
      { extends: true, test: { name: "long", include: long, ...limits(30) } },
      { extends: true, test: { name: "macos", include: MACOS, ...limits(30) } },
      { extends: true, test: { name: "python", include: PYTHON, ...limits(30) } },
      { extends: true, test: { name: "go", include: GO, ...limits(30) } },
    ],
  },
});
