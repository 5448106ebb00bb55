import type { NodeId } from "../../common/brand.ts";
import type { SimProcess } from "../cluster/host.ts";
import type { StreamPause } from "./progress-record.ts";

/** Records the periods in which nodes do not read from the streams of their clients. */
export class PauseWatch {
  readonly #pauses: StreamPause[] = [];
  readonly #unfinished = new Set<() => void>();

  /**
   * Begins a pause, and returns the function that ends it. A pause also ends when the process does.
   */
  begin(nodeId: NodeId, process: SimProcess, call: string): () => void {
    const fromMs = process.nowMs;
    const end = (): void => {
      process.onEnd.delete(end);
      if (this.#unfinished.delete(end))
        this.#pauses.push({ nodeId, call, fromMs, untilMs: process.nowMs });
    };
    process.onEnd.add(end);
    this.#unfinished.add(end);
    return end;
  }

  /** Ends the pauses that still last, and returns all pauses. */
  finish(): readonly StreamPause[] {
    for (const end of this.#unfinished) end();
    return this.#pauses;
  }
}
