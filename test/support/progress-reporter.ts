import { DefaultReporter, type TestModule, type TestSpecification } from "vitest/node";

/** A run of more files than this lists only those that fail. */
const MAX_LISTED_FILES = 200;
const FILES_PER_LINE = 25;

/** Vitest's usual report, in which a green run of all short tests fits on a screen. */
export class ProgressReporter extends DefaultReporter {
  #files = 0;
  #done = 0;

  override onTestRunStart(files: readonly TestSpecification[]): void {
    this.#files = files.length;
    this.#done = 0;
    super.onTestRunStart(files);
  }

  protected override printTestModule(module: TestModule): void {
    if (this.#files <= MAX_LISTED_FILES) return super.printTestModule(module);

    if (module.state() === "failed") super.printTestModule(module);
    if (++this.#done % FILES_PER_LINE === 0) this.log(` ${this.#done} of ${this.#files} files`);
  }
}
