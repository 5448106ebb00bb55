import { defineConfig } from "vitest/config";
import { LONG_TESTS } from "./test/long-tests.ts";

/** They install packages from PyPI: `npm run test:python`. */
const PYTHON = ["test/examples/python.test.ts", "test/examples/s3.test.ts"];

/** It needs Go and protoc: `npm run test:go`. */
const GO = ["test/examples/go.test.ts"];

const MINUTE_MS = 60_000;

/** Tests wait for conditions. The limits only end a hang, also on a machine ten times slower. */
const limits = (minutes: number) => ({
  testTimeout: minutes * MINUTE_MS,
  hookTimeout: minutes * MINUTE_MS,
});

const long = [...LONG_TESTS];

export default defineConfig({
  test: {
    pool: "forks",
    maxWorkers: 2,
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
      { extends: true, test: { name: "python", include: PYTHON, ...limits(30) } },
      { extends: true, test: { name: "go", include: GO, ...limits(30) } },
    ],
  },
});
