// This file lists what goes into the coordinator of Kafka groups and what comes out.
import type { LogId } from "../../common/log-id.ts";

/** Identifies a request, so that its answer can come in a later step. */
export type RequestId = number;

/** A way to assign topics that a member supports. Only the members interpret the metadata. */
export interface Protocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** What a member says about itself when it joins. */
export interface MemberMetadata {
  /** The `group.instance.id` of a static member, which stays in the group when it restarts. */
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  /** The member is removed if the coordinator does not hear from it for this long. */
  readonly sessionMs: number;
  /** The time that the member needs to notice a rebalance and to join again. */
  readonly rebalanceMs: number;
  readonly protocolType: string;
  /** The protocols, with the preferred one first. */
  readonly protocols: readonly Protocol[];
  /** Maps each subscribed topic to the log id of its partition 0, if the topic exists. */
  readonly topics: ReadonlyMap<string, LogId | undefined>;
  /** The total number of partitions that the subscribed topics had when the member joined. */
  readonly partitions: number;
}

/** The membership that a request claims. The member id is empty if the caller has none. */
export interface MemberIdentity {
  readonly group: string;
  readonly memberId: string;
  readonly instanceId?: string | null;
  readonly generation: number;
}

export interface Assignment {
  readonly memberId: string;
  readonly assignment: Uint8Array;
}

/** A request of a client. Each gets exactly one answer, unless it is abandoned. */
export type GroupRequest =
  | ({ readonly type: "join"; readonly profile: MemberMetadata } & Pick<
      MemberIdentity,
      "group" | "memberId"
    >)
  /** Asks for the member's assignment. The group's leader brings those of all members. */
  | ({
      readonly type: "sync";
      readonly assignments: readonly Assignment[];
      /** The id of each existing log, by the log's name. */
      readonly logs?: ReadonlyMap<string, LogId | undefined>;
    } & MemberIdentity)
  | ({ readonly type: "heartbeat" } & MemberIdentity)
  /** Asks whether the caller may commit positions. */
  | ({ readonly type: "commit" } & MemberIdentity)
  | ({ readonly type: "leave" } & Omit<MemberIdentity, "generation">);

export type GroupEvent =
  | (GroupRequest & { readonly ticket: RequestId })
  /** The connection of a waiting request has ended. */
  | { readonly type: "abandoned"; readonly group: string; readonly ticket: RequestId }
  /** The answer to a join or sync is not sent yet, because the group must be stored first. */
  | { readonly type: "answerDelayed"; readonly group: string; readonly id: string }
  /** The delayed answer to the member with this id is sent. */
  | { readonly type: "answerSent"; readonly group: string; readonly id: string }
  /** An operator has changed the positions, so all members must join again as new ones. */
  | { readonly type: "reset"; readonly group: string }
  /** The time that `Coordinator.wakeMs` named has come. */
  | { readonly type: "timer" };

/** The verdict on a request, as the name of a Kafka error. */
export type Verdict =
  | "NONE"
  | "ILLEGAL_GENERATION"
  | "INCONSISTENT_GROUP_PROTOCOL"
  | "UNKNOWN_MEMBER_ID"
  | "FENCED_INSTANCE_ID"
  | "INVALID_SESSION_TIMEOUT"
  | "REBALANCE_IN_PROGRESS"
  | "GROUP_MAX_SIZE_REACHED";

/** A generation, as one of its members learns of it. */
export interface Joined {
  readonly generation: number;
  readonly protocol: string;
  readonly leader: string;
  readonly memberId: string;
  /** All members if the receiver is the leader, and otherwise none. */
  readonly members: readonly {
    readonly memberId: string;
    readonly instanceId: string | null;
    readonly metadata: Uint8Array;
  }[];
  /** The previous member id of a static member that has rejoined without a rebalance. */
  readonly formerId?: string;
}

export interface Answer {
  readonly ticket: RequestId;
  readonly verdict: Verdict;
  /** Set for a successful `join`. */
  readonly joined?: Joined;
  /** Set for a successful `sync`. */
  readonly assignment?: Uint8Array;
}

/** The phases of a group that has members, by the names that Kafka's tools show. */
export type Phase = "PreparingRebalance" | "CompletingRebalance" | "Stable";

/** A group that has members, as `DescribeGroups` and the checks of rights see it. */
export interface GroupView {
  /** Identifies the group's latest change that must be stored. Undefined if there was none. */
  readonly revision: string | undefined;
  readonly phase: Phase;
  readonly generation: number;
  readonly protocol: string;
  readonly members: ReadonlyMap<string, MemberView>;
}

/** The state of a group that an earlier coordinator has stored. */
export interface StoredGroup extends Pick<GroupView, "generation" | "protocol" | "revision"> {
  readonly name: string;
  readonly isStable: boolean;
  readonly members: readonly MemberView[];
}

export interface MemberView {
  readonly id: string;
  /** True if the member is joining for the first time, and has not yet been told its member id. */
  readonly isNew: boolean;
  readonly profile: MemberMetadata;
  readonly assignment: Uint8Array;
}
