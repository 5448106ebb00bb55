import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { ReceivedMessage } from "./messages.ts";
import type { EntryId, HardState, LogTerms, Membership } from "./types.ts";

/** A proposed entry: the size of its frame. The payload stays outside the core. */
export interface Proposal {
  readonly bytes: number;
  /** The entry will free disk space: it is accepted while disks are full, and uses the reserve. */
  readonly makesRoom?: boolean;
  /** The entry changes the members (`changeTo`). It is alone in its group. */
  readonly membership?: Membership;
}

/** Everything that can happen to the core. The time is passed beside the event. */
export type RaftEvent =
  /** The first event after a boot: what was found on disk. */
  | {
      readonly type: "started";
      readonly hardState: HardState;
      readonly log: LogTerms;
      /**
       * The lowest corrupt entry. It and all later entries keep their terms but do not count as
       * stored.
       */
      readonly firstFaulty?: LogIndex | undefined;
      /** Last entry of the newest checkpoint: everything up to it is committed and applied. */
      readonly committed?: LogIndex | undefined;
      /** Known to be committed, though some of it may have to be applied again. */
      readonly settled?: LogIndex | undefined;
    }
  /**
   * The deadline of the last `setDeadline` has passed. Or it is near and this is a good time for
   * heartbeats (`early`); nothing else happens before its time.
   */
  | { readonly type: "timedOut"; readonly early?: boolean }
  /** This node should be the first leader: before term 1 it need not wait for its timeout. */
  | { readonly type: "firstElectionDue" }
  | { readonly type: "received"; readonly from: NodeId; readonly message: ReceivedMessage }
  /** Answers `confirmTerm`: the peer at its configured address has `term` on its disk. */
  | { readonly type: "termConfirmed"; readonly term: Term }
  /** Entries of clients that arrived together: one append, and one message for each follower. */
  | { readonly type: "proposed"; readonly proposals: readonly Proposal[] }
  /** All entries up to `last` are synced. The term excludes an earlier write of the same index. */
  | { readonly type: "entriesPersisted"; readonly last: EntryId }
  | { readonly type: "hardStatePersisted"; readonly hardState: HardState }
  /** Answers `sendEntries`: frames up to `last` were sent; if `last` is `prev`, none. */
  | {
      readonly type: "sent";
      readonly to: NodeId;
      readonly term: Term;
      readonly last: LogIndex;
      readonly bytes: number;
    }
  /**
   * The log was truncated at its start; `last`, committed, is now the entry before its first one.
   */
  | { readonly type: "prefixTruncated"; readonly last: EntryId }
  /**
   * Answers `sendSnapshot`: the transfer ended, and `to` has everything up to `last`. Absent: it
   * failed, and is requested again with the next heartbeat if it is still needed.
   */
  | {
      readonly type: "snapshotSent";
      readonly to: NodeId;
      readonly term: Term;
      readonly last: EntryId | undefined;
    }
  /**
   * Answers `installSnapshot`: the log is durable and begins after `last`. It is empty, except for
   * a suffix that was to be kept.
   */
  | { readonly type: "snapshotInstalled"; readonly last: EntryId }
  /**
   * The stream to or from `peer` closed: messages in flight are lost, and stickiness to it ends.
   */
  | { readonly type: "streamClosed"; readonly peer: NodeId }
  /** Data moves to or from `peer`. On a slow link, heartbeats and their answers wait behind it. */
  | { readonly type: "streamBusy"; readonly peer: NodeId }
  /** The disk finishes other writes, behind which those of this node may wait: it does not hang. */
  | { readonly type: "diskBusy" }
  /**
   * Whether `peer` runs on the disk that the cluster knows. If not, it is a non-voter. Reported of
   * this node itself, too, whenever a configuration names it.
   */
  | { readonly type: "peerAdmitted"; readonly peer: NodeId; readonly admitted: boolean }
  /** This node's disk has lost something that the node had acknowledged: it no longer votes. */
  | { readonly type: "disowned" }
  /** Entries up to `index` are applied. A leader accepts appends once its no-op is applied. */
  | { readonly type: "applied"; readonly index: LogIndex }
  /** Corruption was found, repaired or truncated: `first` is now the lowest corrupt entry. */
  | { readonly type: "faultyChanged"; readonly first: LogIndex | undefined }
  /** An entry of `unread` is repaired; `membership` is absent if it holds no configuration. */
  | {
      readonly type: "configurationRead";
      readonly index: LogIndex;
      readonly membership: Membership | undefined;
    }
  /**
   * `peer` does not have `entry`, which is corrupt here, and had `term` on its disk when it looked.
   * When one voter of every majority reports this in the leader's own term, the entry was never
   * committed.
   */
  | {
      readonly type: "entryMissing";
      readonly peer: NodeId;
      readonly term: Term;
      readonly entry: EntryId;
    }
  /** Whether the free space on this node's disk is below the limit. */
  | { readonly type: "diskSpaceChanged"; readonly low: boolean }
  /** Whether readers wait at this node for the next commit. */
  | { readonly type: "readersChanged"; readonly waiting: boolean }
  /** A linearizable read needs an index. Always answered, by `readReady` or `readRejected`. */
  | { readonly type: "readRequested"; readonly requestId: number }
  /**
   * Hand the leadership to `to`, or to any follower that can take over. Answered by
   * `transferFailed`, or by a `stateChanged` that ends this leadership.
   */
  | { readonly type: "transferRequested"; readonly to: NodeId | undefined };
