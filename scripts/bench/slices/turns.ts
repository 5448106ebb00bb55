import type { Contestant, Slice } from "./contestant.ts";

export const SLICE_SECONDS = 2;
/** The load runs this long before the first measurement, so that the JIT compilers warm up. */
const WARM_UP_SECONDS = 5;
/** Unmeasured load runs this long before each slice, so that no slice measures an idle cluster. */
const LEAD_IN_SECONDS = 0.5;

/** The lengths of the first unmeasured load and of each slice, in seconds. */
export interface Lengths {
  readonly warmUp: number;
  readonly slice: number;
}

const USUAL_LENGTHS: Lengths = { warmUp: WARM_UP_SECONDS, slice: SLICE_SECONDS };

type Start = () => Promise<Contestant>;

/**
 * Lets the contestants take turns, and returns the slices of each. The slices with the same number
 * follow each other within seconds, so a machine that changes its speed hardly changes their ratio.
 * The order alternates. If `isCold`, each slice has a new cluster, and no load comes before it.
 */
export async function takeTurns(
  starts: readonly Start[],
  { slices, isCold }: { readonly slices: number; readonly isCold: boolean },
  { warmUp, slice }: Lengths = USUAL_LENGTHS,
): Promise<readonly (readonly Slice[])[]> {
  const measured = starts.map((): Slice[] => []);
  const inOrder = (turn: number): readonly number[] =>
    turn % 2 === 0 ? [...starts.keys()] : [...starts.keys()].toReversed();
  const runTurn = async (contestants: readonly Contestant[], turn: number): Promise<void> => {
    for (const at of inOrder(turn)) {
      const contestant = contestants[at];
      if (contestant === undefined) continue;
      if (!isCold) await contestant.run(turn === 0 ? warmUp : LEAD_IN_SECONDS);
      measured[at]?.push(await contestant.run(slice));
    }
  };
  const turns = Array.from({ length: slices }, (_, turn) => turn);
  for (const onSameClusters of isCold ? turns.map((turn) => [turn]) : [turns]) {
    await withContestants(starts, async (contestants) => {
      for (const turn of onSameClusters) await runTurn(contestants, turn);
    });
  }
  return measured;
}

/** Starts all contestants at once, and removes them afterwards, also if one does not start. */
async function withContestants(
  starts: readonly Start[],
  use: (contestants: readonly Contestant[]) => Promise<void>,
): Promise<void> {
  const starting = starts.map((start) => start());
  try {
    await use(await Promise.all(starting));
  } finally {
    for (const started of await Promise.allSettled(starting)) {
      if (started.status === "fulfilled") await started.value.remove();
    }
  }
}
