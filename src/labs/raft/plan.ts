/** The parts of the lab, in the order in which a student writes them. */
export const PARTS = ["elections", "replication", "persistence", "snapshots"] as const;

export type Part = (typeof PARTS)[number];

/** Whether `part` builds on `earlier`, or is the same part. */
export function includes(part: Part, earlier: Part): boolean {
  return PARTS.indexOf(part) >= PARTS.indexOf(earlier);
}

/**
 * One step of a test run. A correct solution passes every sequence of steps, because a step that
 * demands progress first heals the faults in its way. So any step may be dropped to shorten a
 * failing run.
 */
export type Step =
  | { readonly type: "wait"; readonly ms: number }
  /** Fires the node's timer early. */
  | { readonly type: "timeout"; readonly node: string }
  /** Helps the node to win an election. The step ends when the node leads, or after a few tries. */
  | { readonly type: "elect"; readonly node: string }
  /** Waits for a limited time until the node's commit index rises. */
  | { readonly type: "awaitCommit"; readonly node: string }
  /** Gives commands to `node`, or, if it is absent, to every node that claims to lead. */
  | { readonly type: "propose"; readonly count: number; readonly node?: string }
  | { readonly type: "partition"; readonly side: readonly string[] }
  | { readonly type: "isolateLeader" }
  | { readonly type: "unreliable" }
  | { readonly type: "hold"; readonly node: string }
  | { readonly type: "release" }
  | { readonly type: "crash"; readonly node: string }
  /** Starts the node. A running node crashes first. */
  | { readonly type: "restart"; readonly node: string }
  /**
   * Makes the node crash in the middle of a call, just after it has sent a message of this type.
   */
  | { readonly type: "crashAfter"; readonly node: string; readonly message: string }
  /** Demands that the nodes `among`, by default all, elect a leader and apply a new command. */
  | { readonly type: "expectProgress"; readonly among?: readonly string[] }
  | { readonly type: "expectQuiet" }
  | { readonly type: "expectFewCopies" }
  | { readonly type: "expectSmallDisks" };

export interface Script {
  readonly size: number;
  /** A state machine makes a snapshot when it has applied this many entries since the last one. */
  readonly snapshotEvery?: number | undefined;
  readonly steps: readonly Step[];
}

/** Everything that determines a run, apart from the student's code. */
export interface Plan extends Script {
  readonly part: Part;
  readonly seed: number;
}

export function nodeNames(size: number): string[] {
  return Array.from({ length: size }, (_, at) => `n${at + 1}`);
}

// These shorthands build the steps of the scripts in `scenarios.ts` and `random-script.ts`.

export const wait = (ms: number): Step => ({ type: "wait", ms });
export const timeout = (node: string): Step => ({ type: "timeout", node });
export const elect = (node: string): Step => ({ type: "elect", node });
export const awaitCommit = (node: string): Step => ({ type: "awaitCommit", node });
export const propose = (node: string, count = 1): Step => ({ type: "propose", node, count });
export const partition = (...side: string[]): Step => ({ type: "partition", side });
export const hold = (node: string): Step => ({ type: "hold", node });
export const restart = (node: string): Step => ({ type: "restart", node });
export const progressOf = (...among: string[]): Step => ({ type: "expectProgress", among });

export function crashAfter(node: string, message: string): Step {
  return { type: "crashAfter", node, message };
}

export const HEAL: Step = partition();
export const RELEASE: Step = { type: "release" };
export const PROGRESS: Step = { type: "expectProgress" };
