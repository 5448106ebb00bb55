import fc from "fast-check";
import { SEED } from "./seed.ts";

/** Without a limit, shrinking a failed schedule takes many minutes. */
export const MAX_SHRINK_RUNS = 1_000;

/** Limits shrinking by runs, not by time, so that every machine finds the same counterexample. */
const boundedShrinking: fc.Plugin<unknown> = () => {
  let runsLeft = Number.POSITIVE_INFINITY;
  const note = <Result>(outcome: Result): Result => {
    const failed = outcome !== null && !fc.PreconditionFailure.isFailure(outcome);
    if (failed) runsLeft = Math.min(runsLeft, MAX_SHRINK_RUNS);
    return outcome;
  };

  return {
    decorateRun: (run) => (value) => {
      if (runsLeft-- === 0) return new fc.PreconditionFailure(true);
      const outcome = run(value);
      return outcome instanceof Promise ? outcome.then(note) : note(outcome);
    },
  };
};

fc.configureGlobal({ seed: SEED });
fc.installGlobalPlugin(boundedShrinking);
