// The nodes talk through the gRPC service of lab.proto.
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { packagePath } from "../../server/package-files.ts";

export interface Envelope {
  readonly from: string;
  readonly json: string;
}

export interface NodeStatus {
  readonly role: string;
  readonly term: number;
  readonly snapshotIndex: number;
  readonly lastApplied: number;
  readonly lastIndex: number;
}

type Unary<Request, Response> = (
  request: Request,
  options: grpc.CallOptions,
  done: (error: grpc.ServiceError | null, response: Response) => void,
) => void;

/** The methods that gRPC makes from lab.proto. */
export interface NodeClient extends grpc.Client {
  deliver(ended: () => void): grpc.ClientWritableStream<Envelope>;
  append: Unary<{ text: string }, object>;
  read: Unary<object, { texts: string[] }>;
  status: Unary<object, NodeStatus>;
  isolate: Unary<{ isIsolated: boolean }, object>;
}

const definition = loadSync(packagePath("src/labs/host/lab.proto"), { defaults: true });
const { balsa } = grpc.loadPackageDefinition(definition) as unknown as {
  balsa: { lab: { Node: grpc.ServiceClientConstructor } };
};

/** A restarted node should hear from the leader before its election timeout. */
const RECONNECT_MS = 100;

const OPTIONS: grpc.ChannelOptions = {
  // A snapshot is one message, and may exceed the default of 4 MB.
  "grpc.max_receive_message_length": -1,
  "grpc.initial_reconnect_backoff_ms": RECONNECT_MS,
  "grpc.max_reconnect_backoff_ms": RECONNECT_MS,
  // Otherwise gRPC keeps copies of sent messages, to send them again.
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
};

const MAX_UNSENT_CHARACTERS = 1_000_000;

export function serve(address: string, handlers: grpc.UntypedServiceImplementation): void {
  const server = new grpc.Server(OPTIONS);
  server.addService(balsa.lab.Node.service, handlers);
  server.bindAsync(address, grpc.ServerCredentials.createInsecure(), (error) => {
    if (error) throw new Error(`cannot listen on ${address}; a new run chooses free ports`);
  });
}

export function connect(address: string): NodeClient {
  const client = new balsa.lab.Node(address, grpc.credentials.createInsecure(), OPTIONS);
  return client as unknown as NodeClient;
}

/** The stream to one other node. */
export class Peer {
  readonly #client: NodeClient;
  #stream: grpc.ClientWritableStream<Envelope> | undefined;
  #unsent = 0;

  constructor(address: string) {
    this.#client = connect(address);
    // Followers do not talk to each other, but need their connection as soon as the leader fails.
    setInterval(() => this.isReady(), RECONNECT_MS).unref();
  }

  /** It is false while the peer is down or does not keep up. Asking makes gRPC connect. */
  isReady(): boolean {
    const state = this.#client.getChannel().getConnectivityState(true);
    return state === grpc.connectivityState.READY && this.#unsent < MAX_UNSENT_CHARACTERS;
  }

  send(envelope: Envelope): void {
    const stream = (this.#stream ??= this.#client.deliver(() => {
      // The stream has failed, with all that waited in it. The next message opens a new one.
      this.#stream = undefined;
      this.#unsent = 0;
    }));
    this.#unsent += envelope.json.length;
    stream.write(envelope, () => {
      if (stream === this.#stream) this.#unsent -= envelope.json.length;
    });
  }
}
