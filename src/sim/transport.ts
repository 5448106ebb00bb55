import { assert } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import type {
  FetchAnswer,
  FetchRequest,
  FilePiece,
  Handshake,
  PeerHandler,
  PeerMessage,
  PeerTransport,
  PieceRequest,
  SnapshotRequest,
  SnapshotSource,
  TransferWindow,
} from "../transport/peer-transport.ts";
import { SnapshotReceiving, SnapshotSending } from "../transport/snapshot-streams.ts";
import type { SimProcess } from "./host.ts";
import type { Endpoint, Pipe, SimNetwork } from "./network.ts";

/** The peer transport of one process on the simulated network. */
export class SimTransport implements PeerTransport {
  readonly #network: SimNetwork;
  readonly #nodeId: NodeId;
  readonly #process: SimProcess;
  #endpoint: Endpoint | undefined;

  constructor(network: SimNetwork, nodeId: NodeId, process: SimProcess) {
    this.#network = network;
    this.#nodeId = nodeId;
    this.#process = process;
  }

  start(handler: PeerHandler): Promise<void> {
    this.#endpoint = { nodeId: this.#nodeId, handler, process: this.#process, alive: true };
    this.#network.attach(this.#endpoint);
    return Promise.resolve();
  }

  send(to: NodeId, message: PeerMessage): void {
    if (this.#endpoint?.alive === true) this.#network.send(this.#endpoint, to, copyOf(message));
  }

  openLog(): never {
    throw new Error("this transport carries only the default log");
  }

  closeStreams(to?: NodeId): void {
    if (this.#endpoint?.alive !== true) return;
    this.#network.closeStreams(
      (leader, follower) => leader === this.#nodeId && (to === undefined || follower === to),
    );
  }

  introduceAgain(): void {
    if (this.#endpoint?.alive !== true) return;
    this.#network.closeStreams((a, b) => a === this.#nodeId || b === this.#nodeId);
  }

  meet(peer: NodeId, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    return this.#network.call(this.#started, peer, timeoutMs, (handler) => handler.meet(ours));
  }

  /** The simulated network has no addresses: it delivers by name. */
  contact(address: string, ours: Handshake, timeoutMs: number): Promise<Handshake> {
    return this.meet(address, ours, timeoutMs);
  }

  fetch(peer: NodeId, request: FetchRequest, timeoutMs: number): Promise<FetchAnswer> {
    return this.#call(peer, timeoutMs, async (handler) => {
      const answer = await handler.fetch(this.#nodeId, request);
      return answer.kind === "have" ? { ...answer, frame: new Uint8Array(answer.frame) } : answer;
    });
  }

  fetchPiece(
    peer: NodeId,
    request: PieceRequest,
    timeoutMs: number,
  ): Promise<FilePiece | undefined> {
    return this.#call(peer, timeoutMs, async (handler) => {
      const piece = await handler.piece(this.#nodeId, request);
      return piece && { ...piece, bytes: new Uint8Array(piece.bytes) };
    });
  }

  installSnapshot(to: NodeId, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    return new SnapshotPipe(this.#network, this.#started, to).send(source, signal);
  }

  close(): Promise<void> {
    if (this.#endpoint?.alive === true) this.#network.detach(this.#nodeId);
    return Promise.resolve();
  }

  get #started(): Endpoint {
    assert(this.#endpoint !== undefined, "a transport calls nobody before it starts");
    return this.#endpoint;
  }

  /** Calls a peer that first checks the identity of this node. */
  #call<T>(
    peer: NodeId,
    timeoutMs: number,
    answer: (handler: PeerHandler) => Promise<T>,
  ): Promise<T> {
    const from = this.#started;
    return this.#network.call(from, peer, timeoutMs, async (handler) => {
      const refusal = handler.checkPeer(from.handler.identity(), false);
      if (refusal !== undefined) throw new LogError("UNAVAILABLE", refusal);
      return answer(handler);
    });
  }
}

/** Nodes must not share memory. (`slice` of a Buffer would be a view.) */
function copyOf(message: PeerMessage): PeerMessage {
  if (message.frames.length === 0) return message;
  return { ...message, frames: message.frames.map((chunk) => new Uint8Array(chunk)) };
}

/** So small that small snapshots take several pieces and a slow link holds a whole window. */
const SIM_WINDOW: TransferWindow = { chunkBytes: 128, windowBytes: 256 };

/** One snapshot transfer: the production code of sender and receiver, and the network between. */
class SnapshotPipe implements Pipe {
  readonly leader: NodeId;
  readonly follower: NodeId;
  readonly #network: SimNetwork;
  readonly #sender: Endpoint;
  #receiver: Endpoint | undefined;
  #sending: SnapshotSending | undefined;
  #receiving: SnapshotReceiving | undefined;
  #hasContent = false;

  constructor(network: SimNetwork, sender: Endpoint, follower: NodeId) {
    this.#network = network;
    this.#sender = sender;
    this.leader = sender.nodeId;
    this.follower = follower;
  }

  send(source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const network = this.#network;
    const sending = new SnapshotSending(source, signal, {
      scheduler: network.time.schedulerOf(this.#sender.process),
      window: SIM_WINDOW,
      write: (request) => this.#toReceiver(request),
      end: () => network.breakPipe(this),
    });
    this.#sending = sending;
    if (signal.aborted) return sending.finished;
    network.openPipe(this);
    network.sendPiece(this, this.#sender, this.follower, 0, (receiver) => this.#reached(receiver));
    return sending.finished;
  }

  /** The link broke, a process ended, or the transfer is over. Both ends learn it later. */
  broke(): void {
    const [sending, receiving] = [this.#sending, this.#receiving];
    const lost = new LogError("UNAVAILABLE", `the stream to ${this.follower} broke`);
    this.#network.notify(this.#sender, () => sending?.broke(lost));
    if (this.#receiver !== undefined)
      this.#network.notify(this.#receiver, () => receiving?.closed());
  }

  #reached(receiver: Endpoint): void {
    if (this.#receiving !== undefined) return;
    const refusal = receiver.handler.checkPeer(this.#sender.handler.identity(), false);
    if (refusal !== undefined) return this.#network.breakPipe(this);
    this.#receiver = receiver;
    this.#receiving = new SnapshotReceiving(this.leader, {
      handler: receiver.handler,
      window: SIM_WINDOW,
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
