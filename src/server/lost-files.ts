import { type Problem, problemsOf } from "../runtime/problems.ts";
import { FileWatch } from "../storage/node-file-watch.ts";
import type { NodeLogger } from "./node-logger.ts";

const INTERVAL_MS = 4000;

/** Looks for lost files at intervals, and reports them as a problem of the node. */
export class LostFiles {
  readonly watch: FileWatch = new FileWatch();
  problems: readonly Problem[] = [];
  #timer: NodeJS.Timeout | undefined;

  start(logger: NodeLogger): void {
    this.#timer = setTimeout(() => void this.#look(logger), INTERVAL_MS).unref();
  }

  close(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    return this.watch.close();
  }

  async #look(logger: NodeLogger): Promise<void> {
    const [first, ...others] = await this.watch.findLost();
    if (this.#timer === undefined) return;

    const files = others.length === 0 ? first : `${first} and ${others.length} more`;
    const cause = `another program has deleted, moved or replaced files of process ${process.pid}`;
    const problems = problemsOf({ filesDeleted: files && `${cause}: ${files}` });
    if (this.problems.length === 0) {
      for (const lost of problems) logger.warn(`${lost.what}; ${lost.fix}`);
    }

    this.problems = problems;
    this.#timer.refresh();
  }
}
