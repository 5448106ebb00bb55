/** More calls than the cluster can serve: many at once, or those of callers who try again. */
export type Excess = "burst" | "retries";

/** What happened to a steady load before and after one trigger. */
export interface OverloadRecord {
  readonly logs: number;
  /** The time from which the processors were limited. */
  readonly limitedMs: number;
  readonly triggerMs: number;
  /** The end of the trigger. Undefined if it did not end. */
  readonly calmMs: number | undefined;
  readonly calls: readonly LoadCall[];
  /** The elections won since the trigger. It is set only if all nodes were paused together. */
  readonly electionsAfterPause: number | undefined;
}

export interface LoadCall {
  readonly dueMs: number;
  /** Undefined unless the call has succeeded. */
  servedMs?: number;
}
