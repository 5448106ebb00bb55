import { CALL_CPU_MS, finishes } from "../time-limits.ts";
import {
  type BootState,
  emptyDisk,
  Incarnation,
  type CrashPoint,
  type RunOptions,
} from "./incarnation.ts";
import { lossesOf } from "./outcomes.ts";
import { Violation } from "./rules.ts";
import type { Step } from "./steps.ts";

/** A broken rule, and the steps that break it. */
export interface Counterexample {
  readonly broken: Violation;
  readonly steps: readonly Step[];
}

/** Starts the processes of a run, and notices when one of them breaks a rule or hangs. */
export class Runner {
  readonly options: RunOptions;
  /** The number of processes so far. */
  lives = 0;
  #incarnation: Incarnation | undefined;

  constructor(options: RunOptions) {
    this.options = options;
  }

  boot(boot: BootState): Incarnation {
    this.lives++;
    return (this.#incarnation = new Incarnation(this.options, boot));
  }

  /** Does `work`, which must be able to begin again: a slow machine may need a second attempt. */
  attempt(work: () => void): Counterexample | undefined {
    const { lives } = this;
    const fromStart = (): void => {
      this.lives = lives;
      this.#incarnation = undefined;
      this.options.recorder?.rewind(0);
      work();
    };

    const limitMs = CALL_CPU_MS * (this.options.isLarge ? 4 : 1);
    try {
      if (finishes(fromStart, () => this.#incarnation?.running?.beganMs, limitMs)) return undefined;
      throw (this.#incarnation as Incarnation).endless;
    } catch (thrown) {
      if (thrown instanceof Violation) {
        return { broken: thrown, steps: this.#incarnation?.steps ?? [] };
      }
      throw thrown;
    }
  }

  /** Takes the steps from an empty disk on, and returns the moments of the last call. */
  replay(steps: readonly Step[]): readonly CrashPoint[] {
    const { recorder } = this.options;
    let incarnation = this.boot(emptyDisk());
    let moments = incarnation.open();

    for (const step of steps) {
      if (step.type !== "crash") {
        moments = incarnation.take(step);
        continue;
      }

      const moment = moments[Math.max(0, moments.length - 1 - step.moment)] as CrashPoint;
      const boot = moment.crashed(step.outcome);
      const outcome = moment.outcomes.all[step.outcome] ?? "kill";
      recorder?.rewind(moment.recorded);
      recorder?.crashed(outcome, lossesOf(moment.directory, outcome), boot.directory);

      incarnation = this.boot(boot);
      moments = incarnation.open();
    }

    return moments;
  }
}
