// Reporters for the long output of `.ci/run` and `.ci/release`.
import { appendFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import type { Reporter } from "vitest/node";

type Errors = readonly { message: string; diff?: string; stack?: string }[];

export const failOnSkip: Reporter = {
  onTestRunEnd(modules) {
    for (const test of modules.flatMap(({ children }) => [...children.allTests("skipped")])) {
      console.error(`did not run: ${test.fullName}`);
      process.exitCode = 1;
    }
  },
};

function reportFailure(name: string, [error]: Errors = []): void {
  const file = process.env["FAILURES_FILE"];
  if (file === undefined || error === undefined) return;
  // The message of a comparison leaves out the values.
  const diff = stripVTControlCharacters(error.diff ?? "");
  console.error(`FAILED: ${name}\n${error.stack ?? error.message}\n${diff}`);
  const text = stripVTControlCharacters(`${error.message} ${diff}`);
  appendFileSync(file, `${name}: ${text.replaceAll(/\s+/g, " ").slice(0, 800)}\n`);
}

/** Prints each failure when it happens, and adds it to the list at the end of the run. */
export const reportFailures: Reporter = {
  onTestCaseResult(test) {
    const { state, errors } = test.result();
    if (state === "failed") reportFailure(`${test.module.relativeModuleId} > ${test.name}`, errors);
  },
  onTestModuleEnd(module) {
    for (const suite of [module, ...module.children.allSuites()])
      reportFailure(module.relativeModuleId, suite.errors());
  },
  onTestRunEnd: (_modules, unhandled) => reportFailure("unhandled", unhandled),
};
