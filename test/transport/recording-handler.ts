import { LogError } from "../../src/common/errors.ts";
import type {
  FetchAnswer,
  FetchRequest,
  FilePiece,
  Handshake,
  PeerHandler,
  PeerIdentity,
  PeerMessage,
  PieceRequest,
  SnapshotOffer,
  SnapshotSink,
  StagedSnapshot,
  MembershipStatus,
} from "../../src/transport/peer-transport.ts";

/** Records the calls of a transport, and lets a test wait for them. */
export class RecordingHandler implements PeerHandler {
  readonly messages: { readonly from: string; readonly message: PeerMessage }[] = [];
  /** `+n2` and `-n2`: streams that opened and closed. */
  readonly streams: string[] = [];
  readonly checked: PeerIdentity[] = [];
  /** Members and their addresses, beside the given ones. */
  readonly named = new Map<string, string>();
  /** What it says to those that it meets. */
  standing: MembershipStatus = "member";
  /** Calls of nodes that are no members. */
  strangers = 0;
  refusal: string | undefined;
  /** Why others refused this node. */
  readonly refusals: string[] = [];
  /** Why all messages are refused; absent: they are accepted. */
  fault: string | undefined;
  onReceived: (from: string, message: PeerMessage) => void = () => undefined;
  readonly #identity: PeerIdentity;
  readonly #addresses: ReadonlyMap<string, string>;
  readonly #waiting = new Set<() => void>();

  /** `addresses`: the members', which may change. */
  constructor(identity: PeerIdentity, addresses: ReadonlyMap<string, string> = new Map()) {
    this.#identity = identity;
    this.#addresses = addresses;
  }

  identity(): PeerIdentity {
    return this.#identity;
  }

  isMember(peer: string): boolean {
    return peer !== this.#identity.nodeId && this.addressOf(peer) !== undefined;
  }

  addressOf(peer: string): string | undefined {
    return this.named.get(peer) ?? this.#addresses.get(peer);
  }

  strangerCalled(): void {
    this.strangers++;
  }

  checkPeer(peer: PeerIdentity): string | undefined {
    this.checked.push(peer);
    this.#happened();
    return this.refusal;
  }

  refusedBy(_peer: string, reason: string): void {
    this.refusals.push(reason);
    this.#happened();
  }

  received(from: string, message: PeerMessage): string | undefined {
    this.messages.push({ from, message });
    this.onReceived(from, message);
    this.#happened();
    return this.fault;
  }

  streamOpened(peer: string): void {
    this.streams.push(`+${peer}`);
    this.#happened();
  }

  readonly busy: string[] = [];

  streamBusy(peer: string): void {
    this.busy.push(peer);
  }

  streamClosed(peer: string): void {
    this.streams.push(`-${peer}`);
    this.#happened();
  }

  meet(theirs: Handshake): Promise<Handshake> {
    const voters = [{ nodeId: theirs.identity.nodeId, diskId: theirs.identity.diskId }];
    const { standing } = this;
    return Promise.resolve({ identity: this.#identity, voters, formed: true, standing });
  }

  fetchAnswer: (request: FetchRequest) => Promise<FetchAnswer> = () =>
    Promise.resolve({ kind: "haveFaulty" });

  fetch(_from: string, request: FetchRequest): Promise<FetchAnswer> {
    return this.fetchAnswer(request);
  }

  pieceAnswer: (request: PieceRequest) => Promise<FilePiece | undefined> = () =>
    Promise.resolve(undefined);

  piece(_from: string, request: PieceRequest): Promise<FilePiece | undefined> {
    return this.pieceAnswer(request);
  }

  snapshotStaged: () => Promise<StagedSnapshot | undefined> = () => Promise.resolve(undefined);

  sinkOf: (from: string, offer: SnapshotOffer) => Promise<SnapshotSink> = () =>
    Promise.reject(new LogError("UNAVAILABLE", "no snapshot is taken here"));

  snapshotOffered(from: string, offer: SnapshotOffer): Promise<SnapshotSink> {
    return this.sinkOf(from, offer);
  }

  /** Resolves as soon as `condition` holds; it is checked after every call. */
  until(condition: () => boolean): Promise<void> {
    const { promise, resolve: done } = wait();
    const look = (): void => {
      if (!condition()) return;
      this.#waiting.delete(look);
      done();
    };
    this.#waiting.add(look);
    look();
    return promise;
  }

  #happened(): void {
    for (const look of [...this.#waiting]) look();
  }
}

function wait(): { promise: Promise<void>; resolve: () => void } {
  const waiting = Promise.withResolvers<void>();
  return { promise: waiting.promise, resolve: () => waiting.resolve() };
}
