import { DEFAULT_LOG_NAME } from "./log-id.ts";
import type { Moment } from "./moments.ts";
import type { TraceEvent, TraceFacts } from "./trace.ts";

/** The file in which a test cluster stores its run. `balsa view` looks for it in a directory. */
export const TEST_RECORDING_FILE = "replay.ndjson";

/** The first line of the recording of a test. Each other line is a `RunEvent`, oldest first. */
export interface TestRecordingHead {
  readonly balsaTest: 1;
  readonly seed: number;
  readonly nodes: readonly string[];
  /** The start of the run, in milliseconds since 1970. Undefined if the time is simulated. */
  readonly originMs?: number | undefined;
  readonly endMs: number;
}

/**
 * A trace event or a moment of a node, or an event of the test. The events of the test are:
 * - `test.fault`, `test.step`, `test.failpoint` and `test.failure`. Their fact `text` follows the
 *   name of the node, or is a whole sentence if there is no node. The fact `process` is the new
 *   state of the node's process, and `isWiped` says that its disk is empty now. With the fact
 *   `isMinor`, only the page shows the event.
 * - `test.links`, whose fact `cut` lists the links that are cut from now on, as in `n1>n2 n2>n1`.
 */
export interface RunEvent {
  /** Milliseconds since the start of the run. */
  readonly timeMs: number;
  readonly event: string;
  readonly node?: string | undefined;
  /** Undefined if the event concerns the default log, or no log. */
  readonly log?: string | undefined;
  readonly term?: number | undefined;
  readonly facts: TraceFacts;
}

export function runEventOf({ time, event, node, log, term, facts }: TraceEvent): RunEvent {
  return { timeMs: time, event, node, log, term, facts };
}

/** Returns the event for a moment, or undefined if a recording does not need it. */
export function eventOfMoment(
  { name, node, log, facts }: Moment,
  timeMs: number,
): RunEvent | undefined {
  const isJobAgain = name === "job.dealt" && Number(facts["attempt"]) > 1;
  if (!name.startsWith("append.") && !isJobAgain) return undefined;
  return { timeMs, event: name, node, log: log === DEFAULT_LOG_NAME ? undefined : log, facts };
}

export function isOfTest({ event }: { readonly event: string }): boolean {
  return event.startsWith("test.");
}
