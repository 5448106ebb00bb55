import type { Lab } from "./lab.ts";
import { COMMIT } from "./labs/commit.ts";
import { LOOKUP } from "./labs/lookup.ts";
import { MATCHING } from "./labs/matching.ts";
import { RECOVERY } from "./labs/recovery.ts";
import { TRUNCATION } from "./labs/truncation.ts";
import { VOTE } from "./labs/vote.ts";

/** In the order of the course. */
export const ALL_LABS: readonly Lab[] = [VOTE, MATCHING, COMMIT, LOOKUP, RECOVERY, TRUNCATION];

export function findLab(name: string): Lab | undefined {
  return ALL_LABS.find((lab) => lab.name === name);
}
