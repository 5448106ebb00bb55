import type { NodeId, Term } from "../../../common/brand.ts";
import type { Membership } from "../../../raft/types.ts";

/** Only the leader changes the members. All promises reject with LogError only. */
export interface MembersApi {
  /**
   * The members that the next change begins with.
   * @throws LogError off the leader, and while another change is under way
   */
  present(): Membership;
  /** Makes these the members. Resolves when the change has ended. */
  change(wanted: Membership): Promise<void>;
  /** Resolves when a member that was removed has left the named logs, and so the cluster. */
  left(nodeId: NodeId): Promise<void>;
  /** The others that do not answer, or whose disk does not count. */
  unavailable(): ReadonlySet<NodeId>;
  /** Whether this member answers at the peer address `address`. */
  isAt(nodeId: NodeId, address: string): Promise<boolean>;
  /** Empty off the leader. */
  learners(): readonly LearnerProgress[];
}

/** How far a learner is, as the leader sees it. */
export interface LearnerProgress {
  readonly nodeId: NodeId;
  readonly missingEntries: number;
  /** Estimated. */
  readonly missingBytes: number;
  /** What it received in the last few seconds. */
  readonly bytesPerSecond: number;
  /** Until it has all, if the log grows as now; absent: it does not catch up. */
  readonly remainingMs: number | undefined;
  /** It has answered lately. */
  readonly connected: boolean;
  /** It could vote: it gets all new entries within an election timeout. */
  readonly isClose: boolean;
}

export interface TransferApi {
  /**
   * Hands the leadership to `to`, or to any node that can take over. Refused off the leader.
   * Appends wait meanwhile; if it fails, this node continues to lead.
   */
  request(to?: NodeId): Promise<NewLeader>;
}

/** Who leads after a transfer of the leadership. */
export interface NewLeader {
  readonly leaderId: NodeId;
  readonly term: Term;
}
