import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { DiskMark } from "../common/disk-mark.ts";
import { SNAPSHOT_CHUNK_BYTES, SNAPSHOT_WINDOW_BYTES } from "../common/limits.ts";
import type { CatalogueIds, LogId } from "../common/log-id.ts";
import type { EntryId, Message, ReceivedMessage, LogEnds } from "../raft/index.ts";
import type { TracedEntry } from "../wire/messages/raft-messages.ts";

/** The identity that a node sends with every stream and call. */
export interface PeerIdentity {
  readonly nodeId: NodeId;
  readonly diskId: string;
  /** Undefined before the cluster bootstrap. */
  readonly clusterId: string | undefined;
  readonly incarnation: number;
  /**
   * A random id of the process. The incarnation is not enough, because a disk that was restored
   * from a backup may use the same number twice.
   */
  readonly bootId?: string | undefined;
  /** The newest cluster version that the node's program supports. Undefined means the first. */
  readonly supportedVersion?: number | undefined;
  /** The ids of the keys with which the node can decrypt records. Undefined if it has none. */
  readonly keyIds?: readonly string[] | undefined;
  /** Set if the node knows that a program builds its state from this log. */
  readonly hasStateMachine?: true | undefined;
}

/** A Raft message, with the parts that the core does not see. */
export interface PeerMessage {
  /** In a received AppendEntries, `entries` is empty. The handler fills it from the frames. */
  readonly message: Message;
  /** Raw frames, in order, in any number of chunks. */
  readonly frames: readonly Uint8Array[];
  /** The chain checksum of the entry at prevLogIndex. */
  readonly prevChain: number;
  /**
   * In an answer to a vote or an AppendEntries, this is the sender's wall clock. In a heartbeat, it
   * is the time that the leader gives to new entries. Undefined if it is not known.
   */
  readonly clockMs?: number | undefined;
  /** The entries of the message that are traced. The receiver's stream creates spans for them. */
  readonly traced?: readonly TracedEntry[] | undefined;
}

/**
 * Whether the message answers another one. Answers arrive on connections that the receiver opened.
 */
export function isAnswer({ type }: ReceivedMessage): boolean {
  return (
    type === "AppendEntriesResult" || type === "RequestVoteResult" || type === "ReadIndexResult"
  );
}

/**
 * The status of a node in another node's cluster:
 * - `stranger`: The other node's log does not name it.
 * - `unreached`: The log names it, but it has not been reached at that address yet.
 * - `member`: It is a member, and has been reached.
 * - `removed`: The leader knows that it was removed.
 */
export type MembershipStatus = "stranger" | "unreached" | "member" | "removed";

/** The address at which the other members reach a member. */
export interface MemberAddress {
  readonly nodeId: NodeId;
  readonly peerAddress: string;
}

/**
 * What one node knows about the cluster and about the receiver. Both nodes of a handshake send it.
 */
export interface Handshake {
  readonly identity: PeerIdentity;
  /** The voters, once the cluster was formed. */
  readonly voters: readonly { readonly nodeId: NodeId; readonly diskId: string }[];
  /** The sender has seen every voter with this cluster id. */
  readonly formed: boolean;
  /** The sender's wall clock, in milliseconds since 1970. Undefined if it is not known. */
  readonly wallMs?: number | undefined;
  /**
   * The percentage of recent time in which the sender's process was stalled, such as by a lack of
   * CPU.
   */
  readonly lostPercent?: number | undefined;
  /** The version with which the cluster was founded. Undefined means the first version. */
  readonly initialVersion?: number | undefined;
  /** The cluster's version, as far as the sender has applied the log. Undefined means the first. */
  readonly clusterVersion?: number | undefined;
  /** The value of the chain checksum before entry 1. */
  readonly firstChain?: number | undefined;
  /** The currentTerm on the sender's disk. */
  readonly term?: Term | undefined;
  /** What the sender has stored about the receiver's disk. */
  readonly mark?: DiskMark | undefined;
  /** The sender has compared its disk with what the receiver had stored about it. */
  readonly compared?: boolean | undefined;
  /** The members that the sender knows, with their addresses. */
  readonly members?: readonly MemberAddress[] | undefined;
  /** The index of the newest configuration that the sender knows to be committed. */
  readonly committedConfiguration?: number | undefined;
  /** How far the sender's log reaches. Undefined until the sender has read it. */
  readonly ends?: LogEnds | undefined;
  /** True while the sender is still recovering any of its logs. */
  readonly isStarting?: boolean | undefined;
  /** The receiver's status in the sender's cluster. It is set only in answers. */
  readonly standing?: MembershipStatus | undefined;
  /** Where clients reach the sender. */
  readonly clientAddress?: string | undefined;
  /** True if the sender's own log names the sender's disk. The receiver's log may be too old to. */
  readonly isMember?: boolean | undefined;
  /** The named logs, as far as the sender has applied the default log. Only answers have it. */
  readonly catalogue?: CatalogueIds | undefined;
  /**
   * Set if the handshake is sent only to measure link speed. The response then has `linkReport`.
   */
  readonly linkProbe?: LinkProbe | undefined;
  readonly linkReport?: LinkReport | undefined;
  /**
   * Set if the handshake is sent only to ask the leader to create a topic. The response may then
   * have `topicRefusal`.
   */
  readonly wantedTopic?: WantedTopic | undefined;
  readonly topicRefusal?: string | undefined;
}

/** A topic to be created automatically, because a client has used its name. */
export interface WantedTopic {
  readonly name: string;
  readonly partitions: number;
}

export interface LinkProbe {
  /** Asks the receiver to measure its links to the other voters before it answers. */
  readonly survey: boolean;
  /**
   * The number of padding bytes that the transport adds to the request, to test the link's speed.
   */
  readonly paddingBytes: number;
}

export interface LinkReport {
  /** The voters to which the sender has measured a fast link. */
  readonly fastPeers: readonly NodeId[];
  /** True if the sender or one of `fastPeers` recently had a slow link while it was the leader. */
  readonly wasSlow: boolean;
}

/** An entry that is needed for a repair. Equal chain values mean equal logs up to the entry. */
export interface FetchRequest {
  readonly index: LogIndex;
  readonly term: Term;
  readonly chain: number;
}

/** Whether a peer has an entry (docs/internals/repair.md). */
export type FetchAnswer =
  | { readonly kind: "have"; readonly frame: Uint8Array }
  /**
   * `term` is the currentTerm on the peer's disk. The peer accepts no entries of earlier terms.
   */
  | { readonly kind: "dontHave"; readonly term: Term }
  /** Without `isHeld` the peer may have deleted the entry; then it has a snapshot in its place. */
  | { readonly kind: "haveFaulty"; readonly isHeld?: true | undefined };

/** The node that a transport serves. The methods that concern one log apply to the default log. */
export interface PeerHandler extends LogPeerHandler {
  identity(): PeerIdentity;
  /**
   * Validates a peer before any of its messages is passed on. Returns the reason if it is refused.
   * @param answered true if the peer answered at its address, false if the peer made the call
   */
  checkPeer(peer: PeerIdentity, answered: boolean): string | undefined;
  /** Whether this node knows `peer` as another member. */
  isMember(peer: NodeId): boolean;
  /** Returns the address on which a member listens, or undefined if it is not known yet. */
  addressOf(peer: NodeId): string | undefined;
  /** Called when this node has refused a caller that it does not know as a member. */
  strangerCalled?(): void;
  /** Called when a peer has refused this node. */
  refusedBy?(peer: NodeId, reason: string): void;
  /** Called with any exception that fails a peer's call, so that unexpected ones are logged. */
  unexpected?(thrown: unknown): void;
}

/** The log that a transport serves. It answers other nodes and receives their messages. */
export interface LogPeerHandler {
  /** The name of the log in tracing spans. Undefined for the default log. */
  readonly logName?: (() => string) | undefined;
  /**
   * True if this node has closed the named log because of corruption. Peers are told that the log
   * is not open here. Their Raft messages are still passed to `received`, but the callbacks about
   * streams, such as `streamOpened`, are not called.
   */
  readonly isClosed?: boolean;
  /**
   * Handles a message. The messages of one stream arrive in order. If the message is invalid, this
   * returns the reason, and the transport ends the connection.
   */
  received(from: NodeId, message: PeerMessage): string | undefined;
  streamOpened(peer: NodeId): void;
  /** Called while data moves between this node and `peer`, and a stream between them is open. */
  streamBusy?(peer: NodeId): void;
  /**
   * Called for each named log when the stream that all named logs share has connected to `peer`.
   */
  peerReached?(peer: NodeId): void;
  /** Called when `peer` has quiesced as the leader of this log. */
  leaderQuiesced?(peer: NodeId): void;
  /** Called when a stream from or to `peer` has ended. Messages on that stream may be lost. */
  streamClosed(peer: NodeId): void;
  /** Answers a handshake. This method must not fail. */
  meet(theirs: Handshake): Promise<Handshake>;
  /** Whether this node has the entry. Rejects (LogError) while that is unknown. */
  fetch(from: NodeId, request: FetchRequest): Promise<FetchAnswer>;
  /** Reads a piece of a file. Returns undefined if this node does not have the whole file. */
  piece(from: NodeId, request: PieceRequest): Promise<FilePiece | undefined>;
  /**
   * Returns the part of a snapshot that an earlier transfer left. Rejects with a LogError if this
   * node accepts no snapshot.
   */
  snapshotStaged(from: NodeId): Promise<StagedSnapshot | undefined>;
  /** Accepts an offer, which replaces an earlier one. Rejects (LogError) when it is refused. */
  snapshotOffered(from: NodeId, offer: SnapshotOffer): Promise<SnapshotSink>;
}

/**
 * Carries messages between the replicas of one log. `AppendEntries` and its results use one
 * long-lived stream for each follower, which the leader opens when it needs it. Votes and read
 * indexes are unary calls.
 */
export interface LogTransport {
  /**
   * Sends the message or drops it. This method never throws and never waits, and a broken stream is
   * reported to the handler. The frames are valid only during the call.
   */
  send(to: NodeId, message: PeerMessage): void;
  /** Closes the AppendEntries stream to `to`, or all of them when this node stops leading. */
  closeStreams(to?: NodeId): void;
  /** Exchanges a {@link Handshake}. Rejects when there is no answer within `timeoutMs`. */
  meet(peer: NodeId, ours: Handshake, timeoutMs: number): Promise<Handshake>;
  /** Asks an accepted peer for an entry. Rejects when there is no answer within `timeoutMs`. */
  fetch(peer: NodeId, request: FetchRequest, timeoutMs: number): Promise<FetchAnswer>;
  /** Asks for a piece of a file that is corrupt here, as {@link fetch} does. */
  fetchPiece(
    peer: NodeId,
    request: PieceRequest,
    timeoutMs: number,
  ): Promise<FilePiece | undefined>;
  /**
   * Sends a snapshot to an accepted peer, without the part that it has. Resolves when the peer has
   * verified and synced all of it; rejects (LogError) when the peer refuses it or makes no
   * progress, the stream breaks, or `signal` aborts.
   */
  installSnapshot(to: NodeId, source: SnapshotSource, signal: AbortSignal): Promise<void>;
  /**
   * Watches the peers while the log is quiescent. Only the transport of a named log can do that.
   */
  quiesce?(plan: QuiescencePlan): QuiescenceWatch;
  isQuiescent?(): boolean;
}

/** What a quiescent log needs from its transport. */
export interface QuiescencePlan {
  /** True on the leader, whose transport tells `peers` that it quiesces, and sends the pulses. */
  readonly leads: boolean;
  /** The followers that are quiescent too, or the leader. */
  readonly peers: readonly NodeId[];
  /** The followers that do not answer. */
  readonly silent: readonly NodeId[];
  /**
   * Whether the node of a follower in `silent` may have opened this log. A node that answers the
   * transport normally triggers `wake`. It does not while this returns false, because a node cannot
   * answer for a log that it has not opened.
   */
  mayAnswer(peer: NodeId): boolean;
  readonly pulseEveryMs: number;
  /** Returns the time left until a peer that was last heard at `heardMs` counts as unreachable. */
  leftMs(heardMs: number): number;
  /**
   * Makes the idle log active again. It is called when one of `peers` has not been heard for too
   * long, or when one of `silent` answers.
   */
  wake(): void;
}

export interface QuiescenceWatch {
  /** Returns when the peer's node was last heard, and what its wall clock shows now, if known. */
  heard(peer: NodeId): { readonly atMs: number; readonly wallMs: number | undefined };
  end(): void;
}

/** The transport of a named log. */
export interface LogChannel extends LogTransport {
  /**
   * Closes the channel. Its handler is never called again, and messages for the log are dropped.
   */
  close(): void;
}

/** The connections of a node. The methods that concern one log apply to the default log. */
export interface PeerTransport extends LogTransport {
  /** True if every caller must prove its name with a certificate. */
  readonly authenticates?: boolean;
  /**
   * Listens for other nodes. @throws FatalError("config" | "io") when the address cannot be bound.
   */
  start(handler: PeerHandler): Promise<void>;
  /**
   * Ends all streams after this node's identity has changed, so that new ones use the new identity.
   */
  introduceAgain(): void;
  /**
   * Like {@link meet}, but with whoever listens at `address`. A joining node knows no names yet.
   */
  contact(address: string, ours: Handshake, timeoutMs: number): Promise<Handshake>;
  /** Begins to carry the messages of a named log. It may be called only after `start`. */
  openLog(logId: LogId, handler: LogPeerHandler): LogChannel;
  /**
   * Returns the highest sequence number of a named log that this node has opened or heard of. After
   * a read index of a named log, it covers each log that a majority had opened before the read.
   */
  newestLog?(): number;
  close(): Promise<void>;
}

/** A file that a node requests because its own copy is corrupt (docs/internals/repair.md). */
export type FileWanted =
  /** The list of the peer's compacted files. The peer keeps those files for the next requests. */
  | { readonly kind: "manifest" }
  /** The compacted file with this SHA-256, in hex. */
  | { readonly kind: "compacted"; readonly sha256: string }
  /** The checkpoint at this entry. */
  | { readonly kind: "checkpoint"; readonly index: LogIndex };

export interface PieceRequest {
  readonly file: FileWanted;
  readonly position: number;
}

/** The bytes of a file from the requested position on. It is empty at the end of the file. */
export interface FilePiece {
  /** The size of the whole file. */
  readonly totalBytes: number;
  readonly bytes: Uint8Array;
}

/**
 * The snapshot that a leader offers a follower that is too far behind
 * (docs/internals/log-maintenance.md).
 */
export interface SnapshotOffer {
  readonly term: Term;
  /**
   * Usually the sender. It names the receiver if that needs an entry which its followers deleted.
   */
  readonly leaderId: NodeId;
  /** The last entry that the snapshot covers. */
  readonly last: EntryId;
  readonly totalBytes: number;
  /**
   * The SHA-256 of the whole content, in hex. A transfer is resumed only if the hash is the same.
   */
  readonly hash: string;
}

/** The part of a snapshot that the receiver has from an earlier transfer. */
export interface StagedSnapshot {
  readonly hash: string;
  readonly bytes: number;
}

/** The content of a snapshot, which the sender reads in pieces. */
export interface SnapshotSource {
  readonly offer: SnapshotOffer;
  /** Reads at most `maxBytes` from `position` on, and at least one byte unless it is at the end. */
  read(position: number, maxBytes: number): Promise<Uint8Array>;
  /** Called when the receiver has everything up to `position`. */
  progressed(position: number): void;
}

/** Takes the content of one transfer. Only one call runs at a time. */
export interface SnapshotSink {
  /**
   * The number of bytes that the receiver already has. If it is `totalBytes`, the next call is
   * `finish`: either the whole snapshot was received before, or none of it is needed.
   */
  readonly position: number;
  write(position: number, bytes: Uint8Array): Promise<void>;
  /** Called after the last byte. Resolves when all is verified, synced and handed to the core. */
  finish(): Promise<void>;
  /** Called if the stream ends before `finish` resolves. The received part stays for a retry. */
  abandon(): void;
}

/** Messages of a sender: one offer, then chunks. */
export type SnapshotRequest =
  | { readonly kind: "offer"; readonly offer: SnapshotOffer }
  | {
      readonly kind: "chunk";
      readonly position: number;
      readonly bytes: Uint8Array;
      readonly crc32: number;
    };

/** Messages of a receiver: `staged` once, then acknowledgements, and `done` at the end. */
export type SnapshotResponse =
  | { readonly kind: "staged"; readonly staged: StagedSnapshot | undefined }
  | { readonly kind: "acknowledged"; readonly position: number }
  | { readonly kind: "done" };

export interface TransferWindow {
  readonly chunkBytes: number;
  /** The limit for bytes that are sent and not acknowledged. It is at least one chunk. */
  readonly windowBytes: number;
}

export const TRANSFER_WINDOW: TransferWindow = {
  chunkBytes: SNAPSHOT_CHUNK_BYTES,
  windowBytes: SNAPSHOT_WINDOW_BYTES,
};
