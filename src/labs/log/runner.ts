import { CALL_TIMEOUT_MS, endsWithin, hasComputedSince } from "../student-code.ts";
import {
  type BootState,
  emptyDisk,
  Incarnation,
  type CrashPoint,
  type RunOptions,
} from "./incarnation.ts";
import { damageOf } from "./outcomes.ts";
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
    // Each time limit costs a thread, so one limit covers many calls.
    for (let timeout = CALL_TIMEOUT_MS * (this.options.isLarge ? 4 : 1); ; timeout *= 2) {
      const cpuBefore = process.cpuUsage();
      this.lives = lives;
      this.options.recorder?.rewind(0);
      try {
        if (endsWithin(timeout, work)) return undefined;
        const incarnation = this.#incarnation;
        const stuckMs = performance.now() - (incarnation?.running?.beganMs ?? Infinity);
        if (incarnation && stuckMs > timeout / 2 && hasComputedSince(cpuBefore))
          throw incarnation.endless;
      } catch (thrown) {
        if (thrown instanceof Violation)
          return { broken: thrown, steps: this.#incarnation?.steps ?? [] };
        throw thrown;
      }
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
      recorder?.crashed(outcome, damageOf(moment.directory, outcome), boot.directory);
      incarnation = this.boot(boot);
      moments = incarnation.open();
    }
    return moments;
  }
}
