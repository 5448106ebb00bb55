/** A failed check. */
export interface Finding {
  /** Id and name of the check. */
  readonly check: string;
  readonly name: string;
  readonly message: string;
}

/** The simulation threw or its process died, so no check could run. */
export function failedRun(message: string): Finding {
  return { check: "the run itself", name: "the run itself", message };
}

/** The result of one seed. */
export interface SeedReport {
  readonly seed: number;
  /** CPU time of its process until now. */
  readonly cpuSeconds: number;
  /** Empty if every check passed. */
  readonly found: readonly Finding[];
}
