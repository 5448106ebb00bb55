import { type ClientUnaryCall, type Metadata, Server, status } from "@grpc/grpc-js";
import { assert, unreachable } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { afterCongestion, type Clock, type Random, type Scheduler } from "../common/ports.ts";
import { deferred } from "../common/promises.ts";
import type { AppendEntries, Message } from "../raft/messages.ts";
import { GrpcPort, type PortGuard } from "../wire/grpc-port.ts";
import { type GrpcPortLimits, portLimits } from "../wire/port-limits.ts";
import { raftService } from "../wire/protos.ts";
import type { Method } from "../wire/method.ts";
import type { InstallSnapshotResponse } from "../wire/raft-messages.ts";
import { type FailedCall, fromStatus } from "../wire/status.ts";
import type { TlsCredentials } from "../wire/tls.ts";
import { AppendEntriesEncoder } from "./append-entries-codec.ts";
import {
  NODE_ID_KEY,
  fromFetchEntriesResponse,
  fromFetchFileResponse,
  fromInstallSnapshotResponse,
  fromReadIndexResponse,
  fromRequestVoteResponse,
  fromWireHandshake,
  toFetchFileRequest,
  toInstallSnapshotRequest,
  toWireHandshake,
} from "./call-codec.ts";
import { AppendEntriesStream } from "./grpc-append-entries-stream.ts";
import {
  CALL_TIMEOUT_MS,
  KEEPALIVE,
  MAX_CALLS,
  PeerConnection,
  RECEIVE_WINDOW_BYTES,
  SERVER_OPTIONS,
} from "./grpc-connection.ts";
import { RaftService } from "./grpc-raft-service.ts";
import {
  type FetchAnswer,
  type FetchRequest,
  type FilePiece,
  type Handshake,
  type PeerHandler,
  type PeerMessage,
  type PeerTransport,
  type PieceRequest,
  type SnapshotSource,
  TRANSFER_WINDOW,
} from "./peer-transport.ts";
import { SnapshotSending } from "./snapshot-streams.ts";

interface GrpcPeerTransportOptions {
  readonly nodeId: NodeId;
  /** `host:port` for other nodes; port 0 takes a free one. */
  readonly listen: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** Default: as many connections as a node takes at most. */
  readonly limits?: GrpcPortLimits;
  /** Certificate and authority of this cluster's nodes; absent: no TLS. */
  readonly tls?: TlsCredentials | undefined;
  /** Learns why connections fail because of a certificate. */
  readonly warn?: (message: string) => void;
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
 * The other nodes over gRPC: one stream for each follower, calls for the rest
 * (`docs/internals/wire.md`).
 */
export class GrpcPeerTransport implements PeerTransport {
  readonly #options: GrpcPeerTransportOptions;
  readonly #peers = new Map<NodeId, GrpcPeer>();
  readonly #encoder = new AppendEntriesEncoder();
  /** The port to which the other nodes connect. */
  readonly port: GrpcPort;
  #server: Server | undefined;
  #service: RaftService | undefined;
  #handler: PeerHandler | undefined;
  #address: string | undefined;
  #closed = false;

  constructor(options: GrpcPeerTransportOptions) {
    this.#options = options;
    const { AppendEntries, InstallSnapshot } = raftService();
    this.port = new GrpcPort({
      listen: options.listen,
      purpose: "other nodes",
      limits: options.limits ?? portLimits().peer,
      scheduler: options.scheduler,
      streaming: [AppendEntries.path, InstallSnapshot.path],
      windowBytes: RECEIVE_WINDOW_BYTES,
      fitsWindow: true,
      callsKeep: false,
      keepalive: KEEPALIVE,
      onMemberData: (member) => this.#service?.dataArrives(member),
      tls: options.tls,
      guard: nodesOnly(options.warn),
    });
  }

  /** `host:port` that is listened on; absent before `start`. */
  get address(): string | undefined {
    return this.#address;
  }

  async start(handler: PeerHandler): Promise<void> {
    assert(this.#handler === undefined && !this.#closed, "a transport starts once");
    const { scheduler } = this.#options;
    this.#handler = handler;
    const isUp = (peer: NodeId) => this.#peers.get(peer)?.isUp();
    this.#service = new RaftService(handler, scheduler, this.port.connections, isUp);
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

  openLog(): never {
    throw new Error("this transport carries only the default log");
  }

  closeStreams(to?: NodeId): void {
    for (const [nodeId, peer] of this.#peers)
      if (to === undefined || nodeId === to) peer.closeStream();
  }

  /**
   * Makes the connections to the other nodes again, with the newest certificates of both ends. One
   * after the other: a single follower without its leader finds no votes, but two could elect one.
   */
  async renewConnections(): Promise<void> {
    for (const peer of [...this.#peers.values()]) await peer.renewConnection();
  }

  introduceAgain(): void {
    this.#service?.endStreams("this node has another identity");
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
    // The connection is for one question: soon the node knows the members by name.
    const stranger = new GrpcPeer(address, address, this.#handler, this.#options, this.#encoder);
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

  /** Ends promptly even when a peer hangs. Afterwards the handler is not called any more. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#service?.close();
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
    await this.port.drain(CLOSE_TIMEOUT_MS);
    this.#server?.forceShutdown();
  }

  #reach(to: NodeId): GrpcPeer {
    const peer = this.#peer(to);
    if (peer === undefined) throw new LogError("UNAVAILABLE", `${to} cannot be reached`);
    return peer;
  }

  /** The sending side to `to`; undefined for strangers, for this node, and after `close`. */
  #peer(to: NodeId): GrpcPeer | undefined {
    const known = this.#peers.get(to);
    const handler = this.#handler;
    if (this.#closed || handler === undefined) return known;
    const address = to === this.#options.nodeId ? undefined : handler.addressOf(to);
    if (known !== undefined && known.address === address) return known;
    // The member has moved, or is none any more.
    known?.close();
    this.#peers.delete(to);
    if (address === undefined) return undefined;
    const made = new GrpcPeer(to, address, handler, this.#options, this.#encoder);
    this.#peers.set(to, made);
    return made;
  }
}

/** Everything that this node sends to one other: an AppendEntries stream, and calls. */
class GrpcPeer {
  readonly address: string;
  readonly #connection: PeerConnection;
  readonly #scheduler: Scheduler;
  readonly #encoder: AppendEntriesEncoder;
  readonly #stream: AppendEntriesStream;
  /** Calls under way. A newer call replaces one with the same key. */
  readonly #calls = new Map<string, ClientUnaryCall>();
  #asked = 0;
  #closed = false;

  constructor(
    nodeId: NodeId,
    address: string,
    handler: PeerHandler,
    { clock, scheduler, random, tls, warn }: GrpcPeerTransportOptions,
    encoder: AppendEntriesEncoder,
  ) {
    this.address = address;
    this.#connection = new PeerConnection(nodeId, address, handler, tls, warn);
    this.#scheduler = scheduler;
    this.#encoder = encoder;
    this.#stream = new AppendEntriesStream(this.#connection, clock, scheduler, random);
  }

  sendAppendEntries(message: PeerMessage, appendEntries: AppendEntries): void {
    const { state } = this.#stream;
    if (state === "backoff" || state === "closed") return;
    if (appendEntries.entries.length === 0 && this.#stream.isBacklogged) return;
    this.#stream.send(this.#encoder.encode(message, appendEntries));
  }

  requestVote(request: Message & { type: "RequestVote" }): void {
    const key = request.preVote ? "preVote" : "vote";
    this.#request(key, raftService().RequestVote, request, fromRequestVoteResponse);
  }

  /** The answer is an election. A peer that runs an older program does not know the call. */
  timeoutNow(request: Message & { type: "TimeoutNow" }): void {
    const answered = this.#ask(raftService().TimeoutNow, request, CALL_TIMEOUT_MS, "timeoutNow");
    answered.catch(() => undefined);
  }

  requestReadIndex(request: Message & { type: "ReadIndex" }): void {
    const key = `read ${request.requestId}`;
    this.#request(key, raftService().ReadIndex, request, fromReadIndexResponse);
  }

  /** @throws LogError (rejects) when there is no answer within `timeoutMs` */
  async meet(ours: Handshake, timeoutMs: number): Promise<Handshake> {
    const { answer } = await this.#call(raftService().Meet, toWireHandshake(ours), timeoutMs);
    return fromWireHandshake(answer);
  }

  /** @throws LogError (rejects) when an accepted peer does not answer within `timeoutMs` */
  async fetch(request: FetchRequest, timeoutMs: number): Promise<FetchAnswer> {
    const answer = await this.#ask(raftService().FetchEntries, request, timeoutMs);
    const known = fromFetchEntriesResponse(answer);
    if (known !== undefined) return known;
    throw new LogError("UNAVAILABLE", `${this.#connection.nodeId} gave no usable answer`);
  }

  /** @throws LogError (rejects) as {@link fetch} */
  async fetchPiece(request: PieceRequest, timeoutMs: number): Promise<FilePiece | undefined> {
    const wire = toFetchFileRequest(request);
    return fromFetchFileResponse(await this.#ask(raftService().FetchFile, wire, timeoutMs));
  }

  /** @throws LogError (rejects) with the reason when the peer did not receive all of it */
  installSnapshot(source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const { path, requestSerialize, responseDeserialize } = raftService().InstallSnapshot;
    const { client, identity } = this.#connection;
    const call = client.makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      identity,
    );
    let accepted = false;
    const sending = new SnapshotSending(source, signal, {
      scheduler: this.#scheduler,
      window: TRANSFER_WINDOW,
      write: (request) => void call.write(toInstallSnapshotRequest(request)),
      end: () => call.cancel(),
    });
    call.on("metadata", (metadata: Metadata) => {
      const reason = this.#connection.refusal(metadata);
      accepted = reason === undefined;
      if (!accepted) sending.broke(new LogError("UNAVAILABLE", `the peer is refused: ${reason}`));
    });
    call.on("data", (wire: InstallSnapshotResponse) => {
      const response = fromInstallSnapshotResponse(wire);
      if (accepted && response !== undefined) sending.received(response);
    });
    call.on("end", () => sending.broke(new LogError("UNAVAILABLE", "the stream ended early")));
    call.on("error", (error: FailedCall) => sending.broke(fromStatus(error, false)));
    return sending.finished;
  }

  /** The peer has called: after failed attempts, the next one need not wait. */
  isUp(): void {
    if (this.#stream.state !== "backoff") return;
    this.#stream.reset();
    this.#connection.reconnect();
  }

  /** Ends the AppendEntries stream to this peer. */
  closeStream(): void {
    this.#stream.reset();
  }

  /** Resolves when the follower, if it is one, hears from this node again. */
  async renewConnection(): Promise<void> {
    const leads = this.#stream.state === "open";
    this.#stream.reset();
    this.#connection.reconnect();
    if (leads) await this.#stream.answered();
  }

  close(): void {
    this.#closed = true;
    this.#stream.close();
    for (const call of this.#calls.values()) call.cancel();
    this.#calls.clear();
    this.#connection.close();
  }

  /** Makes a call whose answer, if there is one, goes to the core. */
  #request<Request, Response>(
    key: string,
    method: Method<Request, Response>,
    request: Request,
    decode: (response: Response) => PeerMessage,
  ): void {
    this.#calls.get(key)?.cancel();
    if (this.#calls.size >= MAX_CALLS || this.#closed) return;
    const { handler, nodeId } = this.#connection;
    this.#ask(method, request, CALL_TIMEOUT_MS, key).then(
      (response) => {
        if (!this.#closed) handler.received(nodeId, decode(response));
      },
      () => undefined,
    );
  }

  /** The answer of an accepted peer. */
  async #ask<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    timeoutMs: number,
    key?: string,
  ): Promise<Response> {
    const { answer, metadata } = await this.#call(method, request, timeoutMs, key);
    const refusal = this.#connection.refusal(metadata);
    if (refusal === undefined) return answer;
    const { nodeId } = this.#connection;
    throw new LogError("UNAVAILABLE", `${nodeId} gave no usable answer: ${refusal}`);
  }

  #call<Request, Response>(
    { path, requestSerialize, responseDeserialize }: Method<Request, Response>,
    request: Request,
    timeoutMs: number,
    coreKey?: string,
  ): Promise<{ readonly answer: Response; readonly metadata: Metadata | undefined }> {
    const key = coreKey ?? `ask ${this.#asked++}`;
    // A late answer is of no use to the core. A repair waits for it while bytes move.
    const sinceCongested = coreKey === undefined ? this.#connection.congestion.sinceMs : undefined;
    const answered = deferred<{ answer: Response; metadata: Metadata | undefined }>();
    const { client, identity } = this.#connection;
    let metadata: Metadata | undefined;
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      identity,
      (error, answer) => {
        cancelTimer();
        if (this.#calls.get(key) === call) this.#calls.delete(key);
        if (error?.code === status.FAILED_PRECONDITION) this.#connection.refused(error.details);
        if (answer === undefined) answered.reject(fromStatus(error ?? {}, false));
        else answered.resolve({ answer, metadata });
      },
    );
    call.on("metadata", (initial: Metadata) => {
      metadata = initial;
    });
    this.#calls.set(key, call);
    const cancelTimer = afterCongestion(this.#scheduler, timeoutMs, sinceCongested, () => {
      call.cancel();
      // On a live connection the other core is silent, as it may be.
      if (this.#connection.connecting) this.#connection.reconnect();
    });
    return answered.promise;
  }
}
