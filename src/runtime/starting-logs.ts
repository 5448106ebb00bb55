import type { LogId } from "../common/log-id.ts";

/** With fewer logs than this, the attempts of clients cost little, and a pause would delay them. */
const MANY_LOGS = 12;
/** About half of the time that opening a log and electing its leader takes a busy node. */
const WAIT_MS_PER_LOG = 10;
const MAX_WAIT_MS = 500;

/**
 * The named logs that a node has begun to open, and whose first leader it does not know yet. While
 * there are many, the node asks clients to stay away, because their attempts would delay that work.
 */
export class StartingLogs {
  /** When the preferred leader of such a log was last elected. More of them may be in its line. */
  preferredWonMs = Number.NEGATIVE_INFINITY;
  readonly #logs = new Set<LogId>();
  #onMany: ((areMany: boolean) => void) | undefined;

  get areMany(): boolean {
    return this.#logs.size >= MANY_LOGS;
  }

  /** How long a client should wait before it asks for such a log again. */
  get retryAfterMs(): number | undefined {
    return this.areMany ? Math.min(MAX_WAIT_MS, WAIT_MS_PER_LOG * this.#logs.size) : undefined;
  }

  /** Calls `listener` whenever {@link areMany} changes. */
  onChange(listener: (areMany: boolean) => void): void {
    this.#onMany = listener;
  }

  set(id: LogId, isStarting: boolean): void {
    const wereMany = this.areMany;
    if (isStarting) this.#logs.add(id);
    else this.#logs.delete(id);
    if (this.areMany !== wereMany) this.#onMany?.(this.areMany);
  }
}
