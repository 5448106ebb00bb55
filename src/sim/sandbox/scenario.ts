/** What a person can do in a sandbox. */
export const SANDBOX_VERBS = [
  "append",
  "kill",
  "power-loss",
  "start",
  "pause",
  "resume",
  "isolate",
  "cut",
  "reconnect",
  "slow-disk",
  "fast-disk",
  "flip-bit",
  "tear-write",
  "delete-index",
  "time-out",
  "drop",
  "add",
  "remove",
  "find",
  "set",
  "consume",
] as const;
export type SandboxVerb = (typeof SANDBOX_VERBS)[number];

/** How the client and the log differ from the usual ones, where a client appends all the time. */
export const VARIANTS = [
  // The log keeps all its records, so a node that is away for long needs no snapshot.
  "kept",
  // Nobody appends but the person.
  "quiet",
  // As `quiet`, but each record has a key, and the log keeps the newest record of each key.
  "compact",
  // The client finds out what became of each append, and sends it again if it is not in the log.
  "retry",
  // As `quiet`, but the log begins with several segments of batches, and keeps them.
  "batches",
  // As `batches`, and the nodes verify their sealed segments all the time.
  "scrubbed",
  "compressed",
  // Old segments move to the remote storage.
  "remote",
  "encrypted",
  // The network loses the entries that the second and the third leader create.
  "figure8",
] as const;
export type Variant = (typeof VARIANTS)[number];

/** The group for which `consume` reads. */
export const GROUP = "billing";

/** Names one of the messages to a node, for `drop`. */
export function messageName(message: { from: string; type: string; sentMs: number }): string {
  return `${message.from}:${message.type}:${Math.round(message.sentMs * 1000)}`;
}

/** One thing that is done at a moment. The same actions always give the same run. */
export interface SandboxAction {
  /** Simulated time. */
  readonly atMs: number;
  readonly verb: SandboxVerb;
  /** Absent: it concerns all nodes. `leader`: whoever leads then. */
  readonly node?: string | undefined;
  /** Of `cut`: the link from `node` to this one is cut, and not the way back. */
  readonly to?: string | undefined;
  /**
   * Of `find`: an offset, or `@` and a time. Of `set`: `segmentBytes:900`. Of `drop`: the name of
   * a message to `node`; absent: the next one with entries.
   */
  readonly value?: string | undefined;
}

export interface Scenario {
  readonly seed: number;
  /** 3 or 5. */
  readonly nodes: number;
  readonly actions: readonly SandboxAction[];
  readonly variant?: Variant | undefined;
}
