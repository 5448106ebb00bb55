import type { Lab } from "./lab.ts";
import { COMMIT } from "./small/commit.ts";
import { LOOKUP } from "./small/lookup.ts";
import { MATCHING } from "./small/matching.ts";
import { RECOVERY } from "./small/recovery.ts";
import { TRUNCATION } from "./small/truncation.ts";
import { VOTE } from "./small/vote.ts";

/** In the order of the course. */
export const SMALL_LABS: readonly Lab[] = [VOTE, MATCHING, COMMIT, LOOKUP, RECOVERY, TRUNCATION];

export function findLab(name: string): Lab | undefined {
  return SMALL_LABS.find((lab) => lab.name === name);
}
