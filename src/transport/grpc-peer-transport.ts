import { Server } from "@grpc/grpc-js";
import { assert, unreachable } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import type { LogId } from "../common/log-id.ts";
import type { Clock, Random, Scheduler } from "../common/platform.ts";
import { GrpcPort, type PortGuard } from "../wire/grpc/grpc-port.ts";
import { type GrpcPortLimits, portLimits } from "../wire/ports/port-limits.ts";
import { raftService } from "../wire/protos.ts";
import type { TlsCredentials } from "../wire/tls/tls.ts";
import { AppendEntriesEncoder } from "./append-entries-codec.ts";
import { NODE_ID_KEY } from "./call-codec.ts";
import {
  KEEPALIVE,
  type PeerRoute,
  RECEIVE_WINDOW_BYTES,
  SERVER_OPTIONS,
} from "./grpc-connection.ts";
import { GrpcPeer, type GrpcPeerDependencies } from "./grpc-peer.ts";
import { RaftService } from "./grpc-raft-service.ts";
import type { PackedLogMessage } from "./log-batch-codec.ts";
import { LOG_STREAM_LIMITS } from "./logs/log-stream.ts";
import { LogMultiplexer } from "./logs/multiplexer.ts";
import type {
  FetchAnswer,
  FetchRequest,
  FilePiece,
  Handshake,
  LogChannel,
  LogPeerHandler,
  PeerHandler,
  PeerMessage,
  PeerTransport,
  PieceRequest,
  SnapshotSource,
} from "./peer-transport.ts";
import { ReplicationSpans } from "./replication-spans.ts";

interface GrpcPeerTransportOptions {
  readonly nodeId: NodeId;
  /** The `host:port` on which to listen for other nodes. Port 0 picks a free port. */
  readonly listen: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** If omitted, the port has the highest limits that a node uses. */
  readonly limits?: GrpcPortLimits;
  /** The certificate and the authority of this cluster's nodes. If omitted, TLS is off. */
  readonly tls?: TlsCredentials | undefined;
  /** Receives the reason when a connection fails because of a certificate. */
  readonly warn?: (message: string) => void;
  /** If omitted, connections go directly to the other nodes. */
  readonly route?: PeerRoute | undefined;
}

/** With TLS only nodes may connect, and each may speak only in its own name. */
function nodesOnly(warn: GrpcPeerTransportOptions["warn"]): PortGuard {
  return {
    admits({ name, fault }, address) {
      if (name?.kind === "node") return true;
      const reason = name === undefined ? fault : `it is the client ${name.name}`;
      warn?.(`refused ${address} at the port for nodes: ${reason}`);
      return false;
    },
    refusal({ headers, connection: { caller } }) {
      if (caller === undefined || headers[NODE_ID_KEY] === caller.name?.name) return undefined;
      return new LogError("PERMISSION_DENIED", "the certificate is for another node");
    },
  };
}

/** How long connections may take to close gracefully, before they are cut. */
const CLOSE_TIMEOUT_MS = 500;

/**
 * Connects this node to the other nodes over gRPC. The default log uses one stream for each
 * follower, and unary calls for everything else. All named logs share one stream to each node
 * (`docs/internals/wire.md`).
 */
export class GrpcPeerTransport implements PeerTransport {
  readonly #options: GrpcPeerTransportOptions;
  readonly #peers = new Map<NodeId, GrpcPeer>();
  readonly #encoder = new AppendEntriesEncoder();
  readonly #logs: LogMultiplexer<PackedLogMessage>;
  /** The port to which the other nodes connect. */
  readonly port: GrpcPort;
  readonly authenticates: boolean;
  #server: Server | undefined;
  #service: RaftService | undefined;
  #handler: PeerHandler | undefined;
  #address: string | undefined;
  #closed = false;

  constructor(options: GrpcPeerTransportOptions) {
    this.#options = options;
    this.authenticates = options.tls !== undefined;

    this.#logs = new LogMultiplexer({
      ...options,
      limits: LOG_STREAM_LIMITS,
      newSpans: (log) => new ReplicationSpans(options.nodeId, log),
      openerOf: (peer) => this.#peer(peer)?.opener,
      callsOf: (logId) => ({
        fetch: async (peer, request, timeoutMs) =>
          this.#reach(peer).fetch(request, timeoutMs, logId),
        fetchPiece: async (peer, request, timeoutMs) =>
          this.#reach(peer).fetchPiece(request, timeoutMs, logId),
        installSnapshot: async (to, source, signal) =>
          this.#reach(to).installSnapshot(source, signal, logId),
      }),
    });

    const methods = Object.values({ ...raftService() });
    this.port = new GrpcPort({
      listen: options.listen,
      purpose: "other nodes",
      limits: options.limits ?? portLimits().peer,
      scheduler: options.scheduler,
      streaming: methods.filter(({ requestStream }) => requestStream).map(({ path }) => path),
      windowBytes: RECEIVE_WINDOW_BYTES,
      fitsWindow: true,
      callsKeep: false,
      keepalive: KEEPALIVE,
      onMemberData: (member) => this.#service?.dataArrives(member),
      tls: options.tls,
      guard: nodesOnly(options.warn),
    });
  }

  /** The `host:port` on which the transport listens. Undefined before `start`. */
  get address(): string | undefined {
    return this.#address;
  }

  async start(handler: PeerHandler): Promise<void> {
    assert(this.#handler === undefined && !this.#closed, "a transport starts once");
    this.#handler = handler;

    const isUp = (peer: NodeId) => this.#peers.get(peer)?.isUp();
    this.#service = new RaftService({
      ...this.#peerDependencies(handler),
      connections: this.port.connections,
      isUp,
    });

    this.#server = new Server(SERVER_OPTIONS);
    this.#server.addService({ ...raftService() }, this.#service.implementation);
    this.#address = await this.port.open(this.#server);
  }

  send(to: NodeId, message: PeerMessage): void {
    if (this.#closed) return;
    const { message: raft } = message;
    switch (raft.type) {
      case "AppendEntries":
        return this.#peer(to)?.sendAppendEntries(message, raft);
      case "RequestVote":
        return this.#peer(to)?.requestVote(raft);
      case "TimeoutNow":
        return this.#peer(to)?.timeoutNow(raft);
      case "ReadIndex":
        return this.#peer(to)?.requestReadIndex(raft);
      case "AppendEntriesResult":
        return this.#service?.sendAppendEntriesResult(to, raft, message.clockMs);
      case "RequestVoteResult":
        return this.#service?.sendVoteResult(to, raft, message.clockMs);
      case "ReadIndexResult":
        return this.#service?.sendReadIndexResult(to, raft);
      default:
        return unreachable(raft);
    }
  }

  newestLog(): number {
    return this.#logs.newestLog;
  }

  openLog(logId: LogId, handler: LogPeerHandler): LogChannel {
    const channel = this.#logs.open(logId, handler);
    return {
      ...channel,
      close: () => {
        channel.close();
        this.#service?.endSnapshots(logId);
      },
    };
  }

  closeStreams(to?: NodeId): void {
    for (const [nodeId, peer] of this.#peers) {
      if (to === undefined || nodeId === to) peer.closeStream();
    }
  }

  /**
   * Reconnects to the other nodes, so that both ends use their newest certificates. It renews one
   * connection at a time: a single follower that loses its leader wins no votes, but two could
   * elect a new leader.
   */
  async renewConnections(): Promise<void> {
    for (const peer of [...this.#peers.values()]) await peer.renewConnection();
  }

  introduceAgain(): void {
    this.#service?.endStreams("this node has another identity");
    this.#logs.endStreams();
    this.closeStreams();
  }

  async meet(peer: NodeId, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    const { address } = this.#reach(peer);
    const theirs = await this.#reach(peer).meet(ours, timeoutMs);
    const { nodeId } = theirs.identity;
    if (nodeId === peer) return theirs;
    throw new LogError("INVALID_ARGUMENT", `${nodeId} answers at ${address}, not ${peer}`);
  }

  async contact(address: string, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    assert(this.#handler !== undefined, "a transport calls nobody before it starts");
    // The connection serves only this call, because the node will soon know the members by name.
    const stranger = new GrpcPeer(address, address, this.#peerDependencies(this.#handler));
    try {
      return await stranger.meet(ours, timeoutMs);
    } finally {
      stranger.close();
    }
  }

  async fetch(peer: NodeId, request: FetchRequest, timeoutMs: number): Promise<FetchAnswer> {
    return this.#reach(peer).fetch(request, timeoutMs);
  }

  async fetchPiece(
    peer: NodeId,
    request: PieceRequest,
    timeoutMs: number,
  ): Promise<FilePiece | undefined> {
    return this.#reach(peer).fetchPiece(request, timeoutMs);
  }

  async installSnapshot(to: NodeId, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    return this.#reach(to).installSnapshot(source, signal);
  }

  /** Closes promptly even if a peer hangs. The handler is never called afterwards. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#logs.close();
    this.#service?.close();
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
    await this.port.drain(CLOSE_TIMEOUT_MS);
    this.#server?.forceShutdown();
  }

  #peerDependencies(handler: PeerHandler): GrpcPeerDependencies {
    return { ...this.#options, handler, logs: this.#logs, encoder: this.#encoder };
  }

  #reach(to: NodeId): GrpcPeer {
    const peer = this.#peer(to);
    if (peer === undefined) throw new LogError("UNAVAILABLE", `${to} cannot be reached`);
    return peer;
  }

  /**
   * Returns the sender for `to`. It is undefined for non-members, for this node, and after `close`.
   */
  #peer(to: NodeId): GrpcPeer | undefined {
    const known = this.#peers.get(to);
    const handler = this.#handler;
    if (this.#closed || handler === undefined) return known;

    const address = to === this.#options.nodeId ? undefined : handler.addressOf(to);
    if (known !== undefined && known.address === address) return known;

    // The peer has a new address, or is not a member any more.
    known?.close();
    this.#peers.delete(to);
    if (address === undefined) return undefined;

    const made = new GrpcPeer(to, address, this.#peerDependencies(handler));
    this.#peers.set(to, made);
    return made;
  }
}
