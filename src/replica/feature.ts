import type { LogError } from "../common/errors.ts";
import type { FrameBlock } from "../common/frame.ts";
import type { Problem } from "../common/problems.ts";
import type { UnfitCause } from "../raft/index.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { CheckedBatch } from "./appends/append-api.ts";
import { type KeyLookup, NO_KEYS } from "./appends/key-lookup.ts";
import type { Cipher } from "./cipher.ts";
import type { Cleaner, RetentionPolicy } from "./truncation/retention-policy.ts";

/**
 * Something that a log can turn on, such as queues or encryption. A replica knows its features only
 * by this interface, and calls them in the order of their list. Write `implements Feature`, so
 * that the compiler checks the members. All are optional, so a misspelled one is never called.
 */
export interface Feature {
  // What has happened to the log.

  /** The state was loaded from a checkpoint: at the start, or from a snapshot of the leader. */
  stateLoaded?(): void;
  /** This leader has appended proposed entries, which are not committed yet. */
  appended?(frames: FrameBlock): void;
  /**
   * Entries that change the state were applied and acknowledged. To hear of plain records too, set
   * `waitsForRecords`, which is read after each change of the state.
   */
  applied?(): void;
  readonly waitsForRecords?: boolean;
  /** Follows `applied` if the entries have changed more than the records. */
  stateChanged?(): void;
  /** @param led whether this node was the leader before this change of role, term or leader */
  leaderChanged?(led: boolean): void;
  /** This leader's correction of the log's clock was applied. */
  timeJumped?(): void;
  /** Waiting calls must reject with `error`. */
  stop?(error: LogError): void;
  /** Follows `stop`, and resolves when the feature's files are closed. */
  close?(): Promise<void>;

  // Periodic work.

  /** Starts background work. It is also called after a segment was sealed, or the log trimmed. */
  wake?(): void;
  /** On the leader, appends the control entries that are due. */
  orderDueEntries?(): void;
  /** Called in each periodic check. Returns true if the next must come in a second, not in ten. */
  check?(): boolean;

  // Reports.

  problems?(): readonly Problem[];
  /** Returns why another node would be a better leader. It is called once in each check. */
  unfitCauses?(): readonly UnfitCause[];
  /** True if this node should keep leading although it is short of CPU time. */
  readonly keepsLeader?: boolean;

  // Decisions. A replica uses only the first `lackOfRoom`, `cipher` and `keys` in its list.

  /**
   * @param decides false if the leader will check them too, whose state may be newer
   * @throws LogError if the log must not get these settings
   */
  checkSettings?(changes: Partial<LogSettings>, decides: boolean): void;
  /**
   * Returns an error if the log must not get this batch, whichever port it has come through. The
   * leader asks in the order of the log, and has applied all entries of earlier leaders by then.
   */
  checkAppend?(batch: CheckedBatch): LogError | undefined;
  /**
   * Returns an error while this leader must store no records, to leave the disk to other logs.
   * @param rights those of the caller who gets the error, which decide what it may name
   */
  lackOfRoom?(rights?: readonly string[]): LogError | undefined;
  readonly retention?: RetentionPolicy;
  readonly cleaner?: Cleaner;
  readonly cipher?: Cipher;
  readonly keys?: KeyLookup;
}

/** The features of one replica. They are built on top of its parts, and so are added last. */
export class Features {
  all: readonly Feature[] = [];
  retention: readonly RetentionPolicy[] = [];
  cleaners: readonly Cleaner[] = [];
  cipher: Cipher | undefined;
  keys: KeyLookup = NO_KEYS;
  #appendCheckers: readonly Feature[] = [];
  #roomChecker: Feature | undefined;

  /** Must be called before the replica starts. */
  use(features: readonly Feature[]): void {
    this.all = features;
    this.retention = features.flatMap(({ retention }) => retention ?? []);
    this.cleaners = features.flatMap(({ cleaner }) => cleaner ?? []);
    this.cipher = features.find(({ cipher }) => cipher)?.cipher;
    this.keys = features.find(({ keys }) => keys)?.keys ?? NO_KEYS;
    this.#appendCheckers = features.filter((feature) => feature.checkAppend !== undefined);
    this.#roomChecker = features.find((feature) => feature.lackOfRoom !== undefined);
  }

  lackOfRoom(rights?: readonly string[]): LogError | undefined {
    return this.#roomChecker?.lackOfRoom?.(rights);
  }

  checkAppend(batch: CheckedBatch): LogError | undefined {
    for (const feature of this.#appendCheckers) {
      const refusal = feature.checkAppend?.(batch);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }
}
