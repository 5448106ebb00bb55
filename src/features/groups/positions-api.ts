import type { Offset } from "../../common/brand.ts";
import type { LogError } from "../../common/errors.ts";
import type { Pace } from "../../common/pace.ts";
import type { TopicProgress } from "../../common/producer-routing.ts";
import type { GroupActivity } from "../../common/scene/scene.ts";
import type { ProducerOpened } from "../../replica/appends/append-api.ts";
import type { ReadApi } from "../../replica/reads/read-api.ts";
import type { NamedPosition, PositionKind, SourceId } from "../../statemachine/positions.ts";
import type { ReadRange } from "../../wire/answers/group-position.ts";
import type { KafkaGroupsApi } from "./kafka-groups-api.ts";
import type { Share } from "./sharing.ts";

/** The named producers and consumer groups of a log. Only the leader changes them. */
export interface PositionsApi {
  readonly kafkaGroups: KafkaGroupsApi;
  /**
   * Starts a new epoch of a named producer or a consumer group, after which calls with its earlier
   * epochs are refused. Creates the producer or group if the name is new.
   * @throws LogError INVALID_ARGUMENT if the log has too many names or the group reads another log
   *   than the given one, PRODUCER_FENCED if another program has taken the name, BACKPRESSURE if
   *   the epoch counter has reached its maximum
   */
  open(kind: PositionKind, name: string, opening?: PositionOpening): Promise<PositionOpened>;
  /**
   * Opens the name of a producer that appends one request. The log soon forgets such a name.
   * @param holder a hash of the request's content
   * @param partitions over how many partitions the request is spread, unless it is a repeat
   * @throws LogError PRODUCER_FENCED if the name has records of a request with another hash
   */
  openRequest(name: string, holder: number, partitions?: number): Promise<PositionOpened>;
  /**
   * Stores how a named producer uses the partitions of this log's topic. Resolves with false, and
   * stores nothing, unless `holder` is the program that has opened the name last.
   */
  storeProgress(name: string, holder: number, progress?: TopicProgress): Promise<boolean>;
  /**
   * Sets the offset that a consumer group reads next. It can decrease only if `mayGoBack` is set.
   * @param passedFrom see {@link NamedPosition.passedFrom}
   * @throws LogError PRODUCER_FENCED if `epoch` is not the group's current epoch
   */
  move(
    id: number,
    epoch: number,
    next: Offset,
    mayGoBack?: boolean,
    passedFrom?: number,
  ): Promise<void>;
  /** Sets the position of a group. Its members have to join again. */
  seek(group: string, next: Offset, source?: SourceId, options?: GroupSeek): Promise<void>;
  /**
   * Deletes a named producer or a group. From then on, the leader refuses appends made in its name.
   */
  forget(kind: PositionKind, name: string): Promise<void>;
  /**
   * Adds a member to a group.
   * @throws LogError if this node is not the leader, or the group has another source or filter
   */
  join(group: string, member: GroupMember): GroupPlace;
  /**
   * Returns all named producers and groups, according to the entries that this node has applied.
   */
  all(): readonly PositionStatus[];
  /**
   * On the leader, returns a position for each partition in which a Kafka group is stalled before
   * its first commit, as {@link measureLags} has found. The log does not store them. Their names
   * are in plain text, even if `encrypted` is set.
   */
  assumed(): readonly NamedPosition[];
  find(kind: PositionKind, name: string): PositionStatus | undefined;
  /** Whether the name exists. Only a leader that a majority has confirmed answers with false. */
  exists(kind: PositionKind, name: string): Promise<boolean>;
  /** Returns the position with this id, committed or not, if this node accepts appends. */
  stamped(id: number): StampedPosition | undefined;
  /** Whether the log has the maximum number of named producers or groups of this kind. */
  isFull(kind: PositionKind): boolean;
  /**
   * Looks up the age of each group's oldest unread record, for {@link activityOf} to report. It
   * waits only briefly for the lookups, and never rejects.
   */
  measureLags(readerOf: ReaderOf, pace: Pace): Promise<void>;
  /**
   * Returns a group's members and the age of its oldest unread record, if this node leads.
   * @param range the start and end offsets of the log from which the group reads
   */
  activityOf(id: number, range: ReadRange): GroupActivity | undefined;
}

export interface StampedPosition extends Pick<NamedPosition, "kind" | "source"> {
  /** True for a group whose member needs only the right to inspect the source. */
  readonly observes: boolean;
}

/** Returns the reader of the log that a group reads. Throws if that log is not open. */
export type ReaderOf = (
  source: SourceId | undefined,
) => Pick<ReadApi, "locate" | "offsetAtTime" | "offsets">;

/**
 * A named producer or a consumer group that has just begun a new epoch. Calls with its earlier
 * epochs are refused.
 */
export interface PositionOpened extends ProducerOpened {
  readonly id: number;
  readonly epoch: number;
  /** The sequence number after the producer's last record, or the offset the group reads next. */
  readonly next: number;
  /** A group needs no tombstone below this offset. Undefined if the log is too old to say. */
  readonly tombstonesGoneTo?: number;
  /** See {@link NamedPosition.passedFrom}. */
  readonly passedFrom?: number | undefined;
  readonly progress?: TopicProgress;
}

/** A named producer or a group. Its name is undefined if this node lacks the key to decrypt it. */
export interface PositionStatus
  extends Omit<NamedPosition, "encrypted" | "filter" | "hash" | "holder" | "name"> {
  readonly name: string | undefined;
}

/**
 * Options for {@link PositionsApi.open}: which program takes over the named producer or consumer
 * group, and at which position. By default an existing producer or group continues where it was,
 * and a new one begins at 0.
 */
export interface PositionOpening {
  /** A random number that identifies the program. */
  readonly holder?: number | undefined;
  /**
   * Set if the program has opened this name before. The call then fails if another program has
   * taken over the name since.
   */
  readonly resumes?: boolean | undefined;
  /** Set if the program follows the name's `progress`. A name that has one requires this. */
  readonly forTopic?: boolean | undefined;
  /** The position at which the producer or group begins if it is new. */
  readonly first?: number | undefined;
  /** If true and the record at `first` is deleted, a new group begins at the oldest record. */
  readonly firstMayRise?: boolean | undefined;
  /**
   * If set, the producer or group continues at this position, even if it already has another one.
   */
  readonly next?: number | undefined;
  /** The log that a group reads. If omitted, the group reads this log. */
  readonly source?: SourceId | undefined;
  /** Set if the caller may only inspect the source. */
  readonly observes?: boolean | undefined;
  /** The `filterText` of the member that opens a group. If omitted, the group keeps its filter. */
  readonly filter?: string | undefined;
  /** If true, the group forgets its filter, and takes that of its next member. */
  readonly newFilter?: boolean | undefined;
  /** See {@link NamedPosition.wholeTopic}. A seek sets it only in a new group. */
  readonly wholeTopic?: boolean | undefined;
}

export type GroupSeek = Pick<PositionOpening, "newFilter" | "observes" | "wholeTopic">;

/**
 * A program that wants to read for a consumer group. Only one member of a group reads at a time
 * (the *active* one), and the others stand by.
 */
export interface GroupMember {
  /** The name under which operators see the member. */
  readonly name?: string | undefined;
  /**
   * If the leader does not hear from the member for this long, another member may take its place.
   */
  readonly leaseMs: number;
  /**
   * The epoch in which this member was the group's active reader before it reconnected, or 0 if it
   * was not active. A formerly active member becomes active again. But if another member has been
   * active meanwhile, `ended` is called with `PRODUCER_FENCED` instead.
   */
  readonly epoch: number;
  /** The offset at which the group begins if it is new. */
  readonly first: Offset;
  /** If true and the record at `first` is deleted, a new group begins at the oldest record. */
  readonly firstMayRise?: boolean | undefined;
  /** The log that the member reads. If omitted, it reads this log. */
  readonly source?: SourceId | undefined;
  /** Set if the caller may only inspect the source. */
  readonly observes?: boolean | undefined;
  /** The `filterText` of the keys that the member reads, if it has stated them. */
  readonly filter?: string | undefined;
  /** See {@link NamedPosition.wholeTopic}. */
  readonly wholeTopic?: boolean | undefined;
  /** Called when this member becomes the one that reads for the group. */
  activated(opened: PositionOpened): void;
  /** Returns the member's share, if it reads a topic with several partitions. */
  share?(): Share | undefined;
  /** Called when the active member should leave, because the partition belongs to another one. */
  revoked?(): void;
  /**
   * Called when the member is removed from the group. The code `PRODUCER_FENCED` means that another
   * member has replaced it.
   */
  ended(reason: LogError): void;
}

/** A member's session with the leader, through which it sends heartbeats and leaves the group. */
export interface GroupPlace {
  /** Records a heartbeat of the member. */
  heard(): void;
  /**
   * Leaves the group.
   * @param isBroken whether the connection broke. The active member may then keep its role for a
   *   while, which gives it time to reconnect.
   */
  leave(isBroken?: boolean): void;
}
