import type { NodeId } from "./brand.ts";
import type { TraceFacts } from "./trace.ts";

/**
 * The moments in a node at which a test can inject a fault. docs/reference/failpoints.md says what
 * is true at each.
 */
export const MOMENT_NAMES = [
  "append.stamped",
  "append.synced",
  "append.committed",
  "vote.saved",
  "election.won",
  "segment.rolled",
  "snapshot.saved",
  "truncation.halfway",
  "snapshot.halfway",
  "job.dealt",
] as const;

export type MomentName = (typeof MOMENT_NAMES)[number];

/** One occurrence of a moment. */
export interface Moment {
  readonly name: MomentName;
  readonly node: NodeId;
  /** The name of the log. */
  readonly log: string;
  readonly facts: TraceFacts;
}

/** What a failpoint does to the node. `disconnect` ends the node's connections to its clients. */
export const FAILPOINT_ACTIONS = ["kill", "pause", "disconnect"] as const;

export type FailpointAction = (typeof FAILPOINT_ACTIONS)[number];
