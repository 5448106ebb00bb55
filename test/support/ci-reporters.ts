// Reporters for the long output of `.ci/run` and `.ci/release`.
import { appendFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import type { TestContext } from "vitest";
import type { Reporter } from "vitest/node";

type Errors = readonly { message: string; diff?: string; stack?: string }[];

/** Skips a test visibly, also in CI, because it needs what no package gives, such as a device. */
export function leaveOut({ skip, task }: TestContext, reason: string): never {
  console.warn(`left out: ${task.name} (${reason})`);
  Object.assign(task.meta, { isLeftOut: true });
  return skip(reason);
}

export const failOnSkip: Reporter = {
  onTestRunEnd(modules) {
    for (const test of modules.flatMap(({ children }) => [...children.allTests("skipped")])) {
      console.error(`did not run: ${test.fullName}`);
      if (!("isLeftOut" in test.meta())) process.exitCode = 1;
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
    for (const suite of [module, ...module.children.allSuites()]) {
      reportFailure(module.relativeModuleId, suite.errors());
    }
  },
  onTestRunEnd: (_modules, unhandled) => reportFailure("unhandled", unhandled),
};
