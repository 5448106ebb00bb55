import { shrinkSteps } from "../shrink.ts";
import type { Plan, Step } from "./plan.ts";
import { type RunResult, play } from "./play.ts";
import type { Program } from "./program.ts";

/**
 * Shrinking is limited by simulated messages and not by time, so every machine gets the same
 * result.
 */
const MAX_MESSAGES = 1_000_000;
const MAX_ATTEMPTS = 3000;
/**
 * Dropping a step changes all later random delays, so each smaller plan is tried with several
 * seeds.
 */
const SEEDS_PER_PLAN = 4;

/** Returns a plan with fewer or smaller steps that breaks the same property at least as early. */
export function shrink(program: Program, failing: Plan, played: RunResult): Plan {
  const property = played.violation?.property;
  // An endless loop costs seconds of real time in each run.
  if (property === "Termination") return failing;

  let best = failing;
  let spent = 0;
  let attempts = 0;
  // Different cuts often leave the same plan.
  const messagesOfRejected = new Map<string, number>();

  const adopts = (steps: readonly Step[]): boolean => {
    for (let more = 0; more < SEEDS_PER_PLAN; more++) {
      if (spent > MAX_MESSAGES || ++attempts > MAX_ATTEMPTS) return false;
      const plan = { ...best, seed: best.seed + more, steps };
      const key = JSON.stringify(plan);
      spent += messagesOfRejected.get(key) ?? 0;
      if (messagesOfRejected.has(key)) continue;

      const { violation, endMs, sentMessages } = play(program, plan);
      spent += violation?.property === "Termination" ? Infinity : sentMessages;
      if (violation?.property === property && endMs <= played.endMs) {
        best = plan;
        return true;
      }
      messagesOfRejected.set(key, sentMessages);
    }
    return false;
  };

  shrinkSteps(failing.steps, (steps) => (adopts(steps) ? steps : undefined), halved);
  return best;
}

function halved(step: Step): Step[] {
  if (step.type === "wait" && step.ms > 10) return [{ ...step, ms: step.ms >> 1 }];
  if (step.type === "propose" && step.count > 1) return [{ ...step, count: step.count >> 1 }];
  return [];
}
