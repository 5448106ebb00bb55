import { CALL_OPTIONS, type CallOptions } from "../connection/calls.ts";
import type { AppendAck } from "../producer/append-buffer.ts";
import { CONDITION_OPTIONS, type ConditionOptions } from "../producer/conditions.ts";
import { DELAY_OPTIONS, type DelayOptions } from "../producer/delays.ts";
import {
  type BatchesOptions,
  type From,
  FROM_NAMES,
  READ_OPTIONS,
  type ReadOptions,
} from "../reading/read-options.ts";
import type { AppendInput, Codec, LogRecord } from "../record.ts";
import type { Names } from "../usage-checks.ts";
import type { Processed } from "./active-period.ts";

export type AutoCommit = boolean | { readonly everyMs: number };

export interface GroupOptions<V = Uint8Array> extends ReadOptions<V> {
  /**
   * The name of the log that the group reads, by default the group's own log. The position and the
   * results stay in the group's own log. A group keeps the source that it was created with.
   */
  readonly source?: string | undefined;
  /** Where a new group begins. Default `start`. An existing group continues at its position. */
  readonly from?: From | undefined;
  /**
   * Commits the finished records, every second or at the given interval, and when the member stops.
   * `work` does so by default. A loop must choose, because its record counts as finished as soon as
   * it asks for the next one: give true only if the loop's body awaits all its work.
   */
  readonly autoCommit?: AutoCommit | undefined;
  /**
   * Another member takes over when the leader has not heard from this one for this long. Default
   * 3000.
   */
  readonly leaseMs?: number | undefined;
  /**
   * Stops `work` or the loop without an error. When the handlers or the loop's body have returned,
   * the member commits according to `autoCommit`, and lets another member take over.
   */
  readonly signal?: AbortSignal | undefined;
}

export const GROUP_OPTIONS: Names<GroupOptions> = {
  source: true,
  from: FROM_NAMES,
  ...READ_OPTIONS,
  autoCommit: { everyMs: true },
  leaseMs: true,
  signal: true,
};

export interface GroupAppendOptions<W> extends CallOptions, ConditionOptions, DelayOptions {
  /**
   * The records that the inputs were computed from, or the last of them. The group continues after
   * them.
   */
  readonly commit: Processed;
  /**
   * Encodes the inputs. By default, bytes are stored as they are, and the group's codec encodes
   * other values. A string is then refused, unless that codec stores it as plain text.
   */
  readonly codec?: Codec<W> | undefined;
}

export const GROUP_APPEND_OPTIONS: Names<GroupAppendOptions<unknown>> = {
  commit: "opaque",
  codec: "opaque",
  ...CONDITION_OPTIONS,
  ...DELAY_OPTIONS,
  ...CALL_OPTIONS,
};

export interface GroupWorkOptions {
  /**
   * How many handlers run at once, in all partitions together. Records with the same key stay in
   * order. With `position`, each partition has one handler at a time. Default 1.
   */
  readonly concurrency?: number | undefined;
  /** Stops the work. It takes no new records, and finishes those that it has begun. */
  readonly signal?: AbortSignal | undefined;
  /**
   * For a program that stores its position with its data. It is called whenever the member takes a
   * partition over, and returns what the program has stored, or nothing for the start.
   */
  readonly position?: ((partition: number) => MaybePosition | Promise<MaybePosition>) | undefined;
  /**
   * Called when the member's handlers for a partition have ended, and it stops reading it. Another
   * member takes over when this has returned, unless this member's lease was already over. The
   * handlers of other partitions go on meanwhile, unless `autoCommit` is false.
   */
  readonly onRevoked?: ((partition: number) => unknown) | undefined;
}

/** The position that a program has stored for one partition. */
export interface StoredPosition {
  /** The value that `group.logId` had when the offset was stored. */
  readonly logId: string;
  /** The offset of the next record. A string must consist of digits. */
  readonly offset: number | bigint | string;
}

type MaybePosition = StoredPosition | null | undefined;

export const GROUP_WORK_OPTIONS: Names<GroupWorkOptions> = {
  concurrency: true,
  signal: true,
  position: true,
  onRevoked: true,
};

/** How far a member has come in one of its partitions. */
export interface PartitionProgress {
  readonly partition: number;
  /** The offset after the last committed record. */
  readonly committed: number;
  /** The number of records from `committed` to the latest known end of the partition. */
  readonly lag: number;
}

/**
 * A member of a consumer group. The members share the partitions of a topic, and each partition has
 * one active member at a time. The log stores the position of the group. To loop over a member,
 * give `autoCommit`.
 */
export interface Group<V = Uint8Array> extends AsyncDisposable {
  /**
   * Runs `handler` for each record. A record is committed when its handler and those of all earlier
   * records have returned. In a group with a `source`, the handler may return an array of records,
   * which are appended to the group's log exactly once.
   *
   * Resolves when it has been stopped, and the member has committed and left.
   * @throws what a handler throws, whose record then comes again; LogError if it cannot continue
   */
  work(handler: (record: LogRecord<V>) => unknown, options?: GroupWorkOptions): Promise<void>;
  /** Works like {@link work}, with arrays of the records that have arrived so far. */
  workBatches(
    handler: (records: LogRecord<V>[]) => unknown,
    options?: GroupWorkOptions & BatchesOptions,
  ): Promise<void>;
  /**
   * Marks all records up to and including `upTo` as processed, so that no member receives them
   * again. By default, it commits all records that the loop has received.
   * @throws LogError PRODUCER_FENCED if another member has taken over
   */
  commit(upTo?: Processed<V>, options?: CallOptions): Promise<void>;
  /**
   * Atomically appends all inputs and commits the records, so that the results of a record are
   * written exactly once. Without inputs, it only commits. It throws the same errors as {@link
   * commit}, and the records are then delivered again, to this or another member. They are also
   * delivered again after a timeout or an abort, unless the loop's body repeats the append. The
   * records must be of one partition.
   */
  append<W = V | string | Uint8Array>(
    inputs: readonly (AppendInput<NoInfer<W>> | (NoInfer<W> & (string | Uint8Array)))[],
    options: GroupAppendOptions<W>,
  ): Promise<AppendAck[]>;
  /** Sets the position of the group; the loop continues there. An offset needs one partition. */
  seek(from: From, options?: CallOptions): Promise<void>;
  /**
   * Identifies the log or topic whose offsets the records have. It is another after a restore or a
   * rescue. Store it with a `position`. It is known before any handler or `position` is called.
   */
  readonly logId: string | undefined;
  /** The partitions that this member reads at the moment. */
  readonly partitions: readonly PartitionProgress[];
  /**
   * The offset after the last committed record. Undefined until this member is active, and for a
   * topic with several partitions.
   */
  readonly committed: number | undefined;
  /** The number of known records that are not committed, in all partitions of this member. */
  readonly lag: number;
  /** The number of offsets that this member skipped because of `onTrimmed: "skip-to-start"`. */
  readonly skipped: number;
  /**
   * A number that changes when the loop restarts at the committed position, because another member
   * was active, or an append or a seek timed out. The program should then drop its uncommitted
   * state, because those records are delivered again. It is 0 until this member is active.
   */
  readonly generation: number;
  /** Waits for the handlers, commits as `autoCommit` says, and lets another member take over. */
  close(): Promise<void>;
}

/** A member whose options have `autoCommit`, so that a loop can read it. */
export interface GroupConsumer<V = Uint8Array> extends Group<V>, AsyncIterable<LogRecord<V>> {
  /**
   * Yields the records in arrays, each with the records that have arrived so far. One `append` for
   * each array is far faster than one for each record. An array is finished when the loop asks for
   * the next one.
   */
  batches(options?: BatchesOptions): AsyncIterable<LogRecord<V>[]>;
}
