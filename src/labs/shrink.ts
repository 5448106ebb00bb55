/**
 * Drops and simplifies the steps of a failed run for as long as it still fails.
 * @param failing returns the steps to go on with if these still fail. It may have adjusted them.
 * @param simpler returns the steps that may take the place of one
 */
export function shrinkSteps<Step>(
  steps: readonly Step[],
  failing: (steps: readonly Step[]) => readonly Step[] | undefined,
  simpler: (step: Step) => readonly Step[],
): readonly Step[] {
  let best = steps;
  const adopts = (fewer: readonly Step[]): boolean => {
    const found = failing(fewer);
    best = found ?? best;
    return found !== undefined;
  };

  for (let before: readonly Step[] | undefined; before !== best;) {
    before = best;
    for (let count = best.length >> 1; count > 0; count >>= 1) {
      for (let at = best.length - count; at >= 0; at -= count) adopts(best.toSpliced(at, count));
    }
    for (let at = 0; at < best.length; at++) {
      simpler(best[at] as Step).some((step) => adopts(best.with(at, step)));
    }
  }

  return best;
}
