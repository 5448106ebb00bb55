/**
 * Waits for concurrent calls until one has a decisive outcome or all have ended, so that a paused
 * node does not delay a command. Returns the outcomes so far, in the order of their arrival.
 */
export function outcomesUntil<T>(
  calls: readonly Promise<T>[],
  isDecisive: (outcome: PromiseSettledResult<T>) => boolean,
): Promise<readonly PromiseSettledResult<T>[]> {
  return new Promise((resolve) => {
    const outcomes: PromiseSettledResult<T>[] = [];
    const add = (outcome: PromiseSettledResult<T>): void => {
      outcomes.push(outcome);
      if (isDecisive(outcome) || outcomes.length === calls.length) resolve([...outcomes]);
    };

    for (const call of calls) {
      call.then(
        (value) => add({ status: "fulfilled", value }),
        (reason: unknown) => add({ status: "rejected", reason }),
      );
    }
  });
}
