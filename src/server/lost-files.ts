import type { Cancel } from "../common/ports.ts";
import { backgroundScheduler } from "../common/system-ports.ts";
import { type Problem, problemsOf } from "../runtime/problems.ts";
import { FileWatch } from "../storage/node-file-watch.ts";
import type { NodeLogger } from "./node-logger.ts";

const INTERVAL_MS = 4000;

/** Looks for lost files at intervals, and reports them as a problem of the node. */
export class LostFiles {
  readonly watch: FileWatch = new FileWatch();
  problems: readonly Problem[] = [];
  #cancel: Cancel | undefined;

  start(logger: NodeLogger): void {
    this.#cancel = backgroundScheduler.after(INTERVAL_MS, () => void this.#look(logger));
  }

  close(): Promise<void> {
    this.#cancel?.();
    this.#cancel = undefined;
    return this.watch.close();
  }

  async #look(logger: NodeLogger): Promise<void> {
    const [first, ...others] = await this.watch.findLost();
    if (this.#cancel === undefined) return;

    const files = others.length === 0 ? first : `${first} and ${others.length} more`;
    const cause = `another program has deleted, moved or replaced files of process ${process.pid}`;
    const problems = problemsOf({ filesDeleted: files && `${cause}: ${files}` });
    if (this.problems.length === 0) {
      for (const lost of problems) logger.warn(`${lost.what}; ${lost.fix}`);
    }

    this.problems = problems;
    this.start(logger);
  }
}
