import { assert } from "../../../common/assert.ts";
import type { NodeId } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { LogId } from "../../../common/log-id.ts";
import type { Clock } from "../../../common/platform.ts";
import { type LogCalls, LogMultiplexer } from "../../../transport/logs/multiplexer.ts";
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
  SnapshotRequest,
  SnapshotSource,
} from "../../../transport/peer-transport.ts";
import { SnapshotReceiving, SnapshotSending } from "../../../transport/snapshot-streams.ts";
import type { SimProcess } from "../cluster/host.ts";
import { LogPipe } from "./log-pipe.ts";
import { copyOf, type Endpoint, type Pipe, type SimItem, type SimNetwork } from "./network.ts";

/** The peer transport of one process on the simulated network. */
export class SimTransport implements PeerTransport {
  readonly #network: SimNetwork;
  readonly #nodeId: NodeId;
  readonly #process: SimProcess;
  readonly #clock: Clock;
  #endpoint: Endpoint | undefined;

  constructor(network: SimNetwork, nodeId: NodeId, process: SimProcess, clock: Clock) {
    this.#network = network;
    this.#nodeId = nodeId;
    this.#process = process;
    this.#clock = clock;
  }

  start(handler: PeerHandler): Promise<void> {
    const [network, process] = [this.#network, this.#process];
    const logs = new LogMultiplexer<SimItem>({
      clock: this.#clock,
      scheduler: process.scheduler,
      limits: network.limits.logStream,
      openerOf: (peer) =>
        endpoint.alive
          ? (listener) => new LogPipe(network, endpoint, peer, listener).open()
          : undefined,
      callsOf: (logId) => this.#callsOf(logId),
    });
    const endpoint: Endpoint = { nodeId: this.#nodeId, handler, logs, process, alive: true };
    this.#endpoint = endpoint;
    network.attach(endpoint);
    return Promise.resolve();
  }

  send(to: NodeId, message: PeerMessage): void {
    if (this.#endpoint?.alive === true) this.#network.send(this.#endpoint, to, copyOf(message));
  }

  newestLog(): number {
    return this.#endpoint?.logs.newestLog ?? 0;
  }

  openLog(logId: LogId, handler: LogPeerHandler): LogChannel {
    const channel = this.#started.logs.open(logId, handler);
    return {
      ...channel,
      close: () => {
        channel.close();
        if (!this.#started.alive) return;
        this.#network.closeStreams(
          (leader, follower, carries) =>
            snapshotLogOf(carries) === logId && [leader, follower].includes(this.#nodeId),
        );
      },
    };
  }

  closeStreams(to?: NodeId): void {
    if (this.#endpoint?.alive !== true) return;
    this.#network.closeStreams(
      (leader, follower, carries) =>
        carries === undefined && leader === this.#nodeId && (to === undefined || follower === to),
    );
  }

  introduceAgain(): void {
    if (this.#endpoint?.alive !== true) return;
    this.#network.closeStreams((a, b) => a === this.#nodeId || b === this.#nodeId);
    this.#endpoint.logs.endStreams();
  }

  meet(peer: NodeId, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    return this.#network.call(
      this.#started,
      peer,
      timeoutMs,
      ({ handler }) => handler.meet(ours),
      ours.linkProbe,
    );
  }

  /** The simulated network has no addresses: it delivers by name. */
  contact(address: string, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    return this.meet(address.replace(/:\d+$/, ""), ours, timeoutMs);
  }

  fetch(peer: NodeId, request: FetchRequest, timeoutMs: number): Promise<FetchAnswer> {
    return this.#callsOf(undefined).fetch(peer, request, timeoutMs);
  }

  fetchPiece(
    peer: NodeId,
    request: PieceRequest,
    timeoutMs: number,
  ): Promise<FilePiece | undefined> {
    return this.#callsOf(undefined).fetchPiece(peer, request, timeoutMs);
  }

  installSnapshot(to: NodeId, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    return this.#callsOf(undefined).installSnapshot(to, source, signal);
  }

  close(): Promise<void> {
    if (this.#endpoint?.alive === true) this.#network.detach(this.#nodeId);
    this.#endpoint?.logs.close();
    return Promise.resolve();
  }

  #callsOf(logId: LogId | undefined): LogCalls {
    return {
      fetch: (peer, request, timeoutMs) =>
        this.#call(peer, timeoutMs, async (receiver) => {
          const answer = await handlerOf(receiver, logId).fetch(this.#nodeId, request);
          if (answer.kind !== "have") return answer;
          return { ...answer, frame: new Uint8Array(answer.frame) };
        }),
      fetchPiece: (peer, request, timeoutMs) =>
        this.#call(peer, timeoutMs, async (receiver) => {
          const piece = await handlerOf(receiver, logId).piece(this.#nodeId, request);
          return piece && { ...piece, bytes: new Uint8Array(piece.bytes) };
        }),
      installSnapshot: (to, source, signal) =>
        new SnapshotPipe(this.#network, this.#started, to, logId).send(source, signal),
    };
  }

  get #started(): Endpoint {
    assert(this.#endpoint !== undefined, "a transport calls nobody before it starts");
    return this.#endpoint;
  }

  /** Calls a peer that first checks the identity of this node. */
  #call<T>(
    peer: NodeId,
    timeoutMs: number,
    answer: (receiver: Endpoint) => Promise<T>,
  ): Promise<T> {
    const from = this.#started;
    return this.#network.call(from, peer, timeoutMs, async (receiver) => {
      const refusal = this.#network.admit(receiver, from);
      if (refusal !== undefined) throw new LogError("UNAVAILABLE", refusal);
      return answer(receiver);
    });
  }
}

/** @throws LogError if the log is not open at the endpoint */
function handlerOf({ handler, logs }: Endpoint, logId: LogId | undefined): LogPeerHandler {
  return logId === undefined ? handler : logs.handlerOf(logId);
}

function snapshotLogOf(carries: Pipe["carries"]): LogId | undefined {
  return typeof carries === "object" ? carries.snapshotOf : undefined;
}

/** One snapshot transfer: the production code of sender and receiver, and the network between. */
class SnapshotPipe implements Pipe {
  readonly leader: NodeId;
  readonly follower: NodeId;
  readonly carries: Pipe["carries"];
  readonly #network: SimNetwork;
  readonly #sender: Endpoint;
  #receiver: Endpoint | undefined;
  #sending: SnapshotSending | undefined;
  #receiving: SnapshotReceiving | undefined;
  #hasContent = false;

  constructor(network: SimNetwork, sender: Endpoint, follower: NodeId, logId: LogId | undefined) {
    this.carries = logId === undefined ? undefined : { snapshotOf: logId };
    this.#network = network;
    this.#sender = sender;
    this.leader = sender.nodeId;
    this.follower = follower;
  }

  send(source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const network = this.#network;
    const sending = new SnapshotSending(source, signal, {
      scheduler: network.time.schedulerOf(this.#sender.process),
      window: this.#network.limits.snapshots,
      write: (request) => this.#toReceiver(request),
      end: () => network.breakPipe(this),
    });
    this.#sending = sending;
    if (signal.aborted) return sending.finished;
    network.openPipe(this);
    network.sendPiece(this, this.#sender, this.follower, 0, (receiver) => this.#reached(receiver));
    return sending.finished;
  }

  /**
   * Called when the link breaks, a process ends or the transfer is over. Both ends learn of it
   * after a delay.
   */
  broke(): void {
    const [sending, receiving] = [this.#sending, this.#receiving];
    const lost = new LogError("UNAVAILABLE", `the stream to ${this.follower} broke`);
    this.#network.notify(this.#sender, () => sending?.broke(lost));
    if (this.#receiver !== undefined) {
      this.#network.notify(this.#receiver, () => receiving?.closed());
    }
  }

  #reached(receiver: Endpoint): void {
    if (this.#receiving !== undefined) return;
    const refusal = this.#network.admit(receiver, this.#sender);
    if (refusal !== undefined) return this.#network.breakPipe(this);
    this.#receiver = receiver;
    this.#receiving = new SnapshotReceiving(this.leader, {
      nodeId: receiver.nodeId,
      handler: () => handlerOf(receiver, snapshotLogOf(this.carries)),
      window: this.#network.limits.snapshots,
      write: (response) => this.#toSender(receiver, () => this.#sending?.received(response)),
      end: (refused) => {
        if (refused === undefined) return;
        const error = LogError.from(refused);
        this.#toSender(receiver, () => this.#sending?.broke(error));
      },
    });
  }

  #toReceiver(request: SnapshotRequest): void {
    let copy = request;
    let contentBytes = 0;
    if (request.kind === "chunk") {
      copy = { ...request, bytes: new Uint8Array(request.bytes) };
      contentBytes = request.bytes.length;
      if (!this.#hasContent && request.position > 0) this.#network.onResume();
      this.#hasContent = true;
    }
    this.#network.sendPiece(this, this.#sender, this.follower, contentBytes, () =>
      this.#receiving?.received(copy),
    );
  }

  #toSender(receiver: Endpoint, received: () => void): void {
    this.#network.sendPiece(this, receiver, this.leader, 0, received);
  }
}
