import { CALL_TIMEOUT_MS, endsWithin, hasComputedSince } from "../student-code.ts";
import { type Boot, emptyDisk, Life, type Moment, type Setting } from "./life.ts";
import { harmsOf } from "./outcomes.ts";
import { Broken } from "./rules.ts";
import type { Step } from "./steps.ts";

/** A broken rule, and the steps that break it. */
export interface Found {
  readonly broken: Broken;
  readonly steps: readonly Step[];
}

/** Starts the processes of a run, and notices when one of them breaks a rule or hangs. */
export class Runner {
  readonly setting: Setting;
  /** The number of processes so far. */
  lives = 0;
  #life: Life | undefined;

  constructor(setting: Setting) {
    this.setting = setting;
  }

  boot(boot: Boot): Life {
    this.lives++;
    return (this.#life = new Life(this.setting, boot));
  }

  /** Does `work`, which must be able to begin again: a slow machine may need a second attempt. */
  attempt(work: () => void): Found | undefined {
    const { lives } = this;
    // Each time limit costs a thread, so one limit covers many calls.
    for (let timeout = CALL_TIMEOUT_MS * (this.setting.isLarge ? 4 : 1); ; timeout *= 2) {
      const cpuBefore = process.cpuUsage();
      this.lives = lives;
      this.setting.recorder?.rewind(0);
      try {
        if (endsWithin(timeout, work)) return undefined;
        const life = this.#life;
        const stuckMs = performance.now() - (life?.running?.beganMs ?? Infinity);
        if (life && stuckMs > timeout / 2 && hasComputedSince(cpuBefore)) throw life.endless;
      } catch (thrown) {
        if (thrown instanceof Broken) return { broken: thrown, steps: this.#life?.steps ?? [] };
        throw thrown;
      }
    }
  }

  /** Takes the steps from an empty disk on, and returns the moments of the last call. */
  replay(steps: readonly Step[]): readonly Moment[] {
    const { recorder } = this.setting;
    let life = this.boot(emptyDisk());
    let moments = life.open();
    for (const step of steps) {
      if (step.type !== "crash") {
        moments = life.take(step);
        continue;
      }
      const moment = moments[Math.max(0, moments.length - 1 - step.moment)] as Moment;
      const boot = moment.crashed(step.outcome);
      const outcome = moment.outcomes.all[step.outcome] ?? "kill";
      recorder?.rewind(moment.recorded);
      recorder?.crashed(outcome, harmsOf(moment.directory, outcome), boot.directory);
      life = this.boot(boot);
      moments = life.open();
    }
    return moments;
  }
}
