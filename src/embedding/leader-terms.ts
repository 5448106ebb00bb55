import { LogError } from "../common/errors.ts";
import { allowManyListeners } from "../common/many-listeners.ts";
import type { StateContext } from "./state-context.ts";
import type { Leadership } from "./state-machine.ts";

interface OwnTerm extends Leadership {
  readonly ending: AbortController;
  /** All records of earlier terms are before this offset. */
  readonly from: number;
}

interface Waiter {
  resolve(leadership: Leadership): void;
  reject(error: unknown): void;
}

/** Follows the terms in which this node leads. */
export class LeaderTerms {
  readonly #context: StateContext;
  readonly #waiters: Waiter[] = [];
  #current: OwnTerm | undefined;

  constructor(context: StateContext) {
    this.#context = context;
    this.update();
  }

  /** The term in which this node leads now, even if its state is behind. */
  get current(): Leadership | undefined {
    return this.#current;
  }

  /** Resolves when this node leads, and its state includes the records of all earlier terms. */
  wait(): Promise<Leadership> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.update();
    });
  }

  /** Reads the role of the node again. */
  update(): void {
    const { node, stopping } = this.#context;
    if (stopping.aborted) {
      this.#end(stopping.reason);
      for (const waiter of this.#waiters.splice(0)) waiter.reject(stopping.reason);
      return;
    }

    const { highWatermark, raft } = node.defaultLog.status();
    const term = raft?.role === "leader" ? raft.currentTerm : undefined;
    if (this.#current !== undefined && this.#current.term !== term) {
      this.#end(new LogError("NOT_LEADER", `${node.nodeId} no longer leads the default log`));
    }

    // Only a ready leader knows that the records of earlier terms are committed.
    if (this.#current === undefined && term !== undefined && raft?.ready === true) {
      const ending = new AbortController();
      allowManyListeners(ending.signal);
      this.#current = { term, signal: ending.signal, ending, from: highWatermark };
    }

    this.wake();
  }

  /** Answers the waiting calls if the state has come far enough. */
  wake(): void {
    const { progress } = this.#context;
    if (this.#current === undefined || this.#waiters.length === 0) return;
    const { from, signal, term } = this.#current;
    if (!progress.isReadable || !progress.hasReached(from)) return;
    for (const waiter of this.#waiters.splice(0)) waiter.resolve({ term, signal });
  }

  #end(reason: unknown): void {
    const ended = this.#current;
    this.#current = undefined;
    ended?.ending.abort(reason);
  }
}
