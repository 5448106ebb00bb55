import type { Scheduler } from "./ports.ts";

/** One step is about the work for one line of metrics, which takes a few microseconds. */
export const STEPS_PER_TURN = 500;

/**
 * Spreads long work over turns of the event loop, so that it delays no heartbeat. Before each piece
 * of work, write `if (pace.isDue()) await pace.nextTurn()`. Loops may share one pace.
 */
export class Pace {
  readonly #scheduler: Scheduler;
  #steps = 0;
  #nextTurn: Promise<void> | undefined;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Counts the steps of the next piece of work, and returns whether it must wait. */
  isDue(steps = 1): boolean {
    this.#steps += steps;
    return this.#steps > STEPS_PER_TURN;
  }

  nextTurn(): Promise<void> {
    return (this.#nextTurn ??= new Promise((resolve) => {
      this.#scheduler.defer(() => {
        this.#steps = 0;
        this.#nextTurn = undefined;
        resolve();
      });
    }));
  }
}
