import { assert } from "../common/assert.ts";
import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { Membership } from "../common/membership.ts";

export type { Member, Membership } from "../common/membership.ts";

/** Identifies an entry. Two logs with the same id hold the same entries up to it (section 5.3). */
export interface EntryId {
  readonly index: LogIndex;
  readonly term: Term;
}

/** Consecutive entries of one term. The core works with lists of runs instead of entries. */
export interface TermRun {
  readonly term: Term;
  readonly count: number;
}

/** Term and vote. They are on disk before another node can learn of them (Figure 2). */
export interface HardState {
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
}

/** The terms of all entries in a log, without the payloads. */
export interface LogTerms {
  /** The entry before the first one in the log. It is (0, 0) until the log's start is truncated. */
  readonly prev: EntryId;
  /** Terms of the entries after `prev`, in order. */
  readonly runs: readonly TermRun[];
  /**
   * The configurations in the log's entries, in order. The list begins with the configuration that
   * was in effect at `prev`, unless that is the founding configuration.
   */
  readonly configurations?: readonly Configuration[] | undefined;
  /** The indexes of corrupt entries that may contain a configuration. */
  readonly unread?: readonly LogIndex[] | undefined;
}

/** The members that the entry at `index` names. Index 0 stands for the founding members. */
export interface Configuration {
  readonly index: LogIndex;
  readonly membership: Membership;
}

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Why the core rejected a proposal or a read. */
export type RejectReason =
  | "notLeader"
  | "leaderNotReady"
  | "membersChanging"
  | "transferring"
  | "storageFull"
  | "backpressure"
  | "steppedDown";

export interface RaftConfig {
  readonly nodeId: NodeId;
  /** The founding members, until the log names others. A node that joined later has none. */
  readonly membership: Membership;
  /**
   * False if the node runs on a disk that the cluster does not know. Such a node receives entries,
   * but neither votes nor campaigns.
   */
  readonly mayVote: boolean;
  /** The last of the entries with which the log was created, if it did not begin empty. */
  readonly originIndex?: number | undefined;
  readonly electionTimeoutMsMin: number;
  readonly electionTimeoutMsMax: number;
  readonly heartbeatIntervalMs: number;
  readonly maxAppendEntriesBytes: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  readonly maxUncommittedBytes: number;
}

/** Rejects settings with which no leader could keep its role, or nothing could be sent. */
export function assertConfig(config: RaftConfig): void {
  const { voters } = config.membership;
  assert(new Set(voters).size === voters.length, "every voter is named once");
  assert(config.heartbeatIntervalMs > 0, "a leader sends heartbeats");
  assert(
    config.heartbeatIntervalMs < config.electionTimeoutMsMin,
    "a follower hears more than one heartbeat within its election timeout",
  );
  assert(
    config.electionTimeoutMsMin <= config.electionTimeoutMsMax,
    "the smallest election timeout is not above the largest",
  );

  assert(config.maxAppendEntriesBytes > 0, "a message has room for an entry");
  assert(config.maxInflightMessages > 0, "the inflight window has room for a message");
  assert(config.maxInflightBytes > 0, "the inflight window has room for an entry");
}

/** How far a log reaches. */
export interface LogEnds {
  readonly last: EntryId;
  /** The newest entry that is known to be committed. */
  readonly committed: EntryId;
}

/**
 * An entry of another member's log. This node votes only for a candidate whose log is at least as
 * up-to-date, even if its own is not. While the floor is unknown, it votes for no one.
 */
export type VoteFloor = EntryId | "unknown";
