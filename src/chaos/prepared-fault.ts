import type { NodeId } from "../common/brand.ts";
import type { Fault } from "../sim/observations/history.ts";

/** A fault that is ready to begin. */
export interface PreparedFault {
  /** Nodes on which no other fault may act meanwhile. */
  readonly nodes: readonly NodeId[];
  /** What the checkers need to know of it, besides its times. */
  readonly facts: Omit<Fault, "kind" | "atMs" | "untilMs">;
  readonly begin: () => Promise<void>;
  readonly end: () => Promise<void>;
}
