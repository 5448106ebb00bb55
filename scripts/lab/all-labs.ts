import type { Lab } from "./lab.ts";
import { COMMIT } from "./labs/commit.ts";
import { LOOKUP } from "./labs/lookup.ts";
import { MATCHING } from "./labs/matching.ts";
import { RECOVERY } from "./labs/recovery.ts";
import { TRUNCATION } from "./labs/truncation.ts";
import { VOTE } from "./labs/vote.ts";
import type { LabInParts } from "./parts.ts";
import { WHOLE_RAFT } from "./raft/lab.ts";

/** In the order of the course. */
export const ALL_LABS: readonly Lab[] = [VOTE, MATCHING, COMMIT, LOOKUP, RECOVERY, TRUNCATION];

/** These replace no file of Balsa. Each has its own judge, in the folder with its name. */
export const WHOLE_LABS: readonly LabInParts[] = [WHOLE_RAFT];

export function findLab(name: string): Lab | undefined {
  return ALL_LABS.find((lab) => lab.name === name);
}
