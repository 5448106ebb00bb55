import { setImmediate as nextTurn } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { Rig } from "./rig.ts";

/** One pass through a loop; `round` counts from 0. */
export type Round = (round: number) => Promise<unknown>;

/** Something that a program or a node repeats for as long as it runs. */
export interface Loop {
  readonly name: string;
  start(rig: Rig): Promise<Round>;
}

export interface Verdict {
  /** The size of the live heap after each quarter of the rounds. */
  readonly heapBytes: readonly number[];
  /** The growth in the second half of the rounds. In the first half, caches still fill. */
  readonly bytesPerRound: number;
  readonly isFlat: boolean;
}

/** This is more than a heap varies by itself: about ten bytes for each of 200 000 rounds. */
export const MAX_GROWTH_BYTES = 1 << 20;

/** Runs `loop`. Its clients and its node are in this process, so one heap shows both sides. */
export async function soak(loop: Loop, rounds: number): Promise<Verdict> {
  await using rig = new Rig();
  const run = await loop.start(rig);
  const heapBytes: number[] = [];
  let round = 0;
  for (const quarter of [1, 2, 3, 4]) {
    while (round < (rounds * quarter) / 4) await run(round++);
    heapBytes.push(await liveBytes());
  }
  const [, half = 0, , end = 0] = heapBytes;
  const growth = end - half;
  return { heapBytes, bytesPerRound: growth / (rounds / 2), isFlat: growth <= MAX_GROWTH_BYTES };
}

/** Returns the size of the live heap without compiled code, whose size varies. */
async function liveBytes(): Promise<number> {
  const { gc } = globalThis;
  if (gc === undefined) throw new Error("the soak needs `node --expose-gc`");
  // Finalizers run between two collections, and release more.
  for (let i = 0; i < 3; i++) {
    await nextTurn();
    gc();
  }
  return getHeapSpaceStatistics()
    .filter((space) => !space.space_name.startsWith("code"))
    .reduce((sum, space) => sum + space.space_used_size, 0);
}
