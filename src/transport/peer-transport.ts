import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { DiskMark } from "../common/disk-mark.ts";
import { SNAPSHOT_CHUNK_BYTES, SNAPSHOT_WINDOW_BYTES } from "../common/limits.ts";
import type { CatalogueIds, LogId } from "../common/log-id.ts";
import type { Message, ReceivedMessage } from "../raft/messages.ts";
import type { EntryId } from "../raft/types.ts";
import type { TracedEntry } from "../wire/messages/raft-messages.ts";

/** The identity that a node sends with every stream and call. */
export interface PeerIdentity {
  readonly nodeId: NodeId;
  readonly diskId: string;
  /** Absent before the cluster bootstrap. */
  readonly clusterId: string | undefined;
  readonly incarnation: number;
  /**
   * Random number of the process: a disk that was restored from a backup may count the same start
   * twice. Absent: an older program.
   */
  readonly bootId?: string | undefined;
  /** Newest cluster version that its program supports; absent: the first. */
  readonly supportedVersion?: number | undefined;
  /** Ids of the keys that it can decrypt records with; absent: none. */
  readonly keyIds?: readonly string[] | undefined;
}

/** A Raft message, with the parts that the core does not see. */
export interface PeerMessage {
  /** In a received AppendEntries `entries` is empty: the handler fills it from the frames. */
  readonly message: Message;
  /** Raw frames, in order, in any number of chunks. */
  readonly frames: readonly Uint8Array[];
  /** Chain of the entry at prevLogIndex. */
  readonly prevChain: number;
  /**
   * In an answer to a vote or an AppendEntries: the sender's wall clock. In a heartbeat: the
   * leader's time for new entries. Absent: unknown.
   */
  readonly clockMs?: number | undefined;
  /** Entries of the message that are traced. The receiver's stream traces them. */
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
 * What a node is in the cluster of another one: unknown to its log; named there, but not yet
 * reached at its address there; a member that was reached; or removed, as the leader knows.
 */
export type Standing = "stranger" | "unreached" | "member" | "removed";

/** Where the other members reach one. */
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
  /** The sender's wall clock, milliseconds since 1970; absent: unknown. */
  readonly wallMs?: number | undefined;
  /** The cluster's version when it was founded; absent: the first. */
  readonly initialVersion?: number | undefined;
  /** The cluster's version as far as the sender has applied the log; absent: the first. */
  readonly clusterVersion?: number | undefined;
  /** Chain value before entry 1. */
  readonly firstChain?: number | undefined;
  /** currentTerm on the sender's disk. */
  readonly term?: Term | undefined;
  /** What the sender has stored about the receiver's disk. */
  readonly mark?: DiskMark | undefined;
  /** The sender has compared its disk with what the receiver had stored about it. */
  readonly compared?: boolean | undefined;
  /** The members that the sender knows, with their addresses. */
  readonly members?: readonly MemberAddress[] | undefined;
  /** What the receiver is in the sender's cluster. Only answers have it. */
  readonly standing?: Standing | undefined;
  /** Where clients reach the sender. */
  readonly clientAddress?: string | undefined;
  /** The sender's own log names its disk. The receiver's may be too old for that. */
  readonly isMember?: boolean | undefined;
  /** The named logs, as far as the sender has applied the default log. Only answers have it. */
  readonly catalogue?: CatalogueIds | undefined;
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
  /** `term`: the peer's currentTerm on disk; it accepts no entries of older leaders any more. */
  | { readonly kind: "dontHave"; readonly term: Term }
  /** Without `isHeld` the peer may have deleted the entry; then it has a snapshot in its place. */
  | { readonly kind: "haveFaulty"; readonly isHeld?: true | undefined };

/** The node behind a transport. What concerns one log means the default log. */
export interface PeerHandler extends LogPeerHandler {
  identity(): PeerIdentity;
  /**
   * Called before any message of a peer is passed on. Returns why the peer is refused, if it is.
   * @param answered whether the peer answers at its address; else it made the call
   */
  checkPeer(peer: PeerIdentity, answered: boolean): string | undefined;
  /** Whether this node knows `peer` as another member. */
  isMember(peer: NodeId): boolean;
  /** Where a member listens. Absent: nobody has said it yet. */
  addressOf(peer: NodeId): string | undefined;
  /** A node called that is no member as far as this one knows: it was refused. */
  strangerCalled?(): void;
  /** A peer refuses this node. */
  refusedBy?(peer: NodeId, reason: string): void;
}

/** One log behind a transport: it answers other nodes and receives their messages. */
export interface LogPeerHandler {
  /** For spans. Absent: the default log. */
  readonly logName?: string | undefined;
  /**
   * Takes a message; those of one stream come in order. Returns why the message cannot be true, if
   * it cannot: its connection ends.
   */
  received(from: NodeId, message: PeerMessage): string | undefined;
  streamOpened(peer: NodeId): void;
  /** Data moves between this node and `peer`, and a stream from or to it is open. */
  streamBusy?(peer: NodeId): void;
  /** A stream from or to `peer` ended; messages on it may be lost. */
  streamClosed(peer: NodeId): void;
  /** Answers a handshake; must not fail. */
  meet(theirs: Handshake): Promise<Handshake>;
  /** Whether this node has the entry. Rejects (LogError) while that is unknown. */
  fetch(from: NodeId, request: FetchRequest): Promise<FetchAnswer>;
  /** Reads a piece of a file; undefined when this node does not have the whole file. */
  piece(from: NodeId, request: PieceRequest): Promise<FilePiece | undefined>;
  /** The part that an earlier transfer left. Rejects (LogError) when no snapshot is accepted. */
  snapshotStaged(from: NodeId): Promise<StagedSnapshot | undefined>;
  /** Accepts an offer, which replaces an earlier one. Rejects (LogError) when it is refused. */
  snapshotOffered(from: NodeId, offer: SnapshotOffer): Promise<SnapshotSink>;
}

/**
 * Messages between the replicas of one log. `AppendEntries` and its results use one long stream for
 * each follower, which the leader opens when it needs it; votes and read indexes are calls.
 */
export interface LogTransport {
  /**
   * Sends, or drops the message. Never throws and never waits; a broken stream is reported. The
   * frames are valid during the call only.
   */
  send(to: NodeId, message: PeerMessage): void;
  /** Closes this node's AppendEntries streams: all when it stops leading, or one. */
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
}

/** The transport of a named log. */
export interface LogChannel extends LogTransport {
  /** Afterwards its handler is not called any more, and what comes for the log is dropped. */
  close(): void;
}

/** The connections of a node. What concerns one log means the default log. */
export interface PeerTransport extends LogTransport {
  /**
   * Listens for other nodes. @throws FatalError("config" | "io") when the address cannot be bound.
   */
  start(handler: PeerHandler): Promise<void>;
  /** Ends all streams when this node's identity changes: the next ones begin with the new one. */
  introduceAgain(): void;
  /** As {@link meet}, with whoever listens at `address`: a node that joins knows no names yet. */
  contact(address: string, ours: Handshake, timeoutMs: number): Promise<Handshake>;
  /** Carries the messages of a named log from now on. To be called after `start`. */
  openLog(logId: LogId, handler: LogPeerHandler): LogChannel;
  close(): Promise<void>;
}

/** A file that a node requests because its own copy is corrupt (docs/internals/repair.md). */
export type FileWanted =
  /** The list of the peer's compacted files, which it keeps for the next requests. */
  | { readonly kind: "manifest" }
  /** The compacted file with this SHA-256, in hex. */
  | { readonly kind: "compacted"; readonly sha256: string }
  /** The checkpoint at this entry. */
  | { readonly kind: "checkpoint"; readonly index: LogIndex };

export interface PieceRequest {
  readonly file: FileWanted;
  readonly position: number;
}

/** Bytes of a file from the requested position on; none at its end. */
export interface FilePiece {
  /** Size of the whole file. */
  readonly totalBytes: number;
  readonly bytes: Uint8Array;
}

/**
 * The snapshot that a leader offers a follower that is too far behind
 * (docs/internals/log-maintenance.md).
 */
export interface SnapshotOffer {
  readonly term: Term;
  /** The sender; or the receiver, if it needs an entry that its followers have deleted. */
  readonly leaderId: NodeId;
  /** Last entry that the snapshot covers. */
  readonly last: EntryId;
  readonly totalBytes: number;
  /** SHA-256 of the whole content, in hex. A transfer is continued only if it is the same. */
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
  /** Reads at most `maxBytes` from `position` on, and at least one byte below `totalBytes`. */
  read(position: number, maxBytes: number): Promise<Uint8Array>;
  /** The receiver has everything up to `position`. */
  progressed(position: number): void;
}

/** Takes the content of one transfer. Only one call runs at a time. */
export interface SnapshotSink {
  /**
   * Bytes that are already here. If it is `totalBytes`, the next call is `finish`: all of the
   * snapshot was received before, or none of it is needed.
   */
  readonly position: number;
  write(position: number, bytes: Uint8Array): Promise<void>;
  /** Called after the last byte. Resolves when all is verified, synced and handed to the core. */
  finish(): Promise<void>;
  /** The stream ended before `finish` resolved. The received part stays for the next attempt. */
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

/** Limits of a transfer. */
export interface TransferWindow {
  readonly chunkBytes: number;
  /** Bytes sent and not acknowledged; at least one chunk. */
  readonly windowBytes: number;
}

export const TRANSFER_WINDOW: TransferWindow = {
  chunkBytes: SNAPSHOT_CHUNK_BYTES,
  windowBytes: SNAPSHOT_WINDOW_BYTES,
};
