import { crc32 } from "node:zlib";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { grants } from "../../common/rights.ts";
import type { NodeMetrics } from "../../replica/observers/metrics/metrics.ts";
import { compacts, type LogSettings } from "../../statemachine/settings.ts";
import {
  isStateVersion,
  NEEDS_HEADER,
  needsOfBatch,
  stateHeadersIn,
} from "../../wire/records/state-pieces.ts";

/**
 * What a node knows about the state that an embedding program builds from the log
 * (docs/guide/state-machine.md). The program's side updates these fields. The node deletes no
 * record that the state needs.
 */
export interface EmbeddedState {
  /** The newest complete state snapshot in the log covers the records before this offset. */
  savedTo: number;
  /** True if records that the state needs are deleted and no state snapshot covers them. */
  isLost: boolean;
  /** The `stateVersion` of this node's machine. Default 1. */
  readonly version?: number;
  /** The size of the newest state snapshot. The pin of a larger state may keep more records. */
  savedBytes?: number;
  /** The state includes the records before this offset. The node derives the lag from it. */
  appliedTo?: number;
  /**
   * The pin. This node keeps its segments from this offset on for `ReadApi.readPinned`, even after
   * a trim, unless they take too much room.
   */
  pinnedFrom?: number | undefined;
  /** Says what the state waits for, as in "apply has not returned for offset 7". */
  whyBehind?: () => string | undefined;
  /** Why the state applies nothing until its program is replaced. */
  whyPaused?: string | undefined;
  /** True while this node saves the state. A change of leader would waste that work. */
  isSaving?: boolean;
  /** Why this node could not save the state. It is cleared when any node has saved it. */
  saveFailure?: string | undefined;
  /** The newest comparison of digests, also if they were equal. */
  comparison?: DigestComparison | undefined;
  /**
   * Saves the state on this node, which is the leader. Resolves after the trim.
   * @throws LogError
   */
  save?: () => Promise<SavedState>;
  /** Writes a warning to the node's output. The node sets this field when it starts. */
  warn?: (message: string) => void;
}

/** A state snapshot in the log. */
export interface SavedState {
  /** The snapshot covers the records before this offset. */
  readonly offset: number;
  readonly bytes: number;
}

/** The digest of this node's state, and the one that a snapshot of the same offset carries. */
export interface DigestComparison {
  readonly offset: number;
  /** Undefined if the node knows only that its digest differed before it restarted. */
  readonly digest: string | undefined;
  readonly savedDigest: string;
  /** The node that saved the snapshot. That node compares with itself. */
  readonly savedBy: string;
  /** True if this node's state was just restored from that snapshot. */
  readonly isRestored: boolean;
}

/** Why a requested snapshot has freed nothing yet. */
export const STILL_SAVING = {
  reason: "saving state",
  explanation:
    "the leader is still saving the program's state, and trims the log afterwards; " +
    "`balsa check` shows if that fails",
} as const;

const KEEPS_ALL = {
  cleanupPolicy: "delete",
  retentionBytes: undefined,
  retentionMs: undefined,
} as const;

/** Whether these settings delete records that nobody has trimmed. */
export function deletesRecords(settings: Partial<LogSettings>): boolean {
  const { cleanupPolicy = "delete", retentionBytes, retentionMs } = settings;
  return cleanupPolicy !== "delete" || retentionBytes !== undefined || retentionMs !== undefined;
}

/**
 * Turns off retention and compaction. The log may have such settings from before a program built
 * its state from it.
 */
export function withoutDeletion(settings: LogSettings): LogSettings {
  return { ...settings, ...KEEPS_ALL };
}

/** Returns an error if a log with an embedded state must not get these settings. */
export function settingsRefusal(changes: Partial<LogSettings>): LogError | undefined {
  if (!deletesRecords(changes)) return undefined;
  return new LogError(
    "INVALID_ARGUMENT",
    "retention and compaction delete records of the state that a program builds from this log",
    { hint: "leave retention.* and cleanup.policy as they are: snapshots keep the log short" },
  );
}

/** Returns an error if a client's batch could pass for a state snapshot, or pause the state. */
export function batchRefusal(
  state: EmbeddedState,
  batch: Uint8Array,
  rights: readonly string[],
): LogError | undefined {
  const [header] = stateHeadersIn(batch);
  if (header === undefined) return versionRefusal(state, needsOfBatch(batch), rights);
  return new LogError(
    "INVALID_ARGUMENT",
    `the header ${JSON.stringify(header.name)} is reserved in the default log, where it marks ` +
      "the saved state of a program",
    { hint: "leave such records out, or append them to a named log" },
  );
}

/**
 * During an upgrade, a follower's program may have a higher version than the leader's. So a caller
 * with the rights of such a program may pause the leader, but one that can only append may not.
 */
function versionRefusal(
  { version = 1 }: EmbeddedState,
  needed: number,
  rights: readonly string[],
): LogError | undefined {
  if (needed <= version) return undefined;
  if (!isStateVersion(needed)) {
    return new LogError(
      "INVALID_ARGUMENT",
      `the header ${NEEDS_HEADER} is too large for a version`,
      {
        hint: "give the stateVersion of the program that understands the record",
      },
    );
  }

  if (grants(rights, "read", DEFAULT_LOG_NAME)) return undefined;
  return new LogError(
    "INVALID_ARGUMENT",
    `the header ${NEEDS_HEADER} is ${needed}, but the leader's stateVersion is ${version}`,
    { hint: "upgrade the program first; a caller also needs the right read to pause older ones" },
  );
}

/** Returns an error if taking a snapshot would compact records that the state needs. */
export function snapshotRefusal(settings: LogSettings): LogError | undefined {
  if (!compacts(settings)) return undefined;
  return new LogError(
    "INVALID_ARGUMENT",
    "a snapshot would compact records of the state that a program builds from this log",
    { hint: "first run `balsa config set cleanup.policy=delete`" },
  );
}

/** Returns an error if trimming to `logStartOffset` would delete records that the state needs. */
export function trimRefusal(
  { savedTo }: EmbeddedState,
  logStartOffset: number,
): LogError | undefined {
  if (logStartOffset <= savedTo) return undefined;
  return new LogError(
    "INVALID_ARGUMENT",
    `a program builds its state from this log, and needs the records from offset ${savedTo} on`,
    { hint: "it trims the log whenever it has saved the state: lower its snapshotEveryBytes" },
  );
}

interface StateOfReplica {
  readonly settings: { current(): LogSettings | undefined };
  readonly stateLag?: StateLag | undefined;
}

/** How far the state is behind the records that this node knows to be committed. */
export interface StateLag {
  readonly lagRecords: number;
  readonly lagMs: number;
}

/** Adds the gauges that `balsa check` needs for the embedded state. */
export function addEmbeddedGauges(
  metrics: NodeMetrics,
  state: EmbeddedState,
  replica: () => StateOfReplica | undefined,
): void {
  // A restore that differs from its snapshot says nothing about which node is the odd one.
  const compared = (): DigestComparison | undefined =>
    state.comparison?.isRestored === false && state.comparison.digest !== undefined
      ? state.comparison
      : undefined;

  metrics.gauge(
    "balsa_embedded_state_lost",
    "1 if the state of this node's program cannot be rebuilt from the log.",
    () => Number(state.isLost),
  );
  metrics.gauge(
    "balsa_embedded_state_endangered",
    "1 if the log's settings ask for retention or compaction, which would destroy the state.",
    () => Number(deletesRecords(replica()?.settings.current() ?? {})),
  );
  metrics.gauge(
    "balsa_embedded_state_lag_records",
    "Committed records that the state has not applied.",
    () => replica()?.stateLag?.lagRecords ?? 0,
  );
  metrics.gauge(
    "balsa_embedded_state_lag_seconds",
    "How long the oldest of the unapplied records has waited on this node.",
    () => (replica()?.stateLag?.lagMs ?? 0) / 1000,
  );
  metrics.gauge(
    "balsa_embedded_state_saved_offset",
    "The newest saved state covers the records before this offset.",
    () => state.savedTo,
  );
  metrics.gauge(
    "balsa_embedded_state_digest_offset",
    "The offset at which the state's digest was last compared, or -1.",
    () => compared()?.offset ?? -1,
  );
  metrics.gauge("balsa_embedded_state_digest", "A checksum of the digest at that offset.", () =>
    crc32(compared()?.digest ?? ""),
  );
}
