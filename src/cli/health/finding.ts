import type { Level } from "../../common/scene/overview.ts";
import type { ClusterObservation } from "./observed.ts";

/**
 * A check returns a sentence if all is well, and otherwise findings. With none, it does not apply.
 */
export type Check = (cluster: ClusterObservation) => string | readonly Finding[];

export interface Finding {
  readonly level: Level;
  readonly what: string;
  /** What the operator should do. It is empty if all is well. */
  readonly fix: string;
  /** Findings of several logs with the same cause are shown as one. Default: `what`. */
  readonly cause?: string;
  /**
   * Set if the reported state may be intended. Such a finding does not change the exit code of
   * `balsa check`.
   */
  readonly advisory?: true;
}

export interface NamedFinding extends Omit<Finding, "cause"> {
  readonly name: string;
}

export function warning(what: string, fix: string): Finding {
  return { level: "warning", what, fix };
}

export function critical(what: string, fix: string): Finding {
  return { level: "critical", what, fix };
}

export function unknown(what: string): Finding {
  return { level: "unknown", what, fix: "" };
}

/** Whether the finding makes `balsa check` exit with the code for an unhealthy cluster. */
export function isFault({ advisory, level }: Finding): boolean {
  return level !== "ok" && advisory !== true;
}

export function findingText({ what, fix }: Finding): string {
  return fix === "" ? what : `${what}. To do: ${fix}`;
}
