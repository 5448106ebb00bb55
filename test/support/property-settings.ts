import * as fc from "fast-check";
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
    decorateRun: (run) => (value, context) => {
      if (runsLeft-- === 0) return new fc.PreconditionFailure(true);
      const outcome = run(value, context);
      return outcome instanceof Promise ? outcome.then(note) : note(outcome);
    },
  };
};

/** Runs a property, and returns how that went instead of throwing. */
export async function detailsOf<Values>(
  property: fc.Property<Values>,
  parameters: fc.Parameters<Values>,
): Promise<fc.RunDetails<Values>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Values>>();
  const plugins = [() => ({ onAllRunsComplete: resolve })];
  await fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins });
  return promise;
}

fc.configureGlobal({ seed: SEED });
fc.installGlobalPlugin(boundedShrinking);
