import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { repositoryPath } from "../support/repository-path.ts";
import { numbered, planned } from "./plan.ts";

const { files, tests } = planned();
const sources = new Map(numbered(files).map((file) => [repositoryPath(file.source.file), file]));

/**
 * Runs the files in the order of the plan, so that the quick tests leave few changes to the slow.
 */
class PlannedOrder extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const at = ({ moduleId }: TestSpecification) =>
      tests.findIndex((path) => repositoryPath(path) === moduleId);
    return specifications.sort((a, b) => at(a) - at(b));
  }
}

/** Tests of a source that contains all changes. `runner.ts` switches them on, one at a time. */
export default defineConfig({
  root: repositoryPath("."),
  plugins: [
    {
      name: "small changes",
      enforce: "pre",
      transform(_code, id) {
        // A test may load a second copy of a file by adding a query to its path.
        const file = sources.get(id.replace(/\?.*/, ""));
        return file && { code: file.source.instrumented(file.firstNumber, "isChanged"), map: null };
      },
    },
  ],
  test: {
    include: [...tests],
    setupFiles: ["test/support/property-settings.ts"],
    runner: fileURLToPath(new URL("runner.ts", import.meta.url)),
    // One process keeps what is known about every change.
    pool: "forks",
    isolate: false,
    maxWorkers: 1,
    fileParallelism: false,
    sequence: { sequencer: PlannedOrder },
    // A test runs once for each change, and each change that hangs takes over a second.
    testTimeout: 600_000,
    // A changed program may also fail after its test.
    dangerouslyIgnoreUnhandledErrors: true,
  },
});
