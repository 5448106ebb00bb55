import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { TraceEventName, TraceFacts } from "../common/trace.ts";
import type { Message, ReceivedMessage } from "./messages.ts";
import type { Configuration, EntryId, HardState, RejectReason, Role } from "./types.ts";

/** Everything that the core can request. The runner carries effects out in list order. */
export type Effect =
  /**
   * Write and sync term and vote as one record; answer `hardStatePersisted`. No other effect waits
   * for it: the core itself holds back every message that could reveal it
   * (`docs/internals/raft.md`).
   */
  | { readonly type: "persistHardState"; readonly hardState: HardState }
  /** Delete the entries from `from` on, durably, before anything later in the list is written. */
  | { readonly type: "truncateSuffix"; readonly from: LogIndex }
  /**
   * Write the entries `first` to `last`; answer `entriesPersisted` when they are synced. Sources:
   * `noop`: one new no-op. `proposals`: the accepted first part of the group being stepped.
   * `leader`: the frames of the AppendEntries being stepped, byte for byte. `endOfChange`: one
   * entry with the configuration of the last `membersChanged`.
   */
  | {
      readonly type: "appendEntries";
      readonly first: LogIndex;
      readonly last: EntryId;
      readonly source: "noop" | "proposals" | "leader" | "endOfChange";
    }
  /**
   * Other members are in effect from now on, by the entry at `index`: an entry was appended or
   * truncated, or a snapshot installed. Open and close streams, and report `peerAdmitted` for each
   * new peer.
   */
  | ({ readonly type: "membersChanged" } & Configuration)
  | { readonly type: "send"; readonly to: NodeId; readonly message: Message }
  /** No correct member sends this message: close the connection on which it arrived. */
  | {
      readonly type: "refuseMessage";
      readonly from: NodeId;
      readonly message: ReceivedMessage["type"];
      readonly reason: string;
    }
  /**
   * A message claims that `peer` is in `term`, far above this node's: ask the peer at its
   * configured address, and answer `termConfirmed` if it is. Until then such messages are ignored.
   */
  | { readonly type: "confirmTerm"; readonly peer: NodeId; readonly term: Term }
  /**
   * Send AppendEntries with frames after `prev`, at most `maxBytes`, but at least one frame. Answer
   * `sent`, always and once.
   */
  | {
      readonly type: "sendEntries";
      readonly to: NodeId;
      readonly term: Term;
      readonly prev: EntryId;
      readonly maxBytes: number;
      readonly leaderCommit: LogIndex;
      readonly readRound: number;
    }
  /**
   * `to` lacks entries from before this log: send it a snapshot. Answer `snapshotSent`, always and
   * once; until then no second one is requested for `to` in this term.
   */
  | { readonly type: "sendSnapshot"; readonly to: NodeId; readonly term: Term }
  /**
   * Replace the whole log by the staged snapshot of the InstallSnapshot being stepped. With
   * `keepSuffix` it replaces only the entries up to `last`. Answer `snapshotInstalled`; until then
   * nothing is appended, truncated or committed.
   */
  | { readonly type: "installSnapshot"; readonly last: EntryId; readonly keepSuffix: boolean }
  /** The snapshot of the InstallSnapshot being stepped is not needed: delete it. */
  | { readonly type: "discardSnapshot"; readonly last: EntryId }
  /** `peer` lacks entries up to `matchIndex` that it had acknowledged: its disk lost them. */
  | { readonly type: "peerForgot"; readonly peer: NodeId; readonly matchIndex: LogIndex }
  /** commitIndex advanced to `index`: all entries up to it may be applied and acknowledged. */
  | { readonly type: "commit"; readonly index: LogIndex; readonly term: Term }
  /** The proposals of the group being stepped were rejected from position `from` on. */
  | {
      readonly type: "rejectProposals";
      readonly from: number;
      readonly reason: RejectReason;
      readonly leaderId: NodeId | undefined;
    }
  | { readonly type: "readReady"; readonly requestId: number; readonly index: LogIndex }
  | {
      readonly type: "readRejected";
      readonly requestId: number;
      readonly reason: RejectReason;
      readonly leaderId: NodeId | undefined;
    }
  /** The leadership was not transferred: this node accepts appends again if it leads. */
  | { readonly type: "transferFailed"; readonly reason: string }
  /** Role, term or known leader changed. Leaving `leader` makes every pending append `unknown`. */
  | {
      readonly type: "stateChanged";
      readonly role: Role;
      readonly term: Term;
      readonly leaderId: NodeId | undefined;
    }
  /** Deliver `timedOut` at `atMs`. Replaces the earlier deadline. */
  | { readonly type: "setDeadline"; readonly atMs: number }
  | { readonly type: "trace"; readonly event: TraceEventName; readonly facts: TraceFacts };
