import type { LogId } from "../../common/log-id.ts";
import { MAX_NAME_BYTES } from "../../statemachine/positions.ts";

export function isGroupName(name: string): boolean {
  return name !== "" && Buffer.byteLength(name) <= MAX_NAME_BYTES;
}

/** The position of a Kafka group in one log. */
export interface KafkaPosition {
  readonly source: LogId;
  /** The offset that the group reads next. */
  readonly next: number;
  /** Whether a restore or a rescue has lost records that the group had read. */
  readonly stopped: boolean;
  /** The metadata that the consumer has committed with the offset. Omitted if it is empty. */
  readonly metadata?: string;
  /** Set if there is metadata, but this node lacks the key to decrypt it. */
  readonly lacksKey?: true;
}

/** Why a commit has not moved a position: the position is stopped, or there is no room for it. */
export type CommitRefusal = "stopped" | "full" | "metadataFull";

export interface CommitOptions {
  /** The metadata to store with each offset. */
  readonly metadata?: ReadonlyMap<LogId, string>;
  /**
   * Checks that the commit is still valid, and throws if it is not. It is called only if the commit
   * had to wait for its topics to stop deleting the records at the new offsets.
   */
  readonly confirm?: () => void;
}

/** The serialized members of a Kafka group, from which the next coordinator continues. */
export interface Roster {
  /** Identifies this version of the member list. No later version has the same value. */
  readonly revision: string;
  text(): string;
}

/**
 * The positions of Kafka's consumer groups, which the default log stores. Only its leader
 * accepts these calls. They take effect in the order in which they are made, and each resolves only
 * when a majority has confirmed it and all earlier ones.
 */
export interface KafkaGroupsApi {
  /** Returns the positions of one group. */
  positions(group: string): Promise<readonly KafkaPosition[]>;
  /**
   * Returns the partitions that were added to a topic when the group had already committed in it.
   * Until the group commits in such a partition, its position there is 0.
   */
  addedPartitions(group: string): ReadonlySet<LogId>;
  /** Returns the positions of all groups without their metadata, by the name of the group. */
  all(): Promise<ReadonlyMap<string, readonly KafkaPosition[]>>;
  /**
   * Sets a group's committed offset in each given log, forward or backward. Undefined deletes the
   * committed offset. If the group's members have changed, the new list is stored first.
   */
  commit(
    group: string,
    offsets: ReadonlyMap<LogId, number | undefined>,
    options?: CommitOptions,
  ): Promise<ReadonlyMap<LogId, CommitRefusal>>;
  /**
   * Returns a function that tells whether the group may commit an offset in the log `source`
   * without exceeding the limit on stored offsets. The function remembers the logs that it has
   * allowed, and counts them against that limit.
   */
  roomFor(group: string): (source: LogId) => boolean;
  /**
   * Stores the group's current members in the log, if they have changed. A later coordinator begins
   * with the stored members.
   */
  storeMembers(group: string): Promise<void>;
  /** Returns the stored members of all groups, with which a new coordinator begins. */
  rosters(): readonly Roster[];
  /** Sets a position, also a stopped one. The group's members have to join again. */
  seek(group: string, source: LogId, next: number): Promise<void>;
  /**
   * Deletes all positions of a group. Its members have to join again.
   * @throws LogError INVALID_ARGUMENT if the group has no position
   */
  forget(group: string): Promise<void>;
  /**
   * Deletes the positions in deleted logs, and those that have expired.
   * @param active the groups that have members, which count as used
   * @param byAge false if unused groups may still come back, so that they must be kept
   */
  expire(active: readonly string[], byAge?: boolean): Promise<void>;
  /** Sets the group coordinator, which tracks the members of all groups. Undefined removes it. */
  attach(coordinator: KafkaMemberships | undefined): void;
}

export interface KafkaMember {
  readonly name: string;
  /** The names of the topics to which the member subscribes. */
  readonly topics: readonly string[];
}

export interface KafkaAttendance {
  /** The monotonic time since which the group has had a consumer for the topic. */
  readonly sinceMs: number;
  /** How long its consumer has kept restarting or has been silent. It is 0 if all is well. */
  readonly troubledMs: number;
}

/** The topics for which Kafka groups have a consumer, or had one a moment ago. */
export interface KafkaSubscriptions {
  names(): Iterable<string>;
  topicsOf(group: string): Iterable<string>;
  attendanceOf(group: string, topic: string): KafkaAttendance | undefined;
}

export interface KafkaMemberships {
  readonly subscriptions: KafkaSubscriptions;
  membersOf(group: string): readonly KafkaMember[];
  /** Returns the group's members for storing, or undefined if there is nothing to store. */
  rosterOf(group: string): Roster | undefined;
  /**
   * Removes the group's members, so that they must join again. Called before an operator moves or
   * deletes the group's committed offsets.
   */
  reset(group: string): void;
}
