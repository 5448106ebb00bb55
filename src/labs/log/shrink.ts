import { shrinkSteps } from "../shrink.ts";
import type { CrashPoint } from "./incarnation.ts";
import { lossesOf } from "./outcomes.ts";
import type { Counterexample, Runner } from "./runner.ts";
import type { Crash, Step } from "./steps.ts";

/**
 * How often shrinking may start the storage, after a crash too. The limit is a count and not a
 * time, so that every machine gets the same result.
 */
const MAX_LIVES = 2500;
const TEARS = 12;

/** Returns fewer and smaller steps, with milder crashes, that still break the same rule. */
export function shrink(runner: Runner, { broken, steps: found }: Counterexample): readonly Step[] {
  // An endless loop costs seconds of real time in each run.
  if (broken.rule === "Termination") return found;

  let lastLife = runner.lives + MAX_LIVES;
  let hasHung = false;
  const attempt = (work: () => void): Counterexample | undefined => {
    const result = hasHung || runner.lives > lastLife ? undefined : runner.attempt(work);
    hasHung ||= result?.broken.rule === "Termination";
    return result;
  };

  const asItIs = (steps: readonly Step[]): readonly Step[] | undefined => {
    const result = attempt(() => runner.replay(steps));
    return result?.broken.rule === broken.rule ? result.steps : undefined;
  };

  const withOtherCrash = (steps: readonly Step[], at: number): readonly Step[] | undefined => {
    if (steps[at]?.type !== "crash") return undefined;
    let moments: readonly CrashPoint[] = [];
    attempt(() => (moments = runner.replay(steps.slice(0, at))));
    return firstOf(mildestFirst(moments), (crash) => asItIs(steps.with(at, crash)));
  };

  // Without a step, the same fault often needs a crash at another moment.
  const somehow = (steps: readonly Step[]): readonly Step[] | undefined =>
    asItIs(steps) ?? firstOf([...steps.keys()], (at) => withOtherCrash(steps, at));

  // A lower offset may be illegal, and then the run moves it back.
  const seen = new Set<string>();
  const ifNew = (failing: typeof asItIs) => (steps: readonly Step[]) => {
    const result = failing(steps);
    const text = JSON.stringify(result);
    if (seen.has(text)) return undefined;
    seen.add(text);
    return result;
  };

  let best = shrinkSteps(found, ifNew(asItIs), smaller);
  for (let at = best.length - 1; at > 0; at--) {
    const fewer = joined(best, at);
    best = (fewer && asItIs(fewer)) ?? best;
  }
  best = shrinkSteps(best, ifNew(somehow), smaller);

  lastLife = runner.lives + MAX_LIVES;
  for (let at = 0; at < best.length; at++) best = withOtherCrash(best, at) ?? best;
  return best;
}

function firstOf<Item, Result>(items: readonly Item[], result: (item: Item) => Result | undefined) {
  for (const item of items) {
    const found = result(item);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * The fewer changes a crash harms, the more clearly it shows which one was needed. The earlier it
 * comes, the closer it is to the guilty step.
 */
function mildestFirst(moments: readonly CrashPoint[]): Crash[] {
  const crashes = moments.flatMap(({ outcomes: { all, untorn }, directory, back }) => {
    // An odd stride meets all kinds of tears, which come in sixes.
    const stride = 6 * Math.floor((all.length - untorn) / TEARS / 6) + 5;
    return all.flatMap((policy, outcome) => {
      if (outcome >= untorn && outcome % stride !== 0) return [];
      const harm = lossesOf(directory, policy).length + (outcome >= untorn ? 0.5 : 0);
      return [{ harm, crash: { type: "crash", moment: back, outcome } as const }];
    });
  });
  return crashes.sort((a, b) => a.harm - b.harm).map(({ crash }) => crash);
}

/** Makes one batch of the append at this place and the one before it. */
function joined(steps: readonly Step[], at: number): Step[] | undefined {
  const [first, second] = [steps[at - 1], steps[at]];
  if (first?.type !== "append" || second?.type !== "append") return undefined;
  return steps.toSpliced(at - 1, 2, { ...first, records: [...first.records, ...second.records] });
}

function smaller(step: Step): Step[] {
  if ("offset" in step && step.offset > 0) {
    return [step.offset >> 1, step.offset - 1].map((offset) => ({ ...step, offset }));
  }
  if (step.type !== "append" || step.records.length === 1) return [];
  return step.records.map((_, at) => ({ ...step, records: step.records.toSpliced(-1 - at, 1) }));
}
