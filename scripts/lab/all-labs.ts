import type { Assignment, Lab } from "./lab.ts";
import { COMMIT } from "./labs/commit.ts";
import { LOOKUP } from "./labs/lookup.ts";
import { MATCHING } from "./labs/matching.ts";
import { RECOVERY } from "./labs/recovery.ts";
import { TRUNCATION } from "./labs/truncation.ts";
import { VOTE } from "./labs/vote.ts";

/** In the order of the course. */
export const ALL_LABS: readonly Lab[] = [VOTE, MATCHING, COMMIT, LOOKUP, RECOVERY, TRUNCATION];

/**
 * The lab in which a student writes a whole Raft. It replaces no file of Balsa, and has its own
 * checker in the folder `raft`.
 */
export const WHOLE_RAFT: Assignment = {
  name: "raft",
  title: "Write a whole Raft: elections, replication, persistence and snapshots.",
};

export function findLab(name: string): Lab | undefined {
  return ALL_LABS.find((lab) => lab.name === name);
}
